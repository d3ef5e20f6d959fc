"""Fails a task that raises `Reject` if its message does not return. Its caller would otherwise wait for ever."""

from typing import Any

import celery

from .._protocol.channel import REQUEUE
from .celery_request import RecordedRequest

#: Whether Celery stores the failure itself, unless the task has asked for a requeue.
_CELERY_STORES = tuple(celery.version_info[:2]) >= (5, 7)


def report(recorded: RecordedRequest, cause: Any) -> None:
    """Stores the failure, unless the message is requeued or Celery has stored it."""
    if recorded.answer == REQUEUE or (_CELERY_STORES and not cause.requeue):
        return
    request = recorded.request
    request.task.backend.mark_as_failure(request.id, cause, request=request._context, store_result=request.store_errors)
