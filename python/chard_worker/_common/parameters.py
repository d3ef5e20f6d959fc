"""Finds the parameter that each argument of a message reaches.

A decorator is trusted to pass its arguments on, unless its source shows that it adds or removes some. If the source
does not also show how many, the positions are unknown.
"""

import contextlib
import inspect
import sys
from collections.abc import Callable
from inspect import Parameter
from types import FunctionType, MethodType
from typing import Any

from celery import Task

from .forwarding import TASK, UNSEEN, Forwarding, forwarding_of

_UNKNOWN = [Parameter("args", Parameter.VAR_POSITIONAL), Parameter("kwargs", Parameter.VAR_KEYWORD)]
#: Their wrappers pass all arguments on.
_TRUSTED = ("celery.", "chard_worker.")


def of_task(task: Any) -> list[Parameter]:
    """Returns the parameters that a message's arguments are bound to, after all decorators.

    A default of `...` stands for a value that a decorator may supply.
    """
    try:
        parameters = _of_callable(getattr(task, "_orig_run", task.run))
        for base in task.__class__.__mro__:
            if base is not Task and "__call__" in vars(base):
                parameters = _behind_call(vars(base)["__call__"], parameters)
        return parameters
    except Exception:
        # `run` may be any callable.
        return _UNKNOWN


def positional(parameters: list[Parameter]) -> list[Parameter]:
    return [parameter for parameter in parameters if parameter.kind <= parameter.POSITIONAL_OR_KEYWORD]


def _of_callable(function: Any) -> list[Parameter]:
    """Returns the parameters of a callable, following its chain of `__wrapped__`."""
    if type(function) is MethodType:
        parameters = _of_callable(function.__func__)
        return parameters[1:] if positional(parameters) else parameters

    wrapped = getattr(function, "__wrapped__", None)
    if wrapped is None:
        return _declared(function)

    # `functools.wraps` copies this attribute, so only a new one describes the wrapper.
    signature = getattr(function, "__signature__", None)
    if signature is not None and signature is not getattr(wrapped, "__signature__", None):
        return list(signature.parameters.values())
    if type(function) is not FunctionType:
        return _merge_wrapper([], _forwarding_of_object(function, wrapped), _of_callable(wrapped))
    if str(function.__globals__.get("__name__")).startswith(_TRUSTED):
        return _of_callable(wrapped)

    code = function.__code__
    cells = function.__closure__
    bare = FunctionType(code, {}, None, function.__defaults__, cells)
    bare.__kwdefaults__ = function.__kwdefaults__
    own = _declared(bare)
    if not code.co_flags & inspect.CO_VARARGS:
        return own

    names = set()
    for name, cell in zip(code.co_freevars, cells or (), strict=True):
        with contextlib.suppress(ValueError):  # The variable has no value.
            if cell.cell_contents is wrapped:
                names.add(name)
    return _merge_wrapper(own, forwarding_of(code, frozenset(names)), _of_callable(wrapped))


def _forwarding_of_object(wrapper: Any, wrapped: Any) -> Forwarding | None:
    """Reads how a wrapper that is an object, such as one of wrapt's, passes its arguments on."""
    if code := getattr(getattr(wrapper, "_self_wrapper", None), "__code__", None):
        # wrapt calls it with the function, the instance, `args` and `kwargs`.
        names = code.co_varnames[: code.co_argcount][-4:]
        return forwarding_of(code, frozenset(names[:1]), *names[2:]) if len(names) == 4 else UNSEEN
    code = getattr(type(wrapper).__call__, "__code__", None)
    if code is None or code.co_argcount != 1:
        return UNSEEN
    attributes = [name for name, value in getattr(wrapper, "__dict__", {}).items() if value is wrapped]
    return forwarding_of(code, frozenset(f"{code.co_varnames[0]}.{name}" for name in attributes))


def _behind_call(call: Any, inner: list[Parameter]) -> list[Parameter]:
    """Applies a task class's own `__call__` to the parameters. They are unknown if it moves any position."""
    own = _of_callable(call)
    forwarding = forwarding_of(inspect.unwrap(call).__code__, TASK)
    if len(positional(own)) != 1 or not forwarding or forwarding.leading:
        return _UNKNOWN
    return _merge_wrapper(own[1:], forwarding, inner)


def _merge_wrapper(own: list[Parameter], forwarding: Forwarding | None, inner: list[Parameter]) -> list[Parameter]:
    """Combines a wrapper's own parameters with those of the inner function that it passes on."""
    if forwarding is None:
        return own or _UNKNOWN
    leading = len(positional(own)) if forwarding.leading is None else forwarding.leading
    passed = inner[min(leading, len(positional(inner))) :]
    if not forwarding.is_exact:
        passed = _make_optional(passed, forwarding.keywords)
    parameters = [
        *positional(own),
        *passed,
        *(parameter for parameter in own if parameter.kind == parameter.KEYWORD_ONLY),
    ]
    is_distinct = len({parameter.name for parameter in parameters}) == len(parameters)
    if not is_distinct:
        return own or _UNKNOWN
    return sorted(parameters, key=lambda parameter: parameter.kind)


def _make_optional(parameters: list[Parameter], supplied: frozenset[str]) -> list[Parameter]:
    """Gives the parameters defaults, and adds `**kwargs`.

    The wrapper may supply an omitted argument, or take a keyword of its own.
    """
    loosened = [
        parameter.replace(default=...)
        if parameter.kind != parameter.VAR_POSITIONAL
        and (parameter.default is parameter.empty or parameter.name in supplied)
        else parameter
        for parameter in parameters
        if parameter.kind != parameter.VAR_KEYWORD
    ]
    name = "kwargs"
    while any(parameter.name == name for parameter in loosened):
        name += "_"
    return [*loosened, Parameter(name, Parameter.VAR_KEYWORD)]


def _declared(function: Callable[..., Any]) -> list[Parameter]:
    if sys.version_info < (3, 14):
        signature = inspect.signature(function, follow_wrapped=False)
    else:
        import annotationlib

        # An annotation may name something that is imported only for type checkers.
        signature = inspect.signature(function, follow_wrapped=False, annotation_format=annotationlib.Format.STRING)
    return list(signature.parameters.values())
