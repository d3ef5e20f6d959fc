"""Reads from a wrapper's source how it passes its arguments on. `parameters.py` uses it."""

import ast
import functools
from types import CodeType
from typing import NamedTuple

from .definitions import definition_of


class Forwarding(NamedTuple):
    """What a wrapper's source shows about its call of the wrapped function."""

    #: How many arguments a wrapper puts before its `*args`. None if the source does not show the call.
    leading: int | None
    #: Whether it is seen to pass on exactly the `*args` and `**kwargs` that it gets.
    is_exact: bool
    #: The keyword arguments that it may set.
    keywords: frozenset[str]


#: The result for a wrapper whose source is unavailable.
UNSEEN = Forwarding(None, False, frozenset())
#: As `targets`, it stands for a task's `run` and `__call__`.
TASK = frozenset({"run", "__call__", "."})


def forwarding_of(code: CodeType, targets: frozenset[str], args: str = "", kwargs: str = "") -> Forwarding | None:
    """How a wrapper calls the function that the expressions `targets` refer to.

    Returns None if it is seen to move arguments by an unknown number of positions. `args` and `kwargs` name the
    variables with the arguments, if those are not the wrapper's `*args` and `**kwargs`.
    """
    return _forwarding(code, code.co_filename, targets, args, kwargs)


@functools.cache
def _forwarding(code: CodeType, file: str, targets: frozenset[str], args: str, kwargs: str) -> Forwarding | None:
    """Implements `forwarding_of`. `file` is part of the cache key, because equal code may be in several files."""
    if (definition := definition_of(code, file)) is None:
        return UNSEEN
    declared = definition.args
    args = args or (declared.vararg.arg if declared.vararg else "")
    kwargs = kwargs or (declared.kwarg.arg if declared.kwarg else "")
    nodes = [node for statement in definition.body for node in ast.walk(statement)]
    uses = _uses(nodes, targets, code)
    calls = [node for node in nodes if isinstance(node, ast.Call)]
    direct = [call for call in calls if call.func in uses]
    # Such as `retrying(function, *args, **kwargs)`.
    indirect = [call for call in calls if uses.intersection(call.args)]
    own_parameters = {parameter.arg for parameter in (*declared.posonlyargs, *declared.args)}
    if any(_binds_arguments(call, own_parameters) for call in indirect):
        return None

    starred = [argument for call in direct + indirect for argument in call.args if isinstance(argument, ast.Starred)]
    if any(_is_moved(argument.value, args, nodes, set()) for argument in starred):
        return None

    counts = {count for call in direct if (count := _leading_count(call)) is not None}
    if len(counts) > 1:
        return None

    is_exact = (
        0 < len(direct) == len(uses)
        and all(_passes_only(call, args, kwargs) for call in direct)
        and sum(_is_variable(node, kwargs) for node in nodes) == (len(direct) if kwargs else 0)
        and not _assigned_values(args, nodes)
    )
    keywords = {keyword.arg for call in direct + indirect for keyword in call.keywords if keyword.arg}
    return Forwarding(counts.pop() if counts else None, is_exact, frozenset(keywords | _keys_set(kwargs, nodes)))


def _uses(nodes: list[ast.AST], targets: frozenset[str], code: CodeType) -> set[ast.AST]:
    """Returns the expressions that refer to the wrapped function, other than to read its name."""
    attributes = [node for node in nodes if isinstance(node, ast.Attribute)]
    if targets == TASK:
        task = code.co_varnames[0]
        return {
            node
            for node in attributes
            if node.attr == "__call__" or (node.attr == "run" and _is_variable(node.value, task))
        }
    described = {node.value for node in attributes if node.attr in ("__name__", "__qualname__", "__module__")}
    named = (node for node in nodes if isinstance(node, ast.Name | ast.Attribute))
    return {node for node in named if ast.unparse(node) in targets and node not in described}


def _leading_count(call: ast.Call) -> int | None:
    """Returns how many arguments come before the call's `*args`, or None if it has no `*args`."""
    count = next((index for index, argument in enumerate(call.args) if isinstance(argument, ast.Starred)), None)
    method = call.func
    # Unlike `super().__call__(…)`, `Task.__call__(self, …)` passes the task too.
    is_unbound = (
        isinstance(method, ast.Attribute) and method.attr == "__call__" and not isinstance(method.value, ast.Call)
    )
    return None if count is None else count - is_unbound


