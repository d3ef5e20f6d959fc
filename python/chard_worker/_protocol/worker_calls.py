"""Calls from the main process to the worker. `PythonMainProcess.swift` answers them."""

import _thread
import contextlib
import itertools
import json
import os
import socket
import struct
from typing import Any

_CALL = struct.Struct(">IBII")
_CALL_KIND = 3
_REPLY = struct.Struct(">IBIHI")
#: A `timeval` of 0.1 s.
_READ_TIMEOUT = struct.pack("ll", 0, 100_000)


class WorkerCalls:
    """A blocking, reentrant client for calls to the worker.

    Any thread, greenlet or signal handler may call, even while another call is in progress.

    A call never yields to gevent, because a signal handler may run in gevent's hub. The worker answers at once.
    """

    def __init__(self) -> None:
        self._descriptor = -1
        self._owner = 0
        self._lock = _thread.RLock()
        self._numbers = itertools.count(1)
        #: Replies as they were read. Only the outermost call removes any, so a call can be interrupted anywhere.
        self._chunks: list[bytes] = []
        self._is_calling = False

    def open(self, descriptor: int) -> None:
        connection = socket.socket(fileno=descriptor)
        # A signal handler's call may read the reply that the interrupted call is waiting for.
        connection.setsockopt(socket.SOL_SOCKET, socket.SO_RCVTIMEO, _READ_TIMEOUT)
        connection.detach()
        os.set_blocking(descriptor, True)
        os.set_inheritable(descriptor, False)
        self._descriptor = descriptor
        self._owner = os.getpid()

    @property
    def is_open(self) -> bool:
        """False before the worker has started, and in forked processes."""
        return self._owner == os.getpid()

    def close(self) -> None:
        self._owner = 0
        os.close(self._descriptor)

    def ask(self, name: str, **arguments: Any) -> Any:
        """The worker's reply, or None if there is no worker to ask."""
        if not self.is_open:
            return None
        text = json.dumps({"name": name, **arguments}).encode()
        with self._lock:
            number = next(self._numbers)
            frame = _CALL.pack(_CALL.size - 4 + len(text), _CALL_KIND, number, len(text)) + text
            is_nested = self._is_calling
            try:
                self._is_calling = True
                while frame:
                    frame = frame[os.write(self._descriptor, frame) :]
                while (reply := self._find(number, discards=not is_nested)) is None:
                    self._read()
            except ConnectionError:
                return None
            finally:
                self._is_calling = is_nested
            return json.loads(reply)

    def command(self, method: str, **arguments: Any) -> Any:
        """Runs one of the worker's control commands, without the broker."""
        reply = self.ask("command", method=method, arguments=arguments)
        if isinstance(reply, dict) and "error" in reply:
            raise ValueError(f"{method}: {reply['error']}")
        return reply

    def _read(self) -> None:
        with contextlib.suppress(BlockingIOError):
            # Read and append in one step of C code, so that no signal handler can run between the two.
            self._chunks.extend(map(os.read, [self._descriptor], [1 << 18]))
        if self._chunks[-1:] == [b""]:
            raise ConnectionResetError

    def _find(self, number: int, discards: bool) -> bytes | None:
        """Returns the reply to call `number` if it has arrived. With `discards`, complete replies are then dropped."""
        chunks = self._chunks.copy()
        data = b"".join(chunks)
        start = 0
        reply = None
        while start + _REPLY.size <= len(data):
            length, _, reply_number, _, _ = _REPLY.unpack_from(data, start)
            end = start + 4 + length
            if reply_number == number and end <= len(data):
                reply = data[start + _REPLY.size : end]
            start = end
        if discards and start == len(data):
            del self._chunks[: len(chunks)]
        return reply


worker_calls = WorkerCalls()
