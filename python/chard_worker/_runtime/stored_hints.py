"""Tells type checkers which values can be stored without a declared type."""

from datetime import date, time
from decimal import Decimal
from typing import Any, ClassVar, Protocol
from uuid import UUID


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
