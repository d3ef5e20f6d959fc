"""Lets Celery's own `Request` class decide what happens to a message, and records the decision."""

from typing import Any

from celery.utils.imports import symbol_by_name
from celery.worker.request import Request

from .._protocol.channel import ACKNOWLEDGE, REJECT, REQUEUE
from .message import Message


def request_class(task: Any) -> Any:
    return symbol_by_name(task.Request)


def has_own_request(task: Any) -> bool:
    return request_class(task) is not Request


class RecordedRequest:
    """A Celery `Request` whose acknowledgement and events are recorded instead of sent."""

    def __init__(self, task: Any, message: Message, hostname: str, is_late: bool) -> None:
        #: What the worker should do with the message: ACKNOWLEDGE, REQUEUE or REJECT.
        self.answer = ACKNOWLEDGE
        #: The events that Celery would send, with their fields.
        self.events: dict[str, dict[str, Any]] = {}
        self.request = request_class(task)(
            message,
            on_reject=self._reject,
            hostname=hostname,
            app=task.app,
            task=task,
            body=message.payload,
            headers=message.headers,
            decoded=True,
        )
        self.request.send_event = self._record
        if not is_late:
            self.request.acknowledged = True

    def _reject(self, _logger: Any, _errors: Any, requeue: bool = False) -> None:
        self.answer = REQUEUE if requeue else REJECT

    def _record(self, type: str, **fields: Any) -> None:
        self.events[type] = fields
