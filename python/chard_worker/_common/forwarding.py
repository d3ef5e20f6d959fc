"""Reads from a wrapper's source how it passes its arguments on. `parameters.py` uses it."""

import ast
import functools
from types import CodeType
from typing import NamedTuple

from .definitions import definition_of


class Forwarding(NamedTuple):
    #: How many arguments a wrapper puts before its `*args`. None if the source does not show the call.
    leading: int | None
    #: Whether it is seen to pass on exactly the `*args` and `**kwargs` that it gets.
    is_exact: bool
    #: The keyword arguments that it may set.
    keywords: frozenset[str]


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
    own = {one.arg for one in (*declared.posonlyargs, *declared.args)}
    if any(_binds_arguments(call, own) for call in indirect) or any(
        _is_moved(one.value, args, nodes, set())
        for call in direct + indirect
        for one in call.args
        if isinstance(one, ast.Starred)
    ):
        return None
    counts = {count for call in direct if (count := _leading(call)) is not None}
    if len(counts) > 1:
        return None
    is_exact = (
        0 < len(direct) == len(uses)
        and all(_passes_only(call, args, kwargs) for call in direct)
        and sum(_is(node, kwargs) for node in nodes) == (len(direct) if kwargs else 0)
        and not _values(args, nodes)
    )
    keywords = {one.arg for call in direct + indirect for one in call.keywords if one.arg}
    return Forwarding(counts.pop() if counts else None, is_exact, frozenset(keywords | _keys_set(kwargs, nodes)))


def _uses(nodes: list[ast.AST], targets: frozenset[str], code: CodeType) -> set[ast.AST]:
    attributes = [node for node in nodes if isinstance(node, ast.Attribute)]
    if targets == TASK:
        task = code.co_varnames[0]
        return {one for one in attributes if one.attr == "__call__" or one.attr == "run" and _is(one.value, task)}
    described = {one.value for one in attributes if one.attr in ("__name__", "__qualname__", "__module__")}
    named = (one for one in nodes if isinstance(one, ast.Name | ast.Attribute))
    return {one for one in named if ast.unparse(one) in targets and one not in described}


def _leading(call: ast.Call) -> int | None:
    count = next((index for index, one in enumerate(call.args) if isinstance(one, ast.Starred)), None)
    method = call.func
    # Unlike `super().__call__(…)`, `Task.__call__(self, …)` passes the task too.
    is_unbound = (
        isinstance(method, ast.Attribute) and method.attr == "__call__" and not isinstance(method.value, ast.Call)
    )
    return None if count is None else count - is_unbound


def _passes_only(call: ast.Call, args: str, kwargs: str) -> bool:
    last = call.args[-1] if call.args else None
    keywords = [one.arg is None and _is(one.value, kwargs) for one in call.keywords]
    return isinstance(last, ast.Starred) and _is(last.value, args) and keywords == [True] * bool(kwargs)


def _binds_arguments(call: ast.Call, own: set[str]) -> bool:
    """Whether it is `partial(function, something)`. Another function's arguments may be meant for itself."""
    is_partial = ast.unparse(call.func).rpartition(".")[2] == "partial"
    return is_partial and any(not isinstance(one, ast.Starred) and ast.unparse(one) not in own for one in call.args[1:])


def _is_moved(node: ast.AST, args: str, nodes: list[ast.AST], seen: set[str]) -> bool:
    """Whether the expression is seen to have the arguments at other positions."""

    def has_args(part: ast.AST) -> bool:
        return any(isinstance(one, ast.Name) and one.id in {args, *seen} for one in ast.walk(part))

    match node:
        case ast.Name(id=name) if name not in seen:
            methods = {one.attr for one in nodes if isinstance(one, ast.Attribute) and _is(one.value, name)}
            moves = (_is_moved(one, args, nodes, seen | {name}) for one in _values(name, nodes))
            return bool(methods & {"insert", "pop"}) or any(moves)
        case ast.Tuple(elts=[first, *others]) | ast.List(elts=[first, *others]):
            if isinstance(first, ast.Starred) and has_args(first):
                return _is_moved(first.value, args, nodes, seen)
            return not has_args(first) and any(isinstance(one, ast.Starred) and has_args(one) for one in others)
        case ast.BinOp(left=left, right=right):
            return _is_moved(left, args, nodes, seen) if has_args(left) else has_args(right)
        case ast.Subscript(slice=ast.Slice(lower=ast.expr())) | ast.Starred():
            return has_args(node)
        case ast.Call(func=ast.Name(id="list" | "tuple"), args=[inner]):
            return _is_moved(inner, args, nodes, seen)
        case ast.IfExp(body=one, orelse=other):
            return _is_moved(one, args, nodes, seen) or _is_moved(other, args, nodes, seen)
    return False


def _values(name: str, nodes: list[ast.AST]) -> list[ast.AST]:
    """What is assigned to a variable. `first, *name = value` gives `*value`."""
    values: list[ast.AST] = []
    for node in nodes:
        if not isinstance(node, ast.Assign | ast.AnnAssign) or node.value is None:
            continue
        for target in node.targets if isinstance(node, ast.Assign) else [node.target]:
            parts = target.elts if isinstance(target, ast.Tuple | ast.List) else [target]
            given = node.value.elts if parts != [target] and isinstance(node.value, ast.Tuple) else []
            for index, part in enumerate(parts):
                if _is(part, name):
                    values.append(given[index] if len(given) == len(parts) else node.value)
                elif index and isinstance(part, ast.Starred) and _is(part.value, name):
                    values.append(ast.Starred(node.value))
    return values


def _keys_set(kwargs: str, nodes: list[ast.AST]) -> set[str]:
    keys: list[ast.AST | None] = []
    for node in nodes:
        match node:
            case ast.Subscript(value=mapping, slice=key, ctx=ast.Store()) if _is(mapping, kwargs):
                keys.append(key)
            case ast.Call(func=ast.Attribute(value=mapping, attr="setdefault" | "update")) if _is(mapping, kwargs):
                keys += [*node.args[:1], *(ast.Constant(one.arg) for one in node.keywords)]
            case ast.Dict() if any(_is(one, kwargs) for one in node.values):
                keys += node.keys
    return {key.value for key in keys if isinstance(key, ast.Constant) and isinstance(key.value, str)}


def _is(node: ast.AST, name: str) -> bool:
    return isinstance(node, ast.Name) and node.id == name
