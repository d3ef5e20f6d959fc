"""Runs an awaitable for a caller that blocks: Celery's tracer in an ordinary slot or a test, or an inline call."""

import asyncio
import concurrent.futures
import contextvars
from collections.abc import Awaitable
from typing import Any

from celery.exceptions import SoftTimeLimitExceeded

from .._common import django_connections
from .._common.job import Job
from . import event_loop, nested_loop, orm_threads, started_work, startup_context, task_kinds
from .coroutine_run import CoroutineRun


def wait(job: Job | None, body: Awaitable[Any]) -> Any:
    """Blocks until the awaitable has ended, and returns its value. `job` is None unless the awaitable is its body."""
    outer = started_work.current.get()
    if loop := asyncio._get_running_loop():
        return _wait_on(loop, job, body, outer) if nested_loop.is_possible(loop) else _wait_elsewhere(job, body)

    # A custom `__call__` may have begun a transaction, which only this thread's ORM calls are in.
    has_orm_thread = job and hasattr(job.pool, "is_exclusive") and not task_kinds.has_own_call(job.task)
    if job and has_orm_thread and getattr(job.pool, "is_child", False):
        return _wait_here(job, body)

    # A thread of a task uses that task's loop, which in a test may be the test's.
    loop = outer.loop if outer and outer.loop.is_running() else event_loop.running()
    try:
        with orm_threads.CallerThread() as thread:
            orm = orm_threads.for_job(job) if job and has_orm_thread else thread
            return _complete(job, CoroutineRun(job, loop, orm, _holds_slot(job)), body, thread)
    finally:
        django_connections.close_broken()


def _wait_here(job: Job, body: Awaitable[Any]) -> Any:
    """Runs the loop on this thread, in a child that runs one task at a time.

    On the main thread, a signal can also interrupt a coroutine that blocks.
    """
    try:
        with event_loop.serving() as (loop, _):
            run = CoroutineRun(job, loop, orm_threads.for_job(job))
            return _complete(job, run, body, _LoopRunner(loop))
    finally:
        # Keep the loop running for background work, such as a lifespan's heartbeat.
        event_loop.running()


class _LoopRunner:
    """Waits for a body by running its loop in short turns. It has the waiting interface of `CallerThread`."""

    def __init__(self, loop: asyncio.AbstractEventLoop) -> None:
        self.is_finished = False
        self._loop = loop
        self._is_running = False

    def finish(self, _: object) -> None:
        self.is_finished = True
        if self._is_running:
            self._loop.stop()

    def serve_one(self, timeout: float) -> None:
        timer = self._loop.call_later(timeout, self._loop.stop)
        try:
            self._is_running = True
            self._loop.run_forever()
        finally:
            self._is_running = False
            timer.cancel()


def _complete(
    job: Job | None, run: CoroutineRun, body: Awaitable[Any], waiter: orm_threads.CallerThread | _LoopRunner
) -> Any:
    """Starts the run and waits for its end. A time limit or a termination raised in this thread cancels it."""
    context = contextvars.copy_context()
    context.run(startup_context.apply)
    if job:
        job.run = run

    holds_slot = _holds_slot(job)
    interruption: BaseException | None = None
    while True:
        try:
            # A signal can raise anywhere, so this includes the start and the jump to each next turn.
            context.run(run.start, body, waiter.finish)
            while not waiter.is_finished or (holds_slot and run.has_left_work):
                waiter.serve_one(0.02 if waiter.is_finished else 0.25)
            break
        except BaseException as error:
            is_soft = isinstance(error, SoftTimeLimitExceeded)
            is_repeated_interruption = interruption and type(error) in (KeyboardInterrupt, RecursionError)
            if is_repeated_interruption or (waiter.is_finished and not (is_soft or holds_slot)):
                raise
            run.is_stopped |= not is_soft
            interruption = error
            if job:
                job.interruption = job.interruption or 1
            run.cancel(stops=not is_soft)
    return run.result(interruption)


def _holds_slot(job: Job | None) -> bool:
    """Returns whether the job must wait for the work that it left running after a stop.

    In a pool of threads or greenlets, the process goes on after a stop, and the slot stays taken.
    """
    return bool(job and not getattr(job.pool, "is_exclusive", True))


def _wait_on(
    loop: asyncio.AbstractEventLoop, job: Job | None, body: Awaitable[Any], outer: started_work.StartedWork | None
) -> Any:
    """Runs the body on the caller's running loop, by nesting that loop.

    The caller is a coroutine, and the clients that it shares with the body belong to its loop.
    """
    run = CoroutineRun(job, loop, None)
    ended = list[object]()
    if job:
        job.run = run

    try:
        if outer:
            outer.inner = run
        run.start(body, ended.append)
        nested_loop.run_until(loop, lambda: bool(ended))
    except BaseException:
        run.cancel(stops=True)
        raise
    finally:
        if outer:
            outer.inner = None
    return run.result()


def _wait_elsewhere(job: Job | None, body: Awaitable[Any]) -> Any:
    """Runs the body on a new loop in another thread, because the caller's loop cannot be nested."""
    with concurrent.futures.ThreadPoolExecutor(1) as thread:
        return thread.submit(contextvars.copy_context().run, asyncio.run, CoroutineRun.awaited(job, body)).result()
