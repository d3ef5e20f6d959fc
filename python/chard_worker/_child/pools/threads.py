"""Celery's threads pool: a thread for each running job."""

import contextlib
import ctypes
import queue
import threading

from ..._common import own_threads
from ..._common.job import Job
from ..._protocol.channel import EVENTS, Channel
from .. import stacks
from ..execution import Executor
from ..usage import ThreadMeter
from .shared import SharedPool, exception_type

#: The job queue of one thread. None ends the thread.
_Inbox = queue.SimpleQueue[Job | None]


class ThreadPool(SharedPool):
    """Runs each job on a thread of its own.

    The worker limits how many jobs run. Threads are reused, because each may hold database connections.
    """

    def __init__(self, channel: Channel, executor: Executor) -> None:
        super().__init__(channel, executor)
        self._idle: list[_Inbox] = []
        self._interrupting = threading.Lock()

    def serve(self) -> None:
        super().serve()
        for inbox in self._idle:
            inbox.put(None)

    def start(self, job: Job) -> None:
        if self._idle:
            inbox = self._idle.pop()
        else:
            inbox = own_threads.for_threads("queue", "SimpleQueue")()
            own_threads.start(self._work, inbox)
        inbox.put(job)

    def _work(self, inbox: _Inbox) -> None:
        meter = ThreadMeter()
        while job := inbox.get():
            if is_measured := job.order.flags & EVENTS:
                meter.start(len(job.order.body))
            end = stacks.run_marked(self._executor.run, job)
            # Mark the thread idle before the worker can send the next job.
            self._idle.append(inbox)
            self.finish(job, end, meter.stop(len(end.result)) if is_measured else b"")
            del job, end

    def enter(self, job: Job) -> None:
        job.handle = threading.get_ident()
        if job.interruption:
            self.interrupt(job)

    def leave(self, job: Job) -> None:
        with self._interrupting:
            thread = job.handle
            job.handle = None
            if job.interruption:
                _withdraw(thread)

    def interrupt(self, job: Job) -> None:
        with self._interrupting:
            if job.handle is not None:
                _raise_in(job.handle, exception_type(job))


class _Withdrawn(BaseException):
    """Takes the place of an interruption that has not been raised yet."""


def _raise_in(thread: int, exception: type[BaseException]) -> bool:
    """Schedules an exception in a thread. Returns False if there is no such thread.

    The exception is raised at the thread's next Python instruction, so a blocking call is not cut short.
    """
    return bool(ctypes.pythonapi.PyThreadState_SetAsyncExc(ctypes.c_ulong(thread), ctypes.py_object(exception)))


def _withdraw(own_thread: int) -> None:
    """Cancels an exception that is scheduled for the current thread, by replacing it with `_Withdrawn`.

    Passing NULL is the documented way, but Python 3.11 then keeps looking for the exception, and hangs under a debugger
    or a tracer.
    """
    with contextlib.suppress(_Withdrawn):
        while _raise_in(own_thread, _Withdrawn):
            pass
