"""The event loop of a process of `celery worker`. As under Chard, all its async tasks share one.

Under Chard, it runs only the async tasks that Celery calls inline; see `inline_calls.py`.
"""

import asyncio
import concurrent.futures
import contextlib
import contextvars
import os
import threading
from collections.abc import Coroutine, Iterator
from typing import Any

from celery.exceptions import SoftTimeLimitExceeded

from .._common import own_threads
from .._common.job import Job
from .async_orm import AsyncORM
from .async_tasks import outcome
from .direct_pool import DirectPool

#: How long a terminated task may clean up.
_STOP_SECONDS = 10.0
_lock = threading.Lock()
_orm = AsyncORM()
#: By process ID, because a forked process must not use its parent's.
_prepared: dict[int, asyncio.AbstractEventLoop] = {}
_running: dict[int, asyncio.AbstractEventLoop] = {}
_is_loop_blocked = contextvars.ContextVar("chard_is_loop_blocked", default=False)


def prepare() -> None:
    """Lets `worker_process_init` receivers attach their clients to the loop."""
    _prepared[os.getpid()] = loop = asyncio.new_event_loop()
    asyncio.set_event_loop(loop)


def run(job: Job, body: Coroutine[Any, Any, Any]) -> Any:
    """Blocks the tracer's thread, where Celery raises a time limit or a termination. These cancel the coroutine."""
    loop, done = _loop(), threading.Event()

    def begin() -> None:
        _orm.task_started()
        job.handle = loop.create_task(outcome(job, body))
        job.handle.add_done_callback(_orm.task_ended)
        job.handle.add_done_callback(lambda _: done.set())

    cancellation: BaseException = concurrent.futures.CancelledError()
    loop.call_soon_threadsafe(begin)
    try:
        done.wait()
    except BaseException as interruption:
        job.interruption, cancellation = 1, interruption
        loop.call_soon_threadsafe(lambda: job.handle.cancel())
        if not isinstance(interruption, SoftTimeLimitExceeded):
            done.wait(_STOP_SECONDS)
            raise
        done.wait()
    value, error = (None, asyncio.CancelledError()) if job.handle.cancelled() else job.handle.result()
    if isinstance(error, asyncio.CancelledError):
        raise cancellation from error
    if error is not None:
        raise error
    return value


def complete(body: Coroutine[Any, Any, Any]) -> Any:
    """Runs a coroutine that is not the body of the current job."""
    if would_block(_loop(), context := contextvars.copy_context()):
        with concurrent.futures.ThreadPoolExecutor(1) as thread:
            return thread.submit(context.run, asyncio.run, body).result()
    return run(DirectPool(None, None).job, body)


def would_block(loop: asyncio.AbstractEventLoop, context: contextvars.Context) -> bool:
    """Whether the loop waits for the caller, which then needs another loop. Code that runs in `context` does too."""
    if asyncio._get_running_loop() is loop:
        context.run(_is_loop_blocked.set, True)
    return context.get(_is_loop_blocked, False)


@contextlib.contextmanager
def using(loop: asyncio.AbstractEventLoop) -> Iterator[None]:
    """For a process of Chard that runs a loop for its async tasks, to which their clients belong."""
    with _lock:
        _running[os.getpid()] = loop
    try:
        yield
    finally:
        _running.pop(os.getpid(), None)


def _loop() -> asyncio.AbstractEventLoop:
    with _lock:
        if (pid := os.getpid()) not in _running:
            if pid in _prepared:
                # For ordinary tasks that run the thread's loop themselves.
                asyncio.set_event_loop(asyncio.new_event_loop())
            _running[pid] = _prepared.get(pid) or asyncio.new_event_loop()
            own_threads.start(_serve, _running[pid])
        return _running[pid]


def _serve(loop: asyncio.AbstractEventLoop) -> None:
    asyncio.set_event_loop(loop)
    while True:
        # A task's subtask that calls `sys.exit` must not end the other tasks.
        with contextlib.suppress(SystemExit, KeyboardInterrupt):
            loop.run_forever()
