"""Reads what a Chard worker writes to the result backend.

`AsyncResult` is not used: its `get` is forbidden inside a task, keeps a subscription after a timeout, and decodes with
the app's `result_serializer`, whereas Chard always writes JSON.
"""

import time
from collections.abc import Callable, Iterator
from contextlib import suppress
from typing import Any, Protocol
from uuid import uuid4

from celery import Celery
from celery.app.backends import by_url
from kombu import Consumer, Queue

from ..encryption.results import loads
from .errors import UnsupportedBackend

#: A stored task result, with `status` and `result`.
Reply = dict[str, Any]
#: Publishes the request with a producer and a `reply_to`.
Send = Callable[[Any, str | None], None]

_READY = ("SUCCESS", "FAILURE", "REVOKED")
#: `chard -A` stores under this prefix if the app could not read its results. See `_settings.backend.OWN_PREFIX`.
_OWN_PREFIX = b"chard-own:"


class Replies(Protocol):
    """The way in which the worker's replies reach the client."""

    def call(self, task_id: str, send: Send, timeout: float) -> Reply:
        """Sends a request and returns its reply, or raises TimeoutError."""

    def watch(self, task_id: str) -> Callable[[], bool] | None:
        """Returns a function that says whether the stored result has changed since now, if results are stored."""


def replies_of(app: Celery, url: str | None) -> Replies:
    """Returns the reader for the result backend at `url`, or for the app's."""
    kind, location = by_url(url or app.backend_cls or app.conf.result_backend, app.loader)
    ancestors = {f"{base.__module__}.{base.__name__}" for base in getattr(kind, "__mro__", ())}
    if "celery.backends.rpc.RPCBackend" in ancestors:
        return QueueReplies(app)
    if "celery.backends.redis.RedisBackend" in ancestors:
        return RedisReplies(app, kind(app=app, url=location))
    raise UnsupportedBackend(
        f"cannot read a Chard worker's replies from the result backend {kind.__name__}, because Chard writes them only "
        'to Redis or rpc://. Pass the result_backend.url of the worker, as in Processes(app, result_backend="redis://…")'
    )


class RedisReplies:
    """Reads replies from a Redis result backend.

    Polls, which needs no subscription and is safe in threads, greenlets and forked children.
    """

    def __init__(self, app: Celery, backend: Any) -> None:
        self._app = app
        self._backend = backend

    def call(self, task_id: str, send: Send, timeout: float) -> Reply:
        with self._app.producer_or_acquire() as producer:
            send(producer, None)
        keys = self._keys(task_id)
        outage = None
        for pause in pauses(timeout, first=0.001):
            time.sleep(pause)
            try:
                stored = self._read(keys)
            except self._backend.connection_errors as error:
                outage = error
                continue
            outage = None
            if stored and (reply := loads(stored))["status"] in _READY:
                # If this fails, the key expires like any other result.
                with suppress(*self._backend.connection_errors):
                    self._backend.client.delete(*keys)
                return dict(reply)
        raise TimeoutError from outage

    def watch(self, task_id: str) -> Callable[[], bool]:
        keys = self._keys(task_id)

        def read_stored() -> bytes | None:
            try:
                return self._read(keys)
            except self._backend.connection_errors:
                return None

        before = read_stored()
        return lambda: read_stored() != before

    def _keys(self, task_id: str) -> list[bytes]:
        key: bytes = self._backend.get_key_for_task(task_id)
        return [key, key.replace(b"celery-task-meta-", _OWN_PREFIX + b"celery-task-meta-", 1)]

    def _read(self, keys: list[bytes]) -> bytes | None:
        return next((value for value in self._backend.client.mget(keys) if value), None)


class QueueReplies:
    """Reads replies over rpc://. Each request has its own queue, so the app's other results are not consumed."""

    def __init__(self, app: Celery) -> None:
        self._app = app

    def call(self, task_id: str, send: Send, timeout: float) -> Reply:
        replies: list[Reply] = []

        def receive(message: Any) -> None:
            if (reply := loads(message.body))["status"] in _READY:
                replies.append(reply)

        # Not from the pool: an idle connection there may be dead, and a reconnect would lose the queue.
        with self._app.connection_for_write() as connection:
            with connection._reraise_as_library_errors():
                channel = connection.ensure_connection(max_retries=3, interval_start=0.2, interval_step=0).channel()
                queue = Queue(f"chard.reply.{uuid4()}", durable=False, exclusive=True, auto_delete=True)
                Consumer(channel, [queue], no_ack=True, on_message=receive).consume()
            deadline = time.monotonic() + timeout
            send(self._app.amqp.Producer(channel, auto_declare=False), queue.name)
            while not replies:
                try:
                    connection.drain_events(timeout=max(0.001, deadline - time.monotonic()))
                except TimeoutError:
                    raise TimeoutError from None
                except connection.connection_errors as error:
                    raise TimeoutError from error
        return replies[0]

    def watch(self, task_id: str) -> None:
        return None


def pauses(seconds: float, first: float) -> Iterator[float]:
    """The seconds to sleep before each attempt, until the time is over. They grow with the time that has passed."""
    began = time.monotonic()
    while (passed := time.monotonic() - began) < seconds:
        yield min(max(first, passed / 10), 0.2, seconds - passed)
