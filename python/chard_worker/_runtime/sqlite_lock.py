"""Lets the async tasks of a process use SQLite one at a time, because it fails a transaction that meets another one."""

import contextlib
import logging
import math
import threading
import time
from collections.abc import Iterator
from concurrent.futures import CancelledError
from typing import Any

from .._common.job import Job, current_job, without_time_limits

logger = logging.getLogger("chard_worker")
#: A call that has not used SQLite for this long is busy with something else.
_IDLE_SECONDS = 1.0
#: The call of a task that has ended may never return. After this time, others rely on SQLite's own locks.
_STUCK_SECONDS = 10.0


class SQLiteUser:
    """One task's share of the lock. It holds it from a call's first use of SQLite to the end of that call."""

    _changed = threading.Condition()
    _holder: "SQLiteUser | None" = None

    def __init__(self) -> None:
        self._job: Job | None = None
        self._connections: set[Any] = set()
        self._is_waiting = False
        #: When it last used SQLite. Infinite during a statement.
        self._used = 0.0
        #: When a waiting task first found it in a statement or a transaction.
        self._contended: float | None = None
        self._is_reported = False

    def acquire(self, connection: Any) -> None:
        with self._changed:
            self._connections.add(connection)
            if SQLiteUser._holder in (None, self):
                return self._take()
            self._is_waiting = True
        with without_time_limits(), self._changed:
            while self._is_waiting and (holder := SQLiteUser._holder) and holder._keeps_lock():
                self._changed.wait(0.5)
            if not self._is_waiting:
                self._changed.notify()
                raise CancelledError("the task was cancelled while it waited for SQLite")
            self._take()

    @contextlib.contextmanager
    def statement(self, connection: Any) -> Iterator[None]:
        self.acquire(connection)
        self._used = math.inf
        try:
            yield
        finally:
            self._used = time.monotonic()

    def release(self) -> None:
        if not self._connections:
            return
        with self._changed:
            if SQLiteUser._holder is self:
                SQLiteUser._holder = None
                self._changed.notify()

    def stop_waiting(self) -> None:
        if self._is_waiting:
            with self._changed:
                self._is_waiting = False
                self._changed.notify_all()

    def _take(self) -> None:
        if SQLiteUser._holder is not self:
            SQLiteUser._holder, self._job = self, current_job.get()
            self._contended, self._is_reported = None, False
        self._is_waiting, self._used = False, time.monotonic()

    def _keeps_lock(self) -> bool:
        now, job = time.monotonic(), self._job
        if now - self._used > _IDLE_SECONDS and not any(map(_is_in_transaction, self._connections)):
            return False
        self._contended = self._contended or now
        if now - self._contended < _STUCK_SECONDS:
            return True
        if job and (job.interruption or job.has_ended):
            return False
        if not self._is_reported:
            self._is_reported = True
            text = "async tasks have waited %d s for SQLite, which %s is using; keep its transactions short"
            logger.warning(text, _STUCK_SECONDS, f"task {job.task.name}" if job else "another task")
        return True


def _is_in_transaction(connection: Any) -> bool:
    try:
        return bool((driver := connection.connection) and driver.in_transaction)
    except connection.Database.ProgrammingError:  # It has just been closed.
        return False
