"""Receives the results of an app with `rpc://` or without a backend, which the gateway then stores in its Redis."""

import contextlib
from datetime import datetime, timezone
from typing import Any

from celery import states
from celery.backends.base import DisabledBackend
from kombu import Exchange, Queue

from .._common import redis_transport
from .._patches.replies import GATEWAY_QUEUE
from . import results

_BATCH_SIZE = 100
_WAIT_SECONDS = 0.5


class Replies:
    """Consumes the gateway's reply queue in batches, and acknowledges each batch once the gateway has stored it."""

    def __init__(self, app: Any) -> None:
        self._app = app
        #: All replicas share it, so a result outlives the replica that sent its task.
        self.queue = Queue(GATEWAY_QUEUE, Exchange(""), GATEWAY_QUEUE)
        self._connection: Any = None
        self._arrived: list[Any] = []
        self._batch = 0

    def take(self, stored: int | None) -> dict[str, Any]:
        """Returns the next batch of states. The previous batch is repeated unless `stored` is its number."""
        try:
            return self._take(stored)
        except BaseException:
            # The broker delivers the unacknowledged replies again.
            connection = self._connection
            self._connection = None
            self._arrived = []
            if connection:
                connection.collect()
            raise

    def _take(self, stored: int | None) -> dict[str, Any]:
        if self._connection is None:
            self._connect()
        if stored == self._batch and self._arrived:
            # kombu's Redis transport ignores `multiple`.
            for message in self._arrived if redis_transport.is_used_by(self._connection) else self._arrived[-1:]:
                message.ack(multiple=True)
            self._arrived = []
        with contextlib.suppress(TimeoutError):
            while len(self._arrived) < _BATCH_SIZE:
                self._connection.drain_events(timeout=0.001 if self._arrived else _WAIT_SECONDS)
        self._connection.heartbeat_check()
        self._batch += 1
        return {"batch": self._batch, "states": [self._state(message) for message in self._arrived]}

    def _connect(self) -> None:
        self._connection = self._app.connection_for_read(heartbeat=30)
        self._connection.ensure_connection(max_retries=0)
        accept = set(self._app.backend.accept)
        if isinstance(self._app.backend, DisabledBackend):
            # Such an app has had no reason to accept its default `result_serializer`.
            accept.add("application/json")
        consumer = self._connection.Consumer([self.queue], prefetch_count=_BATCH_SIZE, accept=accept)
        consumer.on_message = lambda message: self._arrived.append(message)
        consumer.consume()

    def _state(self, message: Any) -> tuple[str, str]:
        task_id = str(message.properties.get("correlation_id"))
        try:
            meta = message.decode()
            task_id = str(meta["task_id"])
            done = datetime.now(timezone.utc) if meta["status"] in states.READY_STATES else None
        except (*results.UNREADABLE, KeyError, TypeError) as error:
            return task_id, results.unreadable(task_id, error)
        return task_id, results.document(self._app.backend, task_id, {**meta, "date_done": done})
