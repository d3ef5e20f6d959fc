"""Compares a value with what comes back from its JSON. `==` overlooks classes, and fields that opt out of it."""

import dataclasses
from collections.abc import Mapping
from datetime import date, time
from decimal import Decimal
from enum import Enum
from typing import Any

from .stored_types import is_model, name_of

#: A value may come back as another class of its group, because the declared type chooses among them.
_GROUPS = ({list, tuple}, {set, frozenset})


def first_change(given: Any, restored: Any) -> str | None:
    """Describes the first difference without quoting a value or a key, or returns None if there is none."""
    kind = type(given)
    other = type(restored)
    if other in (str, int, float) and isinstance(given, str | int | float):
        return None if given == restored or (given != given and restored != restored) else "it has another value"
    if other is dict and isinstance(given, Mapping):
        return _mapping_change(given, restored)
    if isinstance(given, date | time) and isinstance(restored, date | time):
        return None if given.isoformat() == restored.isoformat() else "it has another value"
    if _origin(kind) is not _origin(other) and {kind, other} not in _GROUPS:
        return f"{name_of(kind)} becomes {name_of(other)}"
    if isinstance(given, list | tuple):
        if len(given) != len(restored):
            return "it has another length"
        changes = enumerate(map(first_change, given, restored))
        return next((f"item {index}: {change}" for index, change in changes if change), None)
    if is_model(kind) or dataclasses.is_dataclass(kind):
        return _record_change(given, restored)
    if isinstance(given, Decimal) and given.is_nan():
        return None if restored.is_nan() else "it has another value"
    # Without `__eq__`, it is a type that the app has registered with kombu, or that a model creates itself.
    is_opaque = not any("__eq__" in vars(base) for base in kind.__mro__[:-1]) and not isinstance(given, Enum)
    return None if is_opaque or given == restored else "it has another value"


def _mapping_change(given: Mapping[Any, Any], restored: dict[Any, Any]) -> str | None:
    if len(given) != len(restored):
        return "it has other keys"

    for (key, value), (new_key, new_value) in zip(given.items(), restored.items(), strict=True):
        # A model may reorder the keys.
        if first_change(key, new_key) and (key not in restored or first_change(value, restored[key])):
            return "it has other keys or values"
        if change := first_change(value, restored.get(key, new_value)):
            return f"a value: {change}"
    return None


def _record_change(given: Any, restored: Any) -> str | None:
    before = _attributes(given)
    after = _attributes(restored)
    for name, value in before.items():
        if name not in after:
            return f"{name}: it is not a field, so it is lost"
        if change := first_change(value, after[name]):
            return f"{name}: {change}"
    return None


def _origin(kind: type) -> object:
    """Returns the generic model that a class was made from, or else the class itself.

    Pydantic makes a class for `Page[int]`, which `Page(items=[1])` comes back as.
    """
    return getattr(kind, "__pydantic_generic_metadata__", {}).get("origin") or kind


def _attributes(record: Any) -> dict[str, Any]:
    kind = type(record)
    # Not the values of cached properties, which are computed again.
    attributes = {
        name: value
        for name, value in getattr(record, "__dict__", {}).items()
        if not name.startswith("__") and not any(hasattr(vars(base).get(name), "__get__") for base in kind.__mro__)
    }
    if is_model(kind):
        return attributes | (record.model_extra or {}) | (record.__pydantic_private__ or {})
    return attributes | {field.name: getattr(record, field.name) for field in dataclasses.fields(record)}
