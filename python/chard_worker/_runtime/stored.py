"""Converts typed values to JSON, and restores them from a declared type.

The JSON never names a class, so Swift and older releases read it, and reading it imports nothing.
"""

import contextlib
import dataclasses
import inspect
import json as plain_json
import typing
from collections import abc
from collections.abc import Callable
from datetime import date, datetime, time, timedelta
from decimal import Decimal
from enum import Enum
from types import NoneType, UnionType
from typing import Any, ClassVar, Protocol, Union
from uuid import UUID

from kombu.utils import json

from .stored_changes import first_change
from .stored_types import COLLECTIONS, check_model, check_union, is_model, is_named_tuple, name_of, reads_its_aliases

Restore = Callable[[Any], Any]


# `list` and `dict` are invariant, and `Sequence` would admit a tuple.
class _List(Protocol):
    """Matches a list of plain values, for type checkers."""

    def pop(self) -> "Plain": ...

    def reverse(self) -> None: ...

    def __add__(self, other: list[Any], /) -> object: ...


class _Dict(Protocol):
    """Matches a dict from strings to plain values, for type checkers."""

    def popitem(self) -> "tuple[str, Plain]": ...


class _Dataclass(Protocol):
    """Matches an instance of a dataclass, for type checkers."""

    __dataclass_fields__: ClassVar[dict[str, Any]]


class _Model(Protocol):
    """Matches an instance of a Pydantic model, for type checkers."""

    def model_dump_json(self) -> str: ...


#: The types that come back from Celery's JSON as they were.
Plain = None | bool | int | float | str | bytes | Decimal | UUID | date | time | _List | _Dict
#: The types that can be restored from an example, with `type_of`.
Shaped = Plain | tuple[Plain, ...] | _Dataclass | _Model

#: Dict keys and other programs' values have these types as strings.
_PARSERS: dict[type, Callable[[str], object]] = {
    UUID: UUID,
    Decimal: Decimal,
    datetime: lambda text: datetime.fromisoformat(text.replace("Z", "+00:00")),
    date: date.fromisoformat,
    time: time.fromisoformat,
}


class Mismatch(TypeError):
    """A stored value does not fit its declared type. The message never quotes the value, which may be secret."""


class Changed(TypeError):
    """A value would come back from its JSON as another one, so that JSON must not be stored."""


def dumps(value: object) -> str:
    """Encodes a value with Celery's JSON, converting it with `to_plain` if that fails."""
    try:
        return str(json.dumps(value))
    except TypeError:
        return str(json.dumps(to_plain(value)))


def to_plain(value: Any) -> Any:
    """Converts sets, enums, timedeltas, dataclasses and Pydantic models to JSON's types.

    Other values stay as they are: those that Celery's JSON can encode, such as the app's registered types, and those
    that nothing can encode.
    """
    if value is None or isinstance(value, str | int | float):
        return value
    if isinstance(value, dict):
        return {_plain_key(key): to_plain(item) for key, item in value.items()}
    if isinstance(value, list | tuple):
        return [to_plain(item) for item in value]

    with contextlib.suppress(TypeError):
        json.JSONEncoder().default(value)
        return value

    if isinstance(value, set | frozenset):
        return [to_plain(item) for item in value]
    if isinstance(value, Enum):
        return to_plain(value.value)
    if isinstance(value, timedelta):
        return value.total_seconds()
    if is_model(type(value)):
        text = value.model_dump_json(by_alias=reads_its_aliases(value.__class__), round_trip=True)
        if "**********" in text and _has_secret(value.model_dump()):
            raise TypeError(f"Pydantic would mask a secret in {name_of(type(value))}")
        return plain_json.loads(text)
    if dataclasses.is_dataclass(type(value)):
        return {field.name: to_plain(getattr(value, field.name)) for field in dataclasses.fields(value)}
    return value


def restorer(kind: object, what: str) -> Restore:
    """Returns a function that converts decoded JSON to `kind`, or raises `Mismatch`.

    Raises `TypeError` at once if no value of this type can be restored. `what` names the value in errors.
    """
    convert = _unchanged if kind is None else _Converters().of(kind)

    def restore(value: Any) -> Any:
        try:
            return convert(value)
        except Mismatch as error:
            raise Mismatch(f"{what} does not fit {name_of(kind)}: {error}") from None

    return restore


def tuple_restorer(kind: Any) -> Restore:
    """Returns a lenient converter for a named tuple that was not declared as the type.

    A value that does not fit the tuple's annotations stays as it was stored.
    """
    hints: dict[str, Any] = {}
    with contextlib.suppress(NameError, TypeError):
        hints = typing.get_type_hints(kind, localns={kind.__name__: kind})

    def field(name: str, value: Any) -> Any:
        with contextlib.suppress(TypeError):
            return _Converters().of(hints.get(name, Any))(value)
        return value

    def restore(value: Any) -> Any:
        with contextlib.suppress(TypeError, ValueError):
            if len(value) <= len(kind._fields):
                return kind(*map(field, kind._fields, value))
        return value

    return restore


