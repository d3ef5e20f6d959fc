"""Records the messages that Celery would publish, so that routers, serializers and signals work as usual.

Chains and chords do not pass a `producer` argument on to their tasks. The recorder therefore replaces the producer
where every task gets it, and only for the current thread or coroutine.
"""

from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from typing import Any

from celery import Celery

from .. import _patches as patches
from .rows import Row, make_row

patches.verify(patches.OUTBOX)

_rows: ContextVar[list[Row] | None] = ContextVar("chard_outbox_rows", default=None)
_plain_producer = Celery.producer_or_acquire


class _Recorder:
    """A producer that does not publish. The real one connects only if a result backend such as rpc:// needs it."""

    def __init__(self, producer: Any, rows: list[Row]) -> None:
        self._producer = producer
        self._rows = rows

    def publish(self, body: Any, **options: Any) -> None:
        self._rows.append(make_row(body, **options))

    def __getattr__(self, name: str) -> Any:
        return getattr(self._producer, name)


@contextmanager
def record() -> Iterator[list[Row]]:
    """Collects the messages that the block sends in the yielded list, instead of publishing them."""
    rows: list[Row] = []
    token = _rows.set(rows)
    try:
        yield rows
    finally:
        _rows.reset(token)


@contextmanager
def _recorder(app: Any, producer: Any, rows: list[Row]) -> Iterator[_Recorder]:
    with _plain_producer(app, producer) as real:
        yield _Recorder(real, rows)


def _producer_or_acquire(self: Any, producer: Any = None) -> Any:
    rows = _rows.get()
    return _plain_producer(self, producer) if rows is None else _recorder(self, producer, rows)


Celery.producer_or_acquire = _producer_or_acquire
