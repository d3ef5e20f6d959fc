"""One job at a time on the main thread: the prefork and solo pools."""

import signal
import threading
from types import FrameType
from typing import Any

from celery.exceptions import SoftTimeLimitExceeded

from ..channel import INTERRUPT, REPLY, RUN, SOFT_LIMIT, Channel, Order
from ..execution import Executor
from ..job import Job, Stopped


class ExclusivePool:
    """The worker interrupts a task with a frame that names it, followed by SIGUSR1 to have the frame read."""

    def __init__(self, channel: Channel, executor: Executor) -> None:
        self._channel = channel
        self._executor = executor
        #: The job whose code is running.
        self._job: Job | None = None
        #: Held while a task's code uses the socket, which the signal handler must then leave alone.
        self._busy = threading.Lock()
        self._is_signalled = False

    def serve(self) -> None:
        self._own_term_handler = signal.getsignal(signal.SIGTERM)
        signal.signal(signal.SIGUSR1, self._on_signal)
        channel, run = self._channel, self._executor.run
        channel.send_ready()
        while order := channel.receive():
            # Anything else is late, and meant for a job that has ended.
            if order.kind == RUN:
                channel.send_end(order.job, run(Job(order, self)))

    def enter(self, job: Job) -> None:
        self._job = job
        if self._is_signalled or self._channel.buffer:
            self._on_signal(signal.SIGUSR1, None)

    def leave(self, job: Job) -> None:
        self._job = None

    def send(self, job: Job, fields: dict[str, Any]) -> None:
        try:
            with self._busy:
                self._channel.send_call(job.order.job, fields)
        finally:
            self._catch_up()

    def call(self, job: Job, fields: dict[str, Any]) -> dict[str, Any]:
        if job is not self._job:
            raise Stopped(1)
        try:
            with self._busy:
                self._channel.send_call(job.order.job, fields)
                while order := self._channel.receive():
                    if order.kind == REPLY and (reply := order.value())["id"] == fields["id"]:
                        return dict(reply)
                    self._obey(order, job, None)
                raise Stopped(1)
        finally:
            self._catch_up()

    def _catch_up(self) -> None:
        """Repeats a signal that arrived while the socket was in use."""
        if self._is_signalled:
            signal.pthread_kill(threading.main_thread().ident or 0, signal.SIGUSR1)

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
        if order.flags == SOFT_LIMIT:
            raise SoftTimeLimitExceeded()
        # Celery terminates a task with SIGTERM, for which the task may have installed a handler.
        handler = signal.getsignal(signal.SIGTERM)
        if callable(handler) and handler is not self._own_term_handler:
            handler(signal.SIGTERM, frame)
        else:
            raise Stopped(-(256 - signal.SIGTERM))
