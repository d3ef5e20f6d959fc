"""Prepares `async def` tasks for Celery's synchronous tracer."""

import functools
import inspect
from collections.abc import Callable, Coroutine
from typing import Any

from celery import Task

from .._common.job import Job, current_job
from . import inline_calls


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


def returns_coroutine(task: Any) -> bool:
    """Whether the tracer may get a coroutine: from an async task, or through a synchronous decorator."""
    return is_async(task) or has_async_body(task) and not has_own_call(task)


def prepare(app: Any, names: list[str]) -> None:
    """Call it before the tracers are built."""
    inline_calls.install(app)
    for name in names:
        prepare_task(app.tasks[name])


def prepare_task(task: Any) -> Callable[[], None]:
    """Hands the task's coroutine to its pool. Returns a function that undoes this."""
    has_async_call = inspect.iscoroutinefunction(inspect.unwrap(type(task).__call__))
    owner, name = (type(task), "__call__") if has_async_call else (task, _body_attribute(task))
    function, was_own = getattr(owner, name), name in vars(owner)
    if getattr(function, "_chard_awaits", None) is task:
        return lambda: None
    wrapper = _awaiting(task, function)
    setattr(owner, name, wrapper)

    def undo() -> None:
        # A test may have replaced it since.
        if vars(owner).get(name) is wrapper:
            setattr(owner, name, function) if was_own else delattr(owner, name)

    return undo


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
        if inline_calls.is_applied(task):
            return inline_calls.complete(result)
        is_tracer = job and job.task is task and asyncio._get_running_loop() is None
        return asyncio.run(result) if is_tracer and inspect.iscoroutine(result) else result

    return run


def _awaiting(task: Any, function: Callable[..., Any]) -> Callable[..., Any]:
    @functools.wraps(function)
    def run(*args: Any, **kwargs: Any) -> Any:
        result = function(*args, **kwargs)
        job, is_applied = current_job.get(), inline_calls.is_applied(task)
        # Only for the tracer. Other code that calls the task gets the coroutine.
        if job and job.task is task and job.handle is None and (wait := getattr(job.pool, "wait", None)):
            return wait(job, result) if inspect.iscoroutine(result) else result
        return inline_calls.complete(result) if is_applied else result

    vars(run)["_chard_awaits"] = task
    return run


async def outcome(job: Job, body: Coroutine[Any, Any, Any]) -> tuple[Any, BaseException | None]:
    """Catches SystemExit too, which would stop the loop."""
    import asyncio

    result: tuple[Any, BaseException | None]
    try:
        result = await body, None
    except BaseException as error:
        result = None, error
    # `gather` leaves its other steps running when one fails. A retry must not take them for interrupted.
    cancelled: set[Any] = set()
    while job.step_calls:
        if job.interruption:
            for caller in {*job.step_calls.copy().values()} - cancelled - {None}:
                caller.get_loop().call_soon_threadsafe(caller.cancel)
                cancelled.add(caller)
        try:
            await asyncio.sleep(0.01)
        except asyncio.CancelledError as error:
            result = None, error
    return result
