"""A Celery task or signature as the keys of a step, checked against the task's parameters."""

import inspect
from typing import Any

from celery import Task
from celery.canvas import Signature
from celery.exceptions import NotRegistered

from .._common.parameters import of_task

_OPTIONS = ("queue", "priority")


def keys(call: object, *, is_undo: bool = False, is_external: bool = False) -> dict[str, Any]:
    """Returns the keys `task`, `args`, `kwargs`, `queue` and `priority` for a call, where they are needed."""
    signature: Any = call.s() if isinstance(call, Task) else call
    if not isinstance(signature, Signature):
        raise TypeError(f"a step needs a task or its signature, such as `charge.s(7)`, not {call!r}")
    if signature.subtask_type:
        raise TypeError(f"a step runs one task, not a {signature.subtask_type}; join steps with after= or each=")

    name = signature.task
    args = list(signature.args)
    kwargs = dict(signature.kwargs)
    if unknown := sorted(set(signature.options) - set(_OPTIONS)):
        raise TypeError(f"{name}: a step cannot have the option {unknown[0]}; only queue and priority can be set")

    try:
        task = signature.type
    except NotRegistered:
        if not is_external:
            raise LookupError(f"the app has no task {name}; if another app runs it, pass external=True") from None
        task = None

    gets_result = is_undo and not (args or kwargs or signature.immutable)
    if task is not None:
        try:
            inspect.Signature(of_task(task)).bind(*([None] if gets_result else args), **kwargs)
        except TypeError as error:
            hint = "; undo gets the step's result unless you give it arguments or use .si()" if gets_result else ""
            raise TypeError(f"{name}: {error}{hint}") from None

    step_keys: dict[str, Any] = {"task": name}
    if args or (is_undo and not (gets_result or kwargs)):
        step_keys["args"] = args
    if kwargs:
        step_keys["kwargs"] = kwargs

    for option in _OPTIONS:
        if (value := signature.options.get(option, getattr(task, option, None))) is not None:
            # A queue may be kombu's `Queue`.
            step_keys[option] = getattr(value, "name", value) if not isinstance(value, str | int) else value
    return step_keys
