"""Sessions stay with their worker: the cache, writes that count once, and stale owners.

CHARD_TEST_SESSIONS is the number of sessions of the longest test (default 10,000).
"""
import json
import os
import re
import signal
import uuid

import pytest
from support.partitions import PARTITIONS, Partitions, partition
from support.waiting import eventually, stays

pytestmark = pytest.mark.chard
SESSIONS = int(os.environ.get("CHARD_TEST_SESSIONS", "10000"))
STEPS = 5
#: RabbitMQ notices a frozen worker after two heartbeats.
TOP = {"broker": {"heartbeat": 2}}


class Counters(Partitions):
    """Workers that run `agents.count` and `agents.peek`."""

    def send(self, task, session, **kwargs):
        return self.app.send_task(f"agents.{task}", kwargs={"session_id": session, **kwargs}, exchange="ai.tasks",
                                  routing_key=f"ai.tasks.{partition(session)}", mandatory=True)

    def stats(self, worker):
        replies = self.app.control.inspect([worker.name], timeout=5).stats() or {}
        return replies.get(worker.name, {}).get("sessions", {})


@pytest.fixture
def counters(worker, vhost, chard, make_app, tmp_path):
    counters = Counters(worker, vhost, chard, make_app, tmp_path, expires=2)
    counters.app.conf.update(task_routes=None, broker_transport_options={"confirm_publish": True})
    return counters


def session_in(partitions):
    while partition(session := uuid.uuid4().hex) not in partitions:
        pass
    return session


def parse(value):
    return value and json.loads(value.partition("\n")[2])


def stored(redis, session):
    return parse(redis.get(f"session:{session}:data"))


def test_the_cache_serves_reads_and_notices_other_writers(counters, redis):
    owner = counters.start()
    session = session_in(range(PARTITIONS))
    key = f"session:{session}:data"
    assert [counters.send("count", session, number=number).get(30) for number in range(3)] == [1, 2, 3]

    def replace(count, announce):
        version = int(redis.get(key).split()[0]) + 1
        redis.set(key, f'{version} plain {"0" * 16}\n{json.dumps({"count": count, "numbers": []})}', ex=600)
        if announce:
            redis.publish(key, json.dumps({"change": "updated", "version": version}))

    replace(10, announce=False)
    assert counters.send("peek", session).get(30) == 3, "a cached read does not ask Redis"
    assert counters.send("count", session, number=3).get(30) == 11, "an update never overwrites a newer value"
    replace(20, announce=True)
    eventually(lambda: counters.send("peek", session).get(30) == 20, what="the announced value")

    # Elsewhere than in its partition, the task reads Redis. Its write reaches the owner's cache.
    elsewhere = counters.app.send_task("agents.count", kwargs={"session_id": session, "number": 4}, queue="work")
    assert elsewhere.get(30) == 21
    eventually(lambda: counters.send("peek", session).get(30) == 21, what="the other task's value")
    stats = eventually(lambda: counters.stats(owner), what="the worker's figures")
    assert (stats["cached"], stats["writes"]) == (1, 5) and stats["hits"] >= 3

    counters.app.control.cancel_consumer("ai.tasks", destination=[owner.name])
    eventually(lambda: counters.stats(owner).get("cached") == 0, what="an empty cache after the handover")
    eventually(lambda: redis.pubsub_numsub(key) == [(key, 0)], what="no subscription left")


def test_a_frozen_owner_neither_repeats_nor_loses_a_write(counters, redis, tmp_path):
    """One task is frozen before its write and one after it. The new owner runs both again, and those behind them."""
    old = counters.start(top=TOP)
    early = session_in({0})
    late = session_in({1})
    gate = tmp_path / "gate"
    results = [counters.send("count", early, number=0, before=str(gate)),
               counters.send("count", late, number=0, after=str(gate))]
    results += [counters.send("count", session, number=1) for session in (early, late)]
    eventually(lambda: stored(redis, late), what="the first write")
    inspect = counters.app.control.inspect([old.name], timeout=30)
    eventually(lambda: len((inspect.active() or {}).get(old.name, [])) == 2, what="both tasks running")
    old.signal(signal.SIGSTOP)
    try:
        new = counters.start()
        gate.touch()
        assert [result.get(90) for result in results] == [1, 1, 2, 2]
        assert eventually(lambda: counters.stats(new), what="the new owner's figures")["duplicates"] == 1
    finally:
        old.signal(signal.SIGCONT)

    def is_rejected():
        stats = counters.stats(old)
        return stats.get("stale") or stats.get("duplicates")
    eventually(is_rejected, 60, what="the old owner's write rejected")
    assert [stored(redis, session) for session in (early, late)] == [{"count": 2, "numbers": [0, 1]}] * 2
    assert counters.app.backend.get_task_meta(results[0].id, cache=False)["status"] == "SUCCESS"


