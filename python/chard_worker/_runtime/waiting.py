"""Runs an awaitable for a caller that blocks: Celery's tracer in an ordinary slot or a test, or an inline call."""

import asyncio
import concurrent.futures
import contextvars
import math
import time
from collections.abc import Awaitable
from typing import Any

from celery.exceptions import SoftTimeLimitExceeded

from .._common import django_connections
from .._common.job import Job
from . import event_loop, nested_loop, orm_threads, started_work, startup_context
from .coroutine_run import CoroutineRun

#: How long an interrupted task's work may delay its end, where the process's exit or nothing else would stop it.
_STOP_SECONDS = 10.0


def wait(job: Job | None, body: Awaitable[Any]) -> Any:
    """`job` is None unless this is its body."""
    outer = started_work.current.get()
    if loop := asyncio._get_running_loop():
        return _wait_on(loop, job, body, outer) if nested_loop.is_possible(loop) else _wait_elsewhere(job, body)
    # A thread of a task uses that task's loop, which in a test may be the test's.
    loop = outer.loop if outer and outer.loop.is_running() else event_loop.running()
    with orm_threads.CallerThread() as thread:
        run = CoroutineRun(job, loop, thread)
        context = contextvars.copy_context()
        context.run(startup_context.apply)
        context.run(run.start, body, thread.finish)
        if job:
            job.run = run
        interruption = _serve(job, run, thread)
    if job and job.task and not job.task.request.is_eager:
        django_connections.close_old()
    return run.result(interruption)


def _serve(job: Job | None, run: CoroutineRun, thread: orm_threads.CallerThread) -> BaseException | None:
    """A time limit or a termination is raised in this thread. It cancels the coroutine."""
    interruption: BaseException | None = None
    deadline = math.inf
    while time.monotonic() < deadline:
        try:
            if thread.is_finished and not (run.is_interrupted and run.work.is_running()):
                break
            if thread.is_finished and isinstance(interruption, SoftTimeLimitExceeded):
                deadline = min(deadline, time.monotonic() + _STOP_SECONDS)
            thread.serve_one(0.02 if thread.is_finished else 0.25)
        except BaseException as error:
            if interruption and isinstance(error, KeyboardInterrupt):
                raise
            interruption, stops = error, not isinstance(error, SoftTimeLimitExceeded)
            if job:
                job.interruption = job.interruption or 1
            run.cancel(stops)
            # In a pool of threads or greenlets, the process goes on, so the slot stays taken.
            holds_slot = job and not getattr(job.pool, "is_exclusive", True)
            if stops:
                deadline = math.inf if holds_slot else min(deadline, time.monotonic() + _STOP_SECONDS)
    return interruption


def _wait_on(
    loop: asyncio.AbstractEventLoop, job: Job | None, body: Awaitable[Any], outer: started_work.StartedWork | None
) -> Any:
    """The caller is a coroutine, and the clients that it shares with the body belong to its loop."""
    run, ended = CoroutineRun(job, loop, None), list[object]()
    if job:
        job.run = run
    run.start(body, ended.append)
    if outer:
        outer.inner = run
    try:
        nested_loop.run_until(loop, lambda: bool(ended))
    except BaseException:
        run.cancel(stops=True)
        raise
    finally:
        if outer:
            outer.inner = None
    return run.result()


def _wait_elsewhere(job: Job | None, body: Awaitable[Any]) -> Any:
    with concurrent.futures.ThreadPoolExecutor(1) as thread:
        return thread.submit(contextvars.copy_context().run, asyncio.run, CoroutineRun.awaited(job, body)).result()
