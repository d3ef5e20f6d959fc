"""Celery's gevent pool: a greenlet for each running job."""

import gevent

from .. import stacks
from ..channel import REPORTS_START
from ..job import Job
from .shared import SharedPool, exception_type


class GeventPool(SharedPool):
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
        # From the hub, and only if the task's code is still running by then.
        gevent.get_hub().loop.run_callback(lambda: job.handle and job.handle.throw(exception_type(job)()))