def test_a_child_process_does_not_repeat_a_write(counters, redis, tmp_path):
    top = {"tasks": {"agents.count": {"pool": "processes"}}}
    old = counters.start(top=top)
    session = uuid.uuid4().hex
    gate = tmp_path / "gate"
    results = [counters.send("count", session, number=0, after=str(gate)), counters.send("count", session, number=1)]
    eventually(lambda: stored(redis, session), what="the first write")
    old.kill()
    counters.start(top=top)
    gate.touch()
    assert [result.get(60) for result in results] == [1, 2]


def test_writes_wait_in_order_while_redis_is_down(counters, services, redis, tmp_path):
    worker = counters.start()
    session = uuid.uuid4().hex
    gate = tmp_path / "gate"
    counters.send("count", session, number=0, before=str(gate))
    counters.send("count", session, number=1)
    services("kill", "redis")
    try:
        gate.touch()
        # Longer than the timeout of one request.
        stays(lambda: not re.search(r"succeeded|raised", worker.log()), 12, what="both tasks waiting")
    finally:
        services("start", "redis")
    eventually(lambda: stored(redis, session) == {"count": 2, "numbers": [0, 1]}, 60, what="both writes")


@pytest.mark.heavy
def test_every_counter_is_exact_while_workers_are_killed_frozen_added_and_drained(counters, redis, tell):
    run = uuid.uuid4().hex[:8]
    sessions = [f"{run}-{number}" for number in range(SESSIONS)]
    keys = [f"session:{session}:data" for session in sessions]
    def send(number):
        """Without results, every redelivered task runs again, so only the write log prevents a second write."""
        # A confirm for each message would take most of the test's time.
        with counters.app.connection_for_write(transport_options={"confirm_publish": False}) as connection:
            producer = counters.app.amqp.Producer(connection, auto_declare=False)
            for session in sessions:
                counters.app.send_task("agents.count", kwargs={"session_id": session, "number": number},
                                       exchange="ai.tasks", routing_key=f"ai.tasks.{partition(session)}",
                                       mandatory=True, ignore_result=True, producer=producer)

    def written():
        return sum(map(int, re.findall(r'"count": ?(\d+)', "".join(filter(None, redis.mget(keys))))))

    def under_load(number, fault):
        """Builds up a backlog of one task per session, and injects the fault while the workers process it."""
        counters.app.control.cancel_consumer("ai.tasks", reply=True)
        send(number)
        before = written()
        counters.app.control.add_consumer("ai.tasks", destination=[one.name for one in members])
        eventually(lambda: written() > before, 120, every=0.01, what="progress")
        fault()
        backlogs.append((number + 1) * SESSIONS - written())
        eventually(lambda: written() >= (number + 1) * SESSIONS, 300, every=0.5, what=f"the end of step {number}")

    def join():
        members.append(added)
        counters.app.control.add_consumer("ai.tasks", destination=[added.name])

    killed, frozen, drained, added = (counters.start(top=TOP) for _ in range(4))
    members = [killed, frozen, drained]
    backlogs = []
    under_load(0, killed.kill)
    try:
        under_load(1, lambda: frozen.signal(signal.SIGSTOP))
        under_load(2, lambda: frozen.signal(signal.SIGCONT))
    finally:
        frozen.signal(signal.SIGCONT)
    under_load(3, join)
    under_load(4, drained.stop)
    assert any(backlogs), "every fault came after the work was done"

    eventually(lambda: all(row["waiting"] == 0 for row in counters.table()), 60, what="empty queues")
    figures = [counters.stats(one) for one in (frozen, added)]
    frozen.stop()
    added.stop()
    exact = {"count": STEPS, "numbers": list(range(STEPS))}
    wrong = {key: value for key, value in zip(keys, map(parse, redis.mget(keys)), strict=True) if value != exact}
    assert not wrong
    tell(f"{SESSIONS} counters are exact; backlogs at the faults: {backlogs}; remaining workers: {figures}")
