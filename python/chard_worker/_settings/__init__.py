"""Translates a Celery app's settings into the shape of queues.yaml.

Nothing here opens a connection or changes the app. docs/reference/celery-settings.md describes the result.
"""

from dataclasses import dataclass
from typing import Any

from celery import Celery

from .._patches import environment
from . import backend, broker, coverage, encryption, queues, routes, schedule, signing, state, tasks, worker
from .queues import consumed_queues
from .report import Report, Unsupported

__all__ = ["Translation", "Unsupported", "consumed_queues", "translate"]


@dataclass
class Translation:
    """An app's settings in Chard's terms, with notes about the differences."""

    #: The sections of queues.yaml, ready for JSON.
    settings: dict[str, Any]
    #: Every task of the app, with the options in which it differs from `defaults`.
    tasks: dict[str, dict[str, Any]]
    #: One line for each setting that the app changed and Chard does not honour.
    notes: list[str]
    #: Why Chard's beat cannot replace Celery's for this app; empty if it can.
    beat_notes: list[str]
    #: Whether Chard may write results into the app's backend.
    shares_backend: bool
    #: Whether the app has a backend that Chard does not connect to.
    has_foreign_backend: bool
    unpickles_results: bool
    #: The MIME types of the app's `accept_content`.
    content_types: list[str]


def translate(app: Celery, *, for_file: bool = False) -> Translation:
    """Translates a finalized app for `chard -A`, or with `for_file` for `chard init --from`.

    Raises `Unsupported` if Chard must not run the app. With `for_file`, that is a note instead.
    """
    report = Report(for_file)
    content_types = worker.content_types(app)
    broker_section = broker.translate(app, report)
    results = backend.translate(app, report)
    worker_section = worker.translate(app, content_types, report)
    defaults, task_entries = tasks.translate(app, report)

    # Asking the router adds the queues that only routes name, so the queues are translated last.
    router = routes.Router(app)
    beat, beat_notes = schedule.translate(app, router, results)
    route_lists = routes.translate(app, router, report)
    default_queue, queue_entries = queues.translate(app, router.queues, route_lists, report)
    coverage.note_changes(app, report)

    settings: dict[str, Any] = {
        "environment": environment.name_of(app),
        "broker": broker_section,
        "result_backend": results.section,
        "worker": worker_section,
        "defaults": ({"queue": default_queue} if default_queue else {}) | defaults,
        "queues": queue_entries,
        "beat": beat,
        "signing": signing.translate(report),
        "state": state.translate(app, report),
        "encryption": encryption.translate(app, report),
    }
    if for_file:
        settings["tasks"] = {
            name: entry for name, entry in task_entries.items() if entry and not name.startswith("celery.")
        }
        for note in beat_notes:
            report.note(note)

    return Translation(
        settings={name: section for name, section in settings.items() if section},
        tasks=task_entries,
        notes=report.notes,
        beat_notes=beat_notes,
        shares_backend=results.is_shared,
        has_foreign_backend=results.is_foreign,
        unpickles_results=app.conf.result_serializer == "pickle" and bool(results.section or results.is_foreign),
        content_types=content_types,
    )
