"""Prepares `async def` tasks for Celery's synchronous tracer."""

import functools
import inspect
from collections.abc import Callable
from typing import Any

from celery import Task

from .job import current_job


def has_async_body(task: Any) -> bool:
    try:
        return inspect.iscoroutinefunction(inspect.unwrap(task.run))
    except Exception:
        # `run` may be any callable, such as a proxy that needs a context.
        return False


def has_own_call(task: Any) -> bool:
    return type(task).__call__ is not Task.__call__


def is_async(task: Any) -> bool:
    """Whether Chard runs the task on an event loop.

    A custom `__call__` or a synchronous decorator may run the coroutine itself, as apps do under Celery. Such a task
    stays an ordinary one unless it has the option `chard={"async": True}`.
    """
    choice = (getattr(task, "chard", None) or {}).get("async")
    if choice is not None:
        return bool(choice)
    if has_own_call(task):
        return inspect.iscoroutinefunction(type(task).__call__)
    try:
        return inspect.iscoroutinefunction(getattr(task, _body_attribute(task)))
    except Exception:
        return False


def prepare(app: Any, names: list[str]) -> None:
    """Call it before the tracers are built."""
    for task in map(app.tasks.get, names):
        if inspect.iscoroutinefunction(type(task).__call__):
            type(task).__call__ = _awaiting(task, type(task).__call__)
        else:
            setattr(task, _body_attribute(task), _awaiting(task, getattr(task, _body_attribute(task))))


def prepare_wrapped(app: Any) -> None:
    """Lets an ordinary task run the coroutine that a synchronous decorator returns, as `pydantic=True` does."""
    for task in app.tasks.values():
        if has_async_body(task) and not is_async(task) and not has_own_call(task):
            setattr(task, _body_attribute(task), _completing(task, getattr(task, _body_attribute(task))))


def _body_attribute(task: Any) -> str:
    """With `autoretry_for`, `run` wraps `_orig_run` and must see its exceptions."""
    return "_orig_run" if hasattr(task, "_orig_run") else "run"


def _completing(task: Any, function: Callable[..., Any]) -> Callable[..., Any]:
    import asyncio

    @functools.wraps(function)
    def run(*args: Any, **kwargs: Any) -> Any:
        result, job = function(*args, **kwargs), current_job.get()
        is_tracer = job and job.task is task and asyncio._get_running_loop() is None
        return asyncio.run(result) if is_tracer and inspect.iscoroutine(result) else result

    return run


def _awaiting(task: Any, function: Callable[..., Any]) -> Callable[..., Any]:
    from .pools.event_loop import EventLoopPool

    @functools.wraps(function)
    def run(*args: Any, **kwargs: Any) -> Any:
        result = function(*args, **kwargs)
        job = current_job.get()
        # Only for the tracer. Other code that calls the task gets the coroutine.
        if job and job.task is task and job.handle is None and isinstance(job.pool, EventLoopPool):
            return job.pool.wait(job, result) if inspect.iscoroutine(result) else result
        return result

    return run
