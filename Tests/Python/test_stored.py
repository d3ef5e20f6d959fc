"""`as_type` gives a stored value its declared type, on the first run and on a replay."""

import asyncio
import enum
from collections import namedtuple
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import UTC, date, datetime, timedelta
from decimal import Decimal
from functools import cached_property
from typing import Annotated, Any, Generic, Literal, NamedTuple, NewType, NotRequired, TypedDict, TypeVar
from uuid import UUID

import pytest
from chard_worker import ChardError, checkpoint, last_checkpoint, once, once_async
from chard_worker._runtime import stored
from chard_worker._storage import connection
from chard_worker.state import State
from chard_worker.testing import Chard
from kombu.utils import json

T = TypeVar("T")
OrderID = NewType("OrderID", int)


class Colour(enum.Enum):
    RED = 1


@dataclass(frozen=True)
class Receipt:
    amount: Decimal
    lines: tuple[int, ...] = ()


@dataclass
class Refund:
    amount: Decimal
    reason: str


@dataclass
class Tree(Generic[T]):
    value: T
    children: "list[Tree[T]]" = field(default_factory=list)
    visits: int = field(default=0, init=False)


class Place(NamedTuple):
    page: int
    span: tuple[int, int] = (0, 0)


class Row(TypedDict):
    pair: tuple[int, int]
    note: "NotRequired[str]"


RECEIPT = Receipt(Decimal("1.50"), (1, 2))
VISITED = Tree((1, 2), [Tree((3, 4))])
VISITED.visits = 3


def test_a_value_comes_back_as_it_was():
    for kind, value in [
        (tuple[int, str], (1, "a")),
        (list[tuple[float, ...]], [(1.5, 2.0), ()]),
        (dict[int, set[str]], {1: {"a"}}),
        (dict[str, frozenset[int]], {"1": frozenset([1])}),
        (Mapping[UUID, Sequence[date]], {UUID(int=1): [date(2026, 1, 2)]}),
        (dict[Colour, timedelta], {Colour.RED: timedelta(seconds=1.5)}),
        (dict[bool | None, bytes], {True: b"\xff", None: b"a"}),
        (dict[datetime, Literal["a", Colour.RED]], {datetime(2026, 1, 2, tzinfo=UTC): Colour.RED}),
        (list[Receipt | Refund | None], [RECEIPT, Refund(Decimal(1), "late"), None]),
        (list[float | int], [1, 1.0]),
        (list[UUID | str], [str(UUID(int=1)), UUID(int=1)]),
        (Tree[tuple[int, int]], VISITED),
        (Place, Place(1, (2, 3))),
        (Row, {"pair": (1, 2)}),
        (Annotated[OrderID, "an ID"], 7),
        (dict[str, Any], {"a": [1]}),
    ]:
        assert repr(stored.restorer(kind, "it")(json.loads(stored.dumps(value)))) == repr(value), kind


def test_the_stored_form_is_plain_json_and_keeps_registered_types():
    assert stored.dumps((1, {2: None})) == '[1, {"2": null}]'
    assert json.loads(stored.dumps(RECEIPT)) == {"amount": Decimal("1.50"), "lines": [1, 2]}
    json.register_type(Refund, "refund", lambda one: one.reason, lambda reason: Refund(Decimal(0), reason))
    value = [Refund(Decimal(0), "late"), Colour.RED]
    assert '"__type__": "refund"' in stored.dumps(value)
    assert stored.restorer(list[Refund | Colour], "it")(json.loads(stored.dumps(value))) == value


def test_a_value_that_does_not_fit_is_rejected_without_quoting_it():
    for kind, value, reason in [
        (int, "secret", "expected int, found str"),
        (int, True, "expected int, found bool"),
        (tuple[int, int], [1], "expected 2 items, found 1"),
        (Place, [1, [2, 3], "secret"], "expected 2 items, found 3"),
        (Receipt, {"amount": "secret"}, "amount: expected Decimal, found str"),
        (Receipt, {"amount": "1", "lines": ["secret"]}, "lines: item 0: expected int, found str"),
        (Refund, {"amount": "1"}, "reason missing"),
        (Row, {}, "pair is missing"),
        (dict[int, int], {"secret": 1}, "a key: expected int, found str"),
        (Colour, "secret", "expected Colour, found str"),
        (int | None, "secret", "expected int | None, found str"),
    ]:
        with pytest.raises(TypeError) as caught:
            stored.restorer(kind, "it")(value)
        assert str(caught.value).startswith("it does not fit") and str(caught.value).endswith(reason)


