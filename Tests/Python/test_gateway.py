"""The app's part of the gateway. `Tests/Interop/gateway/test_gateway_python.py` tests it with real servers."""

import json
import uuid
from base64 import b64decode
from types import SimpleNamespace

import pytest
from celery import Task, signals
from celery.backends.cache import CacheBackend
from chard_worker._child import gateway_ends
from chard_worker._gateway import tenant_parameters
from chard_worker._gateway.results import Results
from chard_worker._gateway.sending import Builder, Refused
from chard_worker.outbox import recording
from support.tasks import Child, deliver

ID = str(uuid.uuid4())


def nothing():
    pass


def build(app, task, *args, own_queue=None, **options):
    return Builder(app, None).build(task, json.dumps([args, {}, {}]), {"task_id": ID, **options}, own_queue)


def state(app, task="add"):
    text = Results(app).states([(task, ID)])[0]
    return text and json.loads(text)


def test_typed_values_reach_the_router_as_objects(app):
    seen = []
    app.conf.task_routes = [lambda name, args, *_, **__: seen.append(args[0]) or "typed"]
    [row] = build(app, "other.task", {"__type__": "uuid", "__value__": {"hex": uuid.UUID(ID).hex}})
    assert (row["queue"], seen[0]) == ("typed", uuid.UUID(ID))
    assert b"__type__" in b64decode(row["envelope"]["body"])


def test_the_gateway_learns_which_parameters_may_take_a_tenant(app):
    @app.task(name="invoices", bind=True)
    def invoices(self, year, *, tenant_id=None): ...

    @app.task(name="anything")
    def anything(*tenants, **tenant_options): ...

    assert tenant_parameters(app) == {"invoices": ["tenant_id"]}


def test_a_task_without_a_route_is_left_to_the_gateway(app):
    app.conf.task_routes = {"mail.*": "mail"}
    assert build(app, "system.health.ping") is None


def test_a_queue_of_the_gateway_outranks_the_route_and_is_not_declared(app):
    app.conf.task_routes = {"mail.*": {"exchange": "shop", "exchange_type": "topic", "routing_key": "mail.eu"}}
    app.conf.task_create_missing_queues = False
    envelope = build(app, "mail.send", own_queue="orders.3")[0]["envelope"]
    assert [envelope[name] for name in ("exchange", "routing_key", "queues")] == ["", "orders.3", []]


def test_an_event_follows_its_task(app):
    app.conf.task_send_sent_event = True
    app.task(name="add")(nothing)
    assert [row["envelope"]["mandatory"] for row in build(app, "add", eta="2030-01-01T00:00:00+00:00")] == [True, False]


@pytest.mark.parametrize(("error", "raised"), [(ConnectionError, ConnectionError), (KeyError, Refused)])
def test_only_an_outage_is_worth_another_attempt(app, error, raised):
    def route(*_, **__):
        raise error("router")

    app.conf.task_routes = [route]
    with pytest.raises(raised):
        build(app, "add")


def test_a_result_that_is_not_json_stays_a_success(app):
    app.conf.update(result_serializer="pickle", accept_content=["pickle"])
    assert state(app) is None
    app.backend.store_result(ID, {1, 2}, "SUCCESS")
    assert (state(app)["status"], "set" in state(app)["chard_not_json"]) == ("SUCCESS", True)


def test_an_exception_keeps_its_type_if_its_arguments_are_not_json(app):
    app.conf.update(result_serializer="pickle", accept_content=["pickle"])
    app.backend.mark_as_failure(ID, KeyError({1}))
    assert {name: state(app)["result"][name] for name in ("exc_type", "exc_message")} == {
        "exc_type": "KeyError",
        "exc_message": ["{1}"],
    }


def test_a_state_that_the_app_cannot_read_is_not_a_failure(app):
    app.backend.set(app.backend.get_key_for_task(ID), b"{broken")
    assert state(app)["status"] == "UNREADABLE"


def test_a_task_may_have_its_own_backend(app):
    own = CacheBackend(app, url="memory://")
    own.task_keyprefix = b"own-"
    app.task(name="own", backend=own)(nothing)
    own.store_result(ID, 7, "SUCCESS")
    assert Results(app).describe()["own_backends"] == ["own"]
    assert (state(app, "own")["result"], state(app)) == (7, None)


@pytest.mark.parametrize(
    ("stored", "even_if_started", "expected"),
    [
        ("RETRY", False, "REVOKED"),
        ("STARTED", False, "STARTED"),
        ("STARTED", True, "REVOKED"),
        ("SUCCESS", True, "SUCCESS"),
    ],
)
def test_a_cancel_never_replaces_an_end(app, stored, even_if_started, expected):
    app.backend.store_result(ID, ValueError() if stored == "RETRY" else None, stored)
    Results(app).mark_revoked("add", ID, even_if_started)
    assert state(app)["status"] == expected


