"""One job at a time on the main thread: the prefork and solo pools."""

import contextlib
import signal
import threading
from collections.abc import Iterator
from types import FrameType
from typing import Any

from billiard.pool import EX_RECYCLE
from celery.exceptions import SoftTimeLimitExceeded

from ..channel import EVENTS, EXITED, INTERRUPT, READ_SOCKET, RECYCLE, REPLY, RUN, SOFT_LIMIT, Channel, Order
from ..execution import Executor
from ..job import Job, Stopped
from ..usage import ProcessMeter, ThreadMeter


class ExclusivePool:
    """The worker interrupts a task with a frame that names it, followed by a signal to have the frame read."""

    is_exclusive = True

    def __init__(self, channel: Channel, executor: Executor, shares_process: bool = False) -> None:
        self._channel = channel
        self._executor = executor
        self._meter = ThreadMeter() if shares_process else ProcessMeter()
        #: The job whose code is running.
        self._job: Job | None = None
        #: Held while a task's code uses the socket, which the signal handler must then leave alone.
        self._busy = threading.Lock()
        #: The thread that holds that lock.
        self.caller: int | None = None
        self._is_signalled = False
        #: What `worker_process_shutdown` reports.
        self.exit_code = 0
        self._own_handlers: dict[signal.Signals, Any] = {}

    def serve(self) -> None:
        """Serves a child of the prefork pool."""
        signal.signal(signal.SIGUSR1, self._on_usr1)
        self.remember_handlers()
        self.begin()
        while self.run_next():
            pass

    def begin(self) -> None:
        signal.signal(READ_SOCKET, self._on_signal)
        self._channel.send_ready()

    def run_next(self) -> bool:
        """Waits for an order. Returns false when the worker has closed the socket."""
        if (order := self._channel.receive()) is None:
            return False
        if order.kind == RUN:
            if is_measured := order.flags & EVENTS:
                self._meter.start(len(order.body))
            end = self._executor.run(Job(order, self))
            self._channel.send_end(order.job, end, self._meter.stop(len(end.result)) if is_measured else b"")
            if end.kind == EXITED:
                self.exit_code = int(end.text.rpartition(" ")[2])
        elif order.kind == INTERRUPT and order.flags == RECYCLE:
            self.exit_code = self.exit_code or EX_RECYCLE
        # Anything else is late, and meant for a job that has ended.
        return True

    def remember_handlers(self) -> None:
        """Only a handler that is installed after this call counts as a task's own."""
        self._own_handlers = {number: signal.getsignal(number) for number in (signal.SIGTERM, signal.SIGUSR1)}

    def running(self, number: int) -> Job | None:
        return job if (job := self._job) and job.order.job == number else None

    def enter(self, job: Job) -> None:
        self._job = job
        if self._is_signalled or self._channel.buffer:
            self._on_signal(READ_SOCKET, None)

    def leave(self, job: Job) -> None:
        self._job = None

    def send(self, job: Job, fields: dict[str, Any]) -> None:
        with self._using_socket():
            self._channel.send_call(job.order.job, fields)

    def call(self, job: Job, fields: dict[str, Any]) -> dict[str, Any]:
        if job is not self._job:
            raise Stopped(1)
        with self._using_socket():
            self._channel.send_call(job.order.job, fields)
            while order := self._channel.receive():
                if order.kind == REPLY and (reply := order.value())["id"] == fields["id"]:
                    return dict(reply)
                self._obey(order, job, None)
            raise Stopped(1)

    @contextlib.contextmanager
    def _using_socket(self) -> Iterator[None]:
        try:
            with self._busy:
                try:
                    self.caller = threading.get_ident()
                    yield
                finally:
                    self.caller = None
        finally:
            # Repeats a signal that arrived while the socket was in use.
            if self._is_signalled:
                signal.pthread_kill(threading.main_thread().ident or 0, READ_SOCKET)

    def _on_signal(self, _number: int, frame: FrameType | None) -> None:
        self._is_signalled = True
        job = self._job
        if job is None or not self._busy.acquire(blocking=False):
            return
        try:
            self._is_signalled = False
            orders = list(iter(lambda: self._channel.receive(wait=False), None))
        finally:
            self._busy.release()
        for order in orders:
            self._obey(order, job, frame)

    def _obey(self, order: Order, job: Job, frame: FrameType | None) -> None:
        if order.kind != INTERRUPT or order.job != job.order.job:
            return
        # Celery sends these signals, which the task may handle or ignore.
        number = signal.SIGUSR1 if order.flags == SOFT_LIMIT else signal.SIGTERM
        handler = signal.getsignal(number)
        if callable(handler) and handler is not self._own_handlers[number]:
            handler(number, frame)
        elif order.flags == SOFT_LIMIT:
            raise SoftTimeLimitExceeded()
        elif handler is not signal.SIG_IGN or handler is self._own_handlers[number]:
            raise Stopped(-(256 - signal.SIGTERM))

    def _on_usr1(self, _number: int, _frame: FrameType | None) -> None:
        if self._job is not None:
            raise SoftTimeLimitExceeded()
