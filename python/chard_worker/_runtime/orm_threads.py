"""The thread on which a task's `sync_to_async` calls run, and with them Django's async ORM.

Django keeps connections for each thread. By default, asgiref has one thread for the whole process, so tasks would see
each other's session settings and transactions.
"""

import asyncio
import contextlib
import contextvars
import functools
import queue
import sys
import threading
import weakref
from collections.abc import Callable
from concurrent.futures import CancelledError, Future, ThreadPoolExecutor
from typing import Any, Protocol

from celery.exceptions import SoftTimeLimitExceeded

from .._common import django_connections, own_threads
from .orm_connections import ConnectionLimit, Permit
from .sqlite_lock import task_is_stopped


class ORMThread(Protocol):
    def submit(self, call: Callable[..., Any], /, *args: Any) -> "Future[Any]": ...

    def interrupt(self) -> None:
        """The task has been cancelled."""

    async def end(self, subtasks: list["asyncio.Task[Any]"]) -> None:
        """The task's coroutine has ended. Its subtasks may still make calls."""


def is_needed() -> bool:
    return "asgiref.sync" in sys.modules


def use(thread: ORMThread) -> None:
    """For the current context, as Django's ASGI handler does for a request."""
    if asgiref := sys.modules.get("asgiref.sync"):
        asgiref.SyncToAsync.thread_sensitive_context.set(key := asgiref.ThreadSensitiveContext())
        asgiref.SyncToAsync.context_to_thread_executor[key] = thread


class TaskThread:
    """A thread that starts with the task's first call, and closes its connections when the task has ended.

    It has the tenant of the thread that creates it, where `task_prerun` receivers choose one.
    """

    __slots__ = ("_limit", "_executor", "_permit", "_last", "_has_ended", "_tenants")

    def __init__(self, limit: ConnectionLimit | None, has_ended: bool = False) -> None:
        self._limit = limit
        self._executor: ThreadPoolExecutor | None = None
        self._permit: Permit | None = None
        self._last: Future[Any] | None = None
        self._has_ended = has_ended
        self._tenants = django_connections.tenants()

    def submit(self, call: Callable[..., Any], /, *args: Any) -> "Future[Any]":
        if self._executor is None:
            self._executor = ThreadPoolExecutor(1, "chard-orm", django_connections.set_tenants, (self._tenants,))
            self._permit = Permit(self._limit, self._executor) if self._limit else None
        call = functools.partial(call, *args)
        abandoned = threading.Event()
        if self._permit:
            call = functools.partial(self._permit.run, call, task_is_stopped(), abandoned)
        last = self._last = self._executor.submit(call)
        _set_on_cancel(last, abandoned)
        if self._has_ended:
            self._close()
        return last

    def interrupt(self) -> None:
        if self._permit:
            self._permit.stop_waiting()

    async def end(self, subtasks: list["asyncio.Task[Any]"]) -> None:
        if subtasks:
            # Not `gather`, which would keep asyncio from logging their errors.
            def close_after_last(ended: "asyncio.Task[Any]") -> None:
                left.discard(ended)
                if not left:
                    self._close()

            for subtask in (left := set(subtasks)):
                subtask.add_done_callback(close_after_last)
            return
        # Such as after the task's own timeout. The call must not run after the task has ended.
        self.interrupt()
        is_idle = self._last and self._last.done()
        if (closed := self._close()) and is_idle:
            # So that the task's locks in the database are free when its result is stored.
            await asyncio.wait([asyncio.wrap_future(closed)], timeout=5)

    def _close(self) -> "Future[None] | None":
        executor, permit = self._executor, self._permit
        self._executor, self._permit, self._last, self._has_ended = None, None, None, True
        if executor is None:
            return None
        closed = contextvars.Context().run(executor.submit, permit.close if permit else django_connections.close_all)
        executor.shutdown(wait=False)
        return closed


def _set_on_cancel(future: "Future[Any]", event: threading.Event) -> None:
    """asyncio calls `cancel` on a running call too, unless it is shielded. The future does not record that."""
    # A cycle would keep the call's result until the next garbage collection.
    reference = weakref.ref(future)

    def cancel() -> bool:
        event.set()
        return (alive := reference()) is not None and Future.cancel(alive)

    vars(future)["cancel"] = cancel


class CallerThread:
    """The thread that waits for the task makes the calls, so they are in its transaction, such as that of a test."""

    def __init__(self) -> None:
        self.is_finished = False
        self._calls = own_threads.for_threads("queue", "SimpleQueue")()
        self._lock = threading.RLock()
        #: For the calls of subtasks, once the caller has left.
        self._successor: TaskThread | None = None
        self._current: Future[Any] | None = None
        self._undo = contextlib.ExitStack()

    def __enter__(self) -> "CallerThread":
        if asgiref := sys.modules.get("asgiref.sync"):
            # Each call leaves its loop here, where the caller's own `async_to_sync` would find it.
            local = vars(asgiref.SyncToAsync.threadlocal)
            self._undo.callback(local.update, dict(local))
            self._undo.callback(local.clear)
            # It takes precedence, but it would need the thread that is waiting here.
            if outer := getattr(asgiref.AsyncToSync.executors, "current", None):
                asgiref.AsyncToSync.executors.current = None
                self._undo.callback(setattr, asgiref.AsyncToSync.executors, "current", outer)
        return self

    def __exit__(self, *_: object) -> None:
        with self._undo:
            with self._lock:
                self._successor = TaskThread(None, has_ended=True)
            while not self._calls.empty():
                self.serve_one(0)

    def submit(self, call: Callable[..., Any], /, *args: Any) -> "Future[Any]":
        with self._lock:
            if self._successor:
                return self._successor.submit(call, *args)
            future: Future[Any] = Future()
            self._calls.put((future, call, args))
            return future

    def interrupt(self) -> None: ...

    async def end(self, subtasks: list["asyncio.Task[Any]"]) -> None: ...

    def finish(self, _: object) -> None:
        self.is_finished = True
        self._calls.put(None)

    def serve_one(self, timeout: float) -> None:
        """Passes on a time limit or a termination that interrupts the call."""
        if (broken := self._current) and not broken.done():
            # Only now, after the task has been cancelled.
            broken.set_exception(CancelledError())
        try:
            item = self._calls.get(timeout=timeout)
        except queue.Empty:
            return
        if item is None or not item[0].set_running_or_notify_cancel():
            return
        future, call, args = item
        self._current = future
        try:
            future.set_result(call(*args))
        except SoftTimeLimitExceeded:
            raise
        except (Exception, asyncio.CancelledError) as error:
            future.set_exception(error)
