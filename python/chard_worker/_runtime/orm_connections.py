"""Limits how many async tasks of a process have Django's database connections open.

A task that needs one beyond the limit waits. Another task's idle connection is then closed, if that task cannot notice:
it has used only the ORM, and has no transaction and no cursor. Its next query connects again.
"""

import contextlib
import functools
import logging
import math
import sys
import threading
import time
import weakref
from collections import deque
from collections.abc import Callable
from concurrent.futures import Executor
from types import FrameType
from typing import Any

from .._common import own_threads
from .._common.job import without_time_limits
from . import spare_connections

logger = logging.getLogger("chard_worker")
#: A task that makes one query after another keeps its connection.
_IDLE_SECONDS = 0.1
#: The tasks with connections may be waiting for one without, for example on the app's own lock.
_STUCK_SECONDS = 10
_BASE = "django.db.backends.base.base"
#: These leave no state in the session that outlasts a transaction, or state that each new connection gets.
_STATELESS = {
    ("django.db.models.sql.compiler", "execute_sql"),
    ("django.db.transaction", "__enter__"),
    ("django.db.transaction", "__exit__"),
    (_BASE, "connect"),
}
_thread = threading.local()


class ConnectionLimit:
    """A fair semaphore of `Permit`s, which reclaims those of idle tasks while others are waiting."""

    @classmethod
    def of_django(cls, count: int) -> "ConnectionLimit | None":
        """Returns a limit of `count`, or of Django's pool size if that is lower. Returns None without Django."""
        conf = sys.modules.get("django.conf")
        if conf is None or not conf.settings.configured:
            return None
        pools = [database.get("OPTIONS", {}).get("pool") for database in conf.settings.DATABASES.values()]
        # Beyond the size of Django's own pool, a task would fail after that pool's timeout.
        sizes = [4 if pool is True else pool.get("max_size") or pool.get("min_size", 4) for pool in pools if pool]
        return cls(min([count, *sizes]), min(sizes, default=math.inf))

    def __init__(self, count: int, pool_size: float) -> None:
        self._free = self._count = count
        self._pool_size = pool_size
        self._lock = threading.Lock()
        self._waiting: deque[Permit] = deque()
        #: The permits whose connections may be closed, each since when, oldest first.
        self._idle: dict[Permit, float] = {}
        self._is_reclaiming = False
        self._last_release = 0.0
        install()

    def acquire(self, permit: "Permit") -> None:
        """Blocks until the permit is granted. The task's time limits are paused meanwhile."""
        with self._lock:
            if self._free > 0:
                self._free -= 1
                permit.is_held = True
                return
            permit.turn.clear()
            self._waiting.append(permit)
            if not self._is_reclaiming:
                own_threads.start(self._reclaim)
                self._is_reclaiming = True
                self._last_release = time.monotonic()
        with without_time_limits():
            permit.turn.wait()

    def release(self, permit: "Permit") -> None:
        with self._lock:
            self._idle.pop(permit, None)
            permit.is_held = False
            if self._waiting:
                self._grant_next()
            else:
                self._free += 1

    def _grant_next(self) -> None:
        successor = self._waiting.popleft()
        successor.is_held = True
        self._last_release = time.monotonic()
        successor.turn.set()

    def begin_idling(self, permit: "Permit") -> None:
        with self._lock:
            self._idle[permit] = time.monotonic()

    def end_idling(self, permit: "Permit") -> bool:
        """Marks the permit as in use. Returns whether it had been idle for at least `_IDLE_SECONDS`."""
        with self._lock:
            return time.monotonic() - self._idle.pop(permit, math.inf) >= _IDLE_SECONDS

    def _reclaim(self) -> None:
        """Runs while tasks are waiting: closes idle connections, and grants an extra permit if nothing moves."""
        while True:
            with self._lock:
                if not self._waiting:
                    self._is_reclaiming = False
                    return
                now = time.monotonic()
                waiting = len(self._waiting)
                idle = [permit for permit, since in self._idle.items() if now - since >= _IDLE_SECONDS][:waiting]
                for permit in idle:
                    # A cursor may be closed without another call, so a later round tries again.
                    del self._idle[permit]
                    self._idle[permit] = now
                if is_stuck := now - self._last_release > _STUCK_SECONDS:
                    self._last_release = now
                    if grows := self._count - self._free < self._pool_size:
                        self._free -= 1
                        self._grant_next()
            if is_stuck:
                self._warn_of_stall(grows)
            for permit in idle:
                permit.reclaim()
            time.sleep(_IDLE_SECONDS / 4)

    def _warn_of_stall(self, grows: bool) -> None:
        logger.warning(
            "async tasks have kept this process's %d database connections for %d s, so %s; if the database "
            "allows more, raise %s",
            self._count,
            _STUCK_SECONDS,
            "another one is opened" if grows else "others wait",
            "chard_async_connections" if grows else "max_size in Django's option pool",
        )


