"""Reads simple annotations for the monitor's send form. They may be strings or lazy, and are never evaluated."""

import ast
import types
import typing
from inspect import Parameter
from typing import Any

_SIMPLE = (int, float, str, bool, list, dict)
_NAMES = {kind.__name__: kind.__name__ for kind in _SIMPLE} | {"List": "list", "Dict": "dict"}
_NONE = "None"
_OTHER = "other"


def type_of(parameter: Parameter) -> str | None:
    """A name such as `int` or `list | None`. Returns None for any annotation that is not as simple."""
    try:
        kinds = _of_object(parameter.annotation)
    except (SyntaxError, ValueError, RecursionError, MemoryError):
        # A string may contain anything.
        return None
    names = kinds - {_NONE}
    if len(names) != 1 or _OTHER in names:
        return None
    return names.pop() + (" | None" if _NONE in kinds or parameter.default is None else "")


def _of_object(annotation: Any) -> set[str]:
    """Returns the names of the types in an annotation, one for each member of a union."""
    # `isinstance` and `==` would make a lazy proxy load its object.
    if type(annotation) is str:
        return _of_source(ast.parse(annotation.strip(), mode="eval").body)
    if type(annotation) is typing.ForwardRef:
        return _of_object(annotation.__forward_arg__)
    if annotation is None or annotation is types.NoneType:
        return {_NONE}
    if type(annotation).__module__ in ("types", "typing", "typing_extensions"):
        origin = typing.get_origin(annotation)
        arguments = typing.get_args(annotation)
        if origin is typing.Union or origin is types.UnionType:
            return {kind for member in arguments for kind in _of_object(member)}
        if origin is typing.Annotated:
            return _of_object(arguments[0])
        annotation = origin
    return {next((kind.__name__ for kind in _SIMPLE if annotation is kind), _OTHER)}


def _of_source(node: ast.expr) -> set[str]:
    """Like `_of_object`, for the syntax tree of an annotation that is a string."""
    if isinstance(node, ast.Constant):
        return _of_object(node.value)
    if isinstance(node, ast.BinOp) and isinstance(node.op, ast.BitOr):
        return _of_source(node.left) | _of_source(node.right)
    if not isinstance(node, ast.Subscript):
        return {_NAMES.get(_name(node), _OTHER)}
    name = _name(node.value)
    arguments = node.slice.elts if isinstance(node.slice, ast.Tuple) else [node.slice]
    if name not in ("Annotated", "Optional", "Union"):
        return {_NAMES.get(name, _OTHER)}
    kinds = {kind for member in arguments[: 1 if name == "Annotated" else None] for kind in _of_source(member)}
    return kinds | {_NONE} if name == "Optional" else kinds


def _name(node: ast.expr) -> str:
    if isinstance(node, ast.Attribute) and _name(node.value) in ("typing", "typing_extensions", "t", "builtins"):
        return node.attr
    return node.id if isinstance(node, ast.Name) else ""
