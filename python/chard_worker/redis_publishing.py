"""Protects the messages that continue a task on a Redis broker, as `confirms.py` does on RabbitMQ.

Redis replies to each message, so no confirm is needed. But kombu drops a message without a route, and fails on a full
or unavailable server. The worker keeps the task's own message during an outage, so these messages wait for its end.
"""

import contextlib
import functools
import time
from collections.abc import Callable
from contextvars import ContextVar
from typing import Any

from celery.utils.log import get_logger
from kombu import Producer
from kombu.exceptions import InconsistencyError
from kombu.transport.redis import Channel
from kombu.utils import json
from kombu.utils.encoding import bytes_to_str
from redis.exceptions import ResponseError

from . import confirms, outages, redis_transport
from .job import Job, current_job

logger = get_logger("chard.broker")
#: The headers of the protected message that is being published.
_headers: ContextVar[dict[str, Any] | None] = ContextVar("chard_protected_message", default=None)
#: `RedisKeys.exchanges` in Swift.
_EXCHANGE_TYPES = "chard:broker:exchanges"
#: After its first write, a script may add data to a full server. This LTRIM counts as one, and removes nothing.
_PUSH = "redis.call('LTRIM', KEYS[1], 0, -1) return redis.call('LPUSH', KEYS[1], ARGV[1])"


class NoRoute(InconsistencyError):  # type: ignore[misc]
    """For this class of errors, kombu declares the message's queue again and makes one more attempt."""


@functools.cache
def install() -> None:
    Producer.publish = _waiting(Producer.publish)
    Channel.typeof = _protected(Channel.typeof, _typeof)
    Channel._lookup = _protected(Channel._lookup, _lookup)
    Channel._put = _protected(Channel._put, _put)
    Channel._size = _protected(Channel._size, _declare)
    Channel._queue_bind = _protected(Channel._queue_bind, _declare)


def _protected(original: Callable[..., Any], replacement: Callable[..., Any]) -> Callable[..., Any]:
    @functools.wraps(original)
    def method(*args: Any, **options: Any) -> Any:
        return original(*args, **options) if _headers.get() is None else replacement(original, *args, **options)

    return method


def _waiting(original: Callable[..., Any]) -> Callable[..., Any]:
    @functools.wraps(original)
    def publish(producer: Any, *args: Any, **options: Any) -> Any:
        job, headers = current_job.get(), options.get("headers")
        if not (job and _continues(job, headers) and redis_transport.is_used_by(producer.connection)):
            return original(producer, *args, **options)
        token = _headers.set(headers)
        try:
            return _until_sent(job, producer, lambda: original(producer, *args, **options))
        finally:
            _headers.reset(token)

    return publish


def _continues(job: Job, headers: dict[str, Any] | None) -> bool:
    if confirms.continues_task(headers):
        return True
    # Older versions of Celery remove a step from the chain before they send it, so the last one leaves an empty list.
    return job.task is not None and "task" in (headers or {}) and job.request.get("chain") == []


def _until_sent(job: Job, producer: Any, attempt: Callable[[], Any]) -> Any:
    connection, pause = producer.connection, 0.0
    try:
        while True:
            try:
                return attempt()
            except Exception as error:
                if isinstance(error.__cause__ or error, NoRoute) or not outages.is_unavailable(error):
                    raise
                if not pause:
                    job.pool.send(job, {"name": "broker_unavailable"})
                    text = "Task %s[%s] waits for the broker to accept its next message: %s"
                    logger.warning(text, job.task.name, job.request["id"], error)
            pause = min(max(2 * pause, 0.1), 2)
            time.sleep(pause)
            # The old connection may lead to a former master, and a restarted server may have lost its bindings.
            with contextlib.suppress(*connection.connection_errors, *connection.channel_errors):
                connection.collect()
            producer.revive(connection)
    finally:
        if pause:
            job.pool.send(job, {"name": "broker_available"})


def _typeof(original: Callable[..., Any], channel: Any, exchange: str, *args: Any, **options: Any) -> Any:
    """kombu takes an exchange that this connection has not declared for a direct one. A retry declares none."""
    if exchange in channel.state.exchanges:
        return original(channel, exchange, *args, **options)
    with channel.conn_or_acquire() as client:
        kind = bytes_to_str(client.hget(_EXCHANGE_TYPES, exchange))
    if kind not in channel.exchange_types:
        # Only the bindings of a topic exchange have a pattern.
        kind = "topic" if any(len(one) == 3 and one[1] for one in channel.get_table(exchange)) else "direct"
    return channel.exchange_types[kind]


def _lookup(original: Callable[..., Any], channel: Any, exchange: str, key: str, *args: Any, **options: Any) -> Any:
    if queues := original(channel, exchange, key, *args, **options):
        return queues
    job, headers = current_job.get(), _headers.get() or {}
    problem = f"no queue is bound to the exchange {exchange!r} with the routing key {key!r}"
    is_retry = job is not None and headers.get("id") == job.request["id"]
    # A topic may have no subscriber on purpose.
    if is_retry or channel.typeof(exchange).type != "topic":
        raise NoRoute(f"cannot send {headers['task']}: {problem}; check the route, or start a worker for the queue")
    logger.warning("Task %s[%s] was dropped: %s", headers["task"], headers.get("id"), problem)
    return queues


def _put(original: Callable[..., Any], channel: Any, queue: str, message: Any, **options: Any) -> None:
    """A full server must accept these messages, or its workers could not empty the queues."""
    try:
        original(channel, queue, message, **options)
    except ResponseError as error:
        if not _is_full(error):
            raise
        key = channel._q_for_pri(queue, channel._get_message_priority(message, reverse=False))
        with channel.conn_or_acquire() as client:
            # kombu does not prefix the keys of EVAL.
            client.eval(_PUSH, 1, (channel.global_keyprefix or "") + key, json.dumps(message))


def _declare(original: Callable[..., Any], *args: Any, **options: Any) -> Any:
    """A full server rejects both steps of a declaration, even of a known queue. `_lookup` notices a missing route."""
    try:
        return original(*args, **options)
    except ResponseError as error:
        if not _is_full(error):
            raise
        return 0


def _is_full(error: Exception) -> bool:
    return "maxmemory" in str(error)
