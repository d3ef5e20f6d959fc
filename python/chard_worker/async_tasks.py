"""Prepares `async def` tasks for Celery's synchronous tracer."""

import functools
import inspect
from collections.abc import Callable
from contextvars import ContextVar
from typing import Any

from celery import Task, _state

from .job import current_job
from .pools.event_loop import EventLoopPool


def has_async_body(task: Any) -> bool:
    return inspect.iscoroutinefunction(inspect.unwrap(task.run))


def is_async(task: Any) -> bool:
    """Whether Chard runs the task on an event loop.

    A custom `__call__` or a synchronous decorator may run the coroutine itself, as apps do under Celery. Such a task
    stays an ordinary one unless it has the option `chard={"async": True}`.
    """
    choice = (getattr(task, "chard", None) or {}).get("async")
    if choice is not None:
        return bool(choice)
    if type(task).__call__ is not Task.__call__:
        return inspect.iscoroutinefunction(type(task).__call__)
    return inspect.iscoroutinefunction(getattr(task, "_orig_run", task.run))


def prepare(app: Any, names: list[str]) -> None:
    """Call it before the tracers are built."""
    _use_context(_state._task_stack)
    for task in (Task, *app.tasks.values()):
        if task.request_stack is not None:
            _use_context(task.request_stack)
    for task in map(app.tasks.get, names):
        if inspect.iscoroutinefunction(type(task).__call__):
            type(task).__call__ = _awaiting(task, type(task).__call__)
        else:
            # With `autoretry_for`, `run` wraps `_orig_run` and must see its exceptions.
            attribute = "_orig_run" if hasattr(task, "_orig_run") else "run"
            setattr(task, attribute, _awaiting(task, getattr(task, attribute)))


def _awaiting(task: Any, function: Callable[..., Any]) -> Callable[..., Any]:
    @functools.wraps(function)
    def run(*args: Any, **kwargs: Any) -> Any:
        result = function(*args, **kwargs)
        job = current_job.get()
        # Only for the tracer. Other code that calls the task gets the coroutine.
        if job and job.task is task and job.handle is None and isinstance(job.pool, EventLoopPool):
            return job.pool.wait(job, result) if inspect.iscoroutine(result) else result
        return result

    return run


class _ContextStack:
    """Celery's `LocalStack` for each context instead of each thread, so that each coroutine has its own `request`."""

    _items: ContextVar[tuple[Any, ...]]

    def push(self, item: Any) -> None:
        self._items.set((*self._items.get(), item))

    def pop(self) -> Any:
        items = self._items.get()
        self._items.set(items[:-1])
        return items[-1] if items else None

    @property
    def stack(self) -> tuple[Any, ...]:
        return self._items.get()

    @property
    def top(self) -> Any:
        items = self._items.get()
        return items[-1] if items else None

    def __len__(self) -> int:
        return len(self._items.get())


def _use_context(stack: Any) -> None:
    """In place, because Celery's modules have imported the object itself."""
    stack.__class__ = _ContextStack
    stack._items = ContextVar("celery_stack", default=())
