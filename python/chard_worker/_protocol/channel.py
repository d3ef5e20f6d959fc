"""Frames to and from the worker. `Sources/Worker/ChardPython/PythonFrame.swift` is the other side."""

import contextlib
import enum
import json
import socket
import struct
import threading
from collections import deque
from datetime import datetime
from typing import Any, NamedTuple

from kombu.utils import json as kombu_json

from .._common import own_threads, redis_transport
from .._common.instrumentation import is_instrumented


class Role(enum.IntEnum):
    """What the worker uses a socket for."""

    TASKS = 0
    ASYNC_TASKS = 1
    HELPER = 2
    CALLS = 3
    BEAT = 4


# The kinds of `Order`. These constants are plain numbers, not enums, because every task uses them.
RUN = 1
INTERRUPT = 2
REPLY = 3
REQUEST = 4
# The flags of an INTERRUPT order.
SOFT_LIMIT = 1
STOP = 2
RECYCLE = 3
#: An interruption with this bit has the number of a signal in its other bits.
SIGNAL = 128
# The flag bits of a RUN order.
MAY_HAND_OVER = 1
LATE = 2
EVENTS = 4
IGNORE_RESULT = 8
REPORTS_START = 32
MAY_REPEAT = 64
WAITS_IN_PLACE = 128
BROKER_IS_BLOCKED = 256
# The kinds of `End`.
SUCCEEDED = 1
FAILED = 2
RETRIED = 3
REJECTED = 4
IGNORED = 5
REVOKED = 6
UNDECODABLE = 7
EXITED = 8
UNSTORED = 9
THROTTLED = 10
# What the worker does with the message of a job that has ended.
ACKNOWLEDGE = 0
REQUEUE = 1
REJECT = 2

#: Real-time signals from the worker: `PythonSignal` in `Sources/Worker/ChardEngine/Python/PythonMainProcess.swift`.
READ_SOCKET = 40
FETCH_NOTICES = 41

# The kinds of frames that go to the worker.
_READY = 1
_END = 2
_CALL = 3
_SIGNALLED = 4
_FINISHED = 5
_OUTCOME = 6
_ORDER = struct.Struct(">IBIHI")
_REPORT = struct.Struct(">IBI")
_END_HEAD = struct.Struct(">IBIBBII")
_LENGTH = struct.Struct(">I")
_scan = json.JSONDecoder().raw_decode


class Order(NamedTuple):
    """One frame from the worker. `text` is JSON, and `body` is the body of a message, if there is one."""

    kind: int
    job: int
    flags: int
    text: bytes
    body: bytes

    def value(self) -> Any:
        """Decodes `text`, including kombu's envelopes for types such as datetimes."""
        if b'"__type__"' in self.text:
            try:
                return self._with_envelopes()
            except (ValueError, TypeError, KeyError):
                pass  # A header that only looks like one of kombu's envelopes.
        return _scan(self.text.decode())[0]

    def _with_envelopes(self) -> Any:
        value = kombu_json.loads(self.text)
        if redis_transport.is_worker_broker:
            return value
        if self.kind == RUN:
            fields = value
        elif self.kind == REQUEST:
            _name, _arguments, fields = value
        else:
            fields = None
        if fields:
            fields[0] = _naive(fields[0])
        return value


def _naive(value: Any) -> Any:
    """Removes the time zone from all datetimes in a value, because py-amqp reads headers as naive UTC times."""
    if isinstance(value, dict):
        return {key: _naive(item) for key, item in value.items()}
    if isinstance(value, list):
        return [_naive(item) for item in value]
    return value.replace(tzinfo=None) if isinstance(value, datetime) else value


class End(NamedTuple):
    """How a job ended."""

    kind: int
    answer: int = ACKNOWLEDGE
    text: str = ""
    traceback: str = ""
    #: JSON: a result for the worker to store, or the main process's reply.
    result: bytes = b""
    #: Seconds until a retry, or milliseconds for THROTTLED.
    delay: int = 0


