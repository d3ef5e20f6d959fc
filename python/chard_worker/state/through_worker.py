"""Lets the Chard worker read and write a document for a task, with its cache, its fence and its write log.

`Sources/Worker/ChardEngine/Python/PythonStateCalls.swift` is the other side.
"""

from dataclasses import asdict
from typing import Any

from .._common.job import Job, Stopped
from .._runtime.calls import call_ids
from .._runtime.steps import enclosing_step
from .._storage.access import Operation, Write
from .._storage.errors import AlreadyExists, NotFound, StateError, Unavailable, VersionConflict
from .._storage.settings import Settings
from .._storage.values import Versioned

_ERRORS: dict[str, type[Exception]] = {
    "exists": AlreadyExists,
    "missing": NotFound,
    "unavailable": Unavailable,
    "invalid": ValueError,
}


class WorkerAccess:
    """The `Access` that sends each operation to the worker."""

    def __init__(self, job: Job, kind: str, id: str) -> None:
        self._job = job
        self._document = {"kind": kind, "document": id, "within": enclosing_step(job)}

    def read(self, fresh: bool) -> Versioned[str] | None:
        stored = _call(self._job, action="read", fresh=fresh, **self._document)
        return None if stored is None else Versioned(**stored)

    def is_applied(self, step: str, operation: Operation | None) -> bool:
        return bool(_call(self._job, action="is_applied", step=step, operation=operation, **self._document))

    def other_write(self, operation: Operation) -> tuple[Operation, bool] | None:
        if not may_repeat(self._job):
            return None
        reply = _call(self._job, action="other_write", operation=operation, **self._document)
        return (reply[0], reply[1]) if reply else None

    def stop_comparing(self) -> None:
        _call(self._job, action="stop_comparing", **self._document)

    def commit(self, write: Write) -> int:
        return int(_call(self._job, action=write.action, **asdict(write), **self._document))


def may_repeat(job: Job) -> bool:
    """Returns whether an earlier delivery of the job's message may have started."""
    # Imported late, because a producer needs none of the worker's modules.
    from .._protocol.channel import MAY_REPEAT

    return bool(job.order.flags & MAY_REPEAT)


def settings_of_worker(job: Job) -> Settings:
    return Settings(**_call(job, action="settings"))


def _call(job: Job, **fields: Any) -> Any:
    reply = job.pool.call(job, {"id": next(call_ids), "name": "state", **fields})
    error = reply.get("error")
    if error == "stale_owner":
        # `Stopped` is not an `Exception`: a retry would be a second message, and the new owner already has this one.
        raise Stopped(1)
    if error == "conflict":
        raise VersionConflict(reply["text"], reply.get("version"))
    if error:
        raise _ERRORS.get(error, StateError)(reply["text"])
    return reply["value"]
