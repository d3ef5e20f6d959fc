"""Reads a declared type, and builds its restorer from those of its parts."""

import dataclasses
import typing
from collections import abc
from collections.abc import Callable
from datetime import timedelta
from enum import Enum
from types import NoneType, UnionType
from typing import Any, Union

from kombu.utils import json as kombu_json

from . import stored_restorers as restorers
from .stored_restorers import Restore, expect
from .stored_types import COLLECTIONS, PARSERS, check_union, is_model, is_record, name_of


class Restorers:
    """Builds restorers, and caches those of classes and aliases."""

    def __init__(self) -> None:
        self._cache: dict[object, Restore] = {}

    def of(self, kind: Any) -> Restore:
        """Returns the restorer of a type, or raises `TypeError` if JSON cannot be restored to it."""
        # Scalars come last, because kombu restores an enum that the app has registered.
        for build in (self._special_form, self._container, self._class_or_alias, _scalar):
            if restore := build(kind):
                return restore
        raise TypeError(
            f"cannot restore {name_of(kind)} from JSON; use JSON's types, tuples, sets, enums, dataclasses, named "
            "tuples, typed dicts or Pydantic models"
        )

    def _special_form(self, kind: Any) -> Restore | None:
        origin = typing.get_origin(kind) or kind
        parts = typing.get_args(kind)
        if kind is Any or kind is object or isinstance(kind, typing.TypeVar):
            return restorers.unchanged
        if origin is typing.Annotated:
            return self.of(parts[0])
        if isinstance(kind, typing.NewType):
            return self.of(kind.__supertype__)
        if origin in (Union, UnionType):
            members = [self.of(part) for part in parts]
            check_union(parts)
            return restorers.for_union(kind, members)
        if origin is typing.Literal:
            return restorers.for_literal(kind, parts)
        return None

    def _container(self, kind: Any) -> Restore | None:
        origin = typing.get_origin(kind) or kind
        parts = typing.get_args(kind)
        if origin in COLLECTIONS:
            return restorers.for_collection(COLLECTIONS[origin], self.of(parts[0] if parts else Any))
        if origin is tuple:
            if not parts or parts[-1] is ...:
                return restorers.for_collection(tuple, self.of(parts[0] if parts else Any))
            return restorers.for_tuple([self.of(part) for part in parts])
        if origin in (dict, abc.Mapping):
            return restorers.for_dict(*map(self.of, parts or (Any, Any)))
        return None

    def _class_or_alias(self, kind: Any) -> Restore | None:
        origin = typing.get_origin(kind) or kind
        parts = typing.get_args(kind)
        if _is_registered_by_app(kind):
            return lambda value: value if isinstance(value, kind) else expect(value, kind)
        if is_model(origin):
            return restorers.for_model(origin)
        if type(origin).__name__ == "TypeAliasType":
            bound = dict(zip(origin.__type_params__, parts, strict=False))
            return self._cached(kind, lambda: self.of(_substitute(origin.__value__, bound)))
        if is_record(origin):
            return self._cached(kind, lambda: self._record(origin, parts))
        return None

    def _cached(self, kind: object, build: Callable[[], Restore]) -> Restore:
        if kind not in self._cache:
            # A type may contain itself. During `build`, it finds this entry, which forwards to the finished restorer.
            self._cache[kind] = lambda value: self._cache[kind](value)
            self._cache[kind] = build()
        return self._cache[kind]

    def _record(self, kind: Any, arguments: tuple[Any, ...]) -> Restore:
        try:
            hints = typing.get_type_hints(kind, localns={kind.__name__: kind})
        except NameError as error:
            raise TypeError(f"cannot read the annotations of {name_of(kind)}: {error}; import it at run time") from None

        bound = dict(zip(getattr(kind, "__parameters__", ()), arguments, strict=False))
        declared = dataclasses.fields(kind) if dataclasses.is_dataclass(kind) else ()
        names = [field.name for field in declared] if declared else getattr(kind, "_fields", hints)
        fields = {name: self.of(_substitute(hints.get(name, Any), bound)) for name in names}

        if issubclass(kind, tuple):
            return restorers.for_named_tuple(kind, fields)
        if issubclass(kind, dict):
            return restorers.for_typed_dict(kind, fields)
        return restorers.for_dataclass(kind, fields)


def _scalar(kind: Any) -> Restore | None:
    if isinstance(kind, type) and issubclass(kind, Enum):
        return restorers.for_scalar(kind, kind)
    if kind is timedelta:
        return restorers.for_scalar(kind, lambda value: timedelta(seconds=value))
    if kind is float:
        return restorers.for_scalar(kind, lambda value: float(expect(value, int)))
    if kind in PARSERS:
        return restorers.for_scalar(kind, lambda value: PARSERS[kind](expect(value, str)))
    if kind in (None, NoneType, bool, int, str, bytes):
        return lambda value: expect(value, kind or NoneType)
    return None


def _is_registered_by_app(kind: object) -> bool:
    """Whether the app has passed it to kombu's `register_type`, so that kombu has restored its values already."""
    return isinstance(kind, type) and kind in getattr(kombu_json, "_encoders", ()) and kind not in PARSERS


def _substitute(hint: Any, bound: dict[Any, Any]) -> Any:
    """Puts the arguments of a generic class into the type of one of its fields."""
    if isinstance(hint, typing.TypeVar):
        return bound.get(hint, Any)
    variables = getattr(hint, "__parameters__", ()) if typing.get_origin(hint) else ()
    return hint[tuple(bound.get(variable, Any) for variable in variables)] if variables else hint