class Channel:
    """A child's socket. Any thread may send; one thread at a time may receive."""

    def __init__(self, descriptor: int) -> None:
        self.socket: socket.socket = own_threads.for_threads("socket", "socket")(fileno=descriptor)
        self.socket.set_inheritable(False)
        # The app may have set a default timeout for all sockets.
        self.socket.settimeout(None)
        self.sending = threading.Lock()
        #: Frames that go out with the next one.
        self._posted: deque[bytes] = deque(maxlen=1000)
        #: Received bytes that are not part of a returned order.
        self.buffer = b""

    def receive(self, wait: bool = True) -> Order | None:
        """The next order. None when the worker has closed the socket, or if `wait` is false and there is none."""
        data = self.buffer
        while len(data) < _ORDER.size:
            try:
                more = self.socket.recv(16384, 0 if wait or data else socket.MSG_DONTWAIT)
            except (BlockingIOError, ConnectionError):
                return None
            if not more:
                return None
            data += more

        length, kind, job, flags, text_length = _ORDER.unpack_from(data)
        end = length + 4
        if len(data) < end:
            parts = [data]
            missing = end - len(data)
            while missing > 0:
                try:
                    parts.append(self.socket.recv(min(missing, 1 << 20)))
                except ConnectionError:
                    return None
                if not parts[-1]:
                    return None
                missing -= len(parts[-1])
            data = b"".join(parts)

        self.buffer = data[end:]
        body = _ORDER.size + text_length
        return Order(kind, job, flags, data[_ORDER.size : body], data[body:end])

    def send_ready(self) -> None:
        self._send(_REPORT.pack(5, _READY, is_instrumented()))

    def send_end(self, job: int, end: End, usage: bytes = b"", is_running: bool = False) -> None:
        """Sends the outcome of a job.

        `usage` comes from `usage.py`, if the job was measured. A job that `is_running` sends its end again later.
        """
        kind, answer, text, traceback, result, delay = end
        text_bytes = text.encode(errors="replace")
        traceback_bytes = traceback.encode(errors="replace")
        length = _END_HEAD.size + len(text_bytes) + len(traceback_bytes) + len(result) + len(usage) + 4
        head = _END_HEAD.pack(length, _OUTCOME if is_running else _END, job, kind, answer, delay, len(text_bytes))
        parts = (
            head,
            text_bytes,
            _LENGTH.pack(len(traceback_bytes)),
            traceback_bytes,
            _LENGTH.pack(len(result)),
            result,
            usage,
        )
        self._send(b"".join(parts))

    def send_call(self, job: int, fields: dict[str, Any]) -> None:
        self._send(_encode_call(job, fields))

    def post_call(self, job: int, fields: dict[str, Any]) -> None:
        self._post(_encode_call(job, fields))

    def post_signalled(self, job: int) -> None:
        self._post(_REPORT.pack(5, _SIGNALLED, job))

    def post_finished(self) -> None:
        self._post(_REPORT.pack(5, _FINISHED, 0))

    def _post(self, frame: bytes) -> None:
        """Queues a frame, and sends it now if the socket is free.

        Never waits for the lock, because a signal handler or a finalizer may have interrupted its holder.
        """
        self._posted.append(frame)
        if not self.sending.locked():
            with contextlib.suppress(ConnectionError):
                self._send(b"")

    def _send(self, frame: bytes) -> None:
        """Sends the posted frames and this one.

        If a task's timeout interrupts a partial write, the frame is completed before the timeout is raised. Otherwise
        the worker would read the next frames as the rest of this one.
        """
        counts: list[int] = []
        interruption = None
        with self.sending:
            if self._posted:
                frame = b"".join([*(self._posted.popleft() for _ in range(len(self._posted))), frame])
            while (sent := sum(counts)) < len(frame):
                try:
                    # Send and record the count in one step of C code, because a signal handler could raise in between.
                    counts.extend(map(self.socket.send, [memoryview(frame)[sent:] if sent else frame]))
                except BaseException as error:
                    if not counts or (isinstance(error, OSError) and error.errno):
                        raise
                    interruption = error
        if interruption:
            raise interruption


def _encode_call(job: int, fields: dict[str, Any]) -> bytes:
    """Returns the frame of a call.

    The field `attachments` holds bytes, which follow the JSON as they are.
    """
    attachments = fields.pop("attachments", ())
    parts: list[bytes] = []
    for part in (json.dumps(fields).encode(), *attachments):
        parts += (_LENGTH.pack(len(part)), part)
    return b"".join([_REPORT.pack(sum(map(len, parts)) + 5, _CALL, job), *parts])
