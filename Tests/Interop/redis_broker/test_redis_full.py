"""A Redis at its `maxmemory` is drained. This fails if a task or an operator comes to need a write that it rejects."""

import re
import sys
import uuid

import pytest
from celery import chord
from conftest import Command
from redis.exceptions import OutOfMemoryError
from support.private_redis import PrivateRedis
from support.probes import fetch
from support.python_apps import WAIT, PythonApp
from support.redis_memory import full
from support.services import ROOT
from support.waiting import eventually

sys.path.append(str(ROOT / "python"))
from chard_worker.state import PartitionRouter  # noqa: E402

pytestmark = [pytest.mark.chard, pytest.mark.faults]

TASKS = """
from chard_worker import checkpoint, once

def work(self, number, key):
    if self.name == "leased":
        checkpoint({"number": number})
        once(self.request.id, lambda: number)
    if self.name == "retried" and not self.request.retries:
        raise self.retry(countdown=0.1)
    if self.name == "failed":
        raise ValueError(number)
    return number

for name, options in OPTIONS.items():
    app.task(name=name, bind=True, shared=False, **options)(work)

@app.task(name="total")
def total(numbers):
    return sum(numbers)
"""
OPTIONS = {
    "plain": {"track_started": True},
    "late": {"acks_late": True},
    "limited": {"chard": {"concurrency": {"limit": 1, "key": "key"}}},
    "throttled": {"chard": {"throttle": "100/s"}},
    "fair": {"chard": {"fair": "key"}},
    "unique": {"chard": {"unique": {"key": "key"}}},
    "debounced": {"chard": {"debounce": {"wait": "100ms", "key": "key"}}},
    "rated": {"rate_limit": "100/s", "chard": {"rate_limit_scope": "cluster"}},
    "leased": {"chard": {"leased": True}},
    "ledger.book": {"acks_late": True},
    "retried": {},
    "failed": {},
}
PARTITIONS = {"routes": ["ledger.*"], "exchange": "ledger", "agent": "key", "count": 2}


def test_a_new_worker_drains_tasks_with_every_rule(
    redis_proj: PythonApp, redis_broker: PrivateRedis, redis_chard: Command
) -> None:
    proj = redis_proj.write(f"OPTIONS = {OPTIONS!r}" + TASKS).configure(partitions=PARTITIONS, health={"port": 0})
    proj.client.conf.task_routes = (PartitionRouter("ledger.*", exchange="ledger", agent="key", count=2),)

    def send(name: str, number: int, **options: object):
        return proj.client.send_task(name, kwargs={"number": number, "key": number % 2}, **options)

    results = [send(name, number) for number in range(4) for name in OPTIONS]
    results.append(send("plain", 0, countdown=1))
    total = chord(proj.s("plain", number, 0) for number in range(4))(proj.s("total"))
    paused = [proj.send("add", number, 1) for number in range(3)]
    proj.send("add", 0, 0, queue="unwanted")

    server = redis_broker.client
    server.config_set("maxmemory", 1)
    redis_chard("pause", "--task", "add")
    redis_chard("flow", "set", "add", "concurrency: 1")
    redis_chard("purge", "-f", "-Q", "unwanted")
    assert not server.exists("unwanted")

    worker = proj.start("-c", "2")
    eventually(lambda: all(result.ready() for result in [*results, total]), WAIT, what="all results")
    assert [result.state for result in results].count("SUCCESS") == len(results) - 4
    assert total.result == 6

    # Redis 8.8 accepts no new subscription when it is full.
    may_subscribe = "denyoom" not in str(server.execute_command("COMMAND", "INFO", "psubscribe"))
    if may_subscribe:
        revoked = str(uuid.uuid4())
        redis_chard("control", "revoke", revoked, "-d", worker.name, "--timeout", WAIT)
        eventually(lambda: server.zscore("chard-revoked", revoked), what="the stored revocation")
    else:
        worker.wait_for_log("remote control, inbox: subscribing to")

    port = worker.wait_for_log(re.compile(r"serving health checks at http://.*:(\d+)/health"))[0][1]
    status, report = fetch(f"http://127.0.0.1:{port}/health")
    assert status == 200 and "raise maxmemory" in report

    # The last worker returns its parked tasks to their queue.
    worker.stop()
    assert server.llen("celery") == len(paused)
    rejections = [line for line in worker.log().splitlines() if "OOM" in line]
    assert [line for line in rejections if may_subscribe or "subscribing to" not in line] == []

    redis_chard("flow", "reset", "add")
    redis_chard("resume", re.search(r'"id": ?"([^"]+)"', redis_chard("resume", "--json")[0])[1])
    assert "add" not in redis_chard("resume")[0]
    with pytest.raises(OutOfMemoryError):
        server.set("session", "data")


@pytest.mark.redis_options("maxmemory-policy volatile-lru")
def test_a_limit_is_not_stored_where_it_would_be_evicted(redis_proj: PythonApp, redis_broker: PrivateRedis) -> None:
    proj = redis_proj.write(f"OPTIONS = {OPTIONS!r}" + TASKS)
    result = proj.send("limited", 1, "key")
    with full(redis_broker.client):
        worker = proj.start("-c", "2")
        worker.wait_for_log("maxmemory")
        assert "succeeded" not in worker.log()
    assert result.get(timeout=WAIT) == 1
