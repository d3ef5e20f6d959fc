"""Reads and writes a document in Redis, for clients and for tasks under `celery worker`."""

import contextlib
import hashlib
from collections import Counter
from typing import Any

from .access import Write
from .connection import Connection
from .errors import AlreadyExists, NotFound, Unavailable, VersionConflict
from .values import Versioned, pack, unpack, wrong_data

# The counterpart of `StateScripts.commit` in Swift, which describes the write log. A client passes no log. The fence at
# the head of the log is kept but not checked, because only Chard workers own sessions.
_COMMIT = r"""
local action, tail, ttl, expected, id, delivery = unpack(ARGV)
local log = KEYS[2]
local version = string.match(redis.call('GETRANGE', KEYS[1], 0, 63), '^(%d+) %l+ %x+ *\n')
local exists = version or redis.call('EXISTS', KEYS[1]) == 1
local number = tonumber(version or '0')
if log and (redis.call('LPOS', log, id .. 'r') or delivery ~= 'first' and redis.call('LPOS', log, id .. 'f')) then
  if expected == 'none' and not redis.call('LPOS', log, id .. 'c') then return {0, number} end
  return {1, action == 'delete' and 1 or number}
end
if exists and not version and not (action == 'delete' and expected == 'any') then return {-2, 0} end
if expected == 'none' then
  if exists then return {0, number} end
elseif expected ~= 'any' then
  if not exists and action == 'write' then return {-1, 0} end
  if exists and version ~= expected then return {0, number} end
end

local change = action == 'delete' and 'deleted' or 'expiry'
if action == 'write' then
  local time = redis.call('TIME')
  change, number = version and 'updated' or 'created', version and number + 1 or time[1] * 1000000 + time[2]
end
local text = string.format('%.0f', number)
if exists or action == 'write' then
  redis.call('PUBLISH', KEYS[1], '{"change": "' .. change .. '", "version": ' .. text .. '}')
end
if log then
  local fence = redis.call('LPOP', log) or '0'
  if expected == 'none' then redis.call('LPUSH', log, id .. 'c') end
  redis.call('LPUSH', log, id .. (delivery == 'repeat' and 'r' or 'f'), fence)
  redis.call('LTRIM', log, 0, 1000)
  redis.call('PEXPIRE', log, string.format('%.0f', (ttl == '0' and 6 * 86400000 or ttl) + 86400000))
end
if action == 'write' then
  redis.call('SET', KEYS[1], text .. tail)
elseif not exists then
  return {1, 0}
end
if action == 'delete' then
  redis.call('UNLINK', KEYS[1])
elseif ttl == '0' then
  redis.call('PERSIST', KEYS[1])
else
  redis.call('PEXPIRE', KEYS[1], ttl)
end
return {1, math.max(number, 1)}
"""
_ATTEMPTS = 3


class TaskWrites:
    """Names the writes of one run, so that a redelivery of the same message gives them the same names."""

    def __init__(self, request: Any) -> None:
        self._writer = f"{request.id} {request.retries}"
        self.delivery = "repeat" if (request.delivery_info or {}).get("redelivered") else "first"
        self.completed: Counter[tuple[str, str]] = Counter()

    @classmethod
    def of(cls, request: Any) -> "TaskWrites":
        if "_chard_writes" not in vars(request):
            request._chard_writes = cls(request)
        writes: TaskWrites = request._chard_writes
        return writes

    def next_id(self, key: str, step: str) -> str:
        text = f"{self._writer}\n{step}\n{self.completed[key, step]}"
        return hashlib.md5(text.encode(), usedforsecurity=False).hexdigest()[:16]


class DirectAccess:
    def __init__(self, connection: Connection, kind: str, id: str, task: TaskWrites | None) -> None:
        self._connection = connection
        self._task = task
        self._default_ttl = connection.settings.session_ttl if kind == "session" else 0
        self._key = connection.key(kind, id)
        self._log = connection.sibling(kind, self._key, "writes")

    def read(self, fresh: bool) -> Versioned[str] | None:
        with self._connection.use(self._key) as redis:
            stored = redis.get(self._key)
        if stored is None:
            return None
        document = unpack(stored, self._key)
        return Versioned(document.value.decode(errors="replace"), document.version)

    def is_applied(self, step: str) -> bool:
        if self._task is None or self._task.delivery == "first":
            return False
        id = self._task.next_id(self._key, step)
        with self._connection.use(self._key) as redis:
            return any(redis.lpos(self._log, id + mark) is not None for mark in "fr")

    def commit(self, write: Write) -> int:
        status, version = self._send(write)
        if status == 1:
            if self._task and write.action != "expire":
                self._task.completed[self._key, write.step] += 1
            return version
        if status == -1:
            raise NotFound(f"{self._key} does not exist: it was never created, was deleted or has expired")
        if status != 0:
            raise wrong_data(self._key)
        if write.expected == "none":
            raise AlreadyExists(f"cannot create {self._key}: it already exists; update it, or choose another ID")
        raise VersionConflict(
            f"cannot change {self._key}: it has version {version}, not {write.expected}; read it again", version
        )

    def _send(self, write: Write) -> list[int]:
        tail = pack(write.json.encode(), self._connection.settings.compress_above)
        arguments = [write.action, tail, self._default_ttl if write.ttl is None else write.ttl, write.expected]
        if self._task is None or write.action == "expire":
            return self._evaluate([self._key], arguments)
        # The log makes it safe to send a write again after a lost reply.
        keys, id, delivery = [self._key, self._log], self._task.next_id(self._key, write.step), self._task.delivery
        for _ in range(_ATTEMPTS - 1):
            with contextlib.suppress(Unavailable):
                return self._evaluate(keys, [*arguments, id, delivery])
            delivery = "resent" if delivery == "first" else delivery
        return self._evaluate(keys, [*arguments, id, delivery])

    def _evaluate(self, keys: list[str], arguments: list[Any]) -> list[int]:
        with self._connection.use(self._key) as redis:
            return list(redis.eval(_COMMIT, len(keys), *keys, *arguments))
