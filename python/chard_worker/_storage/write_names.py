"""Names a task's writes as Chard's worker does, so that either worker recognizes the writes of the other.

`WriteNumbers.swift` and `TaskRun+Writes.swift` in `Sources/Worker/ChardEngine/Sessions` are the counterpart.
"""

import hashlib
import re
import threading
from collections import Counter
from typing import Any, NamedTuple
from uuid import uuid4

from .._patches import waits
from .access import Operation

_UUID = re.compile(r"[0-9a-f]{32}|[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}", re.IGNORECASE)


class Series(NamedTuple):
    """The writes that are numbered together: those of one key, operation and step."""

    key: str
    operation: Operation
    step: str
    #: The `once` step that makes the write.
    within: str = ""


class TaskWrites:
    """The writes of one run."""

    def __init__(self, request: Any) -> None:
        nesting = request.get("replaced_task_nesting") or 0
        arguments = f"{request.get('argsrepr') or ''} {request.get('kwargsrepr') or ''}"
        self._writer = f"{request.id} {waits.attempt(request)} {request.get('task')} {nesting} {arguments}"
        # A Chard worker marks its copy of a message that may have been started.
        is_repeat = (request.delivery_info or {}).get("redelivered") or request.get("x-chard-again")
        self.delivery = "repeat" if is_repeat or request.get("x-chard-lease") else "first"
        self._former_writer = f"{request.id} {request.retries}" if is_repeat else None
        #: The documents whose writes no longer follow the order of an earlier delivery.
        self.unordered: set[str] = set()
        self._counts: Counter[tuple[str, str]] = Counter()
        #: Format 3 counted only by key and name.
        self._former_counts: Counter[tuple[str, str]] = Counter()
        self._is_named = True
        #: The mark of the last checkpoint, and the mark before it, which is stored with that checkpoint.
        self._mark = self._previous_mark = ""
        #: Threads of one task must not take the same name.
        self.lock = threading.Lock()
        if not _UUID.fullmatch(str(request.id)):
            # A custom ID is often reused.
            self.stop_matching()

    @classmethod
    def of(cls, request: Any) -> "TaskWrites":
        writes: TaskWrites = vars(request).setdefault("_chard_writes", cls(request))
        return writes

    def stop_matching(self) -> None:
        """Gives this run's writes IDs that match no earlier delivery.

        The run cannot tell which writes an earlier delivery has made. Repeating one is better than dropping one.
        """
        if self._is_named:
            self._writer = str(uuid4())
            self._former_writer = None
            self._is_named = False

    def leave_former_numbering(self) -> None:
        """Stops looking for the IDs of format 3.

        The run may skip writes that an earlier delivery has made.
        """
        self._former_writer = None

    def resume(self, checkpoint: bytes | None, after: str) -> None:
        """The run has read its checkpoint. Only the first time counts, because later it reads its own."""
        if not self._mark:
            if checkpoint is not None:
                self.leave_former_numbering()
            self.advance(checkpoint, after)

    def mark_before(self, checkpoint: bytes) -> str:
        """What to store with a new checkpoint. A task may store the checkpoint that it has resumed from again."""
        is_same = not self._counts and _mark(checkpoint, self._previous_mark) == self._mark
        return self._previous_mark if is_same else self._mark

    def advance(self, checkpoint: bytes | None, after: str) -> None:
        """Restarts the numbering of writes after a new checkpoint."""
        with self.lock:
            if (mark := _mark(checkpoint, after)) != self._mark:
                self._mark = mark
                self._previous_mark = after
                self._counts = Counter()

    def next_ids(self, series: Series) -> tuple[str, str]:
        """The write's ID, and the one that format 3 gave it."""
        name = self._name(series)
        id = _id(self._writer, name, self._counts[series.key, name])
        if self._former_writer is None or series.within:
            return id, ""
        return id, _id(self._former_writer, series.step, self._former_counts[series.key, series.step])

    def count(self, series: Series) -> None:
        self._counts[series.key, self._name(series)] += 1
        self._former_counts[series.key, series.step] += 1

    def _name(self, series: Series) -> str:
        return f"{self._mark}\n{series.within}\n" + (f"step {series.step}" if series.step else series.operation)


def _mark(checkpoint: bytes | None, after: str) -> str:
    digest = b"" if checkpoint is None else hashlib.sha256(checkpoint).digest()
    return hashlib.sha256(after.encode() + digest).hexdigest()[:32]


def _id(writer: str, name: str, number: int) -> str:
    text = f"{writer}\n{name}\n{number}"
    return hashlib.md5(text.encode(errors="replace"), usedforsecurity=False).hexdigest()[:16]
