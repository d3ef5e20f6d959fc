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


def run_task(**request):
    job = SimpleNamespace(task=SimpleNamespace(name="job"), request={"id": "own", **request}, pool=ScriptedPool())
    current_job.set(job)
    return job


def test_a_retry_waits_for_the_broker_and_other_messages_fail(app, redis, redis_server, clock):
    app.send_task("job")
    job, redis_server.connected = run_task(), False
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
    run_task()
    app.send_task("job", task_id="own", **TO_TOPIC)
    assert redis.llen("orders") == 1


def test_a_message_without_a_route_is_reported(app, redis, clock, caplog):
    run_task(chain=[])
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
    run_task()
    app.send_task("job", task_id="own", queue="orders", **TO_TOPIC)
    assert redis.llen("orders") == 1
