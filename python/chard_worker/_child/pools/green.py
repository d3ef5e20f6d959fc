"""Celery's gevent pool: a greenlet for each running job."""

import gevent
import gevent.lock
import gevent.queue
import gevent.socket

from ..._common.job import Job
from ..._protocol.channel import REPORTS_START, Channel
from .. import stacks
from ..execution import Executor
from .shared import SharedPool, exception_type


class GeventPool(SharedPool):
    """Runs each job in a greenlet, and interrupts it by throwing an exception into that greenlet."""

    def __init__(self, channel: Channel, executor: Executor) -> None:
        super().__init__(channel, executor)
        # The app may have left threads unpatched.
        channel.socket = gevent.socket.socket(fileno=channel.socket.detach())
        channel.socket.settimeout(None)
        channel.sending = gevent.lock.Semaphore()
        self._new_queue = gevent.queue.Queue

    def start(self, job: Job) -> None:
        gevent.spawn(lambda: self.finish(job, stacks.run_marked(self._executor.run, job)))

    def enter(self, job: Job) -> None:
        if job.order.flags & REPORTS_START:
            self.send(job, {"name": "started"})
        job.handle = gevent.getcurrent()
        if job.interruption:
            self.interrupt(job)

    def leave(self, job: Job) -> None:
        job.handle = None

    def interrupt(self, job: Job) -> None:
        # Throw from the hub, and only if the task's code is still running by then.
        gevent.get_hub().loop.run_callback(lambda: job.handle and job.handle.throw(exception_type(job)()))
