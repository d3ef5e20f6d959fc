"""Closes the database connections of Django's async ORM.

The async ORM runs all queries on one thread of asgiref, which has its own connections. Celery closes only those of the
tracer's thread, so a broken connection would otherwise fail every later task.
"""

import sys


class AsyncORM:
    """Call both methods on the event loop."""

    def __init__(self) -> None:
        self._running = 0
        self._is_queued = False

    def task_started(self) -> None:
        self._running += 1

    def task_ended(self, _: object) -> None:
        self._running -= 1
        if not self._is_queued and "django.db" in sys.modules:
            self._is_queued = True
            sys.modules["asgiref.sync"].SyncToAsync.single_thread_executor.submit(self._close)

    def _close(self) -> None:
        self._is_queued = False
        db = sys.modules["django.db"]
        if not self._running:
            db.close_old_connections()
            return
        # A running task may be reading from a cursor, so a working connection stays open.
        for connection in db.connections.all():
            if connection.connection is not None and connection.errors_occurred and not connection.is_usable():
                connection.close()
