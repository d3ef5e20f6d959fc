"""Builds an app's Redis keys, and finds those of earlier formats. `RedisNamespace.swift` describes the rules."""

import hashlib
import time
from typing import Any

from .._common.redis_scripts import IS_OWN, PERMITS
from .._settings.backend import OWN_PREFIX

#: The script `IS_OWN` searches for it.
_MARK_START = "c4a2d5e5"


class Namespace:
    def __init__(self, key_prefix: str = "", environment_prefix: str = "", own_prefix: str | None = None) -> None:
        self.result_prefix = _separated(key_prefix)
        app = self.result_prefix.removesuffix(OWN_PREFIX)
        self.prefix = app if own_prefix is None else _separated(own_prefix)
        self.former_prefix = environment_prefix if own_prefix is None else self.prefix
        self.mark = _MARK_START + hashlib.sha256(app.encode()).hexdigest()[:8]
        #: Whether the user may use a kind of keys, and until when that answer holds.
        self._permissions: dict[str, tuple[bool, float]] = {}
        #: Whether workers of an earlier release are running, and until when that answer holds.
        self._earlier_workers = False, 0.0

    def key(self, name: str, redis: Any) -> str:
        """The key that has this name's value, or under which it must be created."""
        from redis.exceptions import NoPermissionError

        current = self.prefix + name
        former = self.former_prefix + name
        if not self._permits(redis, self.former_prefix, name):
            return current
        if not self._permits(redis, self.prefix, name):
            return former
        if redis.exists(current):
            return current
        try:
            if redis.exists(former):
                return former if redis.eval(IS_OWN, 1, former, self.mark) else current
        except NoPermissionError:
            return current
        return former if self._has_earlier_workers(redis) else current

    def _permits(self, redis: Any, prefix: str, name: str) -> bool:
        kind = prefix + name.replace("-", ":").partition(":")[0]
        is_permitted, until = self._permissions.get(kind, (False, 0.0))
        if time.monotonic() >= until:
            is_permitted = permits(redis, "GET", prefix + name)
            self._permissions[kind] = is_permitted, time.monotonic() + 5
        return is_permitted

    def _has_earlier_workers(self, redis: Any) -> bool:
        from redis.exceptions import RedisError, ResponseError

        are_running, until = self._earlier_workers
        if time.monotonic() >= until:
            channels = f"{self.result_prefix}chard-revoked", f"{self.result_prefix}chard-format-5"
            is_cluster = hasattr(redis, "ALL_NODES")
            try:
                counts = redis.pubsub_numsub(*channels, **({"target_nodes": redis.ALL_NODES} if is_cluster else {}))
                are_running = counts[0][1] > counts[1][1]
            except RedisError as error:
                if not is_cluster and not isinstance(error, ResponseError):
                    raise
                are_running = False
            self._earlier_workers = are_running, time.monotonic() + (60 if are_running else 5)
        return are_running


def permits(redis: Any, command: str, name: str) -> bool:
    """True if the server cannot say. Unlike an attempt, this adds nothing to the server's ACL log."""
    from redis.exceptions import ResponseError

    try:
        return bool(redis.eval(PERMITS, 0, command, name))
    except ResponseError:
        return True


def _separated(prefix: str) -> str:
    """As Celery does before a result's key."""
    return prefix + "_" if prefix and prefix[-1] not in ":_-." else prefix
