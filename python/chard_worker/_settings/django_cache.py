"""Warns if Django's cache shares the broker's Redis database, because `cache.clear()` runs FLUSHDB."""

import contextlib
import re
import sys
from collections.abc import Iterator, Mapping
from typing import Any
from urllib.parse import parse_qsl, unquote, urlsplit

from .report import Report

_BACKENDS = ("django.core.cache.backends.redis.RedisCache", "django_redis.cache.RedisCache")
_LOCAL = ("localhost", "127.0.0.1", "::1")


def check(broker_urls: list[str], report: Report) -> None:
    conf = sys.modules.get("django.conf")
    if conf is None or not conf.settings.configured:
        return
    brokers = {_database(url) for url in broker_urls}
    for name, cache in conf.settings.CACHES.items():
        # Django reports an invalid URL itself.
        with contextlib.suppress(ValueError, TypeError):
            if cache.get("BACKEND") in _BACKENDS and brokers.intersection(_databases(cache)):
                report.note(
                    f"Django's cache {name!r} uses the broker's Redis database, so cache.clear() deletes all queued "
                    "tasks; put another database number in its LOCATION"
                )


def _databases(cache: Mapping[str, Any]) -> Iterator[tuple[str, int]]:
    location = cache.get("LOCATION") or []
    for url in re.split("[;,]", location) if isinstance(location, str) else location:
        yield _database(str(url).strip(), (cache.get("OPTIONS") or {}).get("db", 0))


def _database(url: str, default: int | str = 0) -> tuple[str, int]:
    """The server and the database's number, as redis-py reads them."""
    parts = urlsplit(url.rpartition(";")[2] if url.startswith("sentinel") else url)
    query = dict(parse_qsl(parts.query))
    number = query.get("db") or query.get("virtual_host")
    if parts.scheme in ("unix", "redis+socket"):
        return unquote(parts.path), int(number or default)
    # For Sentinel, django-redis has the master's name in place of the host.
    host = query.get("master_name", parts.hostname or "localhost").lower()
    port = 6379 if "master_name" in query else parts.port or 6379
    return f"{'localhost' if host in _LOCAL else host}:{port}", int(number or parts.path.strip("/") or default)
