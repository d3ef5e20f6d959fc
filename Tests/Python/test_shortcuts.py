"""Each shortcut gives the same result as the code of Celery or kombu that it replaces."""

import random
from datetime import date
from decimal import Decimal

import pytest
from celery.app import trace
from celery.app.task import Context
from chard_worker._patches import shortcuts
from kombu import serialization
from kombu.exceptions import ContentDisallowed, DecodeError

JSON = "application/json"
SCALARS = [None, True, 0, -1, 2**63, -(2**63), 10**400, 1.5, "", "é\n", "__type__", b"\xff", date.min, Decimal("1.0")]


def values(chance, depth=3):
    kind = chance.randrange(4) if depth else 0
    if kind < 2:
        return chance.choice(SCALARS)
    items = [values(chance, depth - 1) for _ in range(chance.randrange(4))]
    return items if kind == 2 else {f"k{index}": item for index, item in enumerate(items)}


def test_json_is_written_and_read_as_by_kombu():
    chance = random.Random(1)
    for _ in range(500):
        value = values(chance)
        text = serialization.dumps(value, "json")[2]
        assert shortcuts.dumps(value) == text.encode()
        assert repr(shortcuts.loads(text, JSON, "utf-8", {JSON})) == repr(serialization.loads(text, JSON, "utf-8"))


def test_a_long_string_is_escaped_as_by_kombu():
    for character in [*map(chr, range(129)), "\ud800", "😀"]:
        for position in 0, 32_767, 32_768, 70_000:
            value = "a" * position + character + "a" * (70_000 - position)
            assert shortcuts.dumps(value) == serialization.dumps(value, "json")[2].encode(), (character, position)


def test_an_envelope_with_escapes_in_its_key_is_still_opened():
    assert shortcuts.loads('{"\\u005f_type__": "decimal", "__value__": "1"}', JSON, "utf-8", {JSON}) == Decimal(1)


def test_errors_are_kombus():
    with pytest.raises(DecodeError):
        shortcuts.loads("[1] x", JSON, "utf-8", {JSON})
    with pytest.raises(ContentDisallowed):
        shortcuts.loads("[1]", JSON, "utf-8", {"application/x-yaml"})


def test_an_app_that_replaces_json_keeps_its_serializer():
    serialization.register("json", lambda _: "written", lambda _: "read", JSON, "utf-8")
    assert (shortcuts.dumps(1), shortcuts.loads("1", JSON, "utf-8", {JSON})) == (b"written", "read")
    assert shortcuts.dumps("a" * 100_000) == b"written"


def test_results_and_custom_headers_look_as_before():
    requests = [{"id": "a", "task": "t", "lang": "py"}, {"id": "a", "tenant": 7}, {"headers": {"a": 1}}, {}]
    requests += [{name: None} for name in [*vars(Context), "argsrepr", "compression"] if not name.startswith("_")]
    requests = [one for one in requests if "children" not in one]

    def observe():
        texts = ["it's", 'a"\\', "a b " * 12 + "c", "a b " * 12 + "cd", "a b " * 13]
        return [trace.saferepr(one, 50) for one in SCALARS + texts], [Context(dict(one)).headers for one in requests]

    before = observe()
    shortcuts.install()
    assert observe() == before
