"""Sessions, agent states, weights and metrics, against docs/extras/sessions.md."""

import ast
import random
import re
from datetime import date, timedelta
from decimal import Decimal
from uuid import UUID

import pytest
from celery.app.trace import Context, build_tracer
from chard_worker import encryption
from chard_worker._protocol import channel
from chard_worker._storage import connection, values
from chard_worker._storage.write_names import Series, TaskWrites
from chard_worker.state import (
    NEVER,
    AlreadyExists,
    Change,
    NotFound,
    PartitionRouter,
    State,
    StateError,
    Unavailable,
    VersionConflict,
    current_session,
)
from chard_worker.state.encoding import encode
from kombu.utils import json
from redis.exceptions import ConnectionError
from support import ROOT
from support.tasks import HOSTNAME, define, deliver

connect = connection.connect


@pytest.fixture
def state(app, redis):
    connection.connect = lambda _: redis
    app.conf.chard_state_url = "redis://redis.invalid"
    return State(app)


def run_under_celery(app, delivery):
    """Without a job, as in `celery worker`. Returns the task's result."""
    message = delivery.message()
    message.unpack({"application/json"})
    request = message.request(HOSTNAME)
    task = app.tasks[delivery.headers["task"]]
    tracer = build_tracer(task.name, task, app=app, propagate=True)
    return tracer(delivery.id, request["args"], request["kwargs"], request).retval


def nested(levels):
    return [nested(levels - 1)] if levels else 0


# Values and their encoding


@pytest.mark.parametrize("is_encrypted", [False, True])
def test_any_bytes_survive_packing(app, key_file, is_encrypted):
    if is_encrypted:
        encryption.setup(app, key_file)
    chance = random.Random(1)
    encodings = set()
    for _ in range(100):
        data = chance.randbytes(chance.choice([0, 5, 2000])) * chance.choice([1, 50])
        stored = b"17" + values.pack(data, 1024, "")
        encodings.add(re.match(rb"17 (\w+) [0-9a-f]{16}\n", stored)[1])
        assert values.unpack(stored, "key") == values.Versioned(data, 17)
    assert encodings == ({b"aes", b"zstdaes"} if is_encrypted else {b"plain", b"zstd"})


def test_foreign_or_damaged_data_is_an_error_and_not_a_value():
    bomb = b"1" + values.pack(bytes((16 << 20) + 1), 0, "")
    for stored in b"", b'{"a": 1}', b"1 gzip ab\n1", b"-1 plain ab\n1", b"1 zstd ab\nbroken", b"1 aes ab\n1", bomb:
        with pytest.raises(StateError, match="the-key"):
            values.unpack(stored, "the-key")


def test_a_value_that_a_reader_would_misread_is_rejected():
    json.register_type(complex, "complex", str, complex)
    cycle = []
    cycle.append(cycle)
    envelope = {"__type__": "date", "__value__": "2026-01-02"}
    for value in nested(101), cycle, "x" * (16 << 20), envelope, [{"a": envelope}], 1j, 10**4300:
        with pytest.raises(ValueError, match="cannot store s"):
            encode(value, "s")
    for value in nested(100), [[]] * 500, envelope | {"more": 1}, [date.min, Decimal("1.50"), UUID(int=1), b"\xff"]:
        assert json.loads(encode(value, "s")) == value


def test_ids_and_lifetimes():
    assert [values.checked_id(one) for one in (0, UUID(int=0), "é" * 256)] == ["0", str(UUID(int=0)), "é" * 256]
    assert [values.milliseconds(one) for one in (0.001, timedelta(hours=1), NEVER, "never")] == [1, 3_600_000, 0, 0]
    for check, error, wrong in (
        (values.checked_id, TypeError, [None, True, 1.0, b"a"]),
        (values.checked_id, ValueError, ["", "é" * 257, "{a}", "a\n", "\x7f"]),
        (values.milliseconds, TypeError, [True, "60", None]),
        (values.milliseconds, ValueError, [0, -1, 0.0001, float("nan"), timedelta(days=3651)]),
    ):
        for value in wrong:
            with pytest.raises(error):
                check(value)


# Routing


def test_partitions_are_those_of_swifts_test():
    source = (ROOT / "Tests/Core/ChardSettingsTests/PartitionHashTests.swift").read_text()
    rows = re.findall(r'\(".*", \d+, \d+, \d+\)', re.sub(r"\\u\{(\w+)}", lambda one: chr(int(one[1], 16)), source))
    assert len(rows) >= 6
    for id, *expected in map(ast.literal_eval, rows):
        assert [PartitionRouter("*", count=count).partition(id) for count in (10, 7, 1000)] == expected


