"""What the pools that run many jobs at once have in common: one thread that reads the socket."""

import abc
import queue
from typing import Any

from celery.exceptions import SoftTimeLimitExceeded

from ..._common import own_threads
from ..._common.job import Job, Stopped
from ..._protocol.channel import INTERRUPT, REPLY, RUN, SOFT_LIMIT, Channel, End
from ..execution import Executor


class SharedPool(abc.ABC):
    """The base class of concurrent pools. It reads the worker's orders and routes replies to their callers."""

    is_exclusive = False

    def __init__(self, channel: Channel, executor: Executor) -> None:
        self._channel = channel
        self._executor = executor
        self._jobs: dict[int, Job] = {}
        self._new_queue = own_threads.for_threads("queue", "Queue")
        self._replies: dict[int, queue.Queue[dict[str, Any]]] = {}

    @abc.abstractmethod
    def start(self, job: Job) -> None:
        """Starts the job on another thread or greenlet, and returns at once."""

    @abc.abstractmethod
    def interrupt(self, job: Job) -> None:
        """Acts on `job.interruption`, if the task's code is running."""

    @abc.abstractmethod
    def enter(self, job: Job) -> None: ...

    @abc.abstractmethod
    def leave(self, job: Job) -> None: ...

    def serve(self) -> None:
        self._channel.send_ready()
        while order := self._channel.receive():
            if order.kind == RUN:
                self._jobs[order.job] = started = Job(order, self)
                self.start(started)
            elif order.kind == INTERRUPT and (job := self._jobs.get(order.job)):
                job.interruption = order.flags
                self.interrupt(job)
            elif order.kind == REPLY and (inbox := self._replies.get((reply := order.value())["id"])):
                inbox.put(reply)

    def running(self, number: int) -> Job | None:
        return self._jobs.get(number)

    def finish(self, job: Job, end: End, usage: bytes = b"") -> None:
        """Forgets the job and sends its outcome to the worker."""
        del self._jobs[job.order.job]
        self._channel.send_end(job.order.job, end, usage)

    def send(self, job: Job, fields: dict[str, Any]) -> None:
        self._channel.send_call(job.order.job, fields)

    def post(self, job: Job, fields: dict[str, Any]) -> None:
        self._channel.post_call(job.order.job, fields)

    def call(self, job: Job, fields: dict[str, Any]) -> dict[str, Any]:
        inbox: queue.Queue[dict[str, Any]] = self._new_queue()
        self._replies[fields["id"]] = inbox
        try:
            self.send(job, fields)
            # With a timeout, so that an interruption of this thread takes effect.
            while job.order.job in self._jobs:
                try:
                    return inbox.get(timeout=0.25)
                except queue.Empty:
                    pass
            raise Stopped(1)
        finally:
            del self._replies[fields["id"]]


def exception_type(job: Job) -> type[BaseException]:
    """Returns the exception class to raise in an interrupted job."""
    soft: type[BaseException] = SoftTimeLimitExceeded
    return soft if job.interruption == SOFT_LIMIT else Stopped
