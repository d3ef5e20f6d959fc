"""Finds the tasks that return an awaitable, before any of them has run.

A synchronous wrapper may pass its coroutine on, or run it with `asyncio.run`, as apps do under Celery. Only its source
shows which. If that is unclear, the task stays an ordinary one, and an awaitable that it returns is still awaited.
"""

import ast
import contextlib
import functools
import inspect
from collections.abc import Callable, Iterator
from types import CellType, CodeType, FunctionType, MethodType
from typing import Any

from celery import Task

from .._common.definitions import definition_of

_MAX_WRAPPERS = 16
_FUNCTIONS = ast.FunctionDef, ast.AsyncFunctionDef, ast.Lambda


def is_async(task: Any) -> bool:
    """Whether Chard's worker runs the task beside others, without one of its slots."""
    if (choice := option(task)) is not None:
        return choice
    # A custom `__call__` may hold a lock or a transaction of its thread around the coroutine.
    if has_own_call(task):
        return _holds(_passes_coroutine, type(task).__call__)
    return _holds(_passes_coroutine, getattr(task, body_attribute(task)))


def may_return_awaitable(task: Any) -> bool:
    return bool(option(task)) or has_async_call(task) or _holds(_refers_to_async, getattr(task, body_attribute(task)))


def has_async_body(task: Any) -> bool:
    return _holds(lambda run: inspect.iscoroutinefunction(inspect.unwrap(run)), task.run)


def has_own_call(task: Any) -> bool:
    return type(task).__call__ is not Task.__call__


def has_async_call(task: Any) -> bool:
    return inspect.iscoroutinefunction(inspect.unwrap(type(task).__call__))


def call_returns_body(task: Any) -> bool:
    """Whether each custom `__call__` always returns the result of `run` as it is. A helper method might await it."""
    calls = [vars(base)["__call__"] for base in type(task).__mro__ if base is not Task and "__call__" in vars(base)]

    def is_inner(node: ast.AST) -> bool:
        return isinstance(node, ast.Attribute) and (node.attr == "__call__" or ast.unparse(node) == "self.run")

    def is_plain(call: Any) -> bool:
        return not hasattr(call, "__wrapped__") and _only_returns(call.__code__, is_inner, is_always=True)

    return all(_holds(is_plain, call) for call in calls)


def option(task: Any) -> bool | None:
    """Returns the task's option `chard={"async": …}`, or None if it is not set."""
    options = getattr(task, "chard", None)
    choice = options.get("async") if isinstance(options, dict) else None
    return None if choice is None else bool(choice)


def body_attribute(task: Any) -> str:
    """Returns the name of the attribute that holds the task's own function.

    With `autoretry_for`, `run` wraps `_orig_run` and must see its exceptions.
    """
    return "_orig_run" if hasattr(task, "_orig_run") else "run"


def pydantic_cell(function: Any) -> CellType | None:
    """Where Celery's wrapper for `pydantic=True` keeps the app's function. It must see the result, to dump a model."""
    for _ in range(_MAX_WRAPPERS):
        if type(function := getattr(function, "__func__", function)) is not FunctionType:
            break
        if function.__globals__.get("__name__") == "celery.app.base" and (cell := _cells(function).get("task_fun")):
            return cell
        function = getattr(function, "__wrapped__", None)
    return None


def _holds(test: Callable[[Any], bool], function: Any) -> bool:
    """Returns the result of `test`, or False if it raises an exception."""
    try:
        return test(function)
    except Exception:
        # `run` may be any callable, such as a proxy that needs a context.
        return False


def _is_coroutine_function(function: Any) -> bool:
    """Like `inspect.iscoroutinefunction`, but safe for any object.

    Reads no attribute of an unknown object, which may be lazy.
    """
    if type(function) in (FunctionType, MethodType, functools.partial):
        return inspect.iscoroutinefunction(function)
    return inspect.iscoroutinefunction(inspect.getattr_static(type(function), "__call__", None))


