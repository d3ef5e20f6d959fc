"""Finds the parameter that each argument of a message reaches.

`inspect.signature` looks through decorators, although a decorator may add or remove arguments. Here a wrapper is
looked through only if its source shows how it passes them on. Otherwise the positions are unknown.
"""

import ast
import functools
import inspect
import sys
from collections.abc import Callable
from inspect import Parameter
from types import CodeType, FunctionType, MethodType
from typing import Any, NamedTuple

from celery import Task

_UNKNOWN = [Parameter("args", Parameter.VAR_POSITIONAL), Parameter("kwargs", Parameter.VAR_KEYWORD)]
#: Their wrappers pass all arguments on.
_TRUSTED = ("celery.", "chard_worker.")


class _Forwarding(NamedTuple):
    #: How many arguments a wrapper puts before its `*args`.
    leading: int
    #: Whether it passes on exactly the keyword arguments that it gets.
    keeps_keywords: bool


def of_task(task: Any) -> list[Parameter]:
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
    return [one for one in parameters if one.kind <= one.POSITIONAL_OR_KEYWORD]


def _of_callable(function: Any) -> list[Parameter]:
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
        return _UNKNOWN
    if _is_trusted(function):
        return _of_callable(wrapped)
    code, cells = function.__code__, function.__closure__
    own = _declared(FunctionType(code, {}, None, function.__defaults__, cells))
    names = frozenset(
        name for name, cell in zip(code.co_freevars, cells or (), strict=True) if cell.cell_contents is wrapped
    )
    forwarding = _forwarding(code, names) if names else None
    return _joined(own, forwarding, _of_callable(wrapped)) if forwarding else own


def _behind_call(call: Any, inner: list[Parameter]) -> list[Parameter]:
    """A task class's own `__call__` must leave the positions as they are."""
    own = _of_callable(call)
    forwarding = _forwarding(inspect.unwrap(call).__code__, None)
    if len(positional(own)) != 1 or not forwarding or forwarding.leading:
        return _UNKNOWN
    return _joined(own[1:], forwarding, inner)


def _joined(own: list[Parameter], forwarding: _Forwarding, inner: list[Parameter]) -> list[Parameter]:
    passed = inner[min(forwarding.leading, len(positional(inner))) :]
    if not forwarding.keeps_keywords:
        # The wrapper may supply an omitted argument, or take a keyword of its own.
        passed = [one.replace(default=one.empty) for one in passed if one.kind != one.VAR_KEYWORD] + _UNKNOWN[1:]
    parameters = [*positional(own), *passed, *(one for one in own if one.kind == one.KEYWORD_ONLY)]
    return parameters if len({one.name for one in parameters}) == len(parameters) else own


def _is_trusted(function: FunctionType) -> bool:
    return str(function.__globals__.get("__name__")).startswith(_TRUSTED)


def _declared(function: Callable[..., Any]) -> list[Parameter]:
    if sys.version_info < (3, 14):
        signature = inspect.signature(function, follow_wrapped=False)
    else:
        import annotationlib

        # An annotation may name something that is imported only for type checkers.
        signature = inspect.signature(function, follow_wrapped=False, annotation_format=annotationlib.Format.STRING)
    return list(signature.parameters.values())


@functools.cache
def _forwarding(code: CodeType, targets: frozenset[str] | None) -> _Forwarding | None:
    """How a wrapper calls the function in the variables `targets`, or for None, the task's `run` or `__call__`.

    Returns None unless every use of that function is a call that ends with the wrapper's unchanged `*args`.
    """
    definition = _definition(code)
    if definition is None or definition.args.vararg is None:
        return None
    args, kwargs = definition.args.vararg.arg, definition.args.kwarg.arg if definition.args.kwarg else None
    nodes = [node for statement in definition.body for node in ast.walk(statement)]
    if any(_binds(node, args) for node in nodes):
        return None
    attributes = [node for node in nodes if isinstance(node, ast.Attribute)]
    uses: set[ast.AST]
    if targets is None:
        task = code.co_varnames[0]
        uses = {one for one in attributes if one.attr == "__call__" or one.attr == "run" and _is(one.value, task)}
    else:
        described = {one.value for one in attributes if one.attr in ("__name__", "__qualname__", "__module__")}
        uses = {one for one in nodes if isinstance(one, ast.Name) and one.id in targets and one not in described}
    calls = [node for node in nodes if isinstance(node, ast.Call) and node.func in uses]
    counts = {_leading(call, args) for call in calls}
    if len(calls) != len(uses) or len(counts) != 1 or (leading := counts.pop()) is None:
        return None
    passes_only_kwargs = all(
        len(call.keywords) == 1 and call.keywords[0].arg is None and _is(call.keywords[0].value, kwargs)
        for call in calls
    )
    return _Forwarding(leading, passes_only_kwargs and sum(_is(node, kwargs) for node in nodes) == len(calls))


def _definition(code: CodeType) -> ast.FunctionDef | ast.AsyncFunctionDef | None:
    try:
        source = inspect.getsource(code)
        # `dedent` fails on a string that has a line without indentation.
        tree = ast.parse(f"if True:\n{source}" if source[:1].isspace() else source)
    except (OSError, SyntaxError):
        return None
    first = tree.body[0].body[0] if isinstance(tree.body[0], ast.If) else tree.body[0]
    return first if isinstance(first, ast.FunctionDef | ast.AsyncFunctionDef) and first.name == code.co_name else None


def _leading(call: ast.Call, args: str) -> int | None:
    starred = [one for one in call.args if isinstance(one, ast.Starred)]
    if len(starred) != 1 or starred[0] is not call.args[-1] or not _is(starred[0].value, args):
        return None
    method = call.func
    # Unlike `super().__call__(…)`, `Task.__call__(self, …)` passes the task too.
    is_unbound = (
        isinstance(method, ast.Attribute) and method.attr == "__call__" and not isinstance(method.value, ast.Call)
    )
    return len(call.args) - 1 - is_unbound


def _is(node: ast.AST, name: str | None) -> bool:
    return isinstance(node, ast.Name) and node.id == name


def _binds(node: ast.AST, name: str) -> bool:
    if isinstance(node, ast.Name):
        return node.id == name and not isinstance(node.ctx, ast.Load)
    return isinstance(node, ast.arg) and node.arg == name
