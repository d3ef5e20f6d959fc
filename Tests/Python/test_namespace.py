"""Apps on one Redis, and the keys of format 4. `AppSeparationTests.swift` tests the same rules."""

import pytest
from celery import Celery
from chard_worker._common.errors import ChardError
from chard_worker._storage import connection, store
from chard_worker.state import State

OLD = b'17 plain 0123456789abcdef\n"old"'


@pytest.fixture
def app_with(redis):
    connection.connect = lambda _: redis

    def make(prefix, database=0, **settings):
        app = Celery(backend=f"redis://redis.invalid/{database}", set_as_current=False)
        app.conf.update(result_backend_transport_options={"global_keyprefix": prefix}, **settings)
        return app

    return make


def fill(state):
    state.agent("x").write(1)
    state.weights("x").store(b"1")
    state.metric("x", "x").increment()


def contents(state):
    agent = state.agent("x").read()
    weights = state.weights("x").load()
    return agent and agent.value, weights and weights.value, state.metric("x", "x").read().total


def test_an_app_with_a_prefix_does_not_read_an_app_without(app_with, redis):
    fill(State(app_with("")))
    north = State(app_with("north"))
    assert contents(north) == (None, None, 0)
    fill(north)
    assert sorted(redis.keys("north_*")) == [b"north_agent:x:state", b"north_metrics:x:x", b"north_model:x:weights"]
    assert contents(State(app_with("south:", chard_state_key_prefix="none"))) == (1, b"1", 1)


def test_former_keys_stay_in_place_and_belong_to_the_app_that_writes_them(app_with, redis):
    redis.mset({"agent:x:state": OLD, "model:x:weights": b"17 plain 0123456789abcdef".ljust(63) + b"\nold"})
    redis.hset("metrics:x:x", "python:p", 4)
    north = State(app_with("north:"))
    assert contents(north) == ("old", b"old", 4)
    fill(north)
    assert contents(north) == (1, b"1", 5) and not redis.keys("north:*")
    assert contents(State(app_with("south:"))) == (None, None, 0)


@pytest.mark.parametrize(("channels", "start"), [(["chard-revoked"], ""), (["chard-revoked", "chard-format-5"], "a:")])
def test_new_values_get_former_keys_only_beside_an_earlier_worker(app_with, redis, channels, start):
    worker = redis.pubsub()
    worker.subscribe(*(f"a:{name}" for name in channels))
    assert store.of_app(app_with("a:")).checkpoint_key("7") == f"{start}chard-checkpoint-{{a:celery-task-meta-7}}"
    State(app_with("a:")).session("x").write(1)
    assert redis.keys() == [f"{start}session:x:data".encode()]


def test_a_watch_reports_only_its_own_app_and_earlier_releases(app_with, redis):
    north = State(app_with("north:"))
    with north.watch("session") as changes:
        for other in app_with("north:", database=1), app_with(""):
            State(other).session("foreign").write(1)
        for origin, id in ('{"db": 1}', "foreign"), ('{"db": 0}', "bulk"):
            redis.publish("north:session:created", origin)
            redis.publish("north:session:created", f"7\n{id}")
        redis.publish("session:old:data", '{"change": "updated", "version": 1}')
        north.session("own").write(1)
        assert [next(changes).id for _ in range(3)] == ["bulk", "old", "own"]


@pytest.mark.parametrize("backend", [None, "rpc://", "cache+memory://"])
def test_without_results_in_redis_the_store_is_the_broker(redis, backend):
    """`StoreSettingsTests.swift` expects the same prefixes."""
    connection.connect = lambda _: redis
    app = Celery(broker="redis://redis.invalid/2", backend=backend, set_as_current=False)
    app.conf.broker_transport_options = {"global_keyprefix": "a:"}
    found = store.of_app(app)
    assert found.connection.settings.url == "redis://redis.invalid:6379/2"
    assert found.step_keys("x", {}) == ["a:chard-own:chard-once-x"]
    assert found.checkpoint_key("7") == "a:chard-checkpoint-{a:chard-own:celery-task-meta-7}"


def test_several_broker_urls_are_no_store():
    app = Celery(broker="redis://a.invalid;redis://b.invalid", set_as_current=False)
    with pytest.raises(ChardError, match="the only broker"):
        store.of_app(app)
