"""The event loop for tests. As in a worker, it outlasts each task, so that a module's async client keeps working."""

import asyncio
import atexit
import concurrent.futures
import contextlib
import contextvars
import os
import sys
import threading
from collections.abc import Callable, Coroutine
from typing import Any, TypeVar
from unittest import mock

from .._runtime.event_loop import would_block

T = TypeVar("T")
Start = Callable[[], Coroutine[Any, Any, T]]

#: The loops that no test is running. By process ID, because a forked process must not use its parent's.
_idle: dict[int, list[asyncio.AbstractEventLoop]] = {}


class Loop:
    """Runs a loop on a thread, from the first coroutine until `close`, which cancels the tasks that are left."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._loop: asyncio.AbstractEventLoop | None = None

    def run(self, start: Start[T]) -> T:
        """Blocks the calling thread."""
        loop, context = self.started(), contextvars.copy_context()
        if would_block(loop, context):
            with contextlib.closing(Loop()) as other:
                return context.run(_run_on, other.started(), start)
        return _run_on(loop, start)

    def close(self) -> None:
        if loop := self._loop:
            self._loop = None
            loop.call_soon_threadsafe(loop.stop)
            self._thread.join(10)

    def started(self) -> asyncio.AbstractEventLoop:
        with self._lock:
            if self._loop is None:
                idle = _idle.get(os.getpid())
                self._loop, is_running = idle.pop() if idle else asyncio.new_event_loop(), threading.Event()
                self._loop.call_soon(is_running.set)
                self._thread = threading.Thread(target=_serve, args=[self._loop], daemon=True)
                self._thread.start()
                is_running.wait()
            return self._loop


def _serve(loop: asyncio.AbstractEventLoop) -> None:
    asyncio.set_event_loop(loop)
    loop.set_default_executor(threads := concurrent.futures.ThreadPoolExecutor())
    while True:
        # A subtask that calls `sys.exit` must not stop the loop.
        with contextlib.suppress(SystemExit, KeyboardInterrupt):
            loop.run_forever()
            break
    if left := asyncio.all_tasks(loop):
        for task in left:
            task.cancel()
        loop.run_until_complete(asyncio.wait(left))
    threads.shutdown(wait=False)
    _idle.setdefault(os.getpid(), []).append(loop)


@atexit.register
def _close_idle() -> None:
    for loop in _idle.pop(os.getpid(), ()):
        loop.close()


def _run_on(loop: asyncio.AbstractEventLoop, start: Start[T]) -> T:
    if "django.db" in sys.modules and (asgiref := sys.modules.get("asgiref.sync")):
        if not asyncio._get_running_loop():
            return _with_orm_here(asgiref, loop, start)
        # Django runs an async test on another thread, while the thread with the test's transaction waits for work.
        if executor := getattr(asgiref.AsyncToSync.executors, "current", None):
            value: T = executor.submit(contextvars.copy_context().run, _with_orm_here, asgiref, loop, start).result()
            return value
    return asyncio.run_coroutine_threadsafe(start(), loop).result()


def _with_orm_here(asgiref: Any, loop: asyncio.AbstractEventLoop, start: Start[T]) -> T:
    """The async ORM runs its queries on this thread, inside the test's transaction."""
    # Without these, asgiref would create a loop for each call.
    outer = {"main_event_loop": loop, "main_event_loop_pid": os.getpid(), "task_context": None}
    with mock.patch.dict(vars(asgiref.SyncToAsync.threadlocal), outer):
        value: T = asgiref.async_to_sync(start)()
    return value
