"""Describes the app to the worker. `Sources/Core/ChardSettings/Python/PythonManifest.swift` reads it."""

import hashlib
import importlib.util
import json
import logging
import os
import sys
from typing import Any

import celery
import click
from celery import signals
from celery.exceptions import SecurityError
from celery.utils.nodenames import node_format

from .. import _patches as patches
from .. import signing
from .._child.children import Setup
from .._common.instrumentation import is_instrumented
from .._main import celery_beat, compatibility, task_manifest
from .._main.control import own_commands
from .._runtime import task_kinds
from .._settings import Translation, Unsupported, option_rules, translate
from .._settings.backend import class_and_url
from . import code_version, container, monkey_patching
from .command_line import CommandLine
from .secret_files import URL_VARIABLES
from .worker_options import WorkerOptions, unused_daemon_options

#: Changes with the manifest or the frames.
PROTOCOL = 2
_SIGNALS = ("task_received", "task_rejected", "task_unknown")
_DEFAULT_ASYNC_CONCURRENCY = 100
#: PostgreSQL allows 100 by default, for all workers and web servers together.
_DEFAULT_ASYNC_CONNECTIONS = 20
_FIRST_DIRECTORY = os.getcwd()


def of_app(app: Any, line: CommandLine, for_file: bool) -> dict[str, Any]:
    """Returns the manifest for a command other than `worker` and `beat`."""
    _sign_by_variables(app)
    translation = translate(app, for_file=for_file)
    manifest = _common_fields(app, translation, [line.command, *line.rest] if line.command else [])
    if line.command == "check":
        option_rules.check_values(translation.tasks)
        _check_backend_class(app)
    if line.command == "check" or (line.command == "call" and translation.shares_backend):
        # A sender needs the tasks' options and parameters to recognize duplicates, and `check` to validate them.
        manifest["tasks"] = {
            name: task_manifest.describe(app.tasks[name], options, False) for name, options in translation.tasks.items()
        }
    if line.command == "process" and {"publish", "test"} & set(line.rest):
        from ..processes import builder_export

        manifest["process_definitions"] = builder_export.definitions(line.rest)
    return manifest


