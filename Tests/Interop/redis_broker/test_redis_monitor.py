"""The monitor and the autoscaler on a Redis broker."""
import json
import re
import sys
from functools import partial

import pytest
import yaml
from conftest import CHARD, clean_environment, logged
from support.dead_letters import dead_letter
from support.http_server import Endpoint
from support.monitor import Monitor
from support.process import WorkerProcess
from support.waiting import eventually

pytestmark = pytest.mark.chard
CELERY = [sys.executable, "-m", "celery", "-A", "proj", "worker"]
PAGES = ["/", "/queues", "/queues?all=1", "/queues/celery", "/broker", "/dead-letters", "/dependencies", "/alerts",
         "/workers", "/flow"]


@pytest.fixture
def watch(request, tmp_path, redis_broker):
    """watch(url) -> a monitor of `redis_broker`. Its settings name a management API, which it must not call."""
    management = Endpoint()
    made = []

    def make(url=redis_broker.url):
        settings = {"broker_interval": "300ms",
                    "alerts": {"interval": "300ms", "rules": {"no-consumer": {"for": "0s"}}}}
        made.append(Monitor(CHARD, tmp_path / "monitor", {**clean_environment(), "FLOWER_UNAUTHENTICATED_API": "true"},
                            url, redis_broker.url, management.url, settings))
        logged(request).append(made[-1].process)
        return made[-1]

    yield make
    for monitor in made:
        monitor.stop()
    management.server.shutdown()
    assert not management.requests


def queue_is(monitor, name, **expected):
    def look():
        found = next((queue for queue in monitor.json("/api/v1/queues")["queues"] if queue["name"] == name), {})
        seen[:] = [found]
        return expected.items() <= found.items()

    seen = []
    eventually(look, 60, every=0.2, what=(name, expected, seen))


def findings(monitor):
    return " ".join(finding["text"] for finding in monitor.json("/api/v1/findings")["findings"])


def is_found(monitor, text):
    eventually(lambda: text in findings(monitor), 60, every=0.3, what=text)


def test_queues_and_actions_with_a_chard_worker(redis_proj, redis_bare, watch):
    proj = redis_proj.write(task_acks_late=True)
    send = partial(proj.send, ignore_result=True)
    send("add", 1, 1, queue="unserved", priority=6)
    proj.start("-c", "1", "-E")
    delayed = send("add", 2, 2, countdown=3600)
    eventually(lambda: redis_bare.delayed("celery") == 1, what="the delay")
    monitor = watch()
    failed = proj.send("add", 1, "a")
    monitor.eventually(f"/api/task/info/{failed.id}", lambda answer: "FAILURE" in answer.text, 60)
    send("held")
    proj.noted("held")
    queue_is(monitor, "celery", ready=0, unacknowledged=1, delayed=1, consumers=1)
    assert "waiting in the broker for its ETA" in monitor.json(f"/api/v1/whereabouts/{delayed.id}")["verdict"]
    # Only Celery's sender has bound this queue.
    queue_is(monitor, "unserved", ready=1, consumers=0)
    is_found(monitor, "Queue unserved has 1 message but no consumer.")
    metrics = monitor.get("/metrics").text
    assert '\nchard_queue_delayed_messages{queue="celery"} 1\n' in metrics and "\nchard_broker_up 1\n" in metrics
    assert 'chard_queue_oldest_message_seconds{queue="unserved"}' in metrics
    for page in PAGES:
        assert not re.search("RabbitMQ|AMQP|management", monitor.get(page).text), page

    assert "Purged 1 message" in monitor.act("queue-purge", queue="unserved", confirm="unserved")["message"]
    proj.open()
    monitor.act("task-retry", id=failed.id)
    eventually(lambda: len(monitor.json("/api/tasks", state="FAILURE")) == 2, 60, what="the second failure")

    revived = dead_letter(redis_bare, "celery", task="held", number="gate")
    queue_is(monitor, "celery.dead", ready=1)
    monitor.eventually("/dead-letters/celery.dead", lambda answer: revived in answer.text, 60)
    monitor.act("dead-requeue", queue="celery.dead")
    proj.noted("held", 2)
    dead_letter(redis_bare, "celery")
    monitor.act("dead-drop", queue="celery.dead", confirm="celery.dead")
    queue_is(monitor, "celery.dead", ready=0, unacknowledged=0)


