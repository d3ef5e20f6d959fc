"""Runs many `async def` tasks at once on one event loop.

Celery's tracer is synchronous, and it blocks when it stores a result or publishes a retry. So only a task's body runs
on the loop. Its tracer runs in a greenlet on one of a few other threads, and is suspended while the body runs.
"""

import asyncio
import concurrent.futures
import contextlib
import itertools
import queue
import threading
from collections.abc import Callable, Coroutine
from typing import Any

from ..._common import own_threads
from ..._common.job import Job
from ..._protocol.channel import STOP, Channel
from ..._runtime.async_orm import AsyncORM
from ..._runtime.async_tasks import outcome
from ..._runtime.event_loop import using
from ..execution import Executor
from .shared import SharedPool, exception_type

try:
    import greenlet
except ImportError:
    greenlet = None

_TRACER_THREADS = 4
#: None ends the thread.
_Inbox = queue.SimpleQueue[Callable[[], object] | None]


class EventLoopPool(SharedPool):
    def __init__(self, channel: Channel, executor: Executor, loop: asyncio.AbstractEventLoop) -> None:
        super().__init__(channel, executor)
        self._loop = loop
        self._orm = AsyncORM()
        self._thread = threading.local()
        self._all_inboxes = [self._start_thread() for _ in range(_TRACER_THREADS if greenlet else 0)]
        self._inboxes = itertools.cycle(self._all_inboxes)

    def serve(self) -> None:
        def read() -> None:
            try:
                SharedPool.serve(self)
            finally:
                self._loop.call_soon_threadsafe(self._loop.stop)
                for inbox in self._all_inboxes:
                    inbox.put(None)

        asyncio.set_event_loop(self._loop)
        with using(self._loop):
            own_threads.start(read)
            while True:
                # A task's subtask that calls `sys.exit` must not end the other tasks.
                with contextlib.suppress(SystemExit, KeyboardInterrupt):
                    return self._loop.run_forever()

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
        def run() -> None:
            self.finish(job, self._executor.run(job))

        if greenlet:
            next(self._inboxes).put(lambda: greenlet.greenlet(run).switch())
        else:
            threading.Thread(target=run, daemon=True).start()

    def enter(self, job: Job) -> None:
        """Only the body can be cancelled."""

    def leave(self, job: Job) -> None:
        job.handle = None

    def interrupt(self, job: Job) -> None:
        def cancel() -> None:
            if job.handle:
                job.handle.cancel()
            # The worker kills a child whose loop does not get here.
            self.send(job, {"name": "alive"})

        self._loop.call_soon_threadsafe(cancel)

    def wait(self, job: Job, body: Coroutine[Any, Any, Any]) -> Any:
        """Runs a task's body on the loop, with the tracer's context variables, and returns its value."""
        resume: Callable[[], object]
        suspend: Callable[[], object]
        if greenlet:
            tracer, inbox = greenlet.getcurrent(), self._thread.inbox
            resume, suspend = lambda: inbox.put(tracer.switch), tracer.parent.switch
        else:
            done = threading.Event()
            resume, suspend = done.set, done.wait

        def begin() -> None:
            self._orm.task_started()
            job.handle = self._loop.create_task(outcome(job, body))
            job.handle.add_done_callback(self._orm.task_ended)
            job.handle.add_done_callback(lambda _: resume())
            if job.interruption:
                self._loop.call_soon(job.handle.cancel)

        self._loop.call_soon_threadsafe(begin)
        suspend()
        value, error = (None, asyncio.CancelledError()) if job.handle.cancelled() else job.handle.result()
        # A task that was stopped has its final state already, whatever its body has done since.
        if isinstance(error, asyncio.CancelledError) or job.interruption == STOP:
            raise (exception_type(job) if job.interruption else concurrent.futures.CancelledError)() from error
        if error is not None:
            raise error
        return value
