"""Records the outbox's messages in place of PostgreSQL. The test's database can be of any kind."""

import contextlib
import copy
import json
import sys
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from typing import Any
from unittest import mock

from celery.app.utils import Settings

from .. import outbox
from ..outbox import recording
from ..outbox.rows import Row, make_row


@dataclass(frozen=True)
class Message:
    """A task that the relay would publish."""

    name: str
    args: list[Any]
    kwargs: dict[str, Any]
    queue: str
    #: Celery's headers, such as `id` and `eta`, and your own.
    headers: dict[str, Any] = field(repr=False)


class Outbox:
    """Keeps the enqueued messages, and follows the transaction of each."""

    def __init__(self) -> None:
        self._made: list[Message | None] = []
        #: Each message, with a function that returns whether its transaction was rolled back.
        self._written: list[tuple[Message, Callable[[], bool]]] = []

    @property
    def messages(self) -> list[Message]:
        return [message for message, is_rolled_back in self._written if not is_rolled_back()]

    def install(self, patches: contextlib.ExitStack) -> None:
        record = recording.record

        @contextlib.contextmanager
        def record_eager_too() -> Iterator[list[Row]]:
            with mock.patch.object(Settings, "task_always_eager", False, create=True), record() as rows:
                yield rows

        patches.enter_context(mock.patch.object(recording, "record", record_eager_too))
        patches.enter_context(mock.patch.object(recording, "make_row", self._make_row))
        patches.enter_context(mock.patch.object(outbox, "_write", self._write))

    def _make_row(self, body: Any, **options: Any) -> Row:
        row = make_row(body, **options)
        headers = dict(options.get("headers") or {})
        # Protocol 1 and events have a map as their body.
        args, kwargs = (body.get("args", ()), body.get("kwargs", {})) if isinstance(body, dict) else body[:2]
        message = Message(row["name"], copy.deepcopy(list(args)), copy.deepcopy(kwargs), row["queue"], headers)
        self._made.append(message if row["envelope"]["mandatory"] else None)
        return {"index": len(self._made) - 1}

    def _write(self, rows: str, session: Any, using: str | None) -> None:
        is_rolled_back = _follow_django(using) if session is None else _follow_sqlalchemy(session)
        messages = (self._made[row["index"]] for row in json.loads(rows))
        self._written += [(message, is_rolled_back) for message in messages if message]


def _follow_django(using: str | None) -> Callable[[], bool]:
    """Returns a function that says whether Django's current transaction has since been rolled back."""
    if "django.db" not in sys.modules:
        raise TypeError("Django is not in use; pass a SQLAlchemy session as session=")
    connection = sys.modules["django.db"].connections[using or "default"]
    if not connection.in_atomic_block:
        return lambda: False
    # Django forgets a callback at a rollback, and never calls it in a `TestCase`.
    commits: list[bool] = []

    def committed() -> None:
        commits.append(True)

    connection.on_commit(committed)
    return lambda: not commits and not any(entry[1] is committed for entry in connection.run_on_commit)


def _follow_sqlalchemy(session: Any) -> Callable[[], bool]:
    """Returns a function that says whether the session's current transaction has since been rolled back."""
    from sqlalchemy import event

    connection = session.connection() if callable(session.connection) else session
    if not connection.in_transaction():
        connection.begin()

    # Track the open savepoints that began after the message, and the events that end its transaction.
    later_savepoints = 0
    ends = []

    def follow(name: str) -> None:
        nonlocal later_savepoints
        if name in ("commit", "rollback") or (name == "rollback_savepoint" and not later_savepoints):
            ends.append(name)
        later_savepoints = later_savepoints + 1 if name == "savepoint" else max(0, later_savepoints - 1)

    for name in ("commit", "rollback", "savepoint", "rollback_savepoint", "release_savepoint"):
        event.listen(connection, name, lambda *_, name=name: follow(name))
    return lambda: bool(ends) and ends[0] != "commit"
