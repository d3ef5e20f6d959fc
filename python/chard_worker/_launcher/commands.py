"""Loads the app through Celery's own command line, and takes over where Celery would start its worker or beat.

So `-A`, `--workdir`, the app's own options and settings after `--` all mean what they mean to Celery.
"""

import contextlib
import functools
import os
import signal
import sys
import traceback
from collections.abc import Callable
from pathlib import Path
from typing import Any, NoReturn

import click
from celery import Celery
from celery.apps.beat import Beat
from celery.apps.worker import Worker
from celery.bin import beat as beat_command
from celery.bin import worker as worker_command
from celery.bin.celery import celery as celery_command
from celery.platforms import maybe_drop_privileges, parse_gid, parse_uid

from .. import _patches as patches
from .. import signing
from .._child.children import Setup, allow_setsid, die_with_parent
from .._common import redis_transport
from .._main import celery_beat, reloading, worker_state
from .._main.main_process import MainProcess
from .._patches import environment, tls
from .._protocol.exiting import exit_program, has_background_work, has_threads_to_join
from .._protocol.loader import Loader
from .._runtime import celery_worker
from .._settings import Unsupported
from . import client_options, container, detach, manifest, secret_files, sources
from .command_line import CommandLine

#: Chard's own options of `worker` and `beat`, and whether each takes a value.
_CHARD_OPTIONS = {"--config": True, "--management": True, "--log-format": True, "--no-lock": False}


class _Finished(BaseException):
    """The command has ended. An argument gives the app's threads that many seconds to end."""


def run(mode: str, arguments: list[str]) -> NoReturn:
    """Loads the app, does what `mode` asks for, reports any failure to the worker, and exits."""
    loader = Loader()
    line = CommandLine.parse(arguments)
    if line.command == "beat" and line.rest[:1] == ["run"]:
        del line.rest[0]

    is_daemon = _is_daemon_command(line) and mode != "send"
    serves = mode in ("run", "reload")
    # After a failed import, the worker waits for this process, so the app's threads must not keep it alive.
    fail = reloading.abort if mode == "reload" else exit_program
    if not is_daemon:
        # Standard output belongs to the command, not to what the app prints.
        os.dup2(2, 1)

    try:
        secret_files.read()
        celery_worker.disable()
        environment.install()
        tls.install()
        signing.follow_celery()
        if is_daemon:
            _install_detach(arguments, loader)
            if serves and line.command == "worker" and "--reload" in line.rest:
                reloading.install(loader, is_second_copy=mode == "reload")
            _load_daemon(line, loader, serves)
        elif mode in ("gateway", "send"):
            patches.verify(patches.GATEWAY)
            # Imported late, because importing it patches Celery's producer.
            from .. import _gateway as gateway

            _load(line, lambda app: gateway.serve(app, loader, is_gateway=mode == "gateway"))
        elif mode == "result":
            patches.verify(patches.GATEWAY)
            from . import foreign_result

            _load(line, lambda app: foreign_result.report(app, loader, *line.rest[-3:]))
        else:
            _load(line, lambda app: _run_client(app, line, loader, mode))
    except _Finished as end:
        exit_program(0, *end.args)
    except (Unsupported, patches.IncompatibleLibrary) as error:
        loader.report({"error": str(error)})
    except click.UsageError as error:
        loader.report({"usage_error": error.format_message()})
    except SystemExit as end:
        if not loader.has_reported:
            # Exit with the status of the app's `sys.exit`, or of its failed import.
            _report_early_exit(end, loader)
            fail(end.code if isinstance(end.code, int) else int(end.code is not None))
        if is_daemon and serves:
            # An ordinary exit joins the app's threads, runs its exit handlers and flushes its files.
            raise
    except Exception:
        if loader.has_reported:
            raise
        traceback.print_exc()
        fail(1)

    if mode == "run":
        exit_program(0)
    # A thread that builds messages may hang, and a temporary file that the settings name must stay.
    loader.exit()


def _is_daemon_command(line: CommandLine) -> bool:
    """Returns whether the command is `worker`, or `beat` without a subcommand."""
    has_subcommand = bool(line.rest) and not line.rest[0].startswith("-")
    return line.command == "worker" or (line.command == "beat" and not has_subcommand)


