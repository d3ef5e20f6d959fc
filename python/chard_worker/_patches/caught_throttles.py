"""Makes `Throttled` end a task even if a general handler, such as `except Exception`, has caught it.

Each `Throttled` that a task creates is recorded. One that has a traceback was raised, and that traceback begins at the
function which caught it. A handler that names `Throttled` has dealt with it, so the task then goes on as usual.
"""

import ast
import functools
from collections.abc import Callable, Iterator
from types import FrameType
from typing import Any

from celery import Task
from celery.app import trace
from celery.exceptions import Retry

from .._common.definitions import definition_of
from .._common.job import current_job
from .._common.throttled import Throttled, created
from .tracer import variables


def install() -> None:
    """Watches all tracers that are built from now on.

    Tracers that exist already need `watch`.
    """
    original = trace.build_tracer

    @functools.wraps(original)
    def build_tracer(*args: Any, **options: Any) -> Any:
        tracer = original(*args, **options)
        watch(tracer)
        return tracer

    trace.build_tracer = build_tracer
    # Each sends a message at once, so the task would run twice.
    Task.retry = _unless_throttled(Task.retry)
    Task.replace = _unless_throttled(_after_confirms(Task.replace))


def watch(tracer: Any) -> None:
    """Wraps what the tracer calls. That includes a custom `__call__`, and leaves the task itself unchanged."""
    cell = variables(tracer).get("fun")
    if cell is not None and getattr(cell.cell_contents, "__globals__", None) is not globals():
        cell.cell_contents = _watched(cell.cell_contents)


def _watched(body: Callable[..., Any]) -> Callable[..., Any]:
    """Wraps a task's body, so that it raises a caught `Throttled` in place of its result or its error.

    The wrapper also waits for the confirms of the tasks that the body has sent. A second one would slow every task.
    """

    def run(*args: Any, **kwargs: Any) -> Any:
        token = created.set([])
        try:
            result = body(*args, **kwargs)
        except Exception as error:
            if (job := current_job.get()) and job.sends:
                job.sends.wait(job)
            # A retry has been sent already, or is itself a `Throttled`.
            if not isinstance(error, Retry) and (throttled := _unhandled_throttle()):
                raise throttled from None
            # The task's traceback stays as it is under Celery.
            BaseException.with_traceback(error, error.__traceback__ and error.__traceback__.tb_next)
            raise
        else:
            if throttled := _unhandled_throttle():
                raise throttled
            if (job := current_job.get()) and job.sends:
                job.sends.confirm(job)
            return result
        finally:
            created.reset(token)

    return run


def _unless_throttled(method: Callable[..., Any]) -> Callable[..., Any]:
    """Wraps `retry` or `replace`, so that a caught `Throttled` takes its place."""

    @functools.wraps(method)
    def call(*args: Any, **options: Any) -> Any:
        if not (throttled := _unhandled_throttle()):
            return method(*args, **options)
        if options.get("throw", True):
            raise throttled
        return throttled

    return call


def _after_confirms(replace: Callable[..., Any]) -> Callable[..., Any]:
    """Wraps `replace`, so that a task which has lost a message fails, as it would when it returns."""

    @functools.wraps(replace)
    def call(*args: Any, **options: Any) -> Any:
        if (job := current_job.get()) and job.sends:
            job.sends.confirm(job)
        return replace(*args, **options)

    return call


def _unhandled_throttle() -> Throttled | None:
    """Returns the `Throttled` with the longest delay that the running task has raised and not handled by name."""
    if not (errors := created.get()):
        return None
    raised = [error for error in errors if error.__traceback__ and not _is_handled_by_name(error)]
    return max(raised, key=lambda error: error.seconds, default=None)


def _is_handled_by_name(error: Throttled) -> bool:
    """Returns whether the code that caught the exception names its class."""
    traceback = error.__traceback__
    if traceback is None:
        return False
    frame = traceback.tb_frame
    definition = definition_of(frame.f_code, frame.f_code.co_filename)
    for handler in _handlers_around(traceback.tb_lineno, definition) if definition else ():
        called = [node.func for node in ast.walk(handler) if isinstance(node, ast.Call)]
        if any(_refers_to_class(error, node, frame) for node in ast.walk(handler) if node not in called):
            return True
    return False


def _handlers_around(line: int, definition: ast.AST) -> Iterator[ast.AST]:
    """The `except` clauses that do not end by raising it again, and context managers such as `suppress`."""
    for node in ast.walk(definition):
        if not isinstance(node, ast.Try | ast.With):
            continue
        if not node.body[0].lineno <= line <= (node.body[-1].end_lineno or 0):
            continue
        if isinstance(node, ast.With):
            yield from node.items
            continue
        for clause in node.handlers:
            if not isinstance(last := clause.body[-1], ast.Raise) or last.exc:
                yield clause


def _refers_to_class(error: Throttled, node: ast.AST, frame: FrameType) -> bool:
    """Whether the node is the error's class, or a global alias or tuple that has it."""
    if isinstance(node, ast.Attribute):
        name = node.attr
    elif isinstance(node, ast.Name):
        name = node.id
    else:
        name = ""

    value = frame.f_globals.get(name)
    values = value if type(value) is tuple else (value,)
    classes = [base for base in type(error).__mro__ if issubclass(base, Throttled)]
    return any(base.__name__ == name or any(base is other for other in values) for base in classes)