class Permit:
    """One task's right to have connections open. `executor` is the task's thread, and runs `run` and `release`."""

    def __init__(self, limit: ConnectionLimit, executor: Executor) -> None:
        self.is_held = False
        self.turn = threading.Event()
        self._limit = limit
        self._executor = executor
        self._connections: set[Any] = set()
        self._cursors: weakref.WeakSet[Any] = weakref.WeakSet()
        self._has_state = False

    def run(self, call: Callable[[], Any]) -> Any:
        """Runs one of the task's calls, and then releases the permit or marks it idle if possible."""
        _thread.permit = self
        if self._limit.end_idling(self) and self._is_replaceable():
            # The server may have restarted, or closed the idle connection.
            for connection in self._connections:
                if connection.connection is not None and not connection.is_usable():
                    _close(connection)
        try:
            return call()
        finally:
            if self.is_held and all(connection.connection is None for connection in self._connections):
                self.release()
            elif self.is_held and not (self._has_state or self._is_in_transaction()):
                self._limit.begin_idling(self)

    def release(self) -> None:
        self._has_state = False
        if self.is_held:
            self._limit.release(self)

    def reclaim(self) -> None:
        with contextlib.suppress(RuntimeError):  # The task has ended.
            self._executor.submit(self._close_if_replaceable)

    def connects(self, connection: Any) -> None:
        """Acquires the permit before Django opens a connection."""
        if connection.vendor == "sqlite":
            # A cursor that stayed open between calls would keep other tasks from writing.
            connection.features.can_use_chunked_reads = False
            return
        if not self.is_held:
            self._limit.acquire(self)
        self._connections.add(connection)
        # Any other caller may use the driver's own connection, where its statements cannot be seen.
        self._has_state = self._has_state or not _is_called_by(_STATELESS | {(_BASE, "_cursor")})

    def opens(self, connection: Any, cursor: Any) -> None:
        """Records a new cursor, and whether it may leave state in the database session."""
        if connection.vendor != "sqlite":
            self._cursors.add(cursor)
            self._has_state = self._has_state or not _is_called_by(_STATELESS)

    def _is_replaceable(self) -> bool:
        """Returns whether the connections could be closed and opened again without the task noticing."""
        return not (self._has_state or self._cursors or self._is_in_transaction())

    def _close_if_replaceable(self) -> None:
        if self.is_held and self._is_replaceable():
            for connection in self._connections:
                _close(connection)
            self.release()

    def _is_in_transaction(self) -> bool:
        return any(
            connection.connection and (connection.in_atomic_block or not connection.autocommit)
            for connection in self._connections
        )


def _close(connection: Any) -> None:
    with contextlib.suppress(Exception):
        connection.close()


def _is_called_by(functions: set[tuple[str, str]]) -> bool:
    frame: FrameType | None = sys._getframe(1)
    while frame and (frame.f_globals.get("__name__"), frame.f_code.co_name) not in functions:
        frame = frame.f_back
    return frame is not None


@functools.cache
def install() -> None:
    """Patches Django, so that each connection and each cursor is reported to the thread's permit."""
    from django.db.backends.base.base import BaseDatabaseWrapper

    connect = BaseDatabaseWrapper.connect
    prepare_cursor = BaseDatabaseWrapper._prepare_cursor

    @functools.wraps(connect)
    def connect_within_limit(self: Any) -> None:
        if permit := getattr(_thread, "permit", None):
            permit.connects(self)
        if not spare_connections.adopt(self):
            connect(self)

    @functools.wraps(prepare_cursor)
    def prepare_watched_cursor(self: Any, cursor: Any) -> Any:
        wrapper = prepare_cursor(self, cursor)
        if permit := getattr(_thread, "permit", None):
            permit.opens(self, wrapper)
        return wrapper

    BaseDatabaseWrapper.connect = connect_within_limit
    BaseDatabaseWrapper._prepare_cursor = prepare_watched_cursor
