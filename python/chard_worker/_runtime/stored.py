"""Converts typed values to JSON, and restores them from a declared type.

The JSON never names a class, so Swift and older releases read it, and reading it imports nothing.
"""

import contextlib
import dataclasses
import typing
from typing import Any

from kombu.utils import json as kombu_json

from .stored_changes import first_change
from .stored_encoding import dumps, to_plain
from .stored_hints import Plain, Shaped
from .stored_restorers import Mismatch, Restore, unchanged
from .stored_schema import Restorers
from .stored_types import is_model, is_named_tuple, name_of

__all__ = [
    "Changed",
    "Mismatch",
    "Plain",
    "Restore",
    "Shaped",
    "check",
    "dumps",
    "restorer",
    "to_plain",
    "tuple_restorer",
    "type_of",
]


class Changed(TypeError):
    """A value would come back from its JSON as another one, so that JSON must not be stored."""


def restorer(kind: object, what: str) -> Restore:
    """Returns a function that converts decoded JSON to `kind`, or raises `Mismatch`.

    Raises `TypeError` at once if no value of this type can be restored. `what` names the value in errors.
    """
    convert = unchanged if kind is None else Restorers().of(kind)

    def restore(value: Any) -> Any:
        try:
            return convert(value)
        except Mismatch as error:
            raise Mismatch(f"{what} does not fit {name_of(kind)}: {error}") from None

    return restore


def tuple_restorer(kind: Any) -> Restore:
    """Returns a lenient restorer for a named tuple that was not declared as the type.

    A value that does not fit the tuple's annotations stays as it was stored.
    """
    hints: dict[str, Any] = {}
    with contextlib.suppress(NameError, TypeError):
        hints = typing.get_type_hints(kind, localns={kind.__name__: kind})

    def field(name: str, value: Any) -> Any:
        with contextlib.suppress(TypeError):
            return Restorers().of(hints.get(name, Any))(value)
        return value

    def restore(value: Any) -> Any:
        with contextlib.suppress(TypeError, ValueError):
            if len(value) <= len(kind._fields):
                return kind(*map(field, kind._fields, value))
        return value

    return restore


def check(value: object, text: str, restore: Restore, what: str) -> None:
    """Raises `Mismatch` or `Changed` unless `restore` makes the same value of its JSON."""
    if change := first_change(value, restore(kombu_json.loads(text))):
        raise Changed(f"{what} would come back changed from JSON ({change}); change its type or the declared one")


def type_of(example: object) -> type | None:
    """The example's type, if JSON loses it and no further declaration is needed to restore it."""
    kind = type(example)
    declares_fields = dataclasses.is_dataclass(kind) or is_model(kind) or is_named_tuple(kind)
    return kind if kind is tuple or (declares_fields and not hasattr(kind, "__json__")) else None
