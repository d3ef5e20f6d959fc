"""The `beat` section, and the reasons why only Celery's own beat can send the app's periodic tasks."""

import json
from collections.abc import Mapping
from typing import Any

from celery import Celery, Task, signals
from celery.schedules import crontab

from . import timing
from .backend import Results
from .broker import writes_elsewhere
from .queues import is_valid_name
from .report import Report, Unsupported
from .routes import Router
from .values import DAY, bounded, is_key, number, present, reads_as_none
from .worker import SERIALIZERS

_SCHEDULERS = ("celery.beat.PersistentScheduler", "celery.beat.Scheduler")
_ENTRY_KEYS = {"task", "schedule", "args", "kwargs", "options", "relative", "last_run_at", "total_run_count"}
#: Options that change how a message travels, but not what the worker does with it.
_WITHOUT_EFFECT = {"compression", "declare", "delivery_mode", "retry", "retry_policy", "mandatory", "immediate"}
_RANGES = {
    "expires": (0, 3650 * DAY),
    "countdown": (0, 3650 * DAY),
    "soft_time_limit": (0.001, 30 * DAY),
    "time_limit": (0.001, 30 * DAY),
}


def translate(app: Celery, router: Router, results: Results) -> tuple[dict[str, Any], list[str]]:
    """Returns the `beat` section, and the reasons why Chard's beat cannot replace Celery's."""
    conf = app.conf
    report = Report(for_file=True)
    given = dict(conf.beat_schedule or {})
    if results.needs_cleanup:
        # As `Scheduler.install_default_entries` does.
        cleanup = {"task": "celery.backend_cleanup", "schedule": crontab("0", "4"), "options": {"expires": 12 * 3600}}
        given.setdefault("celery.backend_cleanup", cleanup)

    _check_scheduler(app, report)
    if given:
        _check_sending(app, report)

    entries = {}
    for name, entry in given.items():
        try:
            entries[str(name)] = _entry(app, router, str(name), entry, report)
        except Unsupported as error:
            report.note(f"beat entry {name} is left out: {error}")

    section = present(
        # Set the zone even without entries, for those that are added or imported later.
        timezone=timing.zone(app, report if given else Report(for_file=True)),
        max_interval=bounded(
            "beat_max_loop_interval", conf.beat_max_loop_interval or None, 0.1, 3600, Report(for_file=True)
        ),
        cron_starting_deadline=bounded(
            "beat_cron_starting_deadline", conf.get("beat_cron_starting_deadline"), 1, 365 * DAY, report
        ),
        entries=entries or None,
    )
    return section, report.notes


def _check_scheduler(app: Celery, report: Report) -> None:
    scheduler = app.conf.beat_scheduler
    if not isinstance(scheduler, str):
        scheduler = f"{scheduler.__module__}.{scheduler.__name__}"
    if scheduler.replace(":", ".") not in _SCHEDULERS:
        report.note(f"beat_scheduler is {scheduler}, which Chard's beat cannot run")
    if app.conf.get("beat_enable_remote_control"):
        report.note("beat_enable_remote_control is set, but Chard's beat does not answer control commands")
    if signals.beat_init.receivers:
        report.note("the app has a receiver of beat_init, a signal that only Celery's beat sends")


def _check_sending(app: Celery, report: Report) -> None:
    if app.conf.task_serializer not in ("json", "auth"):
        report.note(f"task_serializer is {app.conf.task_serializer}, but Chard's beat sends JSON")
    for signal in (signals.before_task_publish, signals.after_task_publish):
        if signal.receivers:
            report.note(f"the app has a receiver of {signal.name}, a signal that Chard's beat does not send")
    if type(app).send_task is not Celery.send_task:
        report.note("the app has its own send_task, which Chard's beat does not call")
    if writes_elsewhere(app):
        report.note("broker_write_url differs from the read URL, which Chard's beat would send to")


def _entry(app: Celery, router: Router, name: str, entry: object, report: Report) -> dict[str, Any]:
    """Translates one entry of `beat_schedule`, or raises `Unsupported`."""
    if not isinstance(entry, Mapping) or not isinstance(entry.get("task"), str) or reads_as_none(entry["task"]):
        raise Unsupported("it is not a dict with the name of a task")
    if not is_key(name):
        raise Unsupported("Chard cannot use that name")
    if unknown := entry.keys() - _ENTRY_KEYS:
        report.note(f"beat entry {name}: Chard's beat ignores {', '.join(sorted(unknown))}")

    when, is_relative = timing.translate(entry.get("schedule"), bool(entry.get("relative")))
    try:
        args = _json(list(entry.get("args") or ()))
        kwargs = _json(dict(entry.get("kwargs") or {}))
    except (TypeError, ValueError):
        raise Unsupported("its arguments are not plain JSON") from None

    task = app.tasks.get(entry["task"])
    for method in ("apply_async", "shadow_name"):
        if task is not None and getattr(task.__class__, method) is not getattr(Task, method):
            report.note(f"beat entry {name}: its task has its own {method}, which Chard's beat does not call")

    return present(
        task=entry["task"],
        schedule=when,
        args=args or None,
        kwargs=kwargs or None,
        options=_options(app, router, name, entry, report) or None,
        relative=is_relative or None,
    )


def _options(app: Celery, router: Router, name: str, entry: Mapping[str, Any], report: Report) -> dict[str, Any]:
    """The entry's options, with those that the task and its route add."""
    own = entry.get("options") or {}
    destination = router.of_task(entry["task"], entry.get("args") or (), entry.get("kwargs"), own)
    if destination is None:
        raise Unsupported("the app's router finds no queue for it")
    if destination.queue is None or not is_valid_name(destination.queue):
        raise Unsupported("it is not sent to a queue that Chard knows")
    if not destination.is_exact:
        report.note(f"beat entry {name}: Chard's beat sends to a queue, but the app sends it through an exchange")

    options: dict[str, Any] = {}
    usual = router.of_task(entry["task"])
    if own.get("queue") or entry["task"] not in app.tasks or usual is None or usual.queue != destination.queue:
        options["queue"] = destination.queue

    task = app.tasks.get(entry["task"])
    for key, value in destination.options.items():
        # The worker applies the task's own limits anyway, and _check_sending reports the app's serializer.
        is_known = key in ("time_limit", "soft_time_limit") and value == getattr(task, key, None)
        is_usual = key == "serializer" and value == app.conf.task_serializer
        if key in _WITHOUT_EFFECT or (key not in own and (is_known or is_usual)):
            continue
        try:
            options[key] = _option(key, value)
        except (TypeError, ValueError):
            report.note(f"beat entry {name}: Chard's beat cannot send the option {key} as the app sets it")
    return options


def _option(key: str, value: object) -> object:
    """Raises ValueError or TypeError for an option or a value that Chard's beat does not have."""
    amount = number(value)
    if key in _RANGES and amount is not None and _RANGES[key][0] <= amount <= _RANGES[key][1]:
        return amount
    if key == "priority" and amount in range(256):
        return amount
    if key == "ignore_result":
        return bool(value)
    if key == "headers" and isinstance(value, Mapping):
        return _json(dict(value))
    if key == "serializer" and value in SERIALIZERS.values():
        return value
    if key == "shadow" and isinstance(value, str) and not reads_as_none(value):
        return value
    raise ValueError(key)


def _json(value: object) -> object:
    return json.loads(json.dumps(value, allow_nan=False))