@pytest.mark.parametrize("step", [once, lambda *args, **options: asyncio.run(once_async(*args, **options))])
def test_a_step_returns_its_type_on_the_first_run_and_on_a_replay(in_task, step):
    done = {"value": {"state": "done", "json": stored.dumps(RECEIPT)}}

    def body():
        with pytest.raises(TypeError, match="cannot restore"):
            step("pay", pytest.fail, as_type=list[Callable[[], int]])
        return [step("pay", work, as_type=Receipt) == RECEIPT for work in (lambda: RECEIPT, pytest.fail)]

    _, result, calls = in_task(body, {"value": {"state": "run"}}, done, done)
    assert result == [True, True] and calls[1]["json"] == done["value"]["json"]


def test_a_checkpoint_has_the_type_of_its_default_or_the_declared_one(in_task):
    def body():
        checkpoint(RECEIPT)
        found = last_checkpoint(Receipt(Decimal(0))), last_checkpoint((0, 0)), last_checkpoint(Place(0))
        return repr([*found, last_checkpoint({}, as_type=dict[int, int]), last_checkpoint(()), last_checkpoint([])])

    texts = None, stored.dumps(RECEIPT), "[1, 2]", "[1, [2, 3]]", '{"1": 2}', "5", "[1]"
    _, result, calls = in_task(body, *({"value": text} for text in texts))
    assert result == repr([RECEIPT, (1, 2), Place(1, (2, 3)), {1: 2}, 5, [1]]) and calls[0]["json"] == texts[1]


def test_any_named_tuple_is_a_checkpoint_unless_a_type_is_declared():
    totals = namedtuple("Totals", "page by_status")

    class Position(NamedTuple):
        page: int
        cursor: str = None
        source: Callable | None = None

    with Chard():
        for value, expected in (Position(1), [1, None, None]), (totals(1, {200: 5}), [1, {"200": 5}]):
            checkpoint(value)
            assert last_checkpoint() == expected
        assert last_checkpoint(totals(0, {})) == totals(1, {"200": 5})
        checkpoint(totals(2, {200: 6}))
        checkpoint(Position(3))
        assert last_checkpoint(Position(0)).page == 3
        checkpoint(Place(1))
        last_checkpoint(as_type=Place)
        with pytest.raises(TypeError, match="does not fit Place"):
            checkpoint(Place(None))


def test_a_typed_session_is_plain_json_for_other_readers(app, redis):
    connection.connect = lambda _: redis
    state = State(app, url="redis://redis.invalid")
    typed = state.session("s", as_type=Receipt)
    updated = typed.update(lambda old: Receipt(old.amount, (*old.lines, 2)), default=Receipt(Decimal("1.50"), (1,)))
    assert updated == typed.read() and updated.value == RECEIPT
    assert state.session("s").read().value == {"amount": Decimal("1.50"), "lines": [1, 2]}
    state.session("s").write([])
    with pytest.raises(TypeError, match="the session s does not fit Receipt"):
        typed.read()


@dataclass
class Paid:
    id: str


@dataclass
class Declined:
    id: str


@dataclass
class PaidLate(Paid):
    pass


@dataclass
class Held:
    id: str
    kind: Literal["held"] = "held"
    days: int = 0


@dataclass
class Cents:
    value: int
    notes: Sequence[Any] = field(default=(), compare=False)

    def __post_init__(self):
        self.value *= 100

    @cached_property
    def text(self):
        return str(self.value)