def _passes_only(call: ast.Call, args: str, kwargs: str) -> bool:
    """Returns whether the call ends with the wrapper's `*args` and `**kwargs`, and has no other keywords."""
    last = call.args[-1] if call.args else None
    keywords = [keyword.arg is None and _is_variable(keyword.value, kwargs) for keyword in call.keywords]
    return isinstance(last, ast.Starred) and _is_variable(last.value, args) and keywords == [True] * bool(kwargs)


def _binds_arguments(call: ast.Call, own: set[str]) -> bool:
    """Whether it is `partial(function, something)`. Another function's arguments may be meant for itself."""
    is_partial = ast.unparse(call.func).rpartition(".")[2] == "partial"
    return is_partial and any(
        not isinstance(argument, ast.Starred) and ast.unparse(argument) not in own for argument in call.args[1:]
    )


def _is_moved(node: ast.AST, args: str, nodes: list[ast.AST], seen: set[str]) -> bool:
    """Whether the expression is seen to have the arguments at other positions."""

    def has_args(part: ast.AST) -> bool:
        return any(isinstance(child, ast.Name) and child.id in {args, *seen} for child in ast.walk(part))

    match node:
        case ast.Name(id=name) if name not in seen:
            methods = {use.attr for use in nodes if isinstance(use, ast.Attribute) and _is_variable(use.value, name)}
            moves = (_is_moved(value, args, nodes, seen | {name}) for value in _assigned_values(name, nodes))
            return bool(methods & {"insert", "pop"}) or any(moves)
        case ast.Tuple(elts=[first, *others]) | ast.List(elts=[first, *others]):
            if isinstance(first, ast.Starred) and has_args(first):
                return _is_moved(first.value, args, nodes, seen)
            return not has_args(first) and any(isinstance(item, ast.Starred) and has_args(item) for item in others)
        case ast.BinOp(left=left, right=right):
            return _is_moved(left, args, nodes, seen) if has_args(left) else has_args(right)
        case ast.Subscript(slice=ast.Slice(lower=ast.expr())) | ast.Starred():
            return has_args(node)
        case ast.Call(func=ast.Name(id="list" | "tuple"), args=[inner]):
            return _is_moved(inner, args, nodes, seen)
        case ast.IfExp(body=if_true, orelse=if_false):
            return _is_moved(if_true, args, nodes, seen) or _is_moved(if_false, args, nodes, seen)
    return False


def _assigned_values(name: str, nodes: list[ast.AST]) -> list[ast.AST]:
    """What is assigned to a variable. `first, *name = value` gives `*value`."""
    values: list[ast.AST] = []
    for node in nodes:
        if not isinstance(node, ast.Assign | ast.AnnAssign) or node.value is None:
            continue
        for target in node.targets if isinstance(node, ast.Assign) else [node.target]:
            parts = target.elts if isinstance(target, ast.Tuple | ast.List) else [target]
            given = node.value.elts if parts != [target] and isinstance(node.value, ast.Tuple) else []
            for index, part in enumerate(parts):
                if _is_variable(part, name):
                    values.append(given[index] if len(given) == len(parts) else node.value)
                elif index and isinstance(part, ast.Starred) and _is_variable(part.value, name):
                    values.append(ast.Starred(node.value))
    return values


def _keys_set(kwargs: str, nodes: list[ast.AST]) -> set[str]:
    """Returns the constant keys that the wrapper may add to its keyword arguments."""
    keys: list[ast.AST | None] = []
    for node in nodes:
        match node:
            case ast.Subscript(value=mapping, slice=key, ctx=ast.Store()) if _is_variable(mapping, kwargs):
                keys.append(key)
            case ast.Call(func=ast.Attribute(value=mapping, attr="setdefault" | "update")) if _is_variable(
                mapping, kwargs
            ):
                keys += [*node.args[:1], *(ast.Constant(keyword.arg) for keyword in node.keywords)]
            case ast.Dict() if any(_is_variable(value, kwargs) for value in node.values):
                keys += node.keys
    return {key.value for key in keys if isinstance(key, ast.Constant) and isinstance(key.value, str)}


def _is_variable(node: ast.AST, name: str) -> bool:
    return isinstance(node, ast.Name) and node.id == name
