"""Keeps the current task and its request in context variables.

Celery keeps them for each thread, so coroutines on one loop would see each other's. This is also faster.
"""

from collections.abc import Callable
from contextvars import ContextVar
from typing import Any

from celery import Task, _state
from celery.utils.threads import _LocalStack


def install(app: Any) -> Callable[[], None]:
    """Converts Celery's stacks to context variables.

    Call it before the tracers are built. Returns a function that undoes it.
    """
    changed = []
    functions = (_state.push_current_task, _state.pop_current_task)
    for stack in (_state._task_stack, *(task.request_stack for task in (Task, *app.tasks.values()))):
        # Convert the stack in place, because Celery's modules have imported the object itself.
        if type(stack) is _LocalStack:
            stack.__class__ = _ContextStack
            stack._items = ContextVar("celery_stack", default=())
            changed.append(stack)

    _state.push_current_task = _state._task_stack.push
    _state.pop_current_task = _state._task_stack.pop

    def undo() -> None:
        for stack in changed:
            stack.__class__ = _LocalStack
        _state.push_current_task, _state.pop_current_task = functions

    return undo


class _ContextStack:
    """Has the interface of Celery's `LocalStack`. What an eager task has pushed before `install` stays in that one."""

    _items: ContextVar[tuple[Any, ...]]

    def push(self, item: Any) -> None:
        self._items.set((*self._items.get(), item))

    def pop(self) -> Any:
        items = self._items.get()
        self._items.set(items[:-1])
        return items[-1] if items else _LocalStack.pop(self)

    @property
    def stack(self) -> tuple[Any, ...]:
        return self._items.get()

    @property
    def top(self) -> Any:
        items = self._items.get()
        return items[-1] if items else _LocalStack.top.fget(self)

    def __len__(self) -> int:
        return len(self._items.get())