def test_a_union_that_json_cannot_tell_apart_is_rejected_before_the_step_runs():
    with Chard() as chard:
        for kind in [
            Paid | Declined,
            dict[str, list[Paid] | list[Declined] | None],
            list[int] | set[int],
            list[int] | tuple[int, int],
            Place | tuple[int, tuple[int, int]],
            Colour | int,
            timedelta | float,
        ]:
            with pytest.raises(TypeError, match="cannot tell"):
                once("a", pytest.fail, as_type=kind)
        assert chard.steps == []
        assert once("a", lambda: Held("x"), as_type=Paid | Held) == Held("x")
    with pytest.raises(TypeError, match="several members"):
        stored.restorer(Paid | Held, "it")({"id": "x", "kind": "held"})


def test_a_value_that_loses_nothing_is_accepted_and_post_init_does_not_run_again():
    cents = Cents(2)
    with Chard():
        assert cents.text == "200"
        assert [once("a", work, as_type=Cents).value for work in (lambda: cents, pytest.fail)] == [200, 200]
        assert repr(once("b", lambda: [1, float("nan")], as_type=list[float])) == "[1.0, nan]"


@dataclass(frozen=True)
class Line:
    sku: str


@dataclass
class Cart:
    lines: list[Line]
    tags: dict[UUID, int] = field(default_factory=dict)


@pytest.mark.parametrize(
    ("skus", "gifts"),
    [("ab", [1, 2]), ("b", [2]), ("ba", [2, 1]), ("aBc", [1, 2, None]), ("ca", [None, 1]), ("B", [None])],
)
def test_an_update_keeps_the_fields_of_a_newer_version(app, skus, gifts):
    with Chard():
        raw = State(app).session("s")
        raw.write({"lines": [{"sku": "a", "gift": 1}, {"sku": "b", "gift": 2}], "coupon": date(2026, 1, 2)})
        State(app).session("s", as_type=Cart).update(lambda _: Cart([Line(sku) for sku in skus]))
        found = raw.read().value
    assert found["coupon"] == date(2026, 1, 2)
    assert [(line["sku"], line.get("gift")) for line in found["lines"]] == list(zip(skus, gifts, strict=True))


@pytest.mark.parametrize("key", [str(UUID(int=255)), str(UUID(int=255)).upper()])
def test_an_update_does_not_bring_back_what_it_has_removed(app, key):
    with Chard():
        State(app).session("s").write({"lines": [], "tags": {key: 1}})
        cart = State(app).session("s", as_type=Cart)
        cart.update(lambda value: value.tags.clear())
        assert cart.read().value == Cart([])


def test_a_value_that_would_change_reaches_no_caller_checkpoint_or_session(app):
    extended = Paid("secret")
    extended.note = "secret"
    for kind, value, reason in [
        (Paid, PaidLate("secret"), "PaidLate becomes Paid"),
        (list[Paid], [Declined("secret")], "item 0: Declined becomes Paid"),
        (Paid, extended, "note: it is not a field"),
        (Cents, Cents(1, [{1: "secret"}]), "notes: item 0: it has other keys"),
        (dict[str, Any], {"secret": Colour.RED}, "a value: Colour becomes int"),
    ]:
        with Chard() as chard:
            with pytest.raises(TypeError, match=f"'a' is done and will not run again.*{reason}") as caught:
                once("a", lambda value=value: value, as_type=kind)
            assert "secret" not in str(caught.value)
            with pytest.raises(ChardError, match="is done"):
                once("a", pytest.fail, as_type=kind)
            last_checkpoint(as_type=kind)
            for write in checkpoint, State(app).session("s", as_type=kind).write:
                with pytest.raises(TypeError, match=reason):
                    write(value)
            assert chard.checkpoints == [] and chard.session("s").read() is None
    with Chard(), pytest.raises(TypeError, match="not a field"):
        checkpoint(extended)


def test_a_result_that_does_not_fit_is_kept_for_a_corrected_type():
    with Chard():
        with pytest.raises(TypeError, match="'a' is done, but its result does not fit int"):
            once("a", lambda: "x", as_type=int)
        assert once("a", pytest.fail, as_type=str) == "x"
