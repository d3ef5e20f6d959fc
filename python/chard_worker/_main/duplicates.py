"""The helper's part in concurrency limits, unique tasks and debounce: reading keys and sharing results."""

import hashlib
import json
import pickle
from base64 import b64encode
from datetime import date, datetime, time
from decimal import Decimal
from typing import Any
from uuid import UUID

from celery import states
from celery.app.trace import Context

from .._child.message import Message
from .._patches import replies
from .._protocol.channel import SUCCEEDED, End
from .endings import stores_states

_UNAVAILABLE = "duplicate of task {}, whose result is unavailable"


class Duplicates:
    """Handles the worker's requests to read a task's arguments, and to pass a result on to a duplicate."""

    def __init__(self, app: Any, accept: set[str]) -> None:
        self._app = app
        self._accept = accept

    def arguments(self, message: Message) -> End:
        """The arguments of a body that the worker cannot read, as JSON that is equal only if they are."""
        try:
            message.unpack(self._accept)
            args, kwargs, embed = message.payload
            # Celery gives the last task of a chain an empty list.
            alone = not embed.get("callbacks") and not embed.get("chord") and embed.get("chain") is None
            reply = {"args": _plain(args), "kwargs": _plain(kwargs), "alone": alone}
        except Exception:
            # An unreadable message has no duplicates. The child that receives it reports the error.
            reply = {"alone": False}
        return End(SUCCEEDED, result=json.dumps(reply).encode())

    def final_state(self, task: str, task_id: str) -> End:
        meta = self._final_meta(task, task_id)
        return End(SUCCEEDED, result=json.dumps(meta["status"] if meta else None).encode())

    def copy_result(self, task: str, source: str, target: str) -> None:
        """Stores the result of task `source` under `target`, or revokes `target` if there is no result."""
        backend = self._app.tasks[task].backend
        if meta := self._final_meta(task, source):
            backend.store_result(target, meta["result"], meta["status"], traceback=meta.get("traceback"))
        elif stores_states(backend):
            backend.mark_as_revoked(target, _UNAVAILABLE.format(source))

    def notify_duplicate(self, message: Message, original: str) -> None:
        """Revokes a dropped duplicate whose caller gets its states as messages. No result can be copied for it."""
        backend = self._app.tasks[message.headers["task"]].backend
        request = Context(id=message.headers["id"], reply_to=message.properties.get("reply_to"))
        if replies.are_sent(backend, request):
            backend.mark_as_revoked(request.id, _UNAVAILABLE.format(original), request=request)

    def _final_meta(self, task: str, task_id: str) -> Any:
        backend = self._app.tasks[task].backend
        meta = backend.get_task_meta(task_id, cache=False) if stores_states(backend) else None
        return meta if meta and meta["status"] in states.READY_STATES else None


def _plain(value: Any) -> Any:
    """Converts an argument to JSON values. An object without a JSON form becomes a digest."""
    if value is None or isinstance(value, (bool, int, float, str)):
        return value
    if isinstance(value, (list, tuple)):
        return [_plain(item) for item in value]
    if isinstance(value, dict) and all(isinstance(key, str) and key != "__type__" for key in value):
        return {key: _plain(item) for key, item in value.items()}
    if isinstance(value, (set, frozenset)):
        # Use a digest, because a list could equal another argument.
        return _digest("set", json.dumps(sorted(json.dumps(_plain(item)) for item in value)).encode())

    # The worker gets these as in a JSON message, and compares them by their meaning.
    if isinstance(value, UUID):
        return {"__type__": "uuid", "__value__": {"hex": value.hex}}
    if isinstance(value, Decimal):
        return {"__type__": "decimal", "__value__": str(value)}
    if isinstance(value, bytes):
        return {"__type__": "base64", "__value__": b64encode(value).decode()}

    # A subclass may have more digits than the worker reads.
    if type(value) in (datetime, date, time):
        return {"__type__": type(value).__name__, "__value__": value.isoformat()}
    if isinstance(value, (date, time)):
        return value.isoformat()
    # Pickle the value, because different objects may have the same `repr`.
    return _digest(type(value).__qualname__, pickle.dumps(value))


def _digest(kind: str, data: bytes) -> str:
    return f"{kind}:{hashlib.sha256(data).hexdigest()[:32]}"