def _report_early_exit(end: SystemExit, loader: Loader) -> None:
    """Reports that the app exited before it was described, and prints the message of `sys.exit`."""
    if not isinstance(end.__context__, click.ClickException):
        loader.report({"exits": True})
    if isinstance(end.code, str):
        print(end.code, file=sys.stderr)


def _run_client(app: Any, line: CommandLine, loader: Loader, mode: str) -> None:
    """Describes the app for a command other than `worker` and `beat`."""
    described = _describe_client(app, line, for_file=mode == "export")
    if mode != "run" or "for_celery" in described:
        return loader.report(described)
    # Chard's own commands may import the app again, and it may listen on a port.
    _report_and_build_messages(app, described, loader, stays=line.command in celery_command.commands)


def _report_and_build_messages(app: Any, described: dict[str, Any], loader: Loader, stays: bool) -> NoReturn:
    """Reports the manifest. If the app `stays` until the command ends, as under Celery, it can build messages."""
    if not stays:
        loader.report(described)
        # An ordinary exit would delete temporary files that the settings may name, such as a certificate.
        loader.exit()

    loader.report(described | {"stays": True})
    if (order := loader.receive()) is None:
        raise _Finished

    patches.verify(patches.GATEWAY)
    from .. import _gateway as gateway

    # The threads of receivers have work to finish, but those from the import may never end.
    seconds = 5 if has_threads_to_join() else 55
    loader.report_fork(order.number, os.getpid())
    # As under Celery, receivers run in the main thread, where they can set signal handlers.
    app.set_current()
    gateway.serve(app, Loader(order.descriptors[0]), is_gateway=False, uses_threads=False)
    raise _Finished(seconds)


def _describe_client(app: Any, line: CommandLine, for_file: bool) -> dict[str, Any]:
    client_options.add_variables(line)
    if client_options.is_for_celery(line):
        return {"protocol": manifest.PROTOCOL, "for_celery": True}
    return manifest.of_app(app, line, for_file) | {"command_listing": client_options.listing(line.command)}


def _load(line: CommandLine, use: Callable[[Any], None]) -> None:
    """Imports and finalizes the app through Celery's command line, and then calls `use` with it."""

    def describe() -> None:
        app = click.get_current_context().obj.app
        app.loader.import_default_modules()
        app.finalize(auto=True)
        use(app)

    celery_command.add_command(click.Command("chard-describe", callback=describe))
    _run_celery([*line.globals, "chard-describe"])


def _install_detach(arguments: list[str], loader: Loader) -> None:
    """Replaces Celery's `--detach` with a report of the command that starts the daemon."""

    def report(*_: Any, **__: Any) -> NoReturn:
        command, notes = detach.plan(arguments)
        loader.report({"protocol": manifest.PROTOCOL, "replacement": command, "notes": notes})
        raise _Finished

    worker_command.detach = beat_command.detached = report


def _load_daemon(line: CommandLine, loader: Loader, serves: bool) -> None:
    """Runs Celery's `worker` or `beat` command, with Chard in place of its start."""
    chard_options = line.take(_CHARD_OPTIONS)
    async_concurrency = line.take_value("--async-concurrency")
    reloads = line.command == "worker" and bool(line.take({"--reload": False}))

    def describe(worker: Any) -> tuple[dict[str, Any], Setup]:
        try:
            described, setup = manifest.of_worker(worker, chard_options, async_concurrency)
            if reloads:
                described["arguments"].append("--reload")
                described["sources"] = sources.roots()
            detach.discard_errors()
            return described, setup
        except (Unsupported, patches.IncompatibleLibrary) as error:
            loader.report({"error": str(error)})
            loader.exit()

    def start_worker(worker: Any) -> None:
        redis_transport.is_worker_broker = redis_transport.is_broker_of(worker.app)
        if serves:
            MainProcess(worker, loader).run(lambda: describe(worker))
        else:
            loader.report({**describe(worker)[0], "pool": None})

    run_celery_beat = Beat.run

    def run_beat(beat: Any) -> None:
        described = manifest.of_beat(beat, chard_options)
        if described.get("runs_celery_beat"):
            return _run_celery_beat(beat, run_celery_beat, described, loader)
        # Only the entries of queues.yaml need the app for their messages. Otherwise beat saves its memory.
        _report_and_build_messages(
            beat.app, described, loader, stays=manifest.has_own_settings(chard_options) or has_background_work()
        )

    if serves and line.command == "worker":
        _join_terminal()
        worker_state.install()
        allow_setsid()
    if redis_transport.lacks_library():
        _reject_redis_connections()

    container.install()
    Worker.start = start_worker
    Beat.run = run_beat
    worker_command.maybe_drop_privileges = beat_command.maybe_drop_privileges = _drop_privileges
    defaults = _pod_options() if line.command == "worker" else []
    _run_celery([*line.globals, line.command, *defaults, *line.rest])


