"""Decides whether `--reload` may run the old and the new code side by side.

It restarts the worker instead if the app has anything that could notice a second copy. `worker.overlap_reloads` asks
for no such check. `Sources/Worker/CeleryWorker/Python/WorkerCore+Reload.swift` is the other side.
"""

import _socket
import atexit
import contextlib
import functools
import json
import os
import shutil
import threading
import weakref
from collections.abc import Iterator
from pathlib import Path
from typing import Any, NoReturn

from celery import signals
from celery.apps.worker import Worker

from .._protocol.channel import SUCCEEDED, End
from .._protocol.exiting import exit_process
from .._protocol.loader import Loader

#: These signals concern the whole worker. A child's signals keep their order in any reload.
_SIGNALS = ("celeryd_init", "worker_init", "celeryd_after_setup", "worker_ready", "worker_shutdown")
#: The receivers, threads and exit handlers of these packages concern only their own process.
_HARMLESS_PACKAGES = {
    *("celery", "kombu", "billiard", "chard_worker", "gc", "logging", "multiprocessing", "weakref"),
    *("certifi", "colorama", "opentelemetry", "sentry_sdk"),
}
_SHARED_DEVICES = ("/dev/null", "/dev/zero", "/dev/random", "/dev/urandom", "/dev/tty", "/dev/pts/", "/dev/console")

#: What the import alone has taken or started, and a second import would take or start again.
_held_by_import: list[str] = []
_is_installed = False
_startup_threads: "weakref.WeakSet[threading.Thread]" = weakref.WeakSet()


def install(loader: Loader, is_second_copy: bool) -> None:
    """Looks at the app after its import, before any of its startup code runs. A second copy may stop there."""
    global _is_installed
    _is_installed = True
    begin = Worker.on_before_init
    include = Worker.setup_includes
    watching = contextlib.ExitStack()
    for module, name in (shutil, "rmtree"), (os, "remove"):
        watching.enter_context(_watching_deletion(module, name))

    def inspect_import(worker: Any) -> None:
        _held_by_import.extend([*_resource_obstacles(), *_thread_obstacles(), *_subprocess_obstacles()])
        if is_second_copy and (reason := next(iter([*_held_by_import, *_hook_obstacles(worker.app)]), None)):
            loader.report({"restart": reason})
            abort(0)

    @functools.wraps(begin)
    def on_before_init(worker: Any, *args: Any, **kwargs: Any) -> None:
        watching.close()
        inspect_import(worker)
        begin(worker, *args, **kwargs)

    @functools.wraps(include)
    def setup_includes(worker: Any, includes: Any) -> None:
        include(worker, includes)
        if includes:
            inspect_import(worker)

    Worker.on_before_init = on_before_init
    Worker.setup_includes = setup_includes


@contextlib.contextmanager
def _watching_deletion(module: Any, name: str) -> Iterator[None]:
    """Records an obstacle if the import calls this function, which deletes files.

    An import that clears a folder would clear it again under the running tasks.
    """
    delete = getattr(module, name)
    is_importing = True

    @functools.wraps(delete)
    def watched(*args: Any, **kwargs: Any) -> Any:
        if is_importing:
            _held_by_import.append("importing the app deletes files")
        return delete(*args, **kwargs)

    setattr(module, name, watched)
    yield
    is_importing = False
    if getattr(module, name) is watched:
        setattr(module, name, delete)


def abort(status: int) -> NoReturn:
    """Ends a second copy. Its exit handlers could remove what the running code needs."""
    atexit._clear()
    exit_process(status)


def remember_startup_threads() -> None:
    _startup_threads.update(threading.enumerate())