def test_an_overridden_apply_async_cannot_change_the_id_or_drop_the_tenant(app):
    class Careless(Task):
        def apply_async(self, args, kwargs, **_):
            return super().apply_async(args, kwargs, task_id="mine", headers={"tenant_id": 0, "own": 1})

    seen = []
    signals.before_task_publish.connect(lambda headers, **_: seen.append(headers), weak=False)
    app.task(name="add", base=Careless)(nothing)
    [row] = Builder(app, None).build("add", json.dumps([[], {}, {"tenant_id": 7}]), {"task_id": ID}, None)
    assert (row["task_id"], seen[0]["tenant_id"], seen[0]["own"]) == (ID, 7, 1)


@pytest.mark.parametrize(
    ("version", "options", "fails", "expected"),
    [
        ("8", {"headers": {"chard_client": "shop"}, "ignore_result": False}, False, "SUCCESS"),
        ("8", {"parent_id": "replaced"}, False, "SUCCESS"),
        ("8", {"parent_id": "replaced"}, True, "FAILURE"),
        ("8", {}, False, "PENDING"),
        ("4", {"parent_id": "replaced"}, False, "PENDING"),
    ],
)
def test_only_the_gateways_tasks_are_stored_despite_ignore_result(app, version, options, fails, expected):
    @app.task(ignore_result=True)
    def quiet():
        return 1 / (not fails)

    gateway_ends.install()
    task_id = ID[:14] + version + ID[15:]
    Child(app).run(deliver(quiet.s(), task_id=task_id, root_id=task_id, **options))
    assert app.backend.get_task_meta(task_id)["status"] == expected


@pytest.mark.parametrize(("version", "expected"), [("8", "FAILURE"), ("4", "PENDING")])
def test_a_failed_step_with_ignore_result_ends_the_gateways_task_that_it_replaces(app, version, expected):
    @app.task(ignore_result=True)
    def quiet():
        raise ValueError

    gateway_ends.install()
    task_id = ID[:14] + version + ID[15:]
    last = quiet.si().set(task_id=task_id)
    Child(app).run(deliver(quiet.s(), root_id=task_id, parent_id=task_id, chain=[last]))
    assert app.backend.get_task_meta(task_id)["status"] == expected


def sent_headers():
    seen = []
    signals.before_task_publish.connect(lambda headers, **_: seen.append(headers), weak=False)
    return seen


@pytest.mark.parametrize("objection", ["arguments", "duplicate", "eager"])
def test_a_sender_that_insists_gets_a_message_with_the_options_of_the_task(app, objection):
    class Once(Task):
        def apply_async(self, *args, **options):
            return None if objection == "duplicate" else super().apply_async(*args, **options)

    def fail():
        pytest.fail("it must not run")

    app.conf.task_always_eager = objection == "eager"
    app.task(name="add", base=Once, queue="own", expires=60, time_limit=5)(fail)
    seen = sent_headers()
    args = [1] if objection == "arguments" else []
    [row] = Builder(app, None).build("add", json.dumps([args, {}, {}]), {"task_id": ID}, None, insists=True)
    assert (row["queue"], row["ttl"], seen[0]["timelimit"]) == ("own", 60, [5, None])


def test_a_sender_that_insists_writes_json_for_a_task_that_the_app_lacks(app):
    app.conf.update(task_serializer="pickle", task_routes={"*": "all"})
    [row] = Builder(app, None).build("swift.task", "[[7], {}, {}]", {"task_id": ID}, None, insists=True)
    assert (row["queue"], json.loads(b64decode(row["envelope"]["body"]))[0]) == ("all", [7])


def test_a_refusal_affects_neither_other_calls_nor_later_tasks(app):
    task = app.task(name="add")(nothing)
    seen = sent_headers()
    calls = [
        {"task": "add", "call": json.dumps([args, {}, {}]), "options": {"task_id": "order-7"}, "own_queue": None}
        for args in ([], [1])
    ]
    built, refused = Builder(app, None).build_all(calls)
    assert len(built["rows"]) == 1 and refused["refused"].startswith("TypeError")
    with recording.record():
        task.delay()
    assert [headers["id"] == "order-7" for headers in seen] == [True, False]


def test_a_request_with_slow_calls_is_answered_in_part(app, monkeypatch):
    app.task(name="add")(nothing)
    seen = sent_headers()
    monkeypatch.setattr("chard_worker._gateway.sending.time", SimpleNamespace(monotonic=lambda: 0.4 * len(seen)))
    call = {"task": "add", "call": "[[], {}, {}]", "options": {"task_id": ID}, "own_queue": None}
    assert len(Builder(app, None).build_all([call] * 100)) == len(seen) == 3
