"""Lets Celery's synchronous tracer call tasks and handlers that return an awaitable."""

import contextlib
import functools
import inspect
import sys
import threading
from collections.abc import Callable
from typing import Any

from .._common.job import current_job
from .._patches import request_stacks
from . import inline_calls, task_kinds

_HANDLERS = ("before_start", "on_success", "on_failure", "on_retry", "after_return")
_Wrap = Callable[[Any, Callable[..., Any]], Callable[..., Any]]


def is_needed(task: Any) -> bool:
    """Returns whether the task's body or one of its handlers may return an awaitable."""
    return task_kinds.may_return_awaitable(task) or bool(async_handlers(task))


def prepare(app: Any) -> None:
    """Makes all of the app's tasks await their awaitables.

    Call it before the tracers are built.
    """
    request_stacks.install(app)
    inline_calls.install(app)
    for task in app.tasks.values():
        prepare_task(task)


def prepare_eager(task: Any) -> None:
    inline_calls.install(task.app)
    if is_needed(task):
        request_stacks.install(task.app)
        prepare_task(task)


def prepare_task(task: Any) -> Callable[[], None]:
    """Wraps the task's body and async handlers so that they are awaited. Returns a function that undoes this."""
    undo = contextlib.ExitStack()
    if task_kinds.may_return_awaitable(task):
        _replace(*_attribute_to_wrap(task), _awaiting_body, task, undo)
    for name in async_handlers(task):
        _replace(task, name, _awaiting_handler, task, undo)
    return undo.close


def async_handlers(task: Any) -> list[str]:
    """Returns the names of the task's handlers that are `async def`."""
    handlers = {name: getattr(type(task), name, None) for name in _HANDLERS}
    return [
        name for name, handler in handlers.items() if handler and inspect.iscoroutinefunction(inspect.unwrap(handler))
    ]


def _attribute_to_wrap(task: Any) -> tuple[Any, str]:
    """Returns the object and the attribute whose function's result must be awaited.

    It is as far inside as possible, so that `autoretry_for`, `pydantic=True` and an app context span the whole run.
    """
    if task_kinds.has_own_call(task):
        leaves_body = task_kinds.option(task) or task_kinds.call_returns_body(task)
        if task_kinds.has_async_call(task) or not leaves_body:
            return type(task), "__call__"
    name = task_kinds.body_attribute(task)
    cell = task_kinds.pydantic_cell(getattr(task, name))
    return (cell, "cell_contents") if cell else (task, name)


def _replace(owner: Any, name: str, wrap: _Wrap, task: Any, undo: contextlib.ExitStack) -> None:
    """Wraps `owner.name` unless it is already wrapped for this task, and adds the reverse to `undo`."""
    function = getattr(owner, name)
    was_own = name in getattr(owner, "__dict__", [name])
    if getattr(function, "_chard_awaits", None) is task:
        return

    wrapper = functools.wraps(function)(wrap(task, function))
    vars(wrapper)["_chard_awaits"] = task
    setattr(owner, name, wrapper)

    @undo.callback
    def restore() -> None:
        # A test may have replaced it since.
        if getattr(owner, name) is not wrapper:
            return
        if was_own:
            setattr(owner, name, function)
        else:
            delattr(owner, name)


def _awaiting_body(task: Any, function: Callable[..., Any]) -> Callable[..., Any]:
    """Wraps a task's body, so that the tracer's call blocks until the awaitable has its value."""

    def run(*args: Any, **kwargs: Any) -> Any:
        job = current_job.get()
        is_applied = inline_calls.is_applied(task)
        if job is None or job.task is not task or job.is_called or (job.run and _is_on_loop()):
            # Other code that calls the task gets the coroutine.
            result = function(*args, **kwargs)
            return inline_calls.complete(result) if is_applied else result

        job.is_called = True
        try:
            if not inline_calls.needs_loop(result := function(*args, **kwargs)):
                return result
            return getattr(job.pool, "wait", inline_calls.wait)(job, result)
        finally:
            # A custom `__call__` may try again, for example after a deadlock.
            job.is_called = not task_kinds.has_own_call(task)

    return run


def _is_on_loop() -> bool:
    return sys.modules["asyncio"]._get_running_loop() is not None


def _awaiting_handler(task: Any, function: Callable[..., Any]) -> Callable[..., Any]:
    """Wraps an async handler, so that a call from Celery or from the main process blocks until it has ended."""

    def run(*args: Any, **kwargs: Any) -> Any:
        result = function(*args, **kwargs)
        # The app's own call is awaited by the app.
        caller = str(sys._getframe(1).f_globals.get("__name__"))
        if not inline_calls.needs_loop(result) or not caller.startswith(("celery.", "chard_worker._main.")):
            return result
        job = current_job.get()
        if job and job.thread == threading.get_ident() and hasattr(job.pool, "wait"):
            return job.pool.wait(job, result, is_handler=True)
        return inline_calls.complete(result)

    return run
