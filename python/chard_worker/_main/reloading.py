"""The app's part in a reload. `Sources/Worker/CeleryWorker/Python/WorkerCore+Reload.swift` is the other side."""

import atexit
import errno
import functools
import json
import socket
import threading
import weakref
from typing import Any, NoReturn

from .._protocol.channel import SUCCEEDED, End
from .._protocol.exiting import exit_process
from .._protocol.loader import Loader

_startup_threads: "weakref.WeakSet[threading.Thread]" = weakref.WeakSet()


def restart_if_address_is_taken(loader: Loader) -> None:
    """For a second copy of the app, which cannot start while the old code listens on its port."""
    bind = socket.socket.bind

    @functools.wraps(bind)
    def bind_or_restart(self: socket.socket, address: Any) -> None:
        try:
            bind(self, address)
        except OSError as error:
            if error.errno != errno.EADDRINUSE or loader.has_reported:
                raise
            loader.report({"restart": f"the new code needs the address {address}, which is in use"})
            abort(0)

    socket.socket.bind = bind_or_restart  # type: ignore[method-assign,assignment]


def abort(status: int) -> NoReturn:
    """Ends a second copy. Its exit handlers could remove what the running code needs."""
    atexit._clear()
    exit_process(status)


def remember_startup_threads() -> None:
    _startup_threads.update(threading.enumerate())


class Reloading:
    """Answers the worker in the main process of the old code."""

    def __init__(self, worker: Any) -> None:
        self._worker = worker

    def inspect_for_reload(self) -> End:
        lasting = {one for one in _startup_threads if one.is_alive() and not one.daemon} - {threading.main_thread()}
        reply = {"obstacle": self._obstacle(), "has_lasting_threads": bool(lasting)}
        return End(SUCCEEDED, result=json.dumps(reply).encode())

    def _obstacle(self) -> str | None:
        """Only one process may open the files of these options."""
        if self._worker.statedb:
            return "the worker uses --statedb"
        return "the worker runs Celery's beat" if getattr(self._worker.beat, "pid", None) else None