def _run_celery_beat(beat: Any, run: Callable[[Any], None], described: dict[str, Any], loader: Loader) -> None:
    """Reports the manifest, and runs Celery's own beat in this process once `chard` asks for it."""
    loader.report(described)
    if (order := loader.receive()) is None:
        return
    loader.report_fork(order.number, os.getpid())
    # Set the death signal again, because switching the user clears it.
    die_with_parent(loader.parent)
    detach.discard_errors()
    # As under Celery, HUP ends beat unless the app handles it. `__main__.py` has installed a handler that ignores it.
    if getattr(signal.getsignal(signal.SIGHUP), "__name__", None) == "_ignore":
        signal.signal(signal.SIGHUP, signal.SIG_DFL)

    create = beat.Service

    def create_supervised(*args: Any, **kwargs: Any) -> Any:
        service = create(*args, **kwargs)
        celery_beat.supervise(service, order.descriptors[0])
        return service

    beat.Service = create_supervised
    # The pid file names `chard`.
    beat.pidfile = None
    run(beat)


def _reject_redis_connections() -> None:
    """Makes a connection to a Redis broker fail with advice to install redis-py.

    Without redis-py, importing kombu's transport fails with an `AttributeError` that does not name the cause.
    """
    connect = Celery._connection

    @functools.wraps(connect)
    def connect_unless_redis(app: Celery, *args: Any, **kwargs: Any) -> Any:
        if redis_transport.is_broker_of(app):
            raise Unsupported(redis_transport.MISSING_LIBRARY)
        return connect(app, *args, **kwargs)

    Celery._connection = connect_unless_redis


def _join_terminal() -> None:
    """Moves this process into the worker's process group, if it has a terminal.

    Only the worker's process group may read its terminal, as a debugger does.
    """
    if os.isatty(0):
        with contextlib.suppress(OSError):
            os.setpgid(0, os.getpgid(os.getppid()))


def _pod_options() -> list[str]:
    """Returns the default `--hostname` for a worker in a pod.

    In Kubernetes, the default node name includes the namespace. A later --hostname overrides it.
    """
    if not os.environ.get("KUBERNETES_SERVICE_HOST") or os.environ.get("CELERY_WORKER_HOSTNAME"):
        return []
    file = Path("/var/run/secrets/kubernetes.io/serviceaccount/namespace")
    namespace = os.environ.get("POD_NAMESPACE") or (file.read_text().strip() if os.access(file, os.R_OK) else "")
    return ["--hostname", f"celery@{os.environ.get('POD_NAME') or '%n'}.{namespace}"] if namespace else []


def _drop_privileges(uid: str | None = None, gid: str | None = None) -> None:
    """Switches to `--uid` and `--gid`, unless the process already runs as them.

    After a reload the process has that user already, and may no longer set its groups.
    """
    if (uid and parse_uid(uid) != os.getuid()) or (gid and parse_gid(gid) != os.getgid()):
        maybe_drop_privileges(uid=uid, gid=gid)


def _run_celery(arguments: list[str]) -> None:
    """Runs Celery's command line in this process. It always ends by raising an exception."""
    # Apps look at the command line, for example to find out whether they run in a worker.
    sys.argv[:] = ["celery", *arguments]
    try:
        status = celery_command.main(arguments, prog_name="chard", auto_envvar_prefix="CELERY", standalone_mode=False)
        # A worker's status is the argument of `sys.exit` in a bootstep, which may be a message.
        sys.exit(status)
    except click.ClickException as error:
        # Celery reports a failed import as a usage error too.
        if isinstance(error, click.UsageError) and "Unable to load celery application" not in error.message:
            raise
        error.show()
        sys.exit(error.exit_code)
