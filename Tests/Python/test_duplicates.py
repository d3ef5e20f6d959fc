"""The keys and the results of unique and debounced tasks."""

import itertools
import json
import threading
from datetime import date, datetime, time, timedelta, timezone
from decimal import Decimal
from uuid import UUID

import pytest
from celery.exceptions import TaskRevokedError
from chard_worker._main import key_values
from chard_worker._main.duplicates import Duplicates
from chard_worker.state.routing import find_id
from kombu.utils import json as kombu_json
from support import ROOT
from support.tasks import define, deliver

#: `KeyMeaningTests` in Swift checks the keys of each `json`.
KEYS = json.loads((ROOT / "Tests/Client/ChardClientTests/Fixtures/flow/keys.json").read_text())
TYPES = {kind.__name__: kind for kind in (UUID, Decimal, date, datetime, time, timedelta, timezone)}


class Customer:
    def __init__(self, number):
        self.number = number

    def __repr__(self):
        return "Customer"


@pytest.fixture
def job(app):
    return define(app)(lambda *args, **kwargs: None)


@pytest.fixture
def duplicates(app):
    return Duplicates(app, {"application/x-python-serialize"})


@pytest.fixture
def describe(duplicates):
    return lambda signature: duplicates.arguments(deliver(signature, serializer="pickle").message()).result


def test_different_arguments_never_look_equal(job, describe):
    values = [
        None,
        1,
        1.5,
        True,
        "1",
        b"1",
        [],
        {},
        set(),
        [1],
        ["1"],
        {1},
        {"1"},
        {1, 2},
        ["1", "2"],
        {1: 2},
        {"1": 2},
    ]
    values += [Customer(1), Customer(2), date(2026, 1, 2), {"__type__": "date", "__value__": "2026-01-02"}]
    described = [(value, describe(job.s(value))) for value in values]
    assert [(a, b) for (a, one), (b, other) in itertools.combinations(described, 2) if one == other] == []


def test_equal_arguments_look_equal(job, describe):
    # 0 and 8 collide in a small set, so these two iterate in different orders.
    pairs = [({0, 8}, {8, 0}), ({1}, frozenset({1})), ((1, 2), [1, 2]), (Customer(1), Customer(1))]
    assert [pair for pair in pairs if describe(job.s(a=pair[0])) != describe(job.s(a=pair[1]))] == []


@pytest.mark.parametrize("row", KEYS, ids=lambda row: row["python"])
def test_a_pickled_value_has_the_keys_of_its_json(job, describe, row):
    value = eval(row["python"], dict(TYPES))
    assert json.loads(kombu_json.dumps(value)) == row["json"]
    # Bytes have two spellings.
    assert repr(kombu_json.loads(describe(job.s(value)))["args"]) == repr([value])
    assert find_id("agent_id", None, (), {"agent_id": value}, None) == row["agent"]


def nested(depth, core, wrap=lambda value: [value]):
    for _ in range(depth):
        core = wrap(core)
    return core


def depth_of(value):
    items = value.values() if isinstance(value, dict) else value if isinstance(value, list) else None
    return 0 if items is None else 1 + max(map(depth_of, items), default=0)


@pytest.mark.parametrize("serializer", ["json", "pickle", "msgpack", "yaml"])
def test_a_deep_argument_fits_the_workers_parser_and_keeps_its_identity(app, job, serializer):
    types = {"application/json", "application/x-python-serialize", "application/x-msgpack", "application/x-yaml"}

    def describe(core):
        message = deliver(job.s("ada", {"id": 7, "tree": nested(150, core)}), serializer=serializer).message()
        return json.loads(Duplicates(app, types).arguments(message).result)

    reply = describe({"a": 1, "b": 2})
    assert (reply["args"][0], reply["args"][1]["id"], reply["alone"], depth_of(reply)) == ("ada", 7, True, 128)
    assert reply == describe({"b": 2, "a": 1}) != describe({"a": 2, "b": 1})


def test_an_argument_without_a_json_form_does_not_hide_the_others(job, describe):
    cycle = []
    cycle.extend([cycle, cycle])
    # Written out, the second value would have 2**100 items.
    for value in cycle, nested(100, 1, lambda half: [half, half]), 10**5000, ["x" * 10**5] * 10**5:
        reply = describe(job.s(value, "ada").set(argsrepr="()"))
        assert len(reply) < 10**7
        assert json.loads(reply)["args"][1] == "ada"


def test_an_argument_that_cannot_be_pickled_equals_only_that_of_the_same_body():
    lock = threading.Lock()
    assert key_values.convert(lock, b"a") == key_values.convert(lock, b"a") != key_values.convert(lock, b"b")


def test_only_a_task_outside_a_workflow_is_alone(job, describe):
    assert json.loads(describe(job.s(1, a=2))) == {"args": [1], "kwargs": {"a": 2}, "alone": True}
    for signature in job.s() | job.s(), job.s().set(link=job.s()), job.s().set(chord=job.s()), job.s().set(chain=[]):
        assert json.loads(describe(signature))["alone"] is False


def test_an_unreadable_message_is_a_duplicate_of_nothing(job, duplicates):
    assert json.loads(duplicates.arguments(deliver(job.s(1)).message()).result) == {"alone": False}


def test_only_an_ended_task_has_a_final_state(app, job, duplicates):
    app.backend.mark_as_started("running")
    app.backend.mark_as_done("done", 1)
    states = [json.loads(duplicates.final_state("job", one).result) for one in ("unknown", "running", "done")]
    assert states == [None, None, "SUCCESS"]


def test_a_duplicate_gets_the_outcome_of_the_original_or_is_revoked(app, job, duplicates):
    app.backend.mark_as_done("done", 42)
    app.backend.mark_as_failure("failed", KeyError("a"), traceback="lines")
    for source in "done", "failed", "expired":
        duplicates.copy_result("job", source, f"copy-{source}")
    failed = app.AsyncResult("copy-failed")
    assert app.AsyncResult("copy-done").result == 42
    assert (failed.state, repr(failed.result), failed.traceback) == ("FAILURE", "KeyError('a')", "lines")
    assert isinstance(app.AsyncResult("copy-expired").result, TaskRevokedError)


@pytest.mark.parametrize("backend", ["rpc://", "disabled"])
def test_a_backend_without_stored_states_has_no_final_state(app, backend):
    app.backend_cls = backend
    define(app)(lambda: None)
    assert Duplicates(app, set()).final_state("job", "a").result == b"null"
