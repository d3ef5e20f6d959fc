"""Fails a step of a durable process that raises `Ignore`. It runs no callback, so the process would wait for ever."""

from typing import Any

from celery.app.trace import Context
from celery.exceptions import Ignore

from .._patches.raised_classes import is_step

#: `Task.replace` raises this, after it has passed the callbacks on.
_REPLACED = ("Replaced by new task",)


def report(task: Any, request: dict[str, Any], cause: Any) -> None:
    """Stores a failure if the ignored task is a step of a durable process and has not replaced itself."""
    if getattr(cause, "args", ()) != _REPLACED and is_step(request):
        error = Ignore("the step was ignored, so it has no result")
        task.backend.mark_as_failure(request["id"], error, request=Context(request))
