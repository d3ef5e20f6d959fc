"""Counts a chord's part once in Redis, although a second run may store another result or another ciphertext.

Before 5.7, Celery recognizes a second run only by its equal bytes, and in an unordered chord not at all. Celery 5.7 and
`ChordCommands.swift` record each part in the set `.d`, and this does the same for older versions.
"""

import functools
import sys
from typing import Any

import celery
from celery.backends.base import BaseKeyValueStoreBackend

from .._common.redis_scripts import ADD_CHORD_PART


@functools.cache
def install() -> None:
    """Without a Redis backend it waits for the first one, because importing that module would import redis-py."""
    if tuple(celery.version_info[:2]) >= (5, 7):
        return
    initialize = BaseKeyValueStoreBackend.__init__

    @functools.wraps(initialize)
    def initialize_counting_once(backend: Any, *args: Any, **kwargs: Any) -> None:
        initialize(backend, *args, **kwargs)
        _patch_if_imported()

    BaseKeyValueStoreBackend.__init__ = initialize_counting_once
    _patch_if_imported()


def _patch_if_imported() -> None:
    if module := sys.modules.get("celery.backends.redis"):
        _patch(module.RedisBackend)


@functools.cache
def _patch(kind: Any) -> None:
    original = kind.on_chord_part_return

    @functools.wraps(original)
    def on_chord_part_return(backend: Any, request: Any, *args: Any, **kwargs: Any) -> Any:
        if request.group and request.id:
            backend = _Overriding(backend, client=_Part(backend, request).client())
        return original(backend, request, *args, **kwargs)

    kind.on_chord_part_return = on_chord_part_return


class _Overriding:
    """An object with other values for some attributes. The object itself is shared by threads, and stays as it is."""

    def __init__(self, target: Any, **attributes: Any) -> None:
        self._target = target
        vars(self).update(attributes)

    def __getattr__(self, name: str) -> Any:
        return getattr(self._target, name)


class _Part:
    """Replaces the command that adds the part inside Celery's own transaction, which also reads the count."""

    def __init__(self, backend: Any, request: Any) -> None:
        self._backend = backend
        self._request = request
        self._index = "+inf" if request.group_index is None else request.group_index
        self._id = f"{request.id}:{self._index}"
        self._parts, self._ids = (backend.get_key_for_group(request.group, suffix) for suffix in (".j", ".d"))

    def client(self) -> Any:
        client = self._backend.client
        if (self._request.delivery_info or {}).get("redelivered") and self._is_stored_without_id():
            client.sadd(self._ids, self._id)
        return _Overriding(client, pipeline=self._pipeline)

    def _pipeline(self) -> Any:
        pipe = self._backend.client.pipeline()
        expires = int(self._backend.expires or 0)
        add = functools.partial(pipe.eval, ADD_CHORD_PART, 2, self._parts, self._ids, self._id, expires)
        delete = pipe.delete
        pipe.zadd = lambda _, scores: add("ZADD", self._index, *scores)
        pipe.rpush = lambda _, part: add("RPUSH", part)
        pipe.delete = lambda *keys: delete(*keys, self._ids)
        return pipe

    def _is_stored_without_id(self) -> bool:
        """Whether a worker of an earlier release, which recorded no IDs, has counted this part."""
        backend = self._backend
        client = self._backend.client
        if client.sismember(self._ids, self._id):
            return False
        if backend._chord_zset:
            stored = client.zrangebyscore(self._parts, self._index, self._index)
        else:
            stored = client.lrange(self._parts, 0, -1)
        return any(backend.decode(part)[1] == self._request.id for part in stored)
