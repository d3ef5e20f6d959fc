"""Sends a Celery task if, and only if, a PostgreSQL transaction commits. `chard relay` publishes it.

    with transaction.atomic():
        order.save()
        outbox.enqueue(send_receipt.s(order.id))

Any process can use this module, with or without a Chard worker.
"""

import inspect
import json
from datetime import timedelta
from typing import Any, Protocol, TypeVar, cast

from celery import Signature

from .._common.errors import ChardError
from .._runtime import celery_worker  # noqa: F401 (under `celery worker`, it passes a task's tenant on)
from . import recording

__all__ = ["enqueue", "enqueue_async"]

#: PostgreSQL's codes for an unknown function and an unknown schema.
_NOT_INSTALLED = ("42883", "3F000")
#: The options of `apply_async` that take seconds.
_DURATIONS = ("countdown", "expires", "time_limit", "soft_time_limit")

Result = TypeVar("Result", covariant=True)


class _Sendable(Protocol[Result]):
    """A signature, as far as type checkers need to know it to infer the result of `enqueue`."""

    def apply_async(self) -> Result: ...


def enqueue(
    signature: _Sendable[Result], *, session: Any = None, using: str | None = None, **options: object
) -> Result:
    """Like `signature.apply_async(**options)`, but writes the messages to the outbox in the current transaction.

    `session` is a SQLAlchemy session or connection. Without it, the Django database `using` is used, by default
    "default". Returns the result of `apply_async`. Raises `ValueError` for a message that could never be sent.
    """
    if not isinstance(signature, Signature):
        raise TypeError(f"enqueue needs a signature such as task.s(1, 2), not {type(signature).__name__}")
    if session is not None and using is not None:
        raise TypeError("pass either session (SQLAlchemy) or using (Django), not both")
    if session is not None and inspect.iscoroutinefunction(session.execute):
        raise TypeError("this session is asynchronous; use await enqueue_async(signature, session=session)")

    for name in _DURATIONS:
        if isinstance(duration := options.get(name), timedelta):
            options[name] = duration.total_seconds()

    with recording.record() as rows:
        result: Result = signature.apply_async(**options)
    # An empty group has no messages, and neither has an eager app.
    if rows:
        _write(json.dumps(rows), session, using)
    return result


async def enqueue_async(signature: _Sendable[Result], *, session: Any, **options: Any) -> Result:
    """`enqueue` for SQLAlchemy's `AsyncSession`, `async_scoped_session` and `AsyncConnection`."""
    target = session() if callable(session) else session
    return cast(Result, await target.run_sync(lambda inner: enqueue(signature, session=inner, **options)))


def _write(messages: str, session: Any, using: str | None) -> None:
    """One statement writes all messages, so a workflow is complete even in autocommit mode."""
    try:
        if session is not None:
            from sqlalchemy import text

            session.execute(text("SELECT chard.enqueue_messages(:messages)"), {"messages": messages})
        else:
            with _django_connection(using).cursor() as cursor:
                cursor.execute("SELECT chard.enqueue_messages(%s)", [messages])
    except Exception as error:
        cause = error.__cause__
        if (getattr(cause, "sqlstate", None) or getattr(cause, "pgcode", None)) in _NOT_INSTALLED:
            raise ChardError("the database has no outbox, or one of Chard 0.1.0; run chard relay install") from cause
        raise


def _django_connection(using: str | None) -> Any:
    try:
        from django.db import DEFAULT_DB_ALIAS, connections
    except ImportError:
        raise TypeError("Django is not installed; pass a SQLAlchemy session as session=") from None
    connection = connections[using or DEFAULT_DB_ALIAS]
    if connection.vendor != "postgresql":
        raise ChardError(f"the outbox needs PostgreSQL, but the database {connection.alias!r} is {connection.vendor}")
    return connection
