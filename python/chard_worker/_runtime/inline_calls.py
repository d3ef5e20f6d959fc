"""Runs the coroutine of an `async def` task that Celery calls inline: in `apply`, `map` or `chunks`, or as an errback.

The app's own call of such a task still returns the coroutine.
"""

import functools
import inspect
import sys
from collections.abc import Callable
from typing import Any

from celery.app.task import Context
from celery.canvas import Signature

from .._common.job import current_job

#: `chunks` sends `celery.starmap`.
MAPS = ("celery.map", "celery.starmap")


def install(app: Any) -> None:
    """Call it before the tracers are built. `async_tasks.py` prepares the tasks for `apply`."""
    Signature.__call__ = completing_errbacks(Signature.__call__)
    for name in MAPS:
        if task := app.tasks.get(name):
            task.run = completing_items(task.run)


def complete(result: Any) -> Any:
    """Blocks until a coroutine has its value. Anything else is returned as it is."""
    if not inspect.iscoroutine(result):
        return result
    if (job := current_job.get()) and (in_test := getattr(job.pool, "complete", None)):
        return in_test(result)
    if (monkey := sys.modules.get("gevent.monkey")) and monkey.is_module_patched("threading"):
        import asyncio

        return asyncio.run(result)
    from . import event_loop

    return event_loop.complete(result)


def is_applied(task: Any) -> bool:
    """True once for each `apply`: when its tracer calls the task."""
    request = task.request
    if not request.is_eager or request.called_directly or vars(request).get("_chard_is_called"):
        return False
    request._chard_is_called = True
    return True


def completing_errbacks(call: Callable[..., Any]) -> Callable[..., Any]:
    @functools.wraps(call)
    def run(self: Any, /, *args: Any, **kwargs: Any) -> Any:
        result = call(self, *args, **kwargs)
        return complete(result) if len(args) == 3 and isinstance(args[0], Context) else result

    return _marked(run, call)


def completing_items(call: Callable[..., Any]) -> Callable[..., Any]:
    @functools.wraps(call)
    def run(*args: Any, **kwargs: Any) -> Any:
        items = call(*args, **kwargs)
        try:
            return [complete(one) for one in items]
        finally:
            for one in items:
                if inspect.iscoroutine(one) and inspect.getcoroutinestate(one) == inspect.CORO_CREATED:
                    one.close()

    return _marked(run, call)


def _marked(wrapper: Callable[..., Any], original: Callable[..., Any]) -> Callable[..., Any]:
    """A function is wrapped only once."""
    vars(wrapper)["_chard_completes"] = True
    return original if hasattr(original, "_chard_completes") else wrapper
