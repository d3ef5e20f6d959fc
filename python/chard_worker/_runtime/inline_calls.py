"""Runs the coroutine of an `async def` task that Celery calls inline: in `apply`, `map` or `chunks`, or as an errback.

The app's own call of such a task still returns the coroutine.
"""

import functools
import inspect
from collections.abc import Awaitable, Callable
from typing import Any

from celery.app.task import Context
from celery.canvas import Signature

from .._common.job import Job

#: `chunks` sends `celery.starmap`.
MAPS = ("celery.map", "celery.starmap")


def install(app: Any) -> None:
    """Makes errbacks and `map` await their results.

    Call it before the tracers are built. `async_tasks.py` prepares the tasks for `apply`.
    """
    Signature.__call__ = completing_errbacks(Signature.__call__)
    for name in MAPS:
        if task := app.tasks.get(name):
            task.run = completing_items(task.run)


def complete(result: Any) -> Any:
    """Blocks until an awaitable has its value. Anything else is returned as it is."""
    return wait(None, result) if needs_loop(result) else result


def needs_loop(result: Any) -> bool:
    """Returns whether the result is an awaitable other than a future, which already runs on the app's own loop."""
    return inspect.isawaitable(result) and not hasattr(type(result), "add_done_callback")


def wait(job: Job | None, body: Awaitable[Any]) -> Any:
    # Imported here, because asyncio takes memory that most apps can save.
    from . import waiting

    return waiting.wait(job, body)


def is_applied(task: Any) -> bool:
    """Returns True once for each `apply`, when its tracer calls the task."""
    request = task.request
    if not request.is_eager or request.called_directly or vars(request).get("_chard_is_called"):
        return False
    request._chard_is_called = True
    return True


def completing_errbacks(call: Callable[..., Any]) -> Callable[..., Any]:
    """Wraps `Signature.__call__`, so that a call with an errback's arguments is awaited."""

    @functools.wraps(call)
    def run(self: Any, /, *args: Any, **kwargs: Any) -> Any:
        result = call(self, *args, **kwargs)
        return complete(result) if len(args) == 3 and isinstance(args[0], Context) else result

    return _unless_wrapped(run, call)


def completing_items(call: Callable[..., Any]) -> Callable[..., Any]:
    """Wraps the body of `map` or `starmap`, so that each item of its result is awaited."""

    @functools.wraps(call)
    def run(*args: Any, **kwargs: Any) -> Any:
        items = call(*args, **kwargs)
        try:
            return [complete(item) for item in items]
        finally:
            for item in items:
                if inspect.iscoroutine(item) and inspect.getcoroutinestate(item) == inspect.CORO_CREATED:
                    item.close()

    return _unless_wrapped(run, call)


def _unless_wrapped(wrapper: Callable[..., Any], original: Callable[..., Any]) -> Callable[..., Any]:
    """Returns `wrapper`, or `original` if that is already such a wrapper."""
    vars(wrapper)["_chard_completes"] = True
    return original if hasattr(original, "_chard_completes") else wrapper
