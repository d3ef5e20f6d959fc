"""Takes the place of Redis. Keys, encoding and all other rules are those of `_storage` and `state`.

Each Lua script has a method here. `Tests/Python/test_testing_memory.py` compares the two on random calls.
"""

import contextlib
import functools
import math
import threading
import time
from collections import Counter
from collections.abc import Callable, Iterator
from typing import Any

from .._common import redis_scripts as scripts
from .._common.job import current_job
from .._storage.connection import Connection
from .._storage.errors import StateError
from .._storage.settings import Settings

_DAY = 86_400_000


class MemoryConnection(Connection):
    def __init__(self, server: "Memory", session_ttl: int = Settings.session_ttl) -> None:
        super().__init__(Settings("memory://", "", session_ttl))
        self._server = server

    @contextlib.contextmanager
    def use(self, key: str) -> Iterator[Any]:
        # A task that has crashed writes nothing more, not even in its `finally` blocks.
        if (job := current_job.get()) and (crash := getattr(job.pool, "crash", None)) and not job.has_ended:
            raise crash
        with self._server.lock:
            self._server.expire()
            yield self._server


class Memory:
    """Has the methods of redis-py that this package uses. Times are in milliseconds."""

    def __init__(self) -> None:
        self.lock = threading.RLock()
        self.values: dict[str, Any] = {}
        self._expiries: dict[str, int] = {}
        self._scripts: dict[str, Callable[..., Any]] = {
            scripts.BEGIN: self._begin,
            scripts.RENEW: self._renew,
            scripts.DOUBT: self._doubt,
            scripts.FINISH: self._finish,
            scripts.LEAVE: self._leave,
            scripts.TRACK: lambda *_: 1,
            scripts.WRITE: self._write_checkpoint,
            scripts.READ: self._read_checkpoint,
            scripts.COMMIT_WRITE: functools.partial(self._commit, "write"),
            scripts.COMMIT_DELETE: functools.partial(self._commit, "delete"),
            scripts.COMMIT_EXPIRE: functools.partial(self._commit, "expire"),
            scripts.INCREMENT_METRIC: self._increment,
            scripts.DELETE_METRIC: lambda keys, _: self.delete(keys[0]),
            scripts.PUBLISH_WEIGHTS: self._publish_weights,
            scripts.WEIGHTS_INFO: lambda keys: [(stored := self.get(keys[0]) or b"")[:64], len(stored)],
        }

    def expire(self) -> None:
        now = _now()
        for key in [key for key, end in self._expiries.items() if end < now]:
            self.delete(key)

    def eval(self, script: str, count: int, *arguments: Any) -> Any:
        return self._scripts[script](arguments[:count], *arguments[count:])

    def get(self, key: str) -> Any:
        return self.values.get(key)

    def set(self, key: str, value: Any, px: int = 0, ex: int = 0) -> None:
        self.values[key] = value
        self._expiries.pop(key, None)
        if px or ex:
            self._expiries[key] = _now() + px + ex * 1000

    def setrange(self, key: str, _: int, part: bytes) -> None:
        self.values[key] += part

    def delete(self, key: str) -> int:
        self._expiries.pop(key, None)
        return int(self.values.pop(key, None) is not None)

    def pttl(self, key: str) -> int:
        return max(0, self._expiries[key] - _now()) if key in self._expiries else -1

    def hget(self, key: str, field: str) -> Any:
        return self.values.get(key, {}).get(field)

    def hdel(self, key: str, field: str) -> None:
        self.values.get(key, {}).pop(field, None)

    def hgetall(self, key: str) -> dict[bytes, bytes]:
        return {field.encode(): str(value).encode() for field, value in self.values.get(key, {}).items()}

    def lpos(self, key: str, entry: str) -> int | None:
        return 0 if entry in self.values.get(key, ()) else None

    def lrange(self, key: str, *_: int) -> list[bytes]:
        return [entry.encode() for entry in self.values.get(key, ())]

    def zrem(self, *_: str) -> None: ...

    def pubsub(self) -> None:
        raise StateError("chard_worker.testing cannot watch for changes; test this with a real Redis")

    def place(self, keys: list[str]) -> str:
        """Which of a step's keys is in use."""
        own, *others = keys
        if not others or own in self.values:
            return own
        shared = others[0]
        former = others[1] if others[1:] else own
        heir = self.hget(others[0], "heir")
        if heir == own:
            return shared
        return former if (heir is None if former == shared else former in self.values) else own

    def _heir(self, key: str, keys: list[str]) -> Any:
        return self.hget(key, "heir") if key in self.values or key == keys[0] else keys[0]

    def _begin(self, keys: list[str], token: str, lease: int, kept: int, doubted: str, name: str, *fields: str) -> Any:
        key = self.place(keys)
        step = self.values.get(key, {})
        if "answer" in step:
            return [b"done", step["answer"]]
        is_others = step and (step.get("reason") or step["token"] != token)
        if is_others and step["until"] > _now():
            return [b"wait"]
        if is_others and step["token"] != doubted:
            return [b"doubt", key.encode(), step["token"].encode()]
        step = {"name": name, "token": token, "until": _now() + lease, "heir": self._heir(key, keys)}
        self.set(key, step | dict(zip(fields[::2], fields[1::2], strict=True)), lease + kept)
        return [b"run", key.encode(), token.encode()]

    def _is_open(self, key: str, token: str) -> bool:
        return self.hget(key, "token") == token and self.hget(key, "answer") is None

    def _renew(self, keys: list[str], token: str, lease: int, kept: int) -> int:
        key = self.place(keys)
        if self._is_open(key, token) and not self.hget(key, "reason"):
            self.set(key, self.values[key] | {"until": _now() + lease}, lease + kept)
        return 1

    def _doubt(self, keys: list[str], token: str, reason: str) -> int:
        key = self.place(keys)
        if self._is_open(key, token) and not self.hget(key, "reason"):
            self.values[key] |= {"until": 0, "reason": reason}
        return 1

    def _finish(self, keys: list[str], _: str, answer: str, kept: int) -> Any:
        key = self.place(keys)
        if self.hget(key, "answer") is None:
            self.set(key, self.values.get(key, {}) | {"answer": answer.encode(), "heir": self._heir(key, keys)}, kept)
        return self.hget(key, "answer")

    def _leave(self, keys: list[str], token: str) -> int:
        key = self.place(keys)
        if self._is_open(key, token):
            self.delete(key)
        return 1

    def _write_checkpoint(self, keys: list[str], fence: int, kept: int, data: bytes, form: str, *rest: Any) -> int:
        if (self.hget(keys[0], "fence") or 0) > fence:
            return -1
        _, after, writer, serial = rest
        if self.hget(keys[0], "writer") == writer and self.hget(keys[0], "serial") > serial:
            return 1
        fields = {"fence": fence, "data": data, "format": form.encode(), "after": after.encode()}
        self.set(keys[0], fields | {"writer": writer, "serial": serial}, ex=kept)
        return 1

    def _read_checkpoint(self, keys: list[str], fence: int, kept: int, after: str) -> Any:
        if (self.hget(keys[0], "fence") or 0) > fence:
            return -1
        self.set(keys[0], {"after": after.encode(), **self.values.get(keys[0], {}), "fence": fence}, ex=kept)
        return [self.hget(keys[0], field) for field in ("data", "format", "after")]

    def _commit(
        self,
        action: str,
        keys: list[str],
        ttl: int,
        expected: Any,
        write_id: str,
        delivery: str,
        _fence: int,
        former_id: str,
        _origin: str,
        tail: bytes = b"",
    ) -> list[int]:
        key = keys[0]
        log: list[str] = self.values.get(keys[1], []) if keys[1:] else []
        version = self._version(key)
        marks = "r" if delivery == "first" else "rf"
        logged_ids = (one for one in (former_id, write_id) if one and any(one + mark in log for mark in marks))
        if id := next(logged_ids, ""):
            if expected == "none" and id + "c" not in log:
                return [0, version]
            return [-1, 0] if action != "write" and id + "m" in log else [2, version]
        if not version and action == "write" and expected not in ("any", "none"):
            return [-1, 0]
        if version and expected not in ("any", version):
            return [0, version]
        if keys[1:]:
            marks = "r" if delivery == "repeat" else "f"
            marks += "m" * (action != "write" and not version) + "c" * (expected == "none")
            self.set(keys[1], [*(write_id + mark for mark in marks), *log][:1000], (ttl or 6 * _DAY) + _DAY)
        if action == "write":
            version = self._next_version(key)
            self.set(key, b"%d%s" % (version, tail), ttl)
        elif not version:
            return [-1, 0]
        elif action == "delete":
            self.delete(key)
        else:
            self.set(key, self.values[key], ttl)
        return [1, version]

    def _increment(self, keys: list[str], field: str, amount: int, _: str) -> None:
        self.values.setdefault(keys[0], Counter())[field] += amount

    def _publish_weights(self, keys: list[str], writer: str, ttl: int, _: str) -> list[int]:
        version = self._next_version(keys[0])
        self.set(keys[0], f"{version} plain {writer}".ljust(63).encode() + b"\n" + self.values[keys[1]][64:], ttl)
        return [self.delete(keys[1]), version]

    def _version(self, key: str) -> int:
        """0 if the key does not exist."""
        return int(self.values.get(key, b"0")[:20].split()[0])

    def _next_version(self, key: str) -> int:
        return (self._version(key) or math.floor(time.time() * 1e6)) + 1


def _now() -> int:
    return math.floor(time.time() * 1000)
