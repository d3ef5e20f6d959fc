"""One run's checkpoints in Redis. `CheckpointStore.swift` and `TaskContext+Checkpoints.swift` are the counterpart."""

import itertools
from typing import Any
from uuid import uuid4

from .._common import redis_scripts as scripts
from .._common.errors import ChardError, Superseded
from .._patches import waits
from ..encryption import keys
from .store import Store
from .values import compress, decompress
from .write_names import TaskWrites

#: The defaults of `worker.checkpoint_limit` and `worker.checkpoint_expires`.
_LIMIT = 64 << 20
_KEPT_SECONDS = 7 * 86_400
#: The highest `worker.checkpoint_limit`.
_READ_LIMIT = 256 << 20
_COMPRESS_ABOVE = 1023
_ENCRYPTED = "aes:"


class Checkpoints:
    def __init__(self, store: Store, request: Any) -> None:
        self._store = store
        self._key = store.checkpoint_key(request.id)
        self._writes = TaskWrites.of(request)
        # They order this run's writes, because one that has timed out may still arrive after the next.
        self._writer = str(uuid4())
        self._serials = itertools.count(1)
        nesting = request.get("replaced_task_nesting") or 0
        attempt = min(nesting, 9000) * 1_000_000 + min(waits.attempt(request), 999_999)
        with store.connection.use(self._key) as redis:
            stored = int(redis.hget(self._key, "fence") or 0)
        # Celery does not count starts. A fence above Chard's next count would stop that start, and one below the
        # stored fence would stop this one. So two redeliveries may share a fence, and then both go on.
        self._fence = max(attempt * 1_000_000 + (2 if self._writes.delivery == "repeat" else 1), stored)

    def write(self, text: str) -> None:
        plain = text.encode()
        if len(plain) > _LIMIT:
            raise ChardError(f"the checkpoint has {len(plain)} bytes, but checkpoint_limit is {_LIMIT}")
        packed = compress(plain, _COMPRESS_ABOVE)
        data, form = (packed, "zstd") if packed else (plain, "")
        if ring := keys.for_writing():
            data = ring.encrypt(data).encode()
            form = _ENCRYPTED + form
        after = self._writes.mark_before(plain)
        self._evaluate(scripts.WRITE, data, form, len(plain), after, self._writer, next(self._serials))
        self._writes.advance(plain, after)

    def read(self) -> str | None:
        data, form, after = self._evaluate(scripts.READ, str(uuid4()))
        if data is not None:
            name = (form or b"").decode()
            data = keys.decrypt(data.decode()) if name.startswith(_ENCRYPTED) else data
            data = decompress(data, self._key, _READ_LIMIT) if name.removeprefix(_ENCRYPTED) else data
        self._writes.resume(data, after.decode())
        return None if data is None else str(data.decode())

    def release(self, has_succeeded: bool) -> None:
        """After a failure, a later message with the same ID may resume from the checkpoint."""
        with self._store.connection.use(self._key) as redis:
            if has_succeeded:
                redis.delete(self._key)
            else:
                redis.hdel(self._key, "fence")

    def _evaluate(self, script: str, *arguments: Any) -> Any:
        reply = self._store.evaluate(script, [self._key], self._fence, _KEPT_SECONDS, *arguments)
        if reply == -1:
            raise Superseded("the task was restarted elsewhere, so only the new run can save checkpoints")
        return reply