def of_worker(worker: Any, own_options: list[str], async_concurrency: str | None) -> tuple[dict[str, Any], Setup]:
    """Checks that Chard can run this worker, and returns its manifest and the setup for its children."""
    app = worker.app
    pool = compatibility.pool_name(worker)
    compatibility.check(worker)
    monkey_patching.follow(worker, pool)
    _sign_by_variables(app)
    signals.celeryd_after_setup.send(sender=worker.hostname, instance=worker, conf=app.conf)
    # Read the options first, because translating the routes adds their queues to the app's.
    options = WorkerOptions(worker, pool)
    translation = translate(app)
    option_rules.check_values(translation.tasks)
    translation.settings.setdefault("worker", {}).update(options.settings)
    notes = translation.notes
    notes += [*options.notes(), *compatibility.notes(worker, pool), *patches.verify_loaded_app()]
    beat_reasons = _reasons_for_celery_beat(translation, worker.scheduler, own_options) if worker.beat else []
    if beat_reasons:
        notes.append(f"-B runs Celery's own beat: {'; '.join(beat_reasons)}")
    elif worker.beat:
        notes += _unused_schedule_file(worker.schedule_filename)

    arguments = ["worker", *options.arguments(), *own_options, *(["-B"] if worker.beat and not beat_reasons else [])]
    asynchronous = _async_tasks(app, pool, notes)
    async_concurrency = async_concurrency or app.conf.get("chard_async_concurrency")
    connections = _checked_count(
        "chard_async_connections", app.conf.get("chard_async_connections"), _DEFAULT_ASYNC_CONNECTIONS
    )
    loops = min(options.concurrency, container.cores()) if pool == "prefork" else 1
    manifest = _common_fields(app, translation, arguments) | _daemon_options(worker.hostname)
    manifest |= {
        "summary": _summary(app, options.concurrency, pool),
        "pool": pool,
        "container": container.describe(app),
        "code": code_version.describe(app),
        "tasks": {
            name: task_manifest.describe(app.tasks[name], translation.tasks.get(name, {}), name in asynchronous)
            for name in sorted(app.tasks)
        },
        "signals": [name for name in _SIGNALS if getattr(signals, name).receivers],
        "commands": own_commands(),
        "async_concurrency": _checked_count("--async-concurrency", async_concurrency, _DEFAULT_ASYNC_CONCURRENCY),
        "steps_follow_backend": "chard_worker.features" in sys.modules and not app.conf.get("chard_result_backend"),
        "disable_prefetch": bool(app.conf.get("worker_disable_prefetch")),
    }
    if beat_reasons:
        manifest |= _running_celery_beat(app, beat_reasons)
    return manifest, Setup(worker, pool, bool(asynchronous), bool(beat_reasons), max(1, connections // loops))


def of_beat(beat: Any, own_options: list[str]) -> dict[str, Any]:
    """Returns the manifest for `beat`. It has `runs_celery_beat` if the app needs Celery's own beat."""
    beat.app.loader.init_worker()
    beat.app.finalize(auto=True)
    _sign_by_variables(beat.app)
    translation = translate(beat.app)
    arguments = ["beat", *own_options]
    if beat.loglevel != logging.WARNING:
        arguments.append(f"--loglevel={logging.getLevelName(beat.loglevel)}")

    if reasons := _reasons_for_celery_beat(translation, beat.scheduler_cls, own_options):
        translation.notes.append(
            f"running Celery's own beat, without the entries of queues.yaml: {'; '.join(reasons)}"
        )
        described = _common_fields(beat.app, translation, arguments) | _daemon_options("celery")
        return described | _running_celery_beat(beat.app, reasons)

    if beat.max_interval:
        arguments.append(f"--max-interval={beat.max_interval}")
    translation.notes += _unused_beat_options(beat)
    return _common_fields(beat.app, translation, arguments) | _daemon_options("celery")


def _unused_beat_options(beat: Any) -> list[str]:
    """Returns a note for each option of `celery beat` that Chard's beat does not use."""
    notes = _unused_schedule_file(beat.schedule)
    if getattr(beat, "remote_control", None) or getattr(beat, "hostname", None):
        notes.append(
            "Chard's beat does not answer remote control (--enable-remote-control, --hostname); use its health port"
        )
    return notes + unused_daemon_options()


def _unused_schedule_file(name: str | None) -> list[str]:
    """Returns a note if `--schedule` or `beat_schedule_filename` names a file for Chard's beat."""
    if name in (None, celery_beat.DEFAULT_FILE):
        return []
    return ["the schedule file (--schedule) is not used: Chard's beat keeps the last runs in Redis"]


def _summary(app: Any, concurrency: int, pool: str) -> str:
    """Returns one line that describes the app and its pool."""
    count = sum(not name.startswith("celery.") for name in app.tasks)
    return (
        f"app {app.main or '__main__'}: {count} {'task' if count == 1 else 'tasks'}, "
        f"Celery {celery.__version__}, {sys.executable}, concurrency {concurrency} ({pool})"
    )


def _check_backend_class(app: Any) -> None:
    """Raises `Unsupported` if the backend's class cannot be imported. The cause is hidden: it may contain the URL."""
    try:
        class_and_url(app)
    except Exception as error:
        raise Unsupported(
            f"the class of the app's result_backend cannot be imported ({type(error).__name__}); correct the setting, "
            "or install the backend's package"
        ) from None


def _sign_by_variables(app: Any) -> bool:
    try:
        return signing.follow_variables(app)
    except (ImportError, OSError, TypeError, ValueError, SecurityError) as error:
        raise Unsupported(f"applying the CHARD_SIGNING_ variables to the app: {error}") from None


def _common_fields(app: Any, translation: Translation, arguments: list[str]) -> dict[str, Any]:
    """Returns the fields that every manifest has."""
    return {
        "protocol": PROTOCOL,
        "arguments": arguments,
        "settings": translation.settings,
        "notes": translation.notes,
        "celery_beat_reason": next(iter(translation.beat_notes), None),
        "task_names": list(translation.tasks),
        "has_routes": bool(app.conf.task_routes),
        "content_types": sorted(translation.content_types),
        "shares_backend": translation.shares_backend,
        "foreign_backend": translation.has_foreign_backend,
        "unpickles_results": translation.unpickles_results,
        "is_instrumented": is_instrumented(),
        "given_urls": [section for section, name in URL_VARIABLES.items() if os.environ.get(name)],
        "workdir": None if os.getcwd() == _FIRST_DIRECTORY else os.getcwd(),
        "time_zone": os.environ.get("TZ"),
    }


def _daemon_options(hostname: str) -> dict[str, Any]:
    given = click.get_current_context().params
    paths = {
        name: os.path.abspath(node_format(given[name], hostname)) for name in ("logfile", "pidfile") if given[name]
    }
    user = [os.getuid(), os.getgid(), *os.getgroups()] if given["uid"] or given["gid"] else None
    return {**paths, "user": user}


def _reasons_for_celery_beat(translation: Translation, scheduler: Any, own_options: list[str]) -> list[str]:
    """Returns why Chard's beat cannot run this app's schedule, or an empty list if it can."""
    reasons = list(translation.beat_notes)
    if not reasons and scheduler not in (None, "celery.beat:PersistentScheduler", "celery.beat.PersistentScheduler"):
        reasons.append(f"the scheduler is {scheduler}")
    has_redis = not translation.settings.get("result_backend", {}).get("url", "rpc").startswith("rpc")
    # `PythonBeat.swift` sets the variable if queues.yaml names a result backend or periodic tasks.
    if not (has_redis or "--no-lock" in own_options or os.environ.get("_CHARD_OWN_BEAT")):
        reasons.append("Chard's beat needs Redis for its lock and the last runs")
    return reasons


def _running_celery_beat(app: Any, reasons: list[str]) -> dict[str, Any]:
    """Returns the fields that say that Celery's own beat runs, and why.

    Chard records this for the monitor and the commands, which do not see beat's command line.
    """
    return {"runs_celery_beat": True, "celery_beat_reason": reasons[0], "schedule_id": _schedule_id(app)}


def _schedule_id(app: Any) -> str:
    """Returns the name of the beat's lock, which keeps apart the schedules of apps that share a Redis.

    The broker's host is left out, because two replicas may reach it under different names.
    """
    with app.connection_for_write() as connection:
        virtual_host = str(connection.virtual_host or "").strip("/")
    parts = [app.main or "__main__", virtual_host, app.conf.task_default_queue]
    return hashlib.sha256(json.dumps(parts).encode()).hexdigest()[:12]


def has_own_settings(own_options: list[str]) -> bool:
    """Returns whether Chard has settings besides the app's: options, queues.yaml or CHARD_CONFIG."""
    return bool(own_options or os.path.exists("queues.yaml") or os.environ.get("CHARD_CONFIG"))


def _async_tasks(app: Any, pool: str, notes: list[str]) -> list[str]:
    """The tasks for the pool of async tasks. Under gevent, they run on the loop from its greenlets."""
    if pool == "gevent":
        return []
    names = sorted(name for name, task in app.tasks.items() if task_kinds.is_async(task))
    if names and importlib.util.find_spec("greenlet") is None:
        notes.append("each running async task takes a thread; install greenlet to run thousands at once")
    for name, task in sorted(app.tasks.items()):
        if name not in names and task_kinds.has_async_body(task) and task_kinds.option(task) is None:
            notes.append(
                f"{name} is `async def` behind a synchronous wrapper that may run it, so each call takes a -c slot; "
                'give it the option chard={"async": True} to run many at once, or False to hide this note'
            )
    return names


def _checked_count(name: str, value: Any, default: int) -> int:
    if value is None:
        return default
    if not str(value).isdecimal() or not 1 <= int(value) <= 60_000:
        raise Unsupported(f"{name} must be a whole number from 1 to 60000, not {value!r}")
    return int(value)
