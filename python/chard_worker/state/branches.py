"""Tells from a task's source whether a write is made instead of another one, or after it.

A redelivered task may find the document that it has created, and update it. After "create, or else update", that update
must be skipped. After "create if missing, then update", it must be applied. Both programs make the same calls.
"""

import ast
import inspect
import sys
from collections.abc import Iterable, Iterator
from contextvars import ContextVar
from itertools import pairwise
from types import CodeType, FrameType
from typing import Any

from celery import current_task

from .._common.definitions import Definition, definition_of
from .._storage.access import Operation

Stack = list[tuple[CodeType, int]]

_callers: ContextVar[Stack | None] = ContextVar("chard_write_callers", default=None)
_EXITS = (ast.Return, ast.Continue, ast.Break, ast.Raise)
_LOOPS = (ast.For, ast.AsyncFor, ast.While)
_FUNCTIONS = (ast.FunctionDef, ast.AsyncFunctionDef, ast.Lambda)


def remember_callers() -> None:
    """Saves the app's stack in the context, for a call that moves to another thread."""
    _callers.set(_stack())


def is_instead(operation: Operation, other: Operation) -> bool | None:
    """Whether the running call of `operation` is in another branch than a call of `other`. None if it is unclear."""
    for depth, (code, line) in enumerate(_callers.get() or _stack()):
        definition = definition_of(code, code.co_filename)
        if definition is None:
            return None
        current_calls = [
            call for call in _calls(definition.body) if call.lineno <= line <= (call.end_lineno or call.lineno)
        ]
        writes = [call for call in current_calls if _is_write(call, operation)] if depth == 0 else []
        path = _path(definition, (writes or current_calls)[0]) if current_calls else []
        if not path:
            return None
        # A dict, a file or a model has methods of the same names.
        document = _receiver(writes[0]) if writes else None
        other_writes = {
            call for call in _calls(definition.body) if _is_write(call, other) and _receiver(call) == document
        }
        alternative_calls = set(_calls(_other_branches(path)))
        if other_writes & alternative_calls:
            return other_writes <= alternative_calls or None
        if other_writes:
            return None if any(_depends_on(definition, path[-1], call) for call in other_writes) else False
        if alternative_calls:
            # One of these calls may make the other write.
            return None
    return False


def _stack() -> Stack:
    """The app's frames, from the innermost one to the task's function."""
    body = getattr(inspect.unwrap(current_task.run), "__code__", None) if current_task else None
    stack: Stack = []
    frame: FrameType | None = sys._getframe()
    while frame:
        if not str(frame.f_globals.get("__name__")).startswith("chard_worker."):
            stack.append((frame.f_code, frame.f_lineno))
        frame = None if frame.f_code is body else frame.f_back
    return stack


def _calls(nodes: Iterable[ast.AST]) -> list[ast.Call]:
    return [node for node in _own_nodes(nodes) if isinstance(node, ast.Call)]


def _own_nodes(nodes: Iterable[ast.AST]) -> Iterator[ast.AST]:
    """Yields the nodes and their descendants.

    Without nested functions, which may be called from anywhere.
    """
    for node in nodes:
        if not isinstance(node, _FUNCTIONS):
            yield node
            yield from _own_nodes(ast.iter_child_nodes(node))


def _is_write(call: ast.Call, operation: Operation) -> bool:
    is_named = any(keyword.arg == "step" for keyword in call.keywords)
    return isinstance(call.func, ast.Attribute) and call.func.attr in (operation, f"{operation}_async") and not is_named


def _receiver(call: ast.Call) -> str:
    return ast.unparse(call.func).rpartition(".")[0]


def _path(node: ast.AST, target: ast.AST) -> list[ast.AST]:
    """The nodes from `node` down to `target`, or none."""
    if node is target:
        return [node]
    return next(([node, *rest] for child in ast.iter_child_nodes(node) if (rest := _path(child, target))), [])


def _other_branches(path: list[ast.AST]) -> Iterator[ast.AST]:
    """The code that can run instead of the last node of `path`."""
    exit: ast.stmt | None = None
    for parent, child in reversed(list(pairwise(path))):
        if isinstance(parent, ast.If) and child is not parent.test:
            yield from parent.orelse if child in parent.body else parent.body
        elif isinstance(parent, ast.IfExp) and child is not parent.test:
            yield parent.orelse if child is parent.body else parent.body
        elif isinstance(parent, ast.Match) and child is not parent.subject:
            yield from (case for case in parent.cases if case is not child)
        elif isinstance(parent, ast.Try) and child in parent.body:
            yield from parent.handlers
        elif isinstance(parent, ast.Try) and child in parent.handlers:
            yield from parent.body
        for block in _blocks(parent):
            if child in block:
                index = block.index(child)
                for statement in block[:index]:
                    yield from _leaving_branches(statement, _EXITS)
                if exit:
                    yield from block[index + 1 :]
                elif isinstance(block[-1], _EXITS):
                    exit = block[-1]
        if isinstance(parent, _LOOPS) and isinstance(exit, ast.Continue | ast.Break):
            exit = None


def _leaving_branches(node: ast.AST, exits: tuple[type[ast.stmt], ...]) -> Iterator[ast.AST]:
    """The branches of a statement that never reach the next one."""
    if isinstance(node, _FUNCTIONS):
        return
    exits = (ast.Return, ast.Raise) if isinstance(node, _LOOPS) else exits
    for block in _blocks(node):
        if isinstance(block[-1], exits):
            # Making an exception is no write.
            yield from block[:-1] if isinstance(block[-1], ast.Raise) else block
        else:
            for statement in block:
                yield from _leaving_branches(statement, exits)


def _depends_on(definition: Definition, write: ast.AST, rival: ast.AST) -> bool:
    """Whether a separate `if` decides about `write` by a variable that the branch of `rival` tests or sets."""
    around = [node for node in _path(definition, rival) if isinstance(node, ast.If) and not _path(node, write)]
    names = {name for node in around for name in _names(node.test, ast.Load) | _names(node, ast.Store)}
    deciding = [
        node
        for node in _own_nodes(definition.body)
        if isinstance(node, ast.If) and not _path(node, rival)
        if _path(node, write) or any(isinstance(block[-1], ast.Return | ast.Continue) for block in _blocks(node))
    ]
    return any(names & _names(node.test, ast.Load) for node in deciding)


def _names(node: ast.AST, use: type[ast.expr_context]) -> set[str]:
    return {child.id for child in ast.walk(node) if isinstance(child, ast.Name) and isinstance(child.ctx, use)}


def _blocks(node: ast.AST) -> list[list[Any]]:
    fields = (getattr(node, name, None) for name in ("body", "orelse", "handlers", "finalbody", "cases"))
    return [block for block in fields if isinstance(block, list) and block]
