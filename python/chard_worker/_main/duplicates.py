"""The helper's part in concurrency limits, unique tasks and debounce: reading keys and sharing results."""

import json
from typing import Any

from celery import states
from celery.app.trace import Context

from .._child.message import Message
from .._patches import replies
from .._protocol.channel import SUCCEEDED, End
from . import key_values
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
            reply = {
                "args": [key_values.convert(value, message.body) for value in args],
                "kwargs": {str(name): key_values.convert(value, message.body) for name, value in kwargs.items()},
                "alone": alone,
            }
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