def check(value: object, text: str, restore: Restore, what: str) -> None:
    """Raises `Mismatch` or `Changed` unless `restore` makes the same value of its JSON."""
    if change := first_change(value, restore(json.loads(text))):
        raise Changed(f"{what} would come back changed from JSON ({change}); change its type or the declared one")


def type_of(example: object) -> type | None:
    """The example's type, if JSON loses it and no further declaration is needed to restore it."""
    kind = type(example)
    is_record = dataclasses.is_dataclass(kind) or is_model(kind) or is_named_tuple(kind)
    return kind if kind is tuple or (is_record and not hasattr(kind, "__json__")) else None


class _Converters:
    """Builds the function that restores a type, from those of its parts."""

    def __init__(self) -> None:
        self._cache: dict[object, Restore] = {}

    def of(self, kind: Any) -> Restore:
        """Returns the converter for a type, or raises `TypeError` if JSON cannot be restored to it."""
        origin = typing.get_origin(kind) or kind
        parts = typing.get_args(kind)
        if kind is Any or kind is object or isinstance(kind, typing.TypeVar):
            return _unchanged
        if origin is typing.Annotated:
            return self.of(parts[0])
        if isinstance(kind, typing.NewType):
            return self.of(kind.__supertype__)
        if origin in (Union, UnionType):
            options = [self.of(part) for part in parts]
            check_union(parts)
            return _either(options, kind)
        if origin is typing.Literal:
            return _choice(parts, kind)
        if origin in COLLECTIONS:
            return _collection(COLLECTIONS[origin], self.of(parts[0] if parts else Any))
        if origin is tuple:
            if not parts or parts[-1] is ...:
                return _collection(tuple, self.of(parts[0] if parts else Any))
            return _tuple([self.of(part) for part in parts])
        if origin in (dict, abc.Mapping):
            return _dict(*map(self.of, parts or (Any, Any)))
        if isinstance(kind, type) and kind in getattr(json, "_encoders", ()) and kind not in _PARSERS:
            # The app has registered it with kombu, which has restored it already.
            return lambda value: value if isinstance(value, kind) else _expect(value, kind)
        if is_model(origin):
            return _model(origin)
        if type(origin).__name__ == "TypeAliasType":
            bound = dict(zip(origin.__type_params__, parts, strict=False))
            return self._named(kind, lambda: self.of(_substitute(origin.__value__, bound)))
        if dataclasses.is_dataclass(origin) or is_named_tuple(origin) or hasattr(origin, "__required_keys__"):
            return self._named(kind, lambda: self._record(origin, parts))
        if isinstance(kind, type) and issubclass(kind, Enum):
            return _scalar(kind, kind)
        if kind is timedelta:
            return _scalar(kind, lambda value: timedelta(seconds=value))
        if kind is float:
            return _scalar(kind, lambda value: float(_expect(value, int)))
        if kind in _PARSERS:
            return _scalar(kind, lambda value: _PARSERS[kind](_expect(value, str)))
        if kind in (None, NoneType, bool, int, str, bytes):
            return lambda value: _expect(value, kind or NoneType)

        raise TypeError(
            f"cannot restore {name_of(kind)} from JSON; use JSON's types, tuples, sets, enums, dataclasses, named "
            "tuples, typed dicts or Pydantic models"
        )

    def _named(self, kind: object, build: Callable[[], Restore]) -> Restore:
        """Builds and caches the converter of a class or an alias, which may contain itself."""
        if kind not in self._cache:
            self._cache[kind] = lambda value: self._cache[kind](value)
            self._cache[kind] = build()
        return self._cache[kind]

    def _record(self, kind: Any, arguments: tuple[Any, ...]) -> Restore:
        """Builds the converter of a dataclass, a named tuple or a typed dict."""
        try:
            hints = typing.get_type_hints(kind, localns={kind.__name__: kind})
        except NameError as error:
            raise TypeError(f"cannot read the annotations of {name_of(kind)}: {error}; import it at run time") from None

        bound = dict(zip(getattr(kind, "__parameters__", ()), arguments, strict=False))
        declared = dataclasses.fields(kind) if dataclasses.is_dataclass(kind) else ()
        names = [field.name for field in declared] if declared else getattr(kind, "_fields", hints)
        fields = {name: self.of(_substitute(hints.get(name, Any), bound)) for name in names}
        # `__required_keys__` overlooks `NotRequired` in an annotation that is a string.
        required = {
            name
            for name in getattr(kind, "__required_keys__", ())
            if "NotRequired[" not in str(kind.__annotations__[name])
        }

        def convert(value: Any) -> Any:
            if issubclass(kind, tuple):
                if len(_expect(value, list)) > len(fields):
                    raise Mismatch(f"expected {len(fields)} items, found {len(value)}")
                value = dict(zip(fields, value, strict=False))
            elif type(value) is kind:
                return value

            given = _expect(value, dict)
            values = {
                name: _convert_at(name, restore, given[name]) for name, restore in fields.items() if name in given
            }
            if issubclass(kind, dict):
                if missing := sorted(required - values.keys()):
                    raise Mismatch(f"{missing[0]} is missing")
                return given | values

            try:
                return kind(**values) if issubclass(kind, tuple) else _dataclass(kind, values)
            except (TypeError, ValueError) as error:
                missing = [name for name in fields if name not in values]
                raise Mismatch(f"{', '.join(missing)} missing" if missing else type(error).__name__) from None

        return convert


