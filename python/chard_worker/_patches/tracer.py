"""Finds the function in Celery's tracer that runs a task and stores its outcome.

Up to Celery 5.7.0 that is the tracer itself, `trace_task`. Later versions call it `_trace_task`, and may wrap it in a
new `trace_task`.
"""

import inspect
from types import CellType
from typing import Any

#: The names that this function's frame can have.
BODY_NAMES = ("_trace_task", "trace_task")


def variables(tracer: Any) -> dict[str, CellType]:
    """Returns the variables that this function shares with `build_tracer`, by name."""
    function = inspect.unwrap(tracer)
    if not inspect.isfunction(function):
        return {}
    cells = dict(zip(function.__code__.co_freevars, function.__closure__ or (), strict=True))
    return variables(cells["_trace_task"].cell_contents) if "_trace_task" in cells else cells