class Reloading:
    """Handles the worker's requests about a reload, in the main process of the old code."""

    def __init__(self, worker: Any) -> None:
        self._worker = worker

    def inspect_for_reload(self) -> End:
        """Reports the first obstacle to running a second copy of the app, if there is one."""
        of_app = (
            [*_held_by_import, *_hook_obstacles(self._worker.app), *_resource_obstacles(), *_thread_obstacles()]
            if _is_installed
            else []
        )
        obstacles = [*of_app, *self._file_obstacles()]
        lasting = [thread for thread in _startup_threads if thread.is_alive() and not thread.daemon]
        reply = {
            "obstacle": obstacles[0] if obstacles else None,
            "allows_second_import": not _held_by_import,
            "has_lasting_threads": bool(set(lasting) - {threading.main_thread()}),
        }
        return End(SUCCEEDED, result=json.dumps(reply).encode())

    def _file_obstacles(self) -> Iterator[str]:
        if self._worker.statedb:
            yield "the worker uses --statedb"
        if getattr(self._worker.beat, "pid", None):
            yield "the worker runs Celery's beat"


def _is_harmless(code: Any) -> bool:
    return str(getattr(code, "__module__", "")).partition(".")[0] in _HARMLESS_PACKAGES


def _hook_obstacles(app: Any) -> Iterator[str]:
    for name in _SIGNALS:
        for _, receiver in getattr(signals, name).receivers:
            receiver = receiver() if isinstance(receiver, weakref.ref) else receiver
            if receiver is not None and not _is_harmless(receiver):
                yield f"the app has a receiver of {name}"
    if app.steps["worker"] or app.steps["consumer"]:
        yield "the app has bootsteps"
    if not _is_harmless(type(app.loader)):
        yield "the app has its own loader"
    for handler in _exit_handlers():
        if not _is_harmless(handler):
            yield f"the app has the exit handler {getattr(handler, '__qualname__', type(handler).__name__)}"


def _exit_handlers() -> list[Any]:
    """Returns the functions that are registered with `atexit`.

    `atexit` cannot list its handlers, but it compares each with the one to remove.
    """
    handlers: list[Any] = []

    class Collector:
        def __call__(self) -> None: ...

        def __eq__(self, handler: object) -> bool:
            handlers.append(handler)
            return False

    atexit.unregister(Collector())
    return handlers


def _thread_obstacles() -> Iterator[str]:
    for thread in threading.enumerate():
        target = getattr(thread, "_target", None)
        if thread is not threading.main_thread() and not _is_harmless(target or type(thread)):
            yield f"the app has the thread {thread.name}"


def _subprocess_obstacles() -> Iterator[str]:
    with contextlib.suppress(OSError):
        if any(file.read_text() for file in Path("/proc/self/task").glob("*/children")):
            yield "importing the app starts a process"


def _resource_obstacles() -> Iterator[str]:
    for descriptor in map(int, os.listdir("/proc/self/fd")):
        with contextlib.suppress(OSError):
            path = os.readlink(f"/proc/self/fd/{descriptor}")
            if path.startswith("socket:") and _listens(descriptor):
                yield "the app listens on a socket"
            elif path.startswith("/dev/") and not path.startswith((*_SHARED_DEVICES, "/dev/shm/")):
                yield f"the app has opened {path}"
            elif "\nlock:" in Path(f"/proc/self/fdinfo/{descriptor}").read_text():
                yield f"the app has locked {path}"


def _listens(descriptor: int) -> bool:
    """Returns whether the socket accepts connections, or is a bound datagram socket."""
    was_blocking = os.get_blocking(descriptor)
    wrapped = _socket.socket(fileno=descriptor)
    try:
        if wrapped.type != _socket.SOCK_DGRAM:
            return bool(wrapped.getsockopt(_socket.SOL_SOCKET, _socket.SO_ACCEPTCONN))
        address = wrapped.getsockname()
        return bool(address[1] if isinstance(address, tuple) else address)
    finally:
        wrapped.detach()
        # With a default timeout, wrapping a socket makes it non-blocking.
        os.set_blocking(descriptor, was_blocking)
