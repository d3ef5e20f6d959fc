"""Follows the changes that writers announce through Redis Pub/Sub."""

import json
import math
import re
import sys
import threading
import time
from collections import deque
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from datetime import timedelta
from typing import Any

from .._common.times import seconds
from .._runtime.async_calls import Threads
from .._storage.connection import Connection
from .._storage.errors import Unavailable
from .._storage.namespace import permits
from .._storage.values import FRAMES

#: A watch needs one thread for as long as it waits, so it must not wait for the threads of other watches.
_threads = Threads(sys.maxsize)
#: Seconds that one wait in a thread lasts, and so how soon the thread ends after its caller is cancelled.
_TURN_SECONDS = 0.25


@dataclass(frozen=True)
class Change:
    """One change of a watched item."""

    #: created, updated, deleted, expiry or counted. After gap, changes may be missing, so read the current values.
    kind: str
    #: Empty for a gap. For a metric, `service:name`.
    id: str = ""
    version: int | None = None


class Watch:
    """An iterator of changes, which is listening once it is created. Close it, or use it in `with` or `async with`."""

    def __init__(self, connection: Connection, kind: str, id: str | None) -> None:
        self._connection = connection
        self._id = id
        self._start, self._end = FRAMES[kind]
        self._name = f"{self._start}*" if id is None else f"{self._start}{id}{self._end}"
        self._key = connection.namespace.prefix + self._name
        # A bulk creation announces its IDs together, directly after a message with its origin.
        self._bulk = [f"{self._start}created"] if kind in ("session", "agent") else []
        self._skips_next_bulk = False
        #: The prefix of each subscribed channel or pattern.
        self._prefixes: dict[bytes, str] = {}
        self._pending: deque[Change] = deque()
        self._is_closed = False
        self._lock = threading.Lock()
        self._pubsub: Any = None
        self._subscribe()

    def poll(self, timeout: float | timedelta) -> Change | None:
        """The next change, or None after `timeout` seconds. It reconnects if the connection is lost."""
        self._receive(seconds(timeout))
        return self._pending.popleft() if self._pending else None

    async def poll_async(self, timeout: float | timedelta) -> Change | None:
        """`poll` for async code. No change is lost if the caller is cancelled."""
        deadline = time.monotonic() + seconds(timeout)
        while not self._pending and not self._is_closed:
            await self._in_thread(lambda: self._receive(min(deadline - time.monotonic(), _TURN_SECONDS)))
            if time.monotonic() >= deadline:
                break
        return self._pending.popleft() if self._pending else None

    def close(self) -> None:
        self._is_closed = True
        self._disconnect()

    async def close_async(self) -> None:
        self._is_closed = True
        await self._in_thread(self._disconnect)

    def __iter__(self) -> "Watch":
        return self

    def __next__(self) -> Change:
        if change := self.poll(math.inf):
            return change
        raise StopIteration

    def __enter__(self) -> "Watch":
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def __aiter__(self) -> "Watch":
        return self

    async def __anext__(self) -> Change:
        if change := await self.poll_async(math.inf):
            return change
        raise StopAsyncIteration

    async def __aenter__(self) -> "Watch":
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close_async()

    async def _in_thread(self, call: Callable[[], None]) -> None:
        def run() -> None:
            # The thread of a cancelled caller may still use the connection.
            with self._lock:
                call()

        await _threads.run(run)

    def _receive(self, timeout: float) -> None:
        """Waits up to `timeout` seconds for a change to be pending. A reconnection adds a gap."""
        deadline = time.monotonic() + timeout
        while not self._pending and not self._is_closed:
            left = max(0, min(deadline - time.monotonic(), 1))
            try:
                if self._pubsub is None:
                    self._subscribe()
                    self._pending.appendleft(Change("gap"))
                    return
                with self._connection.use(self._key):
                    self._handle_message(self._pubsub.get_message(timeout=left))
            except Unavailable:
                self._disconnect()
                time.sleep(min(left, 0.2))
            if time.monotonic() >= deadline:
                break

    def _subscribe(self) -> None:
        """Subscribes to the channels, and waits until Redis has confirmed each of them."""
        with self._connection.use(self._key) as redis:
            self._pubsub = redis.pubsub()
            self._prefixes = {channel.encode(): prefix for prefix, channel in self._channels(redis)}
            (self._pubsub.psubscribe if self._id is None else self._pubsub.subscribe)(*self._prefixes)
            unconfirmed = len(self._prefixes)
            while unconfirmed:
                message = self._pubsub.get_message(timeout=10)
                if message is None:
                    self._disconnect()
                    raise Unavailable(f"cannot watch {self._key}: Redis did not confirm the subscription")
                if message["type"].endswith("subscribe"):
                    unconfirmed -= 1
                else:
                    self._handle_message(message)

    def _channels(self, redis: Any) -> Iterator[tuple[str, str]]:
        """The current and the former channels or patterns with their prefixes, as far as the user may use them."""
        namespace = self._connection.namespace
        command = "PSUBSCRIBE" if self._id is None else "SUBSCRIBE"
        current = namespace.prefix
        former = namespace.former_prefix
        prefixes = [current]
        if former != current and permits(redis, command, former + self._name):
            prefixes = [current, former] if permits(redis, "SUBSCRIBE", self._key) else [former]

        for prefix in prefixes:
            if self._id is not None:
                yield from ((prefix, prefix + name) for name in [self._name, *self._bulk])
                continue
            literal = re.sub(r"[][*?\\]", r"\\\g<0>", prefix)
            # An ACL permits only the very patterns that it lists, such as `PREFIXsession:*` or `PREFIX*`.
            is_permitted = not prefix or permits(redis, command, literal + self._name)
            yield prefix, literal + (self._name if is_permitted else "*")

    def _disconnect(self) -> None:
        if self._pubsub is not None:
            self._pubsub.close()
            self._pubsub = None

    def _handle_message(self, message: dict[str, Any] | None) -> None:
        """Turns a Pub/Sub message into pending changes, unless it comes from another app."""
        if message is None or message["type"] not in ("message", "pmessage"):
            return
        prefix = self._prefixes[message["pattern"] or message["channel"]]
        channel = message["channel"].decode(errors="replace").removeprefix(prefix)
        is_skipped = self._skips_next_bulk
        self._skips_next_bulk = False
        try:
            if channel in self._bulk and message["data"].startswith(b"{"):
                self._skips_next_bulk = self._is_foreign(json.loads(message["data"]), prefix)
            elif channel in self._bulk and not is_skipped:
                version, *ids = message["data"].decode().split("\n")
                self._pending += [Change("created", id, int(version)) for id in ids if self._id in (None, id)]
            elif channel.startswith(self._start) and channel.endswith(self._end):
                fields = json.loads(message["data"])
                id = channel.removeprefix(self._start).removesuffix(self._end)
                if not self._is_foreign(fields, prefix):
                    self._pending.append(Change(str(fields["change"]), id, fields.get("version")))
        except (ValueError, KeyError, TypeError, AttributeError):
            pass  # Another program has published on this channel.

    def _is_foreign(self, fields: dict[str, Any], prefix: str) -> bool:
        """Whether an announcement is another app's. `ChangeReader.swift` describes the fields."""
        database = self._connection.database
        namespace = self._connection.namespace
        is_former = prefix != namespace.prefix
        return fields.get("db") not in (None, database) or (
            is_former and fields.get("app") not in (None, namespace.mark)
        )
