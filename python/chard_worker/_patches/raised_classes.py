"""Stores the class that a step of a durable process has raised, and its bases, for `catch` and `no_retry`.

Celery stores only one class, and for an exception with its own constructor not even the right one.
`ProcessCommand+Reports.swift` reads the list. Celery ignores it.
"""

import functools
import sys
from typing import Any

from celery.backends.base import Backend

from .._common.job import current_job

_ERRBACK = "chard.process.failed"


def is_step(request: Any) -> bool:
    """Returns whether the task is a step of a durable process.

    `request` is Celery's `Context` or a dict.
    """
    return any(
        isinstance(errback, dict) and errback.get("task") == _ERRBACK for errback in request.get("errbacks") or ()
    )


@functools.cache
def install() -> None:
    original = Backend.prepare_exception

    @functools.wraps(original)
    def prepare_exception(self: Any, exc: Any, *args: Any, **kwargs: Any) -> Any:
        stored = original(self, exc, *args, **kwargs)
        job = current_job.get()
        if job and isinstance(stored, dict) and is_step(job.request if job.context is None else job.context):
            kinds = type(_raised(exc)).__mro__[:-1]
            stored["exc_classes"] = [f"{kind.__module__}.{kind.__qualname__}" for kind in kinds]
        return stored

    Backend.prepare_exception = prepare_exception


def _raised(stored: Any) -> Any:
    """Returns the task's original exception from the tracer's frame. The tracer replaces one that cannot be pickled."""
    frame = sys._getframe()
    while frame.f_back:
        frame = frame.f_back
        if frame.f_code.co_name == "handle_failure" and frame.f_globals.get("__name__") == "celery.app.trace":
            return frame.f_locals["self"].retval
    return stored
