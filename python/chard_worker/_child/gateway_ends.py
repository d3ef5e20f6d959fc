"""Stores the end of a gateway's task although it has `ignore_result`. The gateway's client would wait for ever.

The gateway's message turns that option off. But a replacement gets a new message, and Celery 5.3 reads only the task.
"""

from typing import Any

from celery import states
from celery.app import trace

_READS_HEADER = hasattr(trace, "get_actual_ignore_result")


def is_unstored(task: Any, request: dict[str, Any]) -> bool:
    """Returns whether the gateway sent this task and the tracer has not stored its outcome."""
    header = request.get("ignore_result") if _READS_HEADER else None
    if not (task.ignore_result if header is None else header):
        return False
    # `SendAttempt.makeTaskID` in Swift makes UUIDs of version 8.
    task_id = request["id"]
    is_replacement = request.get("parent_id") and task_id == request.get("root_id")
    return bool(("chard_client" in request or is_replacement) and len(task_id) == 36 and task_id[14] == "8")


def store(task: Any, request: dict[str, Any], value: Any, info: Any) -> None:
    """Stores a success or a failure. `value` and `info` are the tracer's return values."""
    context = trace.Context(request)
    if info is None:
        task.backend.store_result(request["id"], value, states.SUCCESS, request=context)
    elif info.state == states.FAILURE:
        task.backend.store_result(request["id"], info.retval, info.state, traceback=value.traceback, request=context)
