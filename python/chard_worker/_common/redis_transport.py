"""Recognizes apps and connections whose broker is Redis, without importing redis-py."""

import importlib.util
from typing import Any

from celery import Celery

#: kombu's names for the transport.
_NAMES = {
    "redis": "redis",
    "rediss": "rediss",
    "sentinel": "sentinel",
    "kombu.transport.redis:Transport": "redis",
    "kombu.transport.redis.Transport": "redis",
    "kombu.transport.redis:SentinelTransport": "sentinel",
    "kombu.transport.redis.SentinelTransport": "sentinel",
}
MISSING_LIBRARY = "the app's broker is Redis, but redis-py is not installed; run pip install 'celery[redis]'"
#: Whether this process's worker consumes from Redis. Set before the children are forked.
is_worker_broker = False


def name_for(url: str, transport: object) -> str | None:
    """`redis`, `rediss` or `sentinel` if kombu would choose that transport, given `broker_transport`."""
    scheme = url.partition("://")[0].lower() if "://" in url else ""
    if "+" in scheme:
        transport = scheme.partition("+")[0]
    return _NAMES.get(str(transport or scheme))


def is_broker_of(app: Celery) -> bool:
    urls = app.conf.broker_read_url or ""
    first = urls if isinstance(urls, str) else next(iter(urls))
    return name_for(str(first).strip().partition(";")[0], app.conf.broker_transport) is not None


def is_used_by(connection: Any) -> bool:
    return getattr(connection, "transport_cls", None) in _NAMES


def lacks_library() -> bool:
    return importlib.util.find_spec("redis") is None
