"""The context variables that the app has set at startup. Other threads and greenlets start without them."""

import contextvars
import sys
from typing import Any

_MISSING = object()
#: Each variable with its value, and whether a task may change that value in place.
_variables: list[tuple[contextvars.ContextVar[Any], Any, bool]] = []


def capture(**_: object) -> None:
    """Records the current context variables. Call it on the main thread, after the app's startup code."""
    decimal_context = getattr(sys.modules.get("decimal"), "Context", None)
    _variables[:] = [
        (variable, value, type(value) is decimal_context or (variable.name == "asgiref.local" and type(value) is dict))
        for variable, value in contextvars.copy_context().items()
    ]


def apply() -> None:
    """Sets the recorded variables that the current context lacks."""
    for variable, value, is_mutable in _variables:
        if variable.get(_MISSING) is _MISSING:
            variable.set(value.copy() if is_mutable else value)
