"""Finds the declared types whose values JSON would change, before any value exists."""

import dataclasses
import functools
import itertools
import typing
from collections import abc
from collections.abc import Callable, Iterator
from datetime import date, datetime, time, timedelta
from decimal import Decimal
from enum import Enum
from types import UnionType
from typing import Any, Union
from uuid import UUID

COLLECTIONS: dict[object, type] = {list: list, abc.Sequence: list, set: set, abc.Set: set, frozenset: frozenset}

#: Dict keys and other programs' values have these types as strings.
PARSERS: dict[type, Callable[[str], object]] = {
    UUID: UUID,
    Decimal: Decimal,
    datetime: lambda text: datetime.fromisoformat(text.replace("Z", "+00:00")),
    date: date.fromisoformat,
    time: time.fromisoformat,
}


def name_of(kind: object) -> str:
    return kind.__name__ if isinstance(kind, type) and not typing.get_args(kind) else str(kind)


def is_model(kind: object) -> bool:
    return isinstance(kind, type) and hasattr(kind, "model_validate_json")


def is_named_tuple(kind: object) -> bool:
    return hasattr(kind, "_fields") and tuple in getattr(kind, "__mro__", ())


def is_record(kind: object) -> bool:
    """Whether it is a dataclass, a named tuple or a typed dict."""
    return dataclasses.is_dataclass(kind) or is_named_tuple(kind) or _is_typed_dict(kind)


def check_union(members: tuple[Any, ...]) -> None:
    """Raises `TypeError` if the JSON cannot say which member a value was."""
    for first, second in itertools.permutations(map(_bare, members), 2):
        if _is_mistaken_for(first, second):
            raise TypeError(
                f"cannot tell {name_of(first)} from {name_of(second)} in JSON; use only one of them, or classes that "
                'differ in a field, such as `kind: Literal["paid"] = "paid"`'
            )


def check_model(model: type) -> None:
    """Raises `TypeError` if the model contains a secret or an ambiguous union. Pydantic would not notice either."""
    for kind in _reachable(model, []):
        origin = typing.get_origin(kind) or kind
        if origin in (Union, UnionType):
            check_union(typing.get_args(kind))
        elif hasattr(origin, "get_secret_value"):
            raise TypeError(
                f"cannot restore {name_of(model)} from JSON, because Pydantic masks its {name_of(kind)}; store a "
                "reference to the secret, or use `str` and turn on encryption"
            )


@functools.lru_cache(256)
def reads_its_aliases(model: Any) -> bool:
    """Whether the model accepts the keys that it writes. Otherwise it is stored with the names of its fields."""
    return all(
        (field.serialization_alias or name) == (field.validation_alias or name)
        for kind in _reachable(model, [])
        if is_model(kind)
        for name, field in kind.model_fields.items()
    )


def _is_typed_dict(kind: object) -> bool:
    # `typing.is_typeddict` overlooks those of typing_extensions.
    return hasattr(kind, "__required_keys__")


def _is_mistaken_for(kind: Any, other: Any) -> bool:
    """Returns whether the JSON of a value of type `kind` could be restored as `other`."""
    origin = typing.get_origin(kind) or kind
    other_origin = typing.get_origin(other) or other
    if kind == other or origin is other_origin is typing.Literal:
        return False
    if isinstance(kind, type) and issubclass(kind, Enum) and any(type(case.value) is other for case in kind):
        return True
    return (origin is tuple and other_origin in (list, abc.Sequence)) or _form(kind, ()) == _form(other, ())


def _bare(kind: Any) -> Any:
    """Returns the type without `Annotated` and `NewType`."""
    if typing.get_origin(kind) is typing.Annotated:
        return _bare(typing.get_args(kind)[0])
    return _bare(kind.__supertype__) if isinstance(kind, typing.NewType) else kind


def _fields(kind: Any) -> dict[str, Any] | None:
    """The types of a record's fields, or None for any other type."""
    if is_model(kind):
        return {name: field.annotation for name, field in kind.model_fields.items()}
    if not is_record(kind):
        return None
    try:
        hints = typing.get_type_hints(kind, localns={name_of(kind): kind})
    except (NameError, TypeError):
        return None
    return {name: hint for name, hint in hints.items() if typing.get_origin(hint) is not typing.ClassVar}


def _reachable(kind: Any, seen: list[Any]) -> Iterator[Any]:
    """Yields the type, and the types of its arguments and fields at any depth."""
    if (kind := _bare(kind)) not in seen and typing.get_origin(kind) is not typing.Literal:
        seen.append(kind)
        yield kind
        for part in (*typing.get_args(kind), *(_fields(typing.get_origin(kind) or kind) or {}).values()):
            yield from _reachable(part, seen)


def _form(kind: Any, outer: tuple[Any, ...]) -> object:
    """Returns a description of the type that is equal for types whose values have the same JSON."""
    kind = _bare(kind)
    origin = typing.get_origin(kind) or kind
    parts = typing.get_args(kind)
    if kind in outer:
        return outer.index(kind)
    if origin is typing.Literal or (isinstance(kind, type) and issubclass(kind, Enum)):
        return {repr(choice.value if isinstance(choice, Enum) else choice) for choice in parts or kind}

    forms = [_form(part, outer) for part in parts if part is not ...]
    if origin in COLLECTIONS or (origin is tuple and (not parts or parts[-1] is ...)):
        return list, forms
    if (fields := _fields(origin)) is not None:
        named = {name: _form(hint, (*outer, kind)) for name, hint in fields.items()}
        return (tuple, [*named.values(), *forms]) if is_named_tuple(origin) else (named, forms)
    if parts:
        return origin, forms
    return float if kind is timedelta else kind