def test_an_agent_outranks_a_session_and_a_header_an_argument(app):
    task = define(app, "cart.add", bind=True)(lambda self, item, session_id=None: None)
    router = PartitionRouter("cart.*")

    def key(*args, headers=None, **kwargs):
        return router("cart.add", args, kwargs, {"headers": headers}, task)["routing_key"]

    # "7" is in partition 5, and "agent-1" in partition 2.
    assert (
        key("tea", 7) == key("tea", session_id="7") == key("tea", "agent-1", headers={"session_id": 7}) == "ai.tasks.5"
    )
    assert key("tea", 7, agent_id="agent-1") == "ai.tasks.2"
    assert router("mail.send", (), {}, {}) is None
    for wrong in None, "", True, 7.0:
        with pytest.raises(TypeError, match="session_id"):
            key("tea", wrong)


def test_a_running_task_can_send_itself_to_another_queue(app):
    task = define(app, "cart.add", queue="own")(lambda session_id: None)
    router = PartitionRouter("cart.*")

    def is_ordered(queue):
        return router("cart.add", (7,), {}, {"queue": queue}, task) is not None

    assert is_ordered("slow")
    task.push_request(id="running")
    assert [is_ordered(queue) for queue in (None, "own", "ai.tasks.5", "slow")] == [True, True, True, False]


# Documents in Redis


def test_versions_guard_each_change(state, redis):
    session = state.session("s")
    assert session.read() is None and not session.delete()
    with pytest.raises(NotFound):
        session.write(1, if_version=5)
    first = session.create(["tea"])
    assert re.fullmatch(rb'%d plain [0-9a-f]{32}\n\["tea"]' % first, redis.get("session:s:data"))
    with pytest.raises(AlreadyExists):
        session.create([])
    second = session.write(["milk"], if_version=first)
    for change in lambda: session.write([], if_version=first), lambda: session.delete(if_version=first):
        with pytest.raises(VersionConflict) as caught:
            change()
        assert caught.value.current_version == second > first
    assert session.read().value == ["milk"] and session.delete(if_version=second)


def test_every_write_restarts_the_time_to_live(state):
    session = state.session("s")
    agent = state.agent("a")
    session.write(1, ttl=NEVER)
    agent.write(1)
    assert (session.time_to_live(), agent.time_to_live()) == (None, None)
    assert session.expire(600) and timedelta(seconds=500) < session.time_to_live() <= timedelta(seconds=600)
    session.write(2)
    assert timedelta(hours=23) < session.time_to_live() <= timedelta(days=1)


def test_an_update_loses_no_concurrent_write_and_leaves_its_default_alone(state):
    session = state.session("s")
    default = []
    rivals = ["first", "second"]

    def add(items):
        if rivals:
            session.update(lambda others: [*others, rivals.pop(0)], default=[])
        items.append("own")

    with pytest.raises(NotFound):
        session.update(add)
    assert session.update(add, default=default).value == session.read().value == ["first", "second", "own"]
    assert default == []


def test_a_key_of_another_program_is_not_overwritten(state, redis):
    redis.set("session:s:data", "theirs")
    redis.rpush("session:list:data", "theirs")
    for call in state.session("s").read, lambda: state.session("s").write(1), state.session("list").read:
        with pytest.raises(StateError, match="Chard did not write"):
            call()
    assert redis.get("session:s:data") == b"theirs"


def test_an_outage_is_unavailable_and_not_a_missing_session(state, redis_server):
    redis_server.connected = False
    with pytest.raises(Unavailable):
        state.session("s").read()


def test_redeliveries_apply_each_write_once_wherever_a_run_dies(app, state):
    stop = None

    @app.task
    def add(session_id, item):
        for number in range(3):
            if number == stop:
                return
            current_session().update(lambda items, number=number: [*items, [item, number]], default=[])

    chance = random.Random(1)
    for item in range(6):
        delivery = deliver(add.s("s", item))
        for attempt, stop in enumerate([*chance.choices([0, 1, 2, None], k=2), None]):  # noqa: B007
            run_under_celery(app, delivery.again() if attempt else delivery)
    assert state.session("s").read().value == [[item, number] for item in range(6) for number in range(3)]


def test_writes_have_the_names_that_swift_gives_them():
    cases = json.loads((ROOT / "Tests/Worker/ChardEngineTests/Fixtures/sessions/write-names.json").read_text())
    assert len(cases) == 7
    for case in cases:
        writes = TaskWrites(Context(case["headers"]))
        assert (writes.delivery == "repeat") == case["is_repeat"]
        for write in case["writes"]:
            series = Series("key", write["operation"], write["step"], write["within"])
            id = writes.next_ids(series)[0]
            other_run = TaskWrites(Context(case["headers"]))
            assert id == write["id"] if write["id"] else id != other_run.next_ids(series)[0], case["name"]
            writes.count(series)


def test_an_update_is_not_taken_for_a_creation_that_the_redelivery_leaves_out(app, state):
    @app.task(bind=True)
    def add(self, session_id):
        if current_session().read() is None:
            current_session().create(["gift"])
        if self.request.delivery_info["redelivered"]:
            current_session().update(lambda items: [*items, "tea"])

    delivery = deliver(add.s("s"))
    for one in delivery, delivery.again(), delivery.again():
        run_under_celery(app, one)
    assert state.session("s").read().value == ["gift", "tea"]