def test_celery_workers_count_as_consumers(redis_proj, watch):
    proj = redis_proj.write(task_acks_late=True, worker_prefetch_multiplier=1)
    monitor = watch()
    proj.start("-P", "threads", "-c", "1", "-Q", "celery,old", command=CELERY)
    queue_is(monitor, "old", consumers=1, unacknowledged=0)
    for _ in range(3):
        proj.send("held", queue="old", ignore_result=True)
    proj.noted("held")
    queue_is(monitor, "old", ready=2, consumers=1, unacknowledged=None, published=None, delivered=None)
    assert monitor.json("/api/v1/broker")["redis"]["held_by_celery"] == 1
    assert {"name": "old", "messages": 2, "messages_ready": 2, "consumers": 1} in \
        monitor.json("/api/queues/length")["active_queues"]
    assert 'queue="old",state="unacked"' not in monitor.get("/metrics").text

    proj.start("-c", "1")
    is_found(monitor, "Celery workers get the tasks of queue celery first.")
    assert "only from a backlog" in monitor.get("/queues/celery").text
    assert "no consumer" not in findings(monitor) + monitor.get("/api/v1/alerts").text


def test_the_state_of_the_server(redis_broker, redis_bare, watch):
    server = redis_broker.client
    server.execute_command("ACL", "SETUSER", "watcher", "on", ">secret", "~*", "&*", "+@all")
    monitor = watch(redis_broker.url.replace("//", "//watcher:secret@"))
    server.config_set("maxmemory-policy", "allkeys-lru", "maxmemory", "1gb")
    is_found(monitor, "Redis may delete queues when it is full.")
    page = monitor.get("/broker").text
    assert "allkeys-lru" in page and "secret" not in page

    server.config_set("maxmemory-policy", "noeviction", "maxmemory", "1")
    monitor.eventually("/api/v1/broker", lambda answer: answer.json["redis"]["alarms"] == ["Redis is out of memory"])
    server.config_set("maxmemory", "0")

    server.execute_command("ACL", "SETUSER", "watcher", "-info", "-scan")
    monitor.eventually("/broker", lambda answer: "Cannot read the server" in answer.text)
    assert monitor.json("/api/v1/broker")["redis"]["memory_used"] is None
    redis_bare.push("monitored", "a", "b")
    queue_is(monitor, "monitored", ready=2)

    redis_broker.stop()
    monitor.eventually("/metrics", lambda answer: "\nchard_broker_up 0\n" in answer.text, 60)


def test_the_autoscaler_starts_a_replica_for_due_and_abandoned_messages(request, tmp_path, redis_broker):
    docker = Endpoint()
    server = redis_broker.client
    spec = {"Name": "w", "Mode": {"Replicated": {"Replicas": 0}}}
    docker.on("/services", (200, [{"ID": "s", "Version": {"Index": 1}, "Spec": spec}]))
    docker.on("/tasks", (200, []))
    docker.on("/services/s/update", (200, {}))
    config = tmp_path / "queues.yaml"
    config.write_text(yaml.safe_dump({
        "broker": {"url": redis_broker.url}, "result_backend": {"url": redis_broker.url},
        "autoscale": {"docker": docker.url, "interval": "1s", "services": {"w": {"queues": ["reports"], "min": 0}}},
    }))
    server.zadd("chard:broker:delayed:reports", {"chard:delayed:due:0": 1, "chard:delayed:later:0": 2 ** 50})
    # Two workers were killed. Celery has restored the message of the second.
    for lease in ["first", "second"]:
        server.zadd("chard:broker:leases", {lease: 1})
        server.hset(f"chard:broker:held:{lease}", f"chard:{lease}:1", "reports")
    for receipt in ["chard:delayed:due:0", "chard:delayed:later:0", "chard:first:1"]:
        server.hset("unacked", receipt, '[{},"","reports"]')
    process = WorkerProcess([CHARD, "autoscale", "--config", str(config), "-l", "info"], tmp_path / "log",
                            clean_environment())
    logged(request).append(process)
    try:
        updates = eventually(lambda: docker.asked("/services/s/update"), 60, what="the first replica")
        assert json.loads(updates[0][2])["Mode"] == {"Replicated": {"Replicas": 1}}
        process.wait_for_log("queue reports holds 2 messages")
        assert "management" not in process.log()
    finally:
        process.stop()
        docker.server.shutdown()
