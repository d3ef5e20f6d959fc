"""Finds the running task's ID arguments, also when one task runs another inline."""

import inspect
import sys
from collections import Counter
from collections.abc import Iterator, Mapping
from contextvars import ContextVar
from types import CodeType, FrameType
from typing import Any, NamedTuple

from celery import _state

from .._storage.errors import StateError
from .routing import find_id

_remembered: ContextVar[Any] = ContextVar("chard_delivered_request", default=None)


class Call(NamedTuple):
    """A running task with its request."""

    task: Any
    request: Any


def calls() -> list[Call]:
    """The calls that Celery has recorded in this thread, outermost first."""
    seen: Counter[int] = Counter()
    recorded = []
    for task in _state._task_stack.stack:
        requests = task.request_stack.stack
        index = seen[id(task)]
        seen[id(task)] += 1
        if index < len(requests):
            recorded.append(Call(task, requests[index]))
    return recorded


def delivered_request() -> Any:
    """The request that came from the broker, if any. An inline task is repeated with it, under a new task ID."""
    delivered = (call.request for call in calls() if not call.request.called_directly and not call.request.is_eager)
    return next(delivered, _remembered.get())


def remember_request() -> None:
    """Saves the delivered request in the context, because Celery's record of it does not follow to a thread."""
    _remembered.set(delivered_request())


def running_id(name: str) -> tuple[Any, str]:
    """The app, and the ID of the innermost running task that takes one."""
    recorded = calls()
    if not recorded:
        raise StateError(
            "no task is running in this thread; get the session in the task and pass it to the thread, "
            "or use State(app).session(id) or .agent(id)"
        )

    task = recorded[-1].task
    for inner, id, takes_id in _candidates(name, recorded):
        if id is not None:
            return inner.app, id
        if takes_id:
            # Its caller's ID would be that of another user.
            task = inner
            break
    raise StateError(f"the task {task.name} has no {name}; pass a string, an integer or a UUID as argument or header")


def _candidates(name: str, recorded: list[Call]) -> Iterator[tuple[Any, str | None, bool]]:
    """Each running task, innermost first, with its ID and whether it takes one.

    Celery records no call for `task.run()`, for the body of an awaited task, or when a task calls itself. Those show
    only as frames.
    """
    bodies = _bodies(recorded[0].task.app)
    frames = [frame for frame in _frames() if frame.f_code in bodies]
    pending = [(_code(call.task), call) for call in recorded]
    for index, frame in enumerate(frames):
        code = frame.f_code
        if sum(outer.f_code is code for outer in frames[index:]) > sum(call_code is code for call_code, _ in pending):
            arguments = _arguments(frame)
            yield bodies[code], find_id(name, None, (), arguments, None), name in arguments
            continue
        while True:
            other, call = pending.pop()
            yield _of_call(name, call)
            if other is code:
                break
    for _, call in reversed(pending):
        yield _of_call(name, call)


def _of_call(name: str, call: Call) -> tuple[Any, str | None, bool]:
    """Returns a recorded call's task, its ID, and whether it takes an ID."""
    task, request = call
    # Older versions of Celery keep custom headers only as attributes.
    headers = {name: (request.headers or {}).get(name) or getattr(request, name, None)}
    id = find_id(name, task, request.args, request.kwargs, headers)
    return task, id, id is not None or name in (request.kwargs or {}) or name in inspect.signature(task.run).parameters


def _frames() -> Iterator[FrameType]:
    frame: FrameType | None = sys._getframe()
    while frame:
        yield frame
        frame = frame.f_back


def _arguments(frame: FrameType) -> Mapping[str, Any]:
    names, _, keywords, values = inspect.getargvalues(frame)
    others = values.get(keywords or "")
    return {**(others if isinstance(others, dict) else {}), **{name: values.get(name) for name in names}}


def _code(task: Any) -> CodeType | None:
    return getattr(inspect.unwrap(task.run), "__code__", None)


def _bodies(app: Any) -> dict[CodeType, Any]:
    """The app's tasks by the code of their functions."""
    count, bodies = vars(app).get("_chard_bodies", (-1, {}))
    if count != len(app.tasks):
        bodies = {code: task for task in list(app.tasks.values()) if (code := _code(task))}
        app._chard_bodies = len(app.tasks), bodies
    return bodies  # type: ignore[no-any-return]
