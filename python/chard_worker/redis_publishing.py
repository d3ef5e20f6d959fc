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
from kombu import Producer, Queue
from kombu.exceptions import InconsistencyError
from kombu.transport.redis import Channel
from kombu.utils import json
from kombu.utils.encoding import bytes_to_str
from redis.exceptions import ResponseError

from . import confirms, outages, redis_connections, redis_transport
from .job import Job, current_job

logger = get_logger("chard.broker")
#: The headers of the protected message that is being published.
_headers: ContextVar[dict[str, Any] | None] = ContextVar("chard_protected_message", default=None)
#: Whether any other message is being published on Redis.
_is_sending: ContextVar[bool] = ContextVar("chard_sending_on_redis", default=False)
#: `RedisKeys.exchanges` in Swift.
_EXCHANGE_TYPES = "chard:broker:exchanges"
#: After its first write, a script may add data to a full server. This LTRIM counts as one, and removes nothing.
_PUSH = "redis.call('LTRIM', KEYS[1], 0, -1) return redis.call('LPUSH', KEYS[1], ARGV[1])"


class NoRoute(InconsistencyError):  # type: ignore[misc]
    """No queue would receive the message."""

    def __init__(self, text: str, exchange: str = "", is_topic: bool = False) -> None:
        super().__init__(text)
        self.exchange, self.is_topic = exchange, is_topic


@functools.cache
def install() -> None:
    redis_connections.install()
    Producer.publish = _waiting(Producer.publish)
    Producer.maybe_declare = _declaring(Producer.maybe_declare)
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
        if not redis_transport.is_used_by(producer.connection):
            return original(producer, *args, **options)
        job, headers = current_job.get(), options.get("headers")
        send = functools.partial(original, producer, *args, **options)
        if not (job and confirms.continues_task(headers)):
            return _send_other(producer.connection, send)
        token = _headers.set(headers)
        try:
            # kombu's own retries would hide an outage from the worker, so that it would count against time limits.
            return _until_routed(job, producer, functools.partial(send, retry=False), options.get("declare") or [])
        finally:
            _headers.reset(token)

    return publish


def _send_other(connection: Any, send: Callable[[], Any]) -> Any:
    if not connection.connected and redis_connections.has_failover_urls(connection):
        # kombu would give up after `broker_connection_timeout`, which one frozen server uses up.
        with contextlib.suppress(Exception):
            connection.ensure_connection(max_retries=len(connection.alt) - 1)
    token = _is_sending.set(True)
    try:
        return send()
    finally:
        _is_sending.reset(token)


def _declaring(original: Callable[..., Any]) -> Callable[..., Any]:
    """If a declaration reconnects, kombu publishes on the closed channel. So only the whole send is retried."""

    @functools.wraps(original)
    def maybe_declare(producer: Any, entity: Any, *args: Any, **options: Any) -> Any:
        return original(producer, entity) if _is_sending.get() else original(producer, entity, *args, **options)

    return maybe_declare


def _until_routed(job: Job, producer: Any, send: Callable[..., Any], declared: list[Any]) -> Any:
    try:
        return _until_sent(job, producer, send)
    except NoRoute as error:
        exchange = error.exchange
    # The server may have lost a binding, which kombu declares only once for each connection. A retry names no queue.
    _disconnect(producer.connection)
    known = [one for one in job.task.app.amqp.queues.values() if _is_bound(one, exchange) and not one.auto_delete]
    try:
        return _until_sent(job, producer, functools.partial(send, declare=[*declared, *known]))
    except NoRoute as error:
        headers = _headers.get() or {}
        has_queue = headers.get("id") == job.request["id"] or any(_is_bound(one, exchange) for one in declared)
        # A topic may have no subscriber on purpose.
        if has_queue or not error.is_topic:
            advice = "check the route, or start a worker for the queue"
            raise NoRoute(f"cannot send {headers['task']}: {error}; {advice}") from None
        logger.warning("Task %s[%s] was dropped: %s", headers["task"], headers.get("id"), error)
        return None


def _is_bound(entity: Any, exchange: str) -> bool:
    """Celery declares its default queue for a message whose route names none, so not every declared queue counts."""
    bindings = [entity, *entity.bindings] if isinstance(entity, Queue) else []
    return any(one.exchange and one.exchange.name == exchange for one in bindings)


def _until_sent(job: Job, producer: Any, send: Callable[[], Any]) -> Any:
    """A message whose reply was lost is sent again, as after a lost confirm on RabbitMQ. It may then arrive twice."""
    connection, pause = producer.connection, 0.0
    try:
        while True:
            try:
                _connect(connection)
                producer.revive(connection)
                return send()
            except Exception as error:
                if isinstance(error, NoRoute) or not outages.is_unavailable(error):
                    raise
                if not pause:
                    job.pool.send(job, {"name": "broker_unavailable"})
                    text = "Task %s[%s] waits for the broker to accept its next message: %s"
                    logger.warning(text, job.task.name, job.request["id"], error)
            pause = min(max(2 * pause, 0.1), 2)
            time.sleep(pause)
            # The old connection may lead to a former master, and a restarted server may have lost its bindings.
            _disconnect(connection)
    finally:
        if pause:
            job.pool.send(job, {"name": "broker_available"})


def _connect(connection: Any) -> None:
    """Makes one attempt. If it fails, the next one uses the next URL."""
    try:
        connection.ensure_connection(max_retries=0)
    except Exception:
        if redis_connections.has_failover_urls(connection):
            connection.maybe_switch_next()
        raise


def _disconnect(connection: Any) -> None:
    with contextlib.suppress(*connection.connection_errors, *connection.channel_errors):
        connection.collect()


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
    problem = f"no queue is bound to the exchange {exchange!r} with the routing key {key!r}"
    raise NoRoute(problem, exchange, channel.typeof(exchange).type == "topic")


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
