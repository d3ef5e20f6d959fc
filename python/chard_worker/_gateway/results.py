"""Reads states through the app's result backend, and returns them as a JSON backend would store them."""

import threading
from datetime import datetime
from typing import Any

from celery import Task, states
from celery.backends.base import DisabledBackend
from celery.backends.rpc import RPCBackend
from kombu.exceptions import ContentDisallowed, DecodeError, SerializerNotInstalled
from kombu.utils import json

from .._common import times
from .._patches.replies import NOT_JSON
from .._settings.backend import class_and_url
from .._settings.values import number

UNREADABLE = (ContentDisallowed, DecodeError, SerializerNotInstalled)


class Results:
    """Reads and revokes tasks in the app's result backend, or in a task's own backend."""

    def __init__(self, app: Any) -> None:
        self._app = app
        self._readers = threading.local()
        backend = class_and_url(app)[0]
        ancestors = getattr(backend, "__mro__", ())
        if DisabledBackend in ancestors:
            self.kind = "none"
        elif RPCBackend in ancestors:
            self.kind = "replies"
        else:
            self.kind = "backend"
        self._own_backends = {name for name, task in app.tasks.items() if _has_own_backend(task)}

    def describe(self) -> dict[str, Any]:
        lifetimes = [number(self._app.conf.get(name)) for name in ("result_expires", "result_failure_expires")]
        return {
            "results": self.kind,
            "own_backends": sorted(self._own_backends),
            "result_lifetime": min((seconds for seconds in lifetimes if seconds and seconds > 0), default=None),
        }

    def states(self, tasks: list[tuple[str, str]]) -> list[str | None]:
        """For each name and ID, the JSON of its state, or None if nothing is stored."""
        return [self._state(name, task_id) for name, task_id in tasks]

    def traceback(self, task: str, task_id: str) -> str | None:
        text = self._reader(task).get_task_meta(task_id, cache=False).get("traceback")
        return str(text) if text else None

    def mark_revoked(self, task: str, task_id: str, even_if_started: bool) -> None:
        """Stores REVOKED for a waiting task, and with `even_if_started` for any task that has not ended."""
        state = self._reader(task).get_task_meta(task_id, cache=False)["status"]
        is_waiting = state in (states.PENDING, states.RECEIVED, states.RETRY, states.REJECTED)
        if is_waiting or (even_if_started and state not in states.READY_STATES):
            self._backend(task).mark_as_revoked(task_id, reason="revoked")

    def _state(self, task: str, task_id: str) -> str | None:
        try:
            meta = self._reader(task).get_task_meta(task_id, cache=False)
        except UNREADABLE as error:
            return unreadable(task_id, error)
        return None if meta["status"] == states.PENDING else document(self._backend(task), task_id, meta)

    def _backend(self, task: str) -> Any:
        return self._app.tasks[task].backend if task in self._own_backends else self._app.backend

    def _reader(self, task: str) -> Any:
        """A copy of the backend that leaves exceptions as they are stored. Celery cannot rebuild every exception."""
        backend = self._backend(task)
        readers = vars(self._readers)
        if str(id(backend)) not in readers:
            reader = object.__new__(type(backend))
            vars(reader).update(vars(backend), meta_from_decoded=lambda meta: meta)
            # The backend is kept so that no other gets its ID.
            readers[str(id(backend))] = reader, backend
        return readers[str(id(backend))][0]


def document(backend: Any, task_id: str, meta: dict[str, Any]) -> str:
    """Returns a task's state as JSON. A result that JSON cannot hold is replaced with the reason."""
    result = meta.get("result")
    done = meta.get("date_done")
    if isinstance(result, BaseException):
        result = backend.prepare_exception(result, "json")
    if isinstance(done, datetime):
        done = times.aware(done).isoformat()

    stored = {"status": meta["status"], "result": result, "date_done": done, "task_id": task_id}
    if NOT_JSON in meta:
        stored[NOT_JSON] = meta[NOT_JSON]
    try:
        return str(json.dumps(stored))
    except (TypeError, ValueError, RecursionError) as error:
        if meta["status"] in states.EXCEPTION_STATES and isinstance(result, dict):
            arguments = [str(argument) for argument in result.get("exc_message") or ()]
            return str(json.dumps(stored | {"result": result | {"exc_message": arguments}}))
        return str(json.dumps(stored | {"result": None, NOT_JSON: str(error)}))


def unreadable(task_id: str, error: Exception) -> str:
    """Returns the JSON state of a task whose stored result the app cannot decode."""
    reason = f"the app cannot read the task's state: {type(error).__name__}; check its result_accept_content"
    record = {"exc_type": "UnreadableResult", "exc_module": "chard", "exc_message": [reason]}
    return str(json.dumps({"status": "UNREADABLE", "result": record, "task_id": task_id}))


def _has_own_backend(task: Any) -> bool:
    """Returns whether the task overrides the app's backend.

    Reading `task.backend` would create the app's backend.
    """
    declared = next(vars(kind)["backend"] for kind in type(task).__mro__ if "backend" in vars(kind))
    return task._backend is not None or declared is not vars(Task)["backend"]
