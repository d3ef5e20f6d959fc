"""Fails a step of a durable process that raises `Ignore`. It runs no callback, so the process would wait for ever."""

from typing import Any

from celery.app.trace import Context
from celery.exceptions import Ignore

_ERRBACK = "chard.process.failed"
#: `Task.replace` raises this, after it has passed the callbacks on.
_REPLACED = ("Replaced by new task",)


def report(task: Any, request: dict[str, Any], cause: Any) -> None:
    errbacks = request.get("errbacks") or ()
    if getattr(cause, "args", ()) != _REPLACED and any(one.get("task") == _ERRBACK for one in errbacks):
        error = Ignore("the step was ignored, so it has no result")
        task.backend.mark_as_failure(request["id"], error, request=Context(request))
