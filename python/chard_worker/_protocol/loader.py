"""The socket over which the worker reads the app's manifest and sends orders.

`Sources/IO/ChardChildProcesses/ForkServer.swift` is the other side.
"""

import json
import os
import socket
import struct
import threading
from typing import Any, NamedTuple, NoReturn

from .exiting import abandon_threads

#: The kinds of orders. All but the first are `Order` in `Sources/Worker/ChardEngine/Python/PythonMainProcess.swift`.
FORK = 1
START = 2
POOL_STARTED = 3
CONNECTED = 4
DISCONNECTED = 5
POOL_STOPPED = 6

_DESCRIPTOR = 3
_ORDER = struct.Struct(">BII")
_REPORT = struct.Struct(">IBIi")
_FORKED = 0xF1
_EXITED = 0xF2
_PEAK = 0xF3


class LoaderOrder(NamedTuple):
    """One order from the worker to the main process."""

    kind: int
    #: The number of the new child.
    number: int
    argument: int
    #: The new child's socket.
    descriptors: list[int]


class Loader:
    """The main process's end of that socket."""

    def __init__(self, descriptor: int = _DESCRIPTOR) -> None:
        self.parent = os.getppid()
        self.socket = socket.socket(fileno=descriptor)
        self.socket.set_inheritable(False)
        # The app may have set a default timeout for all sockets.
        self.socket.settimeout(None)
        self.has_reported = False
        self._sending = threading.Lock()

    def report(self, manifest: dict[str, Any]) -> None:
        """Sends the manifest, an error or a reply as JSON."""
        text = json.dumps(manifest).encode()
        self._send(struct.pack(">I", len(text)) + text)
        self.has_reported = True

    def exit(self) -> NoReturn:
        abandon_threads(0)

    def report_fork(self, number: int, pid: int) -> None:
        self._send(_REPORT.pack(_REPORT.size - 4, _FORKED, number, pid))

    def report_exit(self, number: int, status: int) -> None:
        self._send(_REPORT.pack(_REPORT.size - 4, _EXITED, number, status))

    def report_peak(self, number: int, kibibytes: int) -> None:
        """The most memory that a child has had. Call it before `report_exit`."""
        self._send(_REPORT.pack(_REPORT.size - 4, _PEAK, number, min(kibibytes, 2**31 - 1)))

    def receive(self) -> LoaderOrder | None:
        """The next order; None when the worker has closed the socket."""
        data, descriptors, _, _ = socket.recv_fds(self.socket, _ORDER.size, 1)
        if not data:
            return None
        kind, number, argument = _ORDER.unpack(data)
        return LoaderOrder(kind, number, argument, descriptors)

    def _send(self, frame: bytes) -> None:
        with self._sending:
            self.socket.sendall(frame)
