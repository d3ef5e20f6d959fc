"""Describes one task to the worker. `Sources/Core/ChardSettings/Python/PythonTask.swift` reads it."""

import math
from inspect import Parameter
from typing import Any

from .._child.celery_request import has_own_request
from .._common.parameters import of_task as task_parameters
from .parameter_types import type_of


def describe(task: Any, options: dict[str, Any], is_async: bool) -> dict[str, Any]:
    """Returns the task's entry in the manifest."""
    parameters = task_parameters(task)
    return {
        "options": options,
        "parameters": [parameter.name for parameter in parameters if parameter.kind <= parameter.POSITIONAL_OR_KEYWORD],
        "variadic": any(parameter.kind == parameter.VAR_POSITIONAL for parameter in parameters),
        "other_arguments": any(parameter.kind > parameter.POSITIONAL_OR_KEYWORD for parameter in parameters),
        "defaults": {parameter.name: parameter.default for parameter in parameters if _is_scalar(parameter.default)},
        "signature": {**_signature(parameters), "throws": _expected_errors(task)},
        "async": is_async,
        "events": bool(task.send_events),
        "own_request": has_own_request(task),
    }


def _signature(parameters: list[Parameter]) -> dict[str, Any]:
    """The worker adds these fields to its reply to `registered(describe=True)`."""
    named = [
        parameter for parameter in parameters if parameter.kind not in (parameter.VAR_POSITIONAL, parameter.VAR_KEYWORD)
    ]
    return {
        "keyword_only": [parameter.name for parameter in named if parameter.kind == parameter.KEYWORD_ONLY],
        "other_arguments": any(parameter.kind == parameter.VAR_KEYWORD for parameter in parameters),
        "optional": [parameter.name for parameter in named if parameter.default is not parameter.empty],
        "types": {parameter.name: kind for parameter in named if (kind := type_of(parameter))},
    }


def _expected_errors(task: Any) -> list[str]:
    """The names of the classes in `throws` and of their subclasses, because events report only an exception's own."""
    throws = task.throws if isinstance(task.throws, (tuple, list)) else (task.throws,)
    classes = [item for item in throws if isinstance(item, type)]
    for error_class in classes:
        subclasses: list[type] = type.__subclasses__(error_class)
        classes.extend(set(subclasses).difference(classes))
    return sorted({error_class.__name__ for error_class in classes})


def _is_scalar(value: Any) -> bool:
    return value is None or type(value) in (bool, int, str) or (type(value) is float and math.isfinite(value))
