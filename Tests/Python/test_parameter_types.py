"""The annotations that the monitor's send form follows."""

import types
import typing
from inspect import Parameter

import pytest
from chard_worker._main.parameter_types import type_of
from chard_worker._main.task_manifest import _expected_errors


def read(annotation, default=Parameter.empty):
    return type_of(Parameter("x", Parameter.KEYWORD_ONLY, annotation=annotation, default=default))


@pytest.mark.parametrize(
    ("source", "expected"),
    [
        *((name, name) for name in ("int", "float", "str", "bool", "list", "dict")),
        ("list[str] | None", "list | None"),
        ("typing.Optional['int']", "int | None"),
        ("typing.Union[None, typing.Dict[str, int]]", "dict | None"),
        ("typing.Annotated[bool, 'a note']", "bool"),
        *((other, None) for other in ("int | str", "None", "bytes", "typing.Any", "typing.Literal['int']", "[int]")),
    ],
)
def test_an_annotation_and_its_source_are_read_alike(source, expected):
    assert read(eval(source, {"typing": typing})) == read(source) == expected


def test_a_default_of_none_is_allowed():
    assert (read(int, None), read(Parameter.empty, None), read(Parameter.empty, 5)) == ("int | None", None, None)


def test_nothing_is_evaluated():
    class Lazy:
        def __getattribute__(self, name):
            raise AssertionError(name)

    assert [read(one) for one in (Lazy(), "exit()", "not valid (", "", "\0", "models.List")] == [None] * 6


def test_throws_includes_subclasses():
    class Declined(Exception):
        pass

    class Expired(Declined):
        pass

    assert _expected_errors(types.SimpleNamespace(throws=(Declined,))) == [Declined.__name__, Expired.__name__]
    assert _expected_errors(types.SimpleNamespace(throws=None)) == []
