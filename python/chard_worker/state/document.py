"""A session or an agent's state."""

import contextlib
import random
import time
from collections.abc import Callable
from datetime import timedelta
from typing import TYPE_CHECKING, Any, Generic, TypeVar
from uuid import UUID

from kombu.utils import json

from .._runtime.calls import step_name
from .._runtime.stored import check, restorer, to_plain
from .._runtime.stored_changes import first_change
from .._storage.access import Access, Expected, Operation, Write
from .._storage.connection import Connection
from .._storage.errors import AlreadyExists, NotFound, StateError, VersionConflict
from .._storage.values import Lifetime, TimeToLive, Versioned, milliseconds
from . import branches, unknown_fields
from .encoding import encode
from .threads import threads
from .watch import Watch

_MAX_UPDATE_ATTEMPTS = 100
StepName = str | int | UUID

if TYPE_CHECKING:
    import typing_extensions

    # With a default, so that a bare `Document` is a complete annotation.
    T = typing_extensions.TypeVar("T", default=Any)
else:
    T = TypeVar("T")


class Document(Generic[T]):
    """A JSON value with a version.

    Every write restarts the time to live. Inside a task, a write is applied once even if the message is redelivered.
    Writes are recognized by their method and order, after the last checkpoint and within the current `once` step. Name
    them with `step` if a second run could choose other writes.
    """

    def __init__(
        self,
        kind: str,
        id: str,
        access: Callable[[], Access],
        connection: Callable[[], Connection],
        as_type: object = None,
    ) -> None:
        self.id = id
        self._kind = kind
        self._access = access
        self._connection = connection
        self._is_typed = as_type is not None
        self._restore = restorer(as_type, f"the {kind} {id}")

    def read(self, *, fresh: bool = False) -> Versioned[T] | None:
        """Returns the value with its version, or None if it does not exist. `fresh` bypasses the worker's cache."""
        stored = self._access().read(bool(fresh))
        return self._restored(stored) if stored else None

    def _restored(self, stored: Versioned[Any]) -> Versioned[T]:
        try:
            value = json.loads(stored.value)
        except (ValueError, TypeError, AttributeError, ArithmeticError, RecursionError) as error:
            raise StateError(f"the {self._kind} {self.id} is not valid JSON; replace or delete it") from error
        return Versioned(self._restore(value), stored.version)

    def create(self, value: T, *, ttl: TimeToLive = None, step: StepName = "") -> int:
        """Creates the document and returns its version. Raises `AlreadyExists` if it exists."""
        return self._commit("create", self._encode(value), "none", ttl, step)

    def write(self, value: T, *, if_version: int | None = None, ttl: TimeToLive = None, step: StepName = "") -> int:
        """Creates or replaces it, and returns the version. `if_version` may raise `VersionConflict` or `NotFound`."""
        expected = _expected(if_version)
        text = self._encode(value)
        if self._skips_for_other_write("write", step):
            return stored.version if (stored := self._access().read(True)) else 0
        return self._commit("write", text, expected, ttl, step)

    def update(
        self, change: Callable[[T], T | None], *, default: T | None = None, ttl: TimeToLive = None, step: StepName = ""
    ) -> Versioned[T]:
        """Reads, changes and writes it, and starts again after a conflict, so `change` may be called several times.

        `change` returns the new value, or modifies its argument and returns None. If the document does not exist, it
        gets a copy of `default`. Without a default, that raises `NotFound`. Stored fields that `as_type` does not
        declare are kept.

        If an earlier delivery of the task has made this update, it returns the current value, or raises `NotFound` if
        the document no longer exists.
        """
        if self._skips_for_other_write("update", step):
            return self._after_skipped_update()
        for attempt in range(_MAX_UPDATE_ATTEMPTS):
            raw = self._access().read(attempt > 0)
            stored = self._restored(raw) if raw else None
            if self._access().is_applied(_name(step), "update"):
                self._skip("update", step)
                return self._after_skipped_update()
            if stored is None and default is None:
                raise NotFound(f"the {self._kind} {self.id} does not exist; create it, or pass default=")
            value = stored.value if stored else self._restore(json.loads(self._encode(default)))
            known_fields = self._known_fields(value) if raw and self._is_typed else None
            try:
                returned = change(value)
            except Exception:
                # Only the current value may cause a failure, and the first read may be from the cache.
                if attempt or not stored or ((now := self.read(fresh=True)) and now.version == stored.version):
                    raise
                continue
            value = value if returned is None else returned
            text = self._encode(value)
            if raw and known_fields:
                text = self._with_unknown_fields(raw.value, known_fields, text, value)
            try:
                return Versioned(value, self._commit("update", text, stored.version if stored else "none", ttl, step))
            except (VersionConflict, AlreadyExists, NotFound):
                time.sleep(random.uniform(0, 0.0005 * 2 ** min(attempt, 7)))
        raise VersionConflict(
            f"cannot update the {self._kind} {self.id}: all {_MAX_UPDATE_ATTEMPTS} attempts had conflicts"
        )

    def delete(self, *, if_version: int | None = None, step: StepName = "") -> bool:
        """Deletes the document, and returns whether it existed."""
        write = Write("delete", _expected(if_version), step=_name(step))
        return self._skips_for_other_write("delete", step) or self._access().commit(write) > 0

    def expire(self, ttl: Lifetime, *, step: StepName = "") -> bool:
        """Sets the time to live until the next write. Returns whether the document exists."""
        return self._access().commit(Write("expire", ttl=milliseconds(ttl), step=_name(step))) > 0

    def is_applied(self, *, step: StepName = "") -> bool:
        """Whether an earlier delivery has made this step's next write. Without a step, the next update or write."""
        return self._access().is_applied(_name(step), None)

    def time_to_live(self) -> timedelta | None:
        """Returns the time until the document expires, or None if it does not exist or never expires."""
        connection = self._connection()
        key = connection.key(self._kind, self.id)
        with connection.use(key) as redis:
            left = redis.pttl(key)
        return timedelta(milliseconds=left) if left >= 0 else None

    def watch(self) -> Watch:
        """Returns an iterator of this document's changes."""
        return Watch(self._connection(), self._kind, self.id)

    read_async = threads.method(read)
    create_async = threads.method(create)
    write_async = threads.method(write)
    update_async = threads.method(update)
    delete_async = threads.method(delete)
    expire_async = threads.method(expire)
    is_applied_async = threads.method(is_applied)
    time_to_live_async = threads.method(time_to_live)
    watch_async = threads.method(watch)

    def _encode(self, value: object) -> str:
        text = encode(to_plain(value) if self._is_typed else value, self.id)
        if self._is_typed:
            check(value, text, self._restore, f"the {self._kind} {self.id}")
        return text

    def _known_fields(self, value: T) -> str | None:
        """Returns the JSON of the fields that the type declares.

        It returns None if the value cannot be stored as it is, which the update may be about to fix.
        """
        with contextlib.suppress(TypeError, ValueError):
            return encode(to_plain(value), self.id)
        return None

    def _with_unknown_fields(self, stored: str, known: str, text: str, value: T) -> str:
        """Adds the stored fields that the type does not declare to the new JSON `text`."""
        if stored == known or (merged := unknown_fields.keep(stored, known, text)) is text:
            return text
        # A field that the type reads under a former name would undo the update.
        with contextlib.suppress(TypeError):
            if not first_change(value, self._restore(json.loads(merged))):
                return merged
        return text

    def _skips_for_other_write(self, operation: Operation, step: StepName) -> bool:
        """Whether an earlier delivery has made another write instead of this one, which then counts as made."""
        if _name(step) or not (earlier_write := self._access().other_write(operation)):
            return False
        other, is_followed = earlier_write
        is_instead = branches.is_instead(operation, other)
        if is_instead:
            self._skip(other, "")
        elif is_instead is not None:
            self._access().stop_comparing()
        elif not is_followed:
            raise StateError(
                f"cannot tell whether this {operation} of the {self._kind} {self.id} repeats the {other} that an "
                "earlier delivery of the task has made; give both writes the same step= if the task makes one or the "
                "other, and different steps if it makes both"
            )
        return bool(is_instead)

    def _skip(self, operation: Operation, step: StepName) -> None:
        """Only moves on to the task's next write: Redis skips this one, and no document has version 1."""
        self._commit(operation, "null", 1, None, step)

    def _after_skipped_update(self) -> Versioned[T]:
        if current := self.read(fresh=True):
            return current
        raise NotFound(
            f"an earlier delivery of this task has updated the {self._kind} {self.id}, which has since been "
            "deleted or has expired; delete it in a later task, or catch this error"
        )

    def _commit(self, operation: Operation, text: str, expected: Expected, ttl: TimeToLive, step: StepName) -> int:
        lifetime = None if ttl is None else milliseconds(ttl)
        return self._access().commit(Write(operation, expected, text, lifetime, _name(step)))


def _name(step: StepName | None) -> str:
    return "" if step is None else step_name(step)


def _expected(version: int | None) -> Expected:
    if version is not None and type(version) is not int:
        raise TypeError(f"if_version must be an integer, not {type(version).__name__}")
    return "any" if version is None else version
