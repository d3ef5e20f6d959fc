"""Keeps a late RETRY from overwriting the final state of the next attempt in Redis.

Celery sends the retry first, and then reads the state and writes RETRY in two steps. Without a countdown, Chard often
ends the next attempt before that write.
"""

import sys
from datetime import datetime
from typing import Any

from .._common import times
from .._common.job import current_job
from .._common.redis_scripts import STORE_RETRY

_RETRY = '{"status": "RETRY"'


def install(backend: Any) -> None:
    """For JSON results only: the script cannot read the state in other formats."""
    module = sys.modules.get("celery.backends.redis")
    if module is None or not isinstance(backend, module.RedisBackend):
        return
    original = module.RedisBackend._set

    def store(self: Any, key: Any, value: Any, *args: Any, **kwargs: Any) -> Any:
        if not (isinstance(value, str) and value.startswith(_RETRY)):
            return original(self, key, value, *args, **kwargs)
        arguments = STORE_RETRY, 1, key, value, int(self.expires or 0)
        final = self.client.eval(*arguments, "")
        # That of an earlier message with the same ID, such as a failed job that was sent again.
        if final and not _is_newer_than_job(self.decode(final).get("date_done")):
            self.client.eval(*arguments, final)

    module.RedisBackend._set = store


def _is_newer_than_job(date: str | datetime | None) -> bool:
    job = current_job.get()
    if job is None or not date:
        return False
    return times.aware(date).timestamp() >= job.began
