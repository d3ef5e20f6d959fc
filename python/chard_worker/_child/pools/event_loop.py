"""Runs many `async def` tasks at once on one event loop.

Celery's tracer is synchronous, and it blocks when it stores a result or publishes a retry. So only a task's body runs
on the loop. Its tracer runs in a greenlet on one of a few other threads, and is suspended while the body runs.
"""

import itertools
import queue
import threading
import time
from collections.abc import Awaitable, Callable
from typing import Any

from ..._common import django_connections, own_threads
from ..._common.job import Job
from ..._protocol.channel import STOP, Channel
from ..._runtime import event_loop, lifespans, orm_threads, startup_context
from ..._runtime.coroutine_run import CoroutineRun
from ..._runtime.orm_connections import ConnectionLimit
from ..execution import Executor
from .shared import SharedPool, exception_type

try:
    import greenlet
except ImportError:
    greenlet = None

_TRACER_THREADS = 4
#: The work queue of a tracer thread. None ends the thread.
_Inbox = queue.SimpleQueue[Callable[[], object] | None]


class EventLoopPool(SharedPool):
    """The pool for `async def` tasks: bodies run on the loop, and tracers on a few threads."""

    def __init__(self, channel: Channel, executor: Executor, connections: int, is_child: bool) -> None:
        super().__init__(channel, executor)
        self._connections = ConnectionLimit.of_django(connections)
        self._thread = threading.local()
        self._is_child = is_child
        self._stopped: dict[Job, CoroutineRun] = {}

    def serve(self) -> None:
        """Runs the loop on this thread."""
        django_connections.keep_pools_open()
        with event_loop.serving() as (self._loop, run):
            self._opening = self._loop.create_task(lifespans.open_at_startup())
            self._all_inboxes = [self._start_thread() for _ in range(_TRACER_THREADS if greenlet else 0)]
            self._inboxes = itertools.cycle(self._all_inboxes)
            self._loop.call_soon(own_threads.start, self._read)
            run()

    def _read(self) -> None:
        """Reads the worker's orders until the socket closes, and then shuts the loop down."""
        try:
            super().serve()
            # Wait for stopped tasks that are still cleaning up. The worker kills a child that takes too long.
            while self._is_child and any(map(_is_busy, list(self._jobs.values()))):
                time.sleep(0.02)
        finally:
            lifespans.close_all()
            event_loop.pause()
            for inbox in self._all_inboxes:
                inbox.put(None)

    def _start_thread(self) -> _Inbox:
        def work() -> None:
            self._thread.inbox = inbox
            while step := inbox.get():
                step()
                del step

        inbox: _Inbox = own_threads.for_threads("queue", "SimpleQueue")()
        own_threads.start(work)
        return inbox

    def start(self, job: Job) -> None:
        """Starts the job's tracer in a greenlet on the next tracer thread, or without greenlet on a new thread."""

        def run() -> None:
            startup_context.apply()
            end = self._executor.run(job)
            if self._stopped and (stopped := self._stopped.pop(job, None)) and stopped.has_left_work:
                self._channel.send_end(job.order.job, end, is_running=True)
                self._suspend(self._loop.call_soon_threadsafe, self._when_stopped, stopped)
            # Break a reference cycle: the run's exception refers to the job.
            job.run = None
            self.finish(job, end)

        if greenlet:
            next(self._inboxes).put(lambda: greenlet.greenlet(run).switch())
        else:
            threading.Thread(target=run, daemon=True).start()

    def enter(self, job: Job) -> None:
        """Does nothing: only the coroutine can be cancelled, and `wait` registers it."""

    def leave(self, job: Job) -> None: ...

    def interrupt(self, job: Job) -> None:
        if run := job.run:
            run.cancel(stops=job.interruption == STOP)
        # Prove that the loop is not blocked. The worker kills a child that does not send this.
        self._loop.call_soon_threadsafe(self.send, job, {"name": "alive"})

    def wait(self, job: Job, body: Awaitable[Any], is_handler: bool = False) -> Any:
        """Runs a task's body or handler on the loop, with the tracer's context variables, and returns its value."""
        thread = orm_threads.for_job(job, self._connections)
        run = CoroutineRun(job, self._loop, thread, cancels_subtasks=not self._is_child)
        earlier = job.run
        job.run = run
        if job.interruption and not is_handler:
            run.cancel(stops=job.interruption == STOP)
        self._suspend(run.start, body)
        if run.is_stopped:
            self._stopped[job] = run
        elif is_handler:
            job.run = earlier
        return run.result(exception_type(job)() if run.is_interrupted else None)

    def _suspend(self, begin: Callable[..., object], *arguments: Any) -> None:
        """Calls `begin` and suspends this tracer. The last argument of `begin` is a function that resumes it."""
        if greenlet:
            tracer = greenlet.getcurrent()
            inbox = self._thread.inbox
            begin(*arguments, lambda _: inbox.put(tracer.switch))
            tracer.parent.switch()
        else:
            done = threading.Event()
            begin(*arguments, lambda _: done.set())
            done.wait()

    def _when_stopped(self, run: CoroutineRun, resume: Callable[[object], None]) -> None:
        """Calls `resume` once the work that a stopped task left running has ended."""
        if run.has_left_work:
            self._loop.call_later(0.02, self._when_stopped, run, resume)
        else:
            resume(None)


def _is_busy(job: Job) -> bool:
    return bool((run := job.run) and (run.task or run.work.calls()))
