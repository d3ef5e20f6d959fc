"""The thread on which a task's `sync_to_async` calls run, and with them Django's async ORM.

Django keeps connections for each thread. By default, asgiref has one thread for the whole process, so tasks would see
each other's session settings and transactions.
"""

import asyncio
import contextlib
import functools
import queue
import sys
import threading
from collections.abc import Callable
from concurrent.futures import CancelledError, Future, ThreadPoolExecutor
from typing import Any, Protocol

from celery.exceptions import SoftTimeLimitExceeded

from .._common import django_connections, own_threads
from .._common.job import Job
from . import orm_connections, spare_connections
from .orm_connections import ConnectionLimit, Permit
from .sqlite_thread import SQLiteShare


class ORMThread(Protocol):
    """The executor that asgiref uses for one task's thread-sensitive calls."""

    def submit(self, call: Callable[..., Any], /, *args: Any) -> "Future[Any]": ...

    def abandon(self) -> None:
        """The task was stopped, and its call may never end."""

    def end(self, subtasks: list["asyncio.Task[Any]"]) -> None:
        """The task's coroutine has ended. Its subtasks may still make calls."""


def for_job(job: Job, limit: ConnectionLimit | None = None) -> ORMThread | None:
    """Returns the ORM thread for a job, or None if the app does not use asgiref."""
    if "asgiref.sync" not in sys.modules:
        return None
    reuse_max = job.task.app.conf.get("CELERY_DB_REUSE_MAX") or 0
    return SQLiteShare(reuse_max) if django_connections.default_is_sqlite() else TaskThread(limit, reuse_max)


def use(thread: ORMThread) -> None:
    """Sends the current context's `sync_to_async` calls to `thread`, as Django's ASGI handler does for a request."""
    if asgiref := sys.modules.get("asgiref.sync"):
        asgiref.SyncToAsync.thread_sensitive_context.set(key := asgiref.ThreadSensitiveContext())
        asgiref.SyncToAsync.context_to_thread_executor[key] = thread


class TaskThread:
    """A thread that starts with the task's first call, and closes its connections when the task has ended.

    It has the tenant of the thread that creates it, where `task_prerun` receivers choose one.
    """

    __slots__ = ("_limit", "_reuse_max", "_executor", "_permit", "_has_ended", "_tenants")

    def __init__(self, limit: ConnectionLimit | None = None, reuse_max: int = 0, has_ended: bool = False) -> None:
        self._limit = limit
        self._reuse_max = reuse_max
        self._executor: ThreadPoolExecutor | None = None
        self._permit: Permit | None = None
        self._has_ended = has_ended
        self._tenants = django_connections.tenants()

    def submit(self, call: Callable[..., Any], /, *args: Any) -> "Future[Any]":
        if self._executor is None:
            if self._reuse_max and "django.db" in sys.modules:
                orm_connections.install()
            self._executor = ThreadPoolExecutor(1, "chard-orm", self._prepare)
            self._permit = Permit(self._limit, self._executor) if self._limit else None
        call = functools.partial(call, *args)
        future = self._executor.submit(self._permit.run, call) if self._permit else self._executor.submit(call)
        if self._has_ended:
            self._close()
        return future

    def abandon(self) -> None: ...

    def end(self, subtasks: list["asyncio.Task[Any]"]) -> None:
        if subtasks:
            # Use callbacks, because `gather` would keep asyncio from logging the subtasks' errors.
            def close_after_last(ended: "asyncio.Task[Any]") -> None:
                remaining.discard(ended)
                if not remaining:
                    self._close()

            remaining = set(subtasks)
            for subtask in remaining:
                subtask.add_done_callback(close_after_last)
        else:
            self._close()

    def _prepare(self) -> None:
        django_connections.set_tenants(self._tenants)
        spare_connections.enable(self._reuse_max)

    def _close(self) -> None:
        """Closes the thread's connections and ends the thread.

        The task waits for this call too, so its locks in the database are free when its result is stored.
        """
        if self._executor:
            self._executor.submit(_close_connections, self._permit)
            self._executor.shutdown(wait=False)
        self._executor = None
        self._permit = None
        self._has_ended = True


def _close_connections(permit: Permit | None) -> None:
    try:
        spare_connections.keep()
        django_connections.close_all()
    finally:
        if permit:
            permit.release()


class CallerThread:
    """An ORM thread that is the caller's own.

    The thread that waits for the task makes the calls, so they are in its transaction, such as that of a test.
    """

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
            # An outer `async_to_sync` executor would take precedence, but it needs the thread that waits here.
            if outer := getattr(asgiref.AsyncToSync.executors, "current", None):
                asgiref.AsyncToSync.executors.current = None
                self._undo.callback(setattr, asgiref.AsyncToSync.executors, "current", outer)
        return self

    def __exit__(self, *_: object) -> None:
        with self._undo:
            with self._lock:
                self._successor = TaskThread(has_ended=True)
            while not self._calls.empty():
                self.serve_one(0)

    def submit(self, call: Callable[..., Any], /, *args: Any) -> "Future[Any]":
        with self._lock:
            if self._successor:
                return self._successor.submit(call, *args)
            future: Future[Any] = Future()
            self._calls.put((future, call, args))
            return future

    def abandon(self) -> None: ...

    def end(self, subtasks: list["asyncio.Task[Any]"]) -> None: ...

    def finish(self, _: object) -> None:
        self.is_finished = True
        self._calls.put(None)

    def serve_one(self, timeout: float) -> None:
        """Runs the next call, waiting up to `timeout` seconds for one.

        Passes on a time limit or a termination that interrupts the call.
        """
        if (broken := self._current) and not broken.done():
            # Fail the interrupted call only now, after the task has been cancelled.
            broken.set_exception(CancelledError())

        try:
            item = self._calls.get(timeout=timeout)
        except queue.Empty:
            return

        if item is None:
            return
        future, call, args = item
        if not future.set_running_or_notify_cancel():
            return

        self._current = future
        try:
            future.set_result(call(*args))
        except SoftTimeLimitExceeded:
            raise
        except (Exception, asyncio.CancelledError) as error:
            future.set_exception(error)
