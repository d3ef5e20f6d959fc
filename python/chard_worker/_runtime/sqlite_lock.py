"""Lets the async tasks of a process use SQLite one at a time, because it fails a transaction that meets another one."""

import asyncio
import contextlib
import logging
import math
import threading
import time
import weakref
from typing import Any

from .._common.job import Job, current_job, without_time_limits
from .started_work import STOP_SECONDS

logger = logging.getLogger("chard_worker")
_STUCK_SECONDS = 10.0
#: For the transaction of a task that has ended without being stopped, such as after its own timeout.
_ENDED_SECONDS = 60.0
#: Leaves the cleanup time before the child is replaced.
_GRACE_SECONDS = STOP_SECONDS / 2
#: The child is not replaced while other tasks wait for the cleanup.
_CLEANUP_SECONDS = STOP_SECONDS * 2


class SQLiteUser:
    """One task's share of the lock. It holds it from a call's first use of SQLite to the end of that call.

    A call that seems stuck loses the lock. Only SQLite's own locks then apply to it, as between Celery's processes.
    """

    _changed = threading.Condition()
    holder: "SQLiteUser | None" = None

    def __init__(self) -> None:
        self._job: Job | None = None
        self._connections: set[Any] = set()
        self._cursors: weakref.WeakSet[Any] = weakref.WeakSet()
        #: When the current call last used SQLite. None if it has not.
        self._used: float | None = None
        self._has_given_up = self._is_reported = False
        #: When to cancel the current call. None until it uses SQLite after its task's stop.
        self._cancel_at: float | None = None
        self._is_cleanup = False
        #: Set when the coroutine that awaits the current call is cancelled.
        self._abandoned: threading.Event | None = None

    def begin(self, is_cleanup: bool, abandoned: threading.Event | None = None) -> None:
        self._cancel_at, self._is_cleanup, self._abandoned = None, is_cleanup, abandoned

    def acquire(self, connection: Any, cursor: Any = None) -> None:
        with self._changed:
            if task_is_stopped():
                self._cancel_if_due()
            self._connections.add(connection)
            if cursor is not None:
                self._cursors.add(cursor)
            if SQLiteUser.holder in (None, self):
                return self._take()
        if self._has_given_up:
            return
        # A call that has lost the lock may have one of the app's own, which the new holder needs.
        deadline = math.inf if self._used is None else time.monotonic() + _STUCK_SECONDS
        with without_time_limits(), self._changed:
            while (holder := SQLiteUser.holder) and holder.keeps_lock():
                if time.monotonic() > deadline:
                    self._has_given_up = True
                    return
                since = time.monotonic()
                self._changed.wait(1)
                if self._cancel_at is not None:
                    # The wait does not use up its time.
                    self._cancel_at += time.monotonic() - since
                elif self._used is None and self._abandoned and self._abandoned.is_set() and task_is_stopped():
                    # It has written nothing yet. The next waiter gets its turn.
                    self._changed.notify()
                    self._cancel()
            self._take()

    def release(self) -> None:
        if self._used is None:
            return
        with self._changed:
            self._used, self._has_given_up, self._is_reported = None, False, False
            if SQLiteUser.holder is self:
                SQLiteUser.holder = None
                self._changed.notify()

    def _cancel_if_due(self) -> None:
        if self._cancel_at is None:
            # Outside a transaction, the query may belong to a `finally`, an `on_commit` hook or work that tasks share.
            grace = 0 if any(map(_is_in_transaction, self._connections)) else _GRACE_SECONDS
            self._cancel_at = time.monotonic() + (_CLEANUP_SECONDS if self._is_cleanup else grace)
        if time.monotonic() >= self._cancel_at:
            self._cancel()

    def _cancel(self) -> None:
        self._cancel_at = time.monotonic() + _CLEANUP_SECONDS
        raise asyncio.CancelledError("the task was stopped")

    def _take(self) -> None:
        SQLiteUser.holder, self._job, self._used = self, current_job.get(), time.monotonic()

    def keeps_lock(self) -> bool:
        silence, job = time.monotonic() - (self._used or 0), self._job
        if silence < _STUCK_SECONDS:
            return True
        if not (self._cursors or any(map(_is_in_transaction, self._connections))):
            return False
        # A stopped task's child is replaced only after the tasks that wait here.
        if job and job.is_stopped:
            # Writers would fail if they met a cleanup's transaction, so they wait for it.
            if self._cancel_at is not None and time.monotonic() < self._cancel_at:
                return True
            self._roll_back()
            return False
        if job and job.has_ended and silence > _ENDED_SECONDS:
            return False
        if not self._is_reported:
            self._is_reported = True
            text = "async tasks wait for SQLite, where %s has had a transaction or a cursor open for %d s"
            logger.warning(text, f"task {job.task.name}" if job else "another task", silence)
        return True

    def _roll_back(self) -> None:
        """From another thread. Without a cursor, the call runs no statement, and it cannot get one meanwhile."""
        if self._cursors:
            return
        for connection in filter(_is_in_transaction, self._connections):
            connection.needs_rollback = True
            # Its own thread may be closing it.
            with contextlib.suppress(connection.Database.Error, AttributeError):
                connection.connection.rollback()


def task_is_stopped() -> bool:
    return bool((job := current_job.get()) and job.is_stopped)


def _is_in_transaction(connection: Any) -> bool:
    try:
        return bool((driver := connection.connection) and driver.in_transaction)
    except connection.Database.ProgrammingError:  # It has just been closed.
        return False
