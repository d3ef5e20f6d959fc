"""Stores results in a Redis that has reached `maxmemory` and is also the broker. FullServer.swift has the rule."""

import functools
import sys
from typing import Any

from .._common.job import current_job
from .._common.redis_scripts import STORE_WHEN_FULL
from .._protocol import channel


def install(backend: Any) -> None:
    module = sys.modules.get("celery.backends.redis")
    if module is None or not isinstance(backend, module.RedisBackend):
        return
    original = module.RedisBackend._set

    @functools.wraps(original)
    def store(self: Any, key: Any, value: Any, *args: Any, **kwargs: Any) -> Any:
        try:
            return original(self, key, value, *args, **kwargs)
        except Exception as error:
            job = current_job.get()
            if "maxmemory" not in str(error) or not (job and job.order.flags & channel.BACKEND_IS_BROKER):
                raise
        prefix = self.get_key_for_task("-")[: -len("celery-task-meta--")]
        return self.client.eval(STORE_WHEN_FULL, 2, key, prefix + b"chard-full", value, int(self.expires or 0))

    module.RedisBackend._set = store
