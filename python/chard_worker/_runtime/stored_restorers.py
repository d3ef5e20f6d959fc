"""Makes restorers for each kind of type. A restorer converts decoded JSON to its type, or raises `Mismatch`."""

import contextlib
import dataclasses
import inspect
import json
from collections.abc import Callable
from enum import Enum
from typing import Any

from kombu.utils import json as kombu_json

from .stored_changes import first_change
from .stored_encoding import dumps
from .stored_types import check_model, name_of, reads_its_aliases

Restore = Callable[[Any], Any]


class Mismatch(TypeError):
    """A stored value does not fit its declared type. The message never quotes the value, which may be secret."""


def unchanged(value: Any) -> Any:
    return value


def expect(value: Any, kind: type) -> Any:
    """Returns the value if it has exactly this type."""
    if type(value) is not kind:
        raise Mismatch(f"expected {name_of(kind)}, found {name_of(type(value))}")
    return value


def for_scalar(kind: type, build: Restore) -> Restore:
    def restore(value: Any) -> Any:
        try:
            return value if type(value) is kind else build(value)
        except (TypeError, ValueError, ArithmeticError):
            raise Mismatch(f"expected {name_of(kind)}, found {name_of(type(value))}") from None

    return restore


def for_literal(kind: object, choices: tuple[Any, ...]) -> Restore:
    def restore(value: Any) -> Any:
        for choice in choices:
            plain = choice.value if isinstance(choice, Enum) else choice
            # The types are compared too, because True equals 1.
            if type(plain) is type(value) and plain == value:
                return choice
        raise Mismatch(f"expected {kind}")

    return restore


def for_union(kind: object, members: list[Restore]) -> Restore:
    """If several members fit, the restorer picks one that loses nothing."""

    def restore(value: Any) -> Any:
        fitting = []
        for member in members:
            with contextlib.suppress(Mismatch):
                fitting.append(member(value))

        if not fitting:
            raise Mismatch(f"expected {kind}, found {name_of(type(value))}")
        if any(candidate is value for candidate in fitting):
            return value
        if not any(first_change(candidate, fitting[0]) for candidate in fitting[1:]):
            return fitting[0]

        # A class with fewer fields fits too, so only one that loses nothing can be chosen.
        for candidate in fitting:
            if kombu_json.loads(dumps(candidate)) == value:
                return candidate
        raise Mismatch(f"several members of {kind} fit, and none exactly")

    return restore


def for_collection(kind: type, item: Restore) -> Restore:
    return lambda value: kind(
        _restore_at(f"item {index}", item, element) for index, element in enumerate(expect(value, list))
    )


def for_tuple(items: list[Restore]) -> Restore:
    def restore(value: Any) -> Any:
        if len(expect(value, list)) != len(items):
            raise Mismatch(f"expected {len(items)} items, found {len(value)}")
        return tuple(_restore_at(f"item {index}", item, value[index]) for index, item in enumerate(items))

    return restore


def for_dict(key: Restore, item: Restore) -> Restore:
    def restore_key(text: str) -> Any:
        with contextlib.suppress(Mismatch):
            return key(text)
        # JSON has turned a key such as 1 or True into a string.
        try:
            return key(json.loads(text))
        except ValueError:
            # It is not JSON, so this raises the first mismatch again.
            return key(text)

    return lambda value: {
        _restore_at("a key", restore_key, text): _restore_at("a value", item, element)
        for text, element in expect(value, dict).items()
    }


def for_dataclass(kind: Any, fields: dict[str, Restore]) -> Restore:
    def restore(value: Any) -> Any:
        if type(value) is kind:
            return value
        values = _restore_fields(fields, expect(value, dict))
        try:
            return _make_dataclass(kind, values)
        except (TypeError, ValueError) as error:
            raise _construction_mismatch(fields, values, error) from None

    return restore


def for_named_tuple(kind: Any, fields: dict[str, Restore]) -> Restore:
    def restore(value: Any) -> Any:
        if len(expect(value, list)) > len(fields):
            raise Mismatch(f"expected {len(fields)} items, found {len(value)}")
        values = _restore_fields(fields, dict(zip(fields, value, strict=False)))
        try:
            return kind(**values)
        except (TypeError, ValueError) as error:
            raise _construction_mismatch(fields, values, error) from None

    return restore


def for_typed_dict(kind: Any, fields: dict[str, Restore]) -> Restore:
    """The restorer keeps keys that the type does not declare."""
    # `__required_keys__` overlooks `NotRequired` in an annotation that is a string.
    declared = getattr(kind, "__required_keys__", ())
    required = {name for name in declared if "NotRequired[" not in str(kind.__annotations__[name])}

    def restore(value: Any) -> Any:
        if type(value) is kind:
            return value
        values = _restore_fields(fields, expect(value, dict))
        if missing := sorted(required - values.keys()):
            raise Mismatch(f"{missing[0]} is missing")
        return value | values

    return restore


def for_model(kind: Any) -> Restore:
    """Returns the restorer of a Pydantic model."""
    check_model(kind)
    options = {} if reads_its_aliases(kind) else {"by_alias": False, "by_name": True}
    if options and "by_name" not in inspect.signature(kind.model_validate_json).parameters:
        raise TypeError(f"cannot restore {name_of(kind)}, which reads other aliases than it writes; use Pydantic 2.11+")

    def restore(value: Any) -> Any:
        if type(value) is kind:
            return value
        try:
            return kind.model_validate_json(json.dumps(value, default=str), **options)
        except ValueError as error:
            raise Mismatch(_describe_validation_error(error)) from None

    return restore


def _describe_validation_error(error: ValueError) -> str:
    """Names the first invalid field and the kind of error. Pydantic's own message would quote the value."""
    if not hasattr(error, "errors"):
        return "invalid"
    first = error.errors()[0]
    return f"{first['loc'][0]}: {first['type']}" if first["loc"] else str(first["type"])


def _restore_at(location: str, restore: Restore, value: Any) -> Any:
    """Restores a part of a value, and adds its location to the message of a `Mismatch`."""
    try:
        return restore(value)
    except Mismatch as error:
        raise Mismatch(f"{location}: {error}") from None


def _restore_fields(fields: dict[str, Restore], given: dict[str, Any]) -> dict[str, Any]:
    return {name: _restore_at(name, restore, given[name]) for name, restore in fields.items() if name in given}


def _construction_mismatch(fields: dict[str, Restore], values: dict[str, Any], error: Exception) -> Mismatch:
    missing = [name for name in fields if name not in values]
    return Mismatch(f"{', '.join(missing)} missing" if missing else type(error).__name__)


def _make_dataclass(kind: Any, values: dict[str, Any]) -> Any:
    """Creates a dataclass from the values of its fields.

    As `pickle` does, it skips `__init__`, because `__post_init__` has had its effect on the stored fields.
    """
    record = kind.__new__(kind)
    for field in dataclasses.fields(kind):
        if field.name in values:
            value = values[field.name]
        elif field.default_factory is not dataclasses.MISSING:
            value = field.default_factory()
        elif (value := field.default) is dataclasses.MISSING:
            raise TypeError(field.name)
        object.__setattr__(record, field.name, value)
    return record
