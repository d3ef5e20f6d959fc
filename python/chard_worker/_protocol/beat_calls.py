"""Calls from Celery's beat to `chard`. `CeleryBeat.swift` answers them."""

import contextlib
import json
import socket
import struct
import threading
from typing import Any

_LENGTH = struct.Struct(">I")


class BeatCalls:
    """A blocking client. Each frame is JSON, and a frame with `null` only ends a `sleep`."""

    def __init__(self, descriptor: int) -> None:
        self._socket = socket.socket(fileno=descriptor)
        self._socket.set_inheritable(False)
        self._socket.settimeout(None)
        self._lock = threading.Lock()

    def ask(self, name: str, **arguments: Any) -> Any:
        """Returns the reply. Raises `SystemExit` if `chard` has closed the socket."""
        with self._lock:
            self._send(name, arguments)
            while (reply := self._receive()) is None:
                pass
            return reply

    def notify(self, name: str, **arguments: Any) -> None:
        """Reports something that has no reply."""
        with self._lock:
            self._send(name, arguments)

    def sleep(self, seconds: float) -> None:
        """Waits for that time, or until `chard` sends a frame or closes the socket."""
        with self._lock:
            if self._is_readable(seconds):
                self._receive()

    def _is_readable(self, seconds: float) -> bool:
        self._socket.settimeout(seconds)
        try:
            self._socket.recv(1, socket.MSG_PEEK)
        except TimeoutError:
            return False
        finally:
            self._socket.settimeout(None)
        return True

    def _send(self, name: str, arguments: dict[str, Any]) -> None:
        text = json.dumps({"name": name, **arguments}).encode()
        # The next read notices a closed socket.
        with contextlib.suppress(ConnectionError):
            self._socket.sendall(_LENGTH.pack(len(text)) + text)

    def _receive(self) -> Any:
        (length,) = _LENGTH.unpack(self._read(_LENGTH.size))
        return json.loads(self._read(length))

    def _read(self, count: int) -> bytes:
        data = b""
        while len(data) < count:
            if not (chunk := self._socket.recv(count - len(data))):
                raise SystemExit
            data += chunk
        return data
