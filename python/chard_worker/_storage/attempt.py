"""One call of `once` in Redis. `StepAttempt.swift` and `OnceStore.swift` are the counterpart."""

import contextlib
import math
import threading
import time
from collections.abc import Mapping
from typing import Any
from uuid import uuid4

from kombu.utils import json

from .._common import own_threads
from .._common import redis_scripts as scripts
from .._patches import owner
from .._patches.owner import CLIENT, INHERITED, TENANT
from ..encryption import keys
from .errors import StateError, Unavailable
from .store import Store, owner_text

#: A run that has not renewed its step for this long counts as dead.
_LEASE_MILLISECONDS = 15_000
_RENEWAL_SECONDS = 3.0
_MONTH_MILLISECONDS = 30 * 86_400_000
_BEGIN_SECONDS = 4
_FINISH_PAUSES = (0.1, 0.5, 1, 2, 4, 8)
_HEADERS = {"client": (TENANT, CLIENT, INHERITED), "tenant": (TENANT, INHERITED), "global": ()}


class Attempt:
    """`call` is the first call from `steps.py`, and `request` the task's request."""

    def __init__(self, store: Store, call: Mapping[str, Any], request: Any) -> None:
        self.name: str = call["step"]
        self._store = store
        self._request = request
        self._token = str(uuid4())
        self._lifetime = max(1, math.floor(call["lifetime"] * 1000))
        self._task_owner = owner.of(request)
        self._owner = {name: value for name, value in self._task_owner.items() if name in _HEADERS[call["scope"]]}
        self._keys = store.step_keys(self.name, self._owner)
        #: The token of the interrupted run that the last `begin` has found.
        self._doubted = ""
        self._has_ended = threading.Event()

    def begin(self, had_no_effect: bool) -> dict[str, str]:
        """Outlasts a restart of Redis, as under a Chard worker."""
        deadline = time.monotonic() + _BEGIN_SECONDS
        while True:
            try:
                return self._begin(had_no_effect)
            except Unavailable:
                if time.monotonic() >= deadline:
                    raise
            time.sleep(0.25)

    def _begin(self, had_no_effect: bool) -> dict[str, str]:
        self._remember_owner()
        tenant, client = (owner_text(self._owner.get(name)) or "" for name in (TENANT, CLIENT))
        state, *rest = self._evaluate(
            scripts.BEGIN,
            *(_LEASE_MILLISECONDS, self._lifetime, self._doubted if had_no_effect else "", self.name),
            *("task", self._request.get("task") or "", "id", self._request.id, "tenant", tenant, "client", client),
        )
        if state == b"done":
            return _done(rest[0])
        if state != b"wait":
            key, holder = (one.decode() for one in rest)
            # Before the step starts, so that it is listed if the worker dies.
            kept = self._lifetime + _MONTH_MILLISECONDS
            self._store.evaluate(scripts.TRACK, [self._store.unfinished_key], f"{holder} {key}", kept)
            if state == b"doubt":
                self._doubted = holder
            else:
                own_threads.start(self._renew)
        return {"state": state.decode()}

    def finish(self, text: str) -> dict[str, str]:
        """Outlasts a short outage of Redis, because the step has taken effect."""
        answer = ring.encrypt(text.encode()) if (ring := keys.for_writing()) else text
        for pause in _FINISH_PAUSES:
            with contextlib.suppress(Unavailable):
                return self._finish(answer)
            time.sleep(pause)
        return self._finish(answer)

    def leave(self) -> None:
        self._has_ended.set()
        self._evaluate(scripts.LEAVE)
        self._untrack()

    def doubt(self, cause: str | None) -> None:
        self._has_ended.set()
        self._evaluate(scripts.DOUBT, f"it ended with {cause}" if cause else "its task was stopped")

    def _finish(self, answer: str) -> dict[str, str]:
        first = self._evaluate(scripts.FINISH, answer, self._lifetime)
        self._has_ended.set()
        self._untrack()
        return _done(first)

    def _renew(self) -> None:
        while not self._has_ended.wait(_RENEWAL_SECONDS):
            with contextlib.suppress(StateError):
                self._evaluate(scripts.RENEW, _LEASE_MILLISECONDS, self._lifetime)

    def _remember_owner(self) -> None:
        """The monitor retries a task for the same tenant and client."""
        if self._task_owner:
            key = self._store.owner_key(self._request.id)
            with self._store.connection.use(key) as redis:
                redis.set(key, json.dumps(self._task_owner), px=max(self._lifetime, _MONTH_MILLISECONDS))
            self._task_owner = {}

    def _untrack(self) -> None:
        """A member that remains does no harm, and the next listing removes it."""
        key = self._store.unfinished_key
        with contextlib.suppress(StateError), self._store.connection.use(key) as redis:
            redis.zrem(key, *(f"{self._token} {one}" for one in self._keys))

    def _evaluate(self, script: str, *arguments: Any) -> Any:
        return self._store.evaluate(script, self._keys, self._token, *arguments)


def answer_text(stored: bytes) -> str:
    """The JSON of a step's result. It is empty if the result could not be stored."""
    text = stored.decode()
    return keys.decrypt(text).decode() if text.startswith(keys.PREFIX) else text


def _done(stored: bytes) -> dict[str, str]:
    return {"state": "done", "json": answer_text(stored)}
