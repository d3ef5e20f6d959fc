"""One job at a time on the main thread: the prefork and solo pools."""

import contextlib
import os
import signal
import threading
from collections.abc import Iterator
from types import FrameType
from typing import Any

from billiard.common import REMAP_SIGTERM
from billiard.pool import EX_RECYCLE
from celery.exceptions import SoftTimeLimitExceeded

from ..._common.job import Job, Stopped
from ..._protocol.channel import (
    EVENTS,
    EXITED,
    INTERRUPT,
    READ_SOCKET,
    RECYCLE,
    REPLY,
    RUN,
    SIGNAL,
    SOFT_LIMIT,
    Channel,
    Order,
)
from ..execution import Executor
from ..usage import ProcessMeter, ThreadMeter

#: Celery's children raise an exception for these, unless the task has a handler of its own.
_RAISING_SIGNALS = signal.SIGTERM, signal.SIGHUP, signal.SIGQUIT, signal.SIGUSR1


class ExclusivePool:
    """Runs one job at a time, and interrupts it from signal handlers.

    The worker interrupts a task with a frame that names the job, followed by a signal. The signal is `READ_SOCKET`, or
    in the prefork pool the one that the frame names. A service manager sends TERM and HUP to every process, so those
    end a task only together with their frame.
    """

    is_exclusive = True

    def __init__(self, channel: Channel, executor: Executor, shares_process: bool = False) -> None:
        self._channel = channel
        self._executor = executor
        self._meter = ThreadMeter() if shares_process else ProcessMeter()
        #: The job whose code is running.
        self._job: Job | None = None
        #: Held while a task's code uses the socket, which the signal handler must then leave alone.
        self._socket_lock = threading.Lock()
        #: The thread that holds that lock.
        self.caller: int | None = None
        self._is_signalled = False
        #: What `worker_process_shutdown` reports.
        self.exit_code = 0
        self._own_handlers: dict[int, Any] = {}
        self.is_child = False
        #: Signals that arrived without a matching frame. The frame may still be unread.
        self._unmatched_signals: set[int] = set()

    def serve(self) -> None:
        """Serves a child of the prefork pool."""
        self.is_child = True
        for number in _RAISING_SIGNALS:
            if number in (signal.SIGUSR1, signal.SIGQUIT) or signal.getsignal(number) is not signal.SIG_IGN:
                signal.signal(number, self._on_raising_signal)
        signal.signal(signal.SIGINT, signal.SIG_IGN)
        self.remember_handlers()
        self.begin()
        while self.run_next():
            pass

    def begin(self) -> None:
        """Installs the handler for `READ_SOCKET`, and reports to the worker that the pool is ready."""
        signal.signal(READ_SOCKET, self._on_signal)
        self._channel.send_ready()

    def run_next(self) -> bool:
        """Waits for an order and carries it out. Returns False when the worker has closed the socket."""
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
        """Records the current signal handlers. Only a handler installed later counts as a task's own."""
        self._own_handlers = {number: signal.getsignal(number) for number in signal.valid_signals()}

    def running(self, number: int) -> Job | None:
        return job if (job := self._job) and job.order.job == number else None

    def enter(self, job: Job) -> None:
        self._job = job
        if self._is_signalled or self._channel.buffer:
            self._on_signal(READ_SOCKET, None)

    def leave(self, job: Job) -> None:
        self._job = None
        self._unmatched_signals.clear()

    def post(self, job: Job, fields: dict[str, Any]) -> None:
        self._channel.post_call(job.order.job, fields)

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
                self._handle_interrupt(order, job)
            raise Stopped(1)

    @contextlib.contextmanager
    def _using_socket(self) -> Iterator[None]:
        try:
            with self._socket_lock:
                try:
                    self.caller = threading.get_ident()
                    yield
                finally:
                    self.caller = None
        finally:
            # Repeats a signal that arrived while the socket was in use.
            if self._is_signalled:
                signal.pthread_kill(threading.main_thread().ident or 0, READ_SOCKET)

    def _on_signal(self, _number: int, _frame: FrameType | None) -> None:
        """Reads and handles the pending orders, unless the task's code is using the socket."""
        self._is_signalled = True
        job = self._job
        if job is None or not self._socket_lock.acquire(blocking=False):
            return
        try:
            self._is_signalled = False
            orders = list(iter(lambda: self._channel.receive(wait=False), None))
        finally:
            self._socket_lock.release()
        for order in orders:
            self._handle_interrupt(order, job)

    def _handle_interrupt(self, order: Order, job: Job) -> None:
        """Interrupts the job if the order asks for it, through the task's own signal handler if it has one."""
        if order.kind != INTERRUPT or order.job != job.order.job:
            return
        number = _signal_of(order)
        if order.flags & SIGNAL and self.is_child:
            job.signals |= {number}
            self.post(job, {"name": "alive"})
            if number in self._unmatched_signals:
                self._unmatched_signals.discard(number)
                os.kill(os.getpid(), number)
        elif signal.getsignal(number) not in (self._own_handlers[number], signal.SIG_DFL):
            # Send a real signal, because asyncio's handlers are woken through a descriptor.
            os.kill(os.getpid(), number)
        else:
            raise _exception_for(number)

    def _on_raising_signal(self, number: int, _frame: FrameType | None) -> None:
        """Raises in the running task if the worker has announced this signal, and otherwise records it."""
        self._unmatched_signals.discard(number)
        self._on_signal(READ_SOCKET, None)
        job = self._job
        if job and (number in job.signals or number == signal.SIGUSR1):
            job.signals -= {number}
            raise _exception_for(number)
        self._unmatched_signals.add(number)
        if number == signal.SIGQUIT or (number == signal.SIGTERM and not REMAP_SIGTERM):
            self._channel.post_signalled(job.order.job if job else 0)


def _signal_of(order: Order) -> int:
    """Returns the signal that Celery would send for this interruption."""
    if order.flags & SIGNAL:
        return order.flags & ~SIGNAL
    return signal.SIGUSR1 if order.flags == SOFT_LIMIT else signal.SIGTERM


def _exception_for(number: int) -> BaseException:
    error: BaseException = SoftTimeLimitExceeded() if number == signal.SIGUSR1 else Stopped(number - 256)
    return error
