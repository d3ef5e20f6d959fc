"""Passes Django's connections from one async task to the next, for Celery's setting `CELERY_DB_REUSE_MAX`.

Each task has a thread of its own, and Django has an object for each thread and database. So the driver's connection
moves to the next task's object, when that would connect.
"""

import contextlib
import os
import sys
import threading
from collections import defaultdict
from typing import Any, NamedTuple

#: What `connect` sets on Django's object.
_SESSION = (
    "connection autocommit isolation_level close_at closed_in_transaction errors_occurred needs_rollback "
    "health_check_enabled health_check_done"
).split()


class _Connection(NamedTuple):
    """An open connection that may serve further tasks."""

    #: Django's object.
    database: Any
    #: Its settings when it connected. An app may change them, for example for each tenant.
    settings: str
    #: How many tasks have used it.
    uses: int


#: By alias, the connections of tasks that have ended.
_spares: defaultdict[str, list[_Connection]] = defaultdict(list)
_thread = threading.local()


def enable(reuse_max: int) -> None:
    """Lets each connection of the current thread serve up to `reuse_max` tasks. 0 turns reuse off."""
    _thread.reuse_max = reuse_max
    _thread.connections = {}


def adopt(database: Any) -> bool:
    """Moves a spare connection to Django's object if there is one, and returns whether there was."""
    if not getattr(_thread, "reuse_max", 0):
        return False
    settings = repr(database.settings_dict)
    spare = _take(database.alias, settings)
    _thread.connections[database.alias] = _Connection(database, settings, spare.uses + 1 if spare else 1)
    if spare is None:
        return False
    earlier = spare.database
    vars(database).update({name: value for name, value in vars(earlier).items() if name in _SESSION})
    # Receivers of `connection_created` add these.
    database.execute_wrappers[:0] = [
        wrapper for wrapper in earlier.execute_wrappers if wrapper not in database.execute_wrappers
    ]
    earlier.connection = None
    return True


def keep() -> None:
    """Takes the connections that may be used again from the current thread, whose task has ended."""
    for alias, record in _thread.connections.items():
        database = record.database
        is_idle = database.connection is not None and database.autocommit and not database.in_atomic_block
        if is_idle and record.uses < _thread.reuse_max:
            # Otherwise it would be closed with the thread's other connections.
            with contextlib.suppress(AttributeError):
                del sys.modules["django.db"].connections[alias]
            database.inc_thread_sharing()
            _spares[alias].append(record)


def _take(alias: str, settings: str) -> _Connection | None:
    """Removes and returns a working spare with these settings. Spares that do not qualify are closed."""
    while True:
        try:
            spare = _spares[alias].pop()
        except IndexError:
            return None
        # The server may have restarted, or closed the idle connection.
        if spare.settings == settings and spare.database.is_usable():
            return spare
        with contextlib.suppress(Exception):
            spare.database.close()


if hasattr(os, "register_at_fork"):
    # A process that a task forks must not use its parent's connections.
    os.register_at_fork(after_in_child=lambda: enable(0))
