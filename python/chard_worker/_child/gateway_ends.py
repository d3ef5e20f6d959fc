"""Stores the end of a gateway's task although it has `ignore_result`. The gateway's client would wait for ever.

The gateway's message turns that option off. But a replacement gets a new message, and Celery 5.3 reads only the task.
"""

import functools
from collections.abc import Callable
from typing import Any

from celery import states
from celery.app import trace
from celery.backends.base import Backend

_READS_HEADER = hasattr(trace, "get_actual_ignore_result")


def install() -> None:
    """Makes every backend store such a task's failure or revocation. Call it before the children are forked."""
    Backend.mark_as_failure = _storing_for_gateway(Backend.mark_as_failure)
    Backend.mark_as_revoked = _storing_for_gateway(Backend.mark_as_revoked)


def is_unstored(task: Any, request: dict[str, Any]) -> bool:
    """Returns whether the gateway sent this task and the tracer does not store its success."""
    header = request.get("ignore_result") if _READS_HEADER else None
    return bool(task.ignore_result if header is None else header) and _is_gateways(request["id"], request)


def store(task: Any, request: dict[str, Any], value: Any, info: Any) -> None:
    """Stores a success. `value` and `info` are the tracer's return values."""
    if info is None:
        task.backend.store_result(request["id"], value, states.SUCCESS, request=trace.Context(request))


def _is_gateways(task_id: Any, request: Any) -> bool:
    """Returns whether the ID is that of the gateway's task. `request` is Celery's `Context` or a dict."""
    is_replacement = request.get("parent_id") and task_id == request.get("root_id")
    # `SendAttempt.makeTaskID` in Swift makes UUIDs of version 8.
    has_version = isinstance(task_id, str) and len(task_id) == 36 and task_id[14] == "8"
    return bool(has_version and (request.get("chard_client") or is_replacement))


def _storing_for_gateway(mark: Callable[..., Any]) -> Callable[..., Any]:
    @functools.wraps(mark)
    def wrapper(backend: Any, task_id: str, *args: Any, **options: Any) -> Any:
        if not options.get("store_result", True) and isinstance(request := options.get("request"), trace.Context):
            # The last task of a chain that replaces the gateway's task has its ID.
            later = [step.get("options", {}).get("task_id") for step in request.chain or ()]
            options["store_result"] = any(_is_gateways(one, request) for one in (task_id, *later))
        return mark(backend, task_id, *args, **options)

    return wrapper
