"""Reads and writes a document in Redis, for clients and for tasks under `celery worker`."""

import contextlib
import logging
from typing import Any

from .._common import redis_scripts as scripts
from .._storage.access import Operation, Write
from .._storage.connection import Connection
from .._storage.errors import AlreadyExists, NotFound, Unavailable, VersionConflict
from .._storage.values import Versioned, pack, unpack, wrong_data
from .._storage.write_names import Series, TaskWrites

logger = logging.getLogger(__name__)

_ATTEMPTS = 3
#: Only Chard workers own sessions.
_NO_FENCE = 0
_COMPARED: tuple[Operation, ...] = ("create", "update", "write", "delete")
_COMMIT_SCRIPTS = {"write": scripts.COMMIT_WRITE, "delete": scripts.COMMIT_DELETE, "expire": scripts.COMMIT_EXPIRE}


class DirectAccess:
    def __init__(self, connection: Connection, kind: str, id: str, task: TaskWrites | None, within: str = "") -> None:
        self._connection = connection
        self._task = task
        self._within = within
        self._default_ttl = connection.settings.session_ttl if kind == "session" else 0
        #: Unlike the key, it cannot change during a run.
        self._name = f"{kind} {id}"
        self._key = connection.key(kind, id)
        self._log = connection.sibling(kind, self._key, "writes")

    def read(self, fresh: bool) -> Versioned[str] | None:
        with self._connection.use(self._key) as redis:
            stored = redis.get(self._key)
        if stored is None:
            return None
        document = unpack(stored, self._key)
        return Versioned(document.value.decode(errors="replace"), document.version)

    def is_applied(self, step: str, operation: Operation | None) -> bool:
        if self._task is None or self._task.delivery == "first":
            return False
        operations: list[Operation] = [operation] if operation else ["update", "write"]
        series = [Series(self._name, operation, step, self._within) for operation in operations]
        ids = {id for one in series for id in self._task.next_ids(one) if id}
        with self._connection.use(self._key) as redis:
            is_applied = any(redis.lpos(self._log, id + mark) is not None for id in ids for mark in "fr")
        if is_applied and not step and not operation:
            self.stop_comparing()
        return is_applied

    def other_write(self, operation: Operation) -> tuple[Operation, bool] | None:
        if self._task is None or self._task.delivery == "first" or self._name in self._task.unordered:
            return None
        ids = {one: self._task.next_ids(Series(self._name, one, "", self._within))[0] for one in _COMPARED}
        with self._connection.use(self._key) as redis:
            log = [one.decode() for one in redis.lrange(self._log, 0, -1)]
        ages = {one: log.index(id + mark) for one, id in ids.items() for mark in "fr" if id + mark in log}
        oldest = max(ages, key=ages.__getitem__, default=operation)
        return None if oldest == operation else (oldest, operation in ages)

    def stop_comparing(self) -> None:
        if self._task:
            self._task.unordered.add(self._name)

    def commit(self, write: Write) -> int:
        with self._task.lock if self._task else contextlib.nullcontext():
            status, version = self._send(write)
            if status in (1, 2) or (status == -1 and write.action != "write"):
                if self._task:
                    self._task.count(self._series(write))
                if status == 2:
                    logger.info("skipped a write to %s, because this task has already made it", self._key)
                return version if write.action == "write" else int(status != -1)
        if status == -1:
            raise NotFound(f"{self._key} does not exist: it was never created, was deleted or has expired")
        if status != 0:
            raise wrong_data(self._key)
        if write.expected == "none":
            raise AlreadyExists(f"cannot create {self._key}: it already exists; update it, or choose another ID")
        raise VersionConflict(
            f"cannot change {self._key}: it has version {version}, not {write.expected}; read it again", version
        )

    def _series(self, write: Write) -> Series:
        return Series(self._name, write.operation, write.step, self._within)

    def _send(self, write: Write) -> list[int]:
        connection = self._connection
        script = _COMMIT_SCRIPTS[write.action]
        ttl = self._default_ttl if write.ttl is None else write.ttl
        tail = pack(write.json.encode(), connection.settings.compress_above, connection.namespace.mark)

        def evaluate(keys: list[str], id: str, delivery: str, former_id: str) -> list[int]:
            arguments: list[Any] = [ttl, write.expected, id, delivery, _NO_FENCE, former_id, connection.origin]
            if write.action == "write":
                arguments.append(tail)
            with connection.use(self._key) as redis:
                return list(redis.eval(script, len(keys), *keys, *arguments))

        if self._task is None:
            return evaluate([self._key], "", "first", "")

        # The log makes it safe to send a write again after a lost reply.
        keys = [self._key, self._log]
        delivery = self._task.delivery
        id, former_id = self._task.next_ids(self._series(write))
        for _ in range(_ATTEMPTS - 1):
            with contextlib.suppress(Unavailable):
                return evaluate(keys, id, delivery, former_id)
            delivery = "resent" if delivery == "first" else delivery
        return evaluate(keys, id, delivery, former_id)