def _refers_to_async(function: Any, outer: tuple[Any, ...] = ()) -> bool:
    """Returns whether the function is a coroutine function, or refers to one.

    Follows wrappers, but not the functions that they name, because that would reach the whole app.
    """
    if _is_coroutine_function(function) or (not outer and inspect.iscoroutinefunction(inspect.unwrap(function))):
        return True
    if type(function := _underlying_function(function)) is not FunctionType or function in outer:
        return False
    return any(map(_is_coroutine_function, _referenced_globals(function).values())) or any(
        _refers_to_async(value, (*outer, function)) for value in _closure_values(function).values()
    )


def _passes_coroutine(function: Any, outer: tuple[Any, ...] = ()) -> bool:
    """Returns whether the function is a coroutine function, or a wrapper that only returns the coroutine of one."""
    if _is_coroutine_function(function) or (not outer and inspect.iscoroutinefunction(function)):
        return True
    if type(function := _underlying_function(function)) is not FunctionType or function in outer:
        return False
    outer = (*outer, function)
    if function.__globals__.get("__name__") == "celery.app.base" and (cell := pydantic_cell(function)):
        return _passes_coroutine(cell.cell_contents, outer)
    if str(function.__globals__.get("__name__")).startswith("chard_worker."):
        return _passes_coroutine(vars(function).get("__wrapped__"), outer)
    names = {name for name, value in _referenced_globals(function).items() if _is_coroutine_function(value)}
    names |= {name for name, value in _closure_values(function).items() if _passes_coroutine(value, outer)}
    return bool(names) and _only_returns(function.__code__, lambda node: getattr(node, "id", None) in names)


def _only_returns(code: CodeType, is_inner: Callable[[ast.AST], bool], is_always: bool = False) -> bool:
    """Whether the function calls the inner one, and does nothing with the result but return it."""
    if (definition := definition_of(code, code.co_filename)) is None:
        return False
    nodes = [node for statement in definition.body for node in ast.walk(statement)]
    own = list(_own_nodes(definition.body))
    returned = [node.value for node in own if isinstance(node, ast.Return)]
    for node in own:
        if isinstance(node, ast.Assign) and len(node.targets) == 1 and isinstance(name := node.targets[0], ast.Name):
            reads = [
                other for other in nodes if isinstance(other, ast.Name) and other.id == name.id and other is not name
            ]
            if reads and all(read in returned for read in reads):
                returned = [*(value for value in returned if value not in reads), node.value]

    passed = [node.func for node in returned if isinstance(node, ast.Call) and is_inner(node.func)]
    if is_always and len(passed) < sum(not isinstance(node, ast.Constant | None) for node in returned):
        return False
    # Such as `function.__name__` in a log line.
    described = [node.value for node in nodes if isinstance(node, ast.Attribute) and node.attr != "__call__"]
    return bool(passed) and all(node in passed or node in described for node in nodes if is_inner(node))


def _own_nodes(nodes: Any) -> Iterator[ast.AST]:
    """Yields the nodes and their descendants, without those of nested functions."""
    for node in nodes:
        if not isinstance(node, _FUNCTIONS):
            yield node
            yield from _own_nodes(ast.iter_child_nodes(node))


def _underlying_function(function: Any) -> Any:
    while type(function) in (MethodType, functools.partial):
        function = function.__func__ if type(function) is MethodType else function.func
    return function


def _cells(function: FunctionType) -> dict[str, CellType]:
    return dict(zip(function.__code__.co_freevars, function.__closure__ or (), strict=True))


def _closure_values(function: FunctionType) -> dict[str, Any]:
    values = {}
    for name, cell in _cells(function).items():
        with contextlib.suppress(ValueError):  # The variable has no value.
            values[name] = cell.cell_contents
    return values


def _referenced_globals(function: FunctionType) -> dict[str, Any]:
    return {name: function.__globals__[name] for name in function.__code__.co_names if name in function.__globals__}