def test_a_second_message_with_the_same_id_is_not_a_redelivery(app, state):
    add = define(app)(lambda session_id: current_session().update(lambda count: count + 1, default=0).value)
    delivery = deliver(add.s("s"))
    assert [run_under_celery(app, one) for one in (delivery, delivery, delivery.again())] == [1, 2, 2]


def test_a_write_whose_reply_is_lost_is_applied_once(app, state, redis):
    def lose_one_reply(*arguments):
        del redis.eval
        redis.eval(*arguments)
        raise ConnectionError

    add = define(app)(lambda session_id: current_session().update(lambda count: count + 1, default=0).value)
    redis.eval = lose_one_reply
    run_under_celery(app, deliver(add.s("s")))
    assert "eval" not in vars(redis) and state.session("s").read().value == 1


def test_an_inline_task_never_gets_the_session_of_another_user(app, state):
    own = define(app, "own")(lambda session_id: current_session().id)
    shared = define(app)(lambda: current_session().id)

    @app.task
    def outer(session_id):
        with pytest.raises(StateError, match="has no session_id"):
            own(None)
        return [own("b"), own.run("c"), own.apply(["d"]).get(disable_sync_subtasks=False), shared(), shared.run()]

    assert run_under_celery(app, deliver(outer.s("a"))) == ["b", "c", "d", "a", "a"]
    with pytest.raises(StateError, match="no task is running"):
        current_session()


def test_under_chard_the_worker_writes_and_a_stale_owner_stops(state, redis, in_task):
    def body():
        with pytest.raises(VersionConflict):
            state.session("s").write([1], if_version=4, ttl=2)
        try:
            state.session("s").delete()
        except Exception:
            pass

    end, _, calls = in_task(body, {"error": "conflict", "text": "", "version": 5}, {"error": "stale_owner"})
    assert end.kind == channel.EXITED and redis.keys() == []
    expected = {"name": "state", "action": "write", "document": "s", "expected": 4, "json": "[1]", "ttl": 2000}
    assert calls[0].items() >= expected.items()


def test_a_watch_reports_changes_and_ignores_other_programs(state, redis):
    with state.watch("session") as changes:
        version = state.session("a:b").create(1)
        redis.publish("session:x:data", "not JSON")
        redis.publish("session:created", "7\nc\nd")
        state.agent("a").create(1)
        state.session("a:b").delete()
        expected = [("created", "a:b", version), ("created", "c", 7), ("created", "d", 7), ("deleted", "a:b", version)]
        assert [next(changes) for _ in expected] == [Change(*one) for one in expected]
        assert changes.poll(0) is None
    assert list(changes) == []


def test_weights_in_several_parts(state, redis):
    weights = state.weights("ranker")
    data = random.Random(1).randbytes((2 << 20) + 1)
    first = weights.store(data + b"longer")
    second = weights.store(data)
    assert weights.load() == values.Versioned(data, first.version + 1) and weights.info() == second
    assert redis.keys() == [b"model:ranker:weights"] and redis.ttl("model:ranker:weights") == -1
    assert weights.delete() and weights.load() is None


def test_an_upload_that_redis_has_lost_leaves_the_old_weights(state, redis):
    weights = state.weights("ranker")
    setrange = redis.setrange
    weights.store(b"old")
    redis.setrange = lambda key, *rest: (redis.delete(key), setrange(key, *rest))
    with pytest.raises(Unavailable):
        weights.store(b"new")
    assert weights.load().value == b"old"


def test_a_metric_adds_up_all_nodes(state, redis):
    metric = state.metric("shop", "orders")
    redis.hset("metrics:shop:orders", mapping={"w1#1:p": 4, "w1#2:p": 1})
    metric.increment(5)
    metric.increment(-2)
    assert (metric.read().total, metric.read().nodes) == (8, {"w1": 5, "python": 3})
    with pytest.raises(TypeError):
        metric.increment(1.5)


def test_urls():
    def parameters(url, *names):
        return [connect(url).connection_pool.connection_kwargs[name] for name in names]

    assert parameters("redis://a:%40@r:1/2", "username", "password", "host", "port", "db") == ["a", "@", "r", 1, 2]
    assert parameters("redis+socket:///run/r.sock?virtual_host=3", "path", "db") == ["/run/r.sock", 3]
    assert parameters("rediss://r", "ssl_cert_reqs", "ssl_check_hostname") == ["required", True]
    for wrong in "redis://:s3cret/x@r", "http://:s3cret@r", "sentinel://:s3cret@r", "redis://r?ssl_ca_certs=a":
        with pytest.raises(ValueError) as caught:
            connect(wrong)
        assert "s3cret" not in str(caught.value)
