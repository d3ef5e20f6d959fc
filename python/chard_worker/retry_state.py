"""Keeps a late RETRY from overwriting the SUCCESS of the next attempt in Redis.

Celery sends the retry first, and then reads the state and writes RETRY in two steps. Without a countdown, Chard often
finishes the next attempt between those steps.
"""

import sys
from typing import Any

_RETRY = '{"status": "RETRY"'
_STORE = """
if redis.call('GETRANGE', KEYS[1], 0, 19) == '{"status": "SUCCESS"' then return end
if ARGV[2] == '0' then redis.call('SET', KEYS[1], ARGV[1]) else redis.call('SETEX', KEYS[1], ARGV[2], ARGV[1]) end
redis.call('PUBLISH', KEYS[1], ARGV[1])
"""


def install(backend: Any) -> None:
    """For JSON results only: the script cannot read the state in other formats."""
    module = sys.modules.get("celery.backends.redis")
    if module is None or not isinstance(backend, module.RedisBackend):
        return
    original = module.RedisBackend._set

    def store(self: Any, key: Any, value: Any, *args: Any, **kwargs: Any) -> Any:
        if not (isinstance(value, str) and value.startswith(_RETRY)):
            return original(self, key, value, *args, **kwargs)
        return self.client.eval(_STORE, 1, key, value, int(self.expires or 0))

    module.RedisBackend._set = store
