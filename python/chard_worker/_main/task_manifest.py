"""Describes one task to the worker. `Sources/Core/ChardSettings/Python/PythonTask.swift` reads it."""

import math
from inspect import Parameter
from typing import Any

from .._child.celery_request import has_own_request
from .._common.parameters import of_task as task_parameters
from .parameter_types import type_of


def describe(task: Any, options: dict[str, Any], is_async: bool) -> dict[str, Any]:
    parameters = task_parameters(task)
    return {
        "options": options,
        "parameters": [one.name for one in parameters if one.kind <= one.POSITIONAL_OR_KEYWORD],
        "variadic": any(one.kind == one.VAR_POSITIONAL for one in parameters),
        "other_arguments": any(one.kind > one.POSITIONAL_OR_KEYWORD for one in parameters),
        "defaults": {one.name: one.default for one in parameters if _is_scalar(one.default)},
        "signature": {**_signature(parameters), "throws": _expected_errors(task)},
        "async": is_async,
        "events": bool(task.send_events),
        "own_request": has_own_request(task),
    }


def _signature(parameters: list[Parameter]) -> dict[str, Any]:
    """The worker adds these fields to its reply to `registered(describe=True)`."""
    named = [one for one in parameters if one.kind not in (one.VAR_POSITIONAL, one.VAR_KEYWORD)]
    return {
        "keyword_only": [one.name for one in named if one.kind == one.KEYWORD_ONLY],
        "other_arguments": any(one.kind == one.VAR_KEYWORD for one in parameters),
        "optional": [one.name for one in named if one.default is not one.empty],
        "types": {one.name: kind for one in named if (kind := type_of(one))},
    }


def _expected_errors(task: Any) -> list[str]:
    """The names of the classes in `throws` and of their subclasses, because events report only an exception's own."""
    throws = task.throws if isinstance(task.throws, (tuple, list)) else (task.throws,)
    classes = [one for one in throws if isinstance(one, type)]
    for one in classes:
        subclasses: list[type] = type.__subclasses__(one)
        classes.extend(set(subclasses).difference(classes))
    return sorted({one.__name__ for one in classes})


def _is_scalar(value: Any) -> bool:
    return value is None or type(value) in (bool, int, str) or type(value) is float and math.isfinite(value)
