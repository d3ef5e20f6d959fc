"""What continues a task on a Redis broker is not lost, with kombu's own transport on an in-memory server."""

import json
from types import SimpleNamespace

import fakeredis
import pytest
from celery import Celery
from chard_worker import redis_publishing
from chard_worker.job import current_job
from kombu import Exchange, Queue
from kombu.exceptions import OperationalError
from kombu.transport.redis import Channel
from redis.exceptions import ReadOnlyError
from support.tasks import ScriptedPool

#: How Celery addresses the retry of a task that came through an exchange.
TO_TOPIC = {"exchange": "events", "routing_key": "order.paid"}


@pytest.fixture
def app(redis_server, clock):
    Channel._create_client = lambda *_, **__: fakeredis.FakeRedis(server=redis_server)
    redis_publishing.time = clock
    redis_publishing.install()
    app = Celery(broker="redis://redis.invalid")
    app.conf.task_publish_retry_policy = {"max_retries": 1, "interval_start": 0, "interval_step": 0}
    app.conf.broker_transport_options = {"max_retries": 0}
    return app


def run_task(app, has_next_step=False):
    task = SimpleNamespace(name="job", app=app)
    job = SimpleNamespace(task=task, request={"id": "own"}, has_next_step=has_next_step, pool=ScriptedPool())
    current_job.set(job)
    return job


def test_a_retry_waits_for_the_broker_and_other_messages_fail(app, redis, redis_server, clock):
    app.send_task("job")
    job, redis_server.connected = run_task(app), False
    with pytest.raises(OperationalError):
        app.send_task("other")
    clock.on_sleep = lambda: setattr(redis_server, "connected", len(clock.sleeps) == 7)
    app.send_task("job", task_id="own", priority=6)
    assert json.loads(redis.rpop("celery\x06\x166"))["headers"]["id"] == "own"
    assert max(clock.sleeps) == 2
    assert [call["name"] for call in job.pool.calls] == ["broker_unavailable", "broker_available"]


def test_a_retry_finds_a_topic_that_its_connection_has_not_declared(app, redis):
    with app.connection_for_write() as other:
        Queue("orders", Exchange("events", "topic"), "order.*")(other.default_channel).declare()
    run_task(app)
    app.send_task("job", task_id="own", **TO_TOPIC)
    assert redis.llen("orders") == 1


def test_a_message_without_a_route_is_reported(app, redis, clock, caplog):
    run_task(app, has_next_step=True)
    for task_id in "own", "next":
        with pytest.raises(OperationalError, match="no queue is bound to the exchange 'events'"):
            app.send_task("job", task_id=task_id, **TO_TOPIC)
    assert not clock.sleeps
    redis.hset("chard:broker:exchanges", "events", "topic")
    app.send_task("job", task_id="next", **TO_TOPIC)
    assert "job[next] was dropped" in caplog.text


def test_a_lost_binding_is_declared_again(app, redis):
    app.conf.task_queues = [Queue("orders", Exchange("events"), "order.paid")]
    app.send_task("job", queue="orders", **TO_TOPIC)
    redis.flushall()
    run_task(app)
    app.send_task("job", task_id="own", queue="orders", **TO_TOPIC)
    assert redis.llen("orders") == 1


@pytest.mark.parametrize(
    ("task_id", "route"), [("next", {"queue": "orders"}), ("next", TO_TOPIC), ("own", TO_TOPIC)], ids=str
)
def test_a_lost_topic_binding_is_declared_again(app, redis, task_id, route):
    app.conf.task_queues = [Queue("celery"), Queue("orders", Exchange("events", "topic"), "order.paid")]
    app.send_task("job", queue="orders")
    redis.delete("_kombu.binding.events")
    run_task(app, has_next_step=True)
    app.send_task("job", task_id=task_id, **route)
    assert redis.llen("orders") == 2


def test_a_step_that_misses_its_own_queue_on_a_topic_fails(app):
    app.conf.task_queues = [Queue("orders", Exchange("events", "topic"), "order.*")]
    run_task(app, has_next_step=True)
    with pytest.raises(OperationalError, match="cannot send job: no queue is bound"):
        app.send_task("job", queue="orders", routing_key="other")


def test_an_ordinary_send_outlasts_a_failed_declaration(app, redis):
    bind, errors = Channel._queue_bind, [ReadOnlyError()]

    def fail_once(*args):
        if errors:
            raise errors.pop()
        bind(*args)

    Channel._queue_bind = fail_once
    app.send_task("job")
    assert redis.llen("celery") == 1


@pytest.mark.parametrize(
    ("options", "expected"),
    [
        ({}, (5, 5)),
        ({"polling_interval": 10}, (15, 5)),
        ({"socket_timeout": None, "socket_connect_timeout": 30}, (None, 30)),
    ],
)
def test_timeouts_have_defaults_also_for_sentinels(app, options, expected):
    options = {**options, "master_name": "main", "sentinel_kwargs": {"password": "own"}}
    with app.connection_for_write("sentinel://redis.invalid", transport_options=options) as connection:
        pool = connection.default_channel.pool
        sentinel = pool.sentinel_manager.sentinel_kwargs
    assert sentinel["password"] == "own"
    for one in pool.connection_kwargs, sentinel:
        assert (one["socket_timeout"], one["socket_connect_timeout"]) == expected