def _unchanged(value: Any) -> Any:
    return value


def _dataclass(kind: Any, values: dict[str, Any]) -> Any:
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


def _has_secret(value: object) -> bool:
    if isinstance(value, dict):
        return _has_secret([*value, *value.values()])
    if isinstance(value, list | tuple | set | frozenset):
        return any(map(_has_secret, value))
    return hasattr(value, "get_secret_value")


def _plain_key(key: object) -> object:
    key = key.value if isinstance(key, Enum) else key
    return str(key) if isinstance(key, tuple(_PARSERS)) else key


def _substitute(hint: Any, bound: dict[Any, Any]) -> Any:
    """Puts the arguments of a generic class into the type of one of its fields."""
    if isinstance(hint, typing.TypeVar):
        return bound.get(hint, Any)
    variables = getattr(hint, "__parameters__", ()) if typing.get_origin(hint) else ()
    return hint[tuple(bound.get(variable, Any) for variable in variables)] if variables else hint


def _expect(value: Any, kind: type) -> Any:
    if type(value) is not kind:
        raise Mismatch(f"expected {name_of(kind)}, found {name_of(type(value))}")
    return value


def _convert_at(location: str, convert: Restore, value: Any) -> Any:
    """Converts a part of a value, and adds its location to the message of a `Mismatch`."""
    try:
        return convert(value)
    except Mismatch as error:
        raise Mismatch(f"{location}: {error}") from None


def _scalar(kind: type, build: Restore) -> Restore:
    def convert(value: Any) -> Any:
        try:
            return value if type(value) is kind else build(value)
        except (TypeError, ValueError, ArithmeticError):
            raise Mismatch(f"expected {name_of(kind)}, found {name_of(type(value))}") from None

    return convert


def _choice(choices: tuple[Any, ...], kind: object) -> Restore:
    def convert(value: Any) -> Any:
        for choice in choices:
            if type(plain := choice.value if isinstance(choice, Enum) else choice) is type(value) and plain == value:
                return choice
        raise Mismatch(f"expected {kind}")

    return convert


def _either(options: list[Restore], kind: object) -> Restore:
    """Returns the converter of a union. If several members fit, it picks one that loses nothing."""

    def convert(value: Any) -> Any:
        fitting = []
        for option in options:
            with contextlib.suppress(Mismatch):
                fitting.append(option(value))

        if not fitting:
            raise Mismatch(f"expected {kind}, found {name_of(type(value))}")
        if any(candidate is value for candidate in fitting):
            return value
        if not any(first_change(candidate, fitting[0]) for candidate in fitting[1:]):
            return fitting[0]

        # A class with fewer fields fits too, so only one that loses nothing can be chosen.
        for candidate in fitting:
            if json.loads(dumps(candidate)) == value:
                return candidate
        raise Mismatch(f"several members of {kind} fit, and none exactly")

    return convert


def _collection(kind: type, item: Restore) -> Restore:
    return lambda value: kind(
        _convert_at(f"item {index}", item, element) for index, element in enumerate(_expect(value, list))
    )


def _tuple(items: list[Restore]) -> Restore:
    def convert(value: Any) -> Any:
        if len(_expect(value, list)) != len(items):
            raise Mismatch(f"expected {len(items)} items, found {len(value)}")
        return tuple(_convert_at(f"item {index}", item, value[index]) for index, item in enumerate(items))

    return convert


def _dict(key: Restore, item: Restore) -> Restore:
    def convert_key(text: str) -> Any:
        with contextlib.suppress(Mismatch):
            return key(text)
        try:
            return key(plain_json.loads(text))
        except ValueError:
            return key(text)

    return lambda value: {
        _convert_at("a key", convert_key, text): _convert_at("a value", item, element)
        for text, element in _expect(value, dict).items()
    }


def _model(kind: Any) -> Restore:
    """Returns the converter of a Pydantic model."""
    check_model(kind)
    options = {} if reads_its_aliases(kind) else {"by_alias": False, "by_name": True}
    if options and "by_name" not in inspect.signature(kind.model_validate_json).parameters:
        raise TypeError(f"cannot restore {name_of(kind)}, which reads other aliases than it writes; use Pydantic 2.11+")

    def convert(value: Any) -> Any:
        if type(value) is kind:
            return value
        try:
            return kind.model_validate_json(plain_json.dumps(value, default=str), **options)
        except ValueError as error:
            first = getattr(error, "errors", lambda: [{"loc": (), "type": "invalid"}])()[0]
            raise Mismatch(": ".join(map(str, [*first["loc"][:1], first["type"]]))) from None

    return convert
