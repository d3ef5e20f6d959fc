"""Keeps the app's connections to a Redis broker from hanging on a frozen server, or staying with a replica."""

import contextlib
import functools
from collections.abc import Callable
from typing import Any

from kombu.transport.redis import Channel, SentinelChannel
from redis.backoff import NoBackoff
from redis.exceptions import ReadOnlyError, ResponseError
from redis.retry import Retry

from . import redis_transport

#: Seconds, unless the app sets `socket_timeout` or `socket_connect_timeout`. The worker's own default is the same.
_TIMEOUT = 5
_SOCKET_OPTIONS = ("socket_timeout", "socket_connect_timeout", "socket_keepalive", "socket_keepalive_options")


@functools.cache
def install() -> None:
    Channel.__init__ = _opening(Channel.__init__)
    SentinelChannel._sentinel_managed_pool = _asking_sentinels(SentinelChannel._sentinel_managed_pool)


def has_failover_urls(connection: Any) -> bool:
    """A list of sentinels does not count, because redis-py tries each of them itself."""
    return len(connection.alt) > 1 and redis_transport.name_for("", connection.transport_cls) != "sentinel"


def _opening(original: Callable[..., None]) -> Callable[..., None]:
    @functools.wraps(original)
    def initialize(channel: Any, connection: Any, *args: Any, **options: Any) -> None:
        client = connection.client
        # Closing a channel waits for its BRPOP, which blocks for up to `polling_interval`.
        channel.socket_timeout = _TIMEOUT + (client.transport_options.get("polling_interval") or 0)
        channel.socket_connect_timeout = _TIMEOUT
        # This replaces both with the app's transport options.
        original(channel, connection, *args, **options)
        if has_failover_urls(client):
            try:
                _reject_replica(channel)
            except Exception:
                with contextlib.suppress(Exception):
                    channel.close()
                raise

    return initialize


def _reject_replica(channel: Any) -> None:
    """kombu tries the next URL only if connecting fails. This write changes nothing, and ACLs often forbid ROLE."""
    try:
        channel.client.srem(channel.keyprefix_queue % "chard", "")
    except ResponseError as error:
        if isinstance(error, ReadOnlyError):
            raise


def _asking_sentinels(original: Callable[..., Any]) -> Callable[..., Any]:
    @functools.wraps(original)
    def pool(channel: Any, *args: Any, **options: Any) -> Any:
        # With `sentinel_kwargs`, redis-py would use no timeouts. It would also retry a dead sentinel before the next.
        defaults = {name: getattr(channel, name) for name in _SOCKET_OPTIONS} | {"retry": Retry(NoBackoff(), 0)}
        channel.sentinel_kwargs = defaults | dict(getattr(channel, "sentinel_kwargs", None) or {})
        return original(channel, *args, **options)

    return pool
