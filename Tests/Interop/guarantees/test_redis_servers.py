"""Results and all that Chard keeps in Redis, in a Redis Cluster of six nodes and under sentinels; servers that fail."""
import json
import re
import threading
import uuid

import pytest
from celery import chord, signature

from conftest import CHARD, Command, clean_environment
from support import trainings
from support.beats import LEADING, Beats
from support.load import Stream
from support.redis_fixtures import client, cluster, load, watched  # noqa: F401 fixtures
from support.redis_servers import seconds_until_stored
from support.trainings import epoch
from support.waiting import eventually

pytestmark = pytest.mark.chard
WAIT = 60
#: All keys in one slot, whose node Python's Celery can use like any Redis.
PREFIX = "{chard}"


@pytest.fixture
def python(cluster, make_app, queue):
    """A Python client of the one node that has all results."""
    return make_app(queue, backend=f"redis://127.0.0.1:{cluster.owner(PREFIX)}/0",
                    result_backend_transport_options={"global_keyprefix": PREFIX})


def prefixed(**top):
    return {"result_backend": {"key_prefix": PREFIX}, **top}


# --- a cluster --------------------------------------------------------------------------------------------------------

def test_results_are_spread_over_the_nodes(worker, queue, bare, cluster, load, client):
    worker(queue, backend=cluster.url)
    load.send(bare.channel, 300)
    load.all_succeed(cluster)
    assert {cluster.owner(f"celery-task-meta-{one}") for one in load.ids[:50]} == set(cluster.slots())
    assert client(cluster.url, "examples.add", 1, 2) == 3


@pytest.mark.parametrize("prefix", ["", PREFIX])
def test_workflows_of_chard(worker, queue, cluster, client, chard, services, tmp_path, prefix):
    """Without a hash tag in the prefix the keys of a chord get one of their own."""
    process = worker(queue, backend=cluster.url, top=prefixed() if prefix else None)
    environment = {"CHARD_RESULT_BACKEND_KEY_PREFIX": prefix}
    command = Command(services.broker, cluster.url, tmp_path)
    for kind, value in {"chord": [0, 2, 4, 6, 8], "nested": [4, 5], "chain": 10}.items():
        out, _ = command("call", "examples.canvas", "--args", json.dumps([kind, queue]), "--queue", queue, "--wait=40",
                         env=environment)
        (task_id, _), _ = json.loads(out.strip().splitlines()[-1])
        out, _ = command("result", task_id, "--wait=40", env=environment)
        assert json.loads(out.strip().splitlines()[-1]) == value
    assert "CROSSSLOT" not in process.log()


def test_a_result_is_found_although_nobody_was_told(services, tmp_path, cluster):
    """What is published does not reach a node that has no link to the one where it was."""
    task_id = str(uuid.uuid4())
    document = json.dumps({"status": "SUCCESS", "result": 7, "traceback": None, "children": [], "task_id": task_id})
    timer = threading.Timer(3, cluster.client.set, (f"celery-task-meta-{task_id}", document), {"ex": 60})
    timer.start()
    out, _ = Command(services.broker, cluster.url, tmp_path)("result", task_id, "--wait=30")
    assert json.loads(out.strip().splitlines()[-1]) == 7 and not timer.is_alive()


def test_pythons_celery_by_the_prefix(worker, queue, cluster, python):
    worker(queue, backend=cluster.url, top=prefixed())
    add = lambda *args: signature("examples.add", args=args, app=python, queue=queue)
    assert python.send_task("examples.add", (1, 2)).get(timeout=WAIT) == 3
    assert (add(1, 2) | add(3)).apply_async().get(timeout=WAIT) == 6
    echo = signature("examples.echo", app=python, queue=queue)
    assert chord([add(n, n) for n in range(5)], echo, app=python).apply_async().get(timeout=WAIT) == [0, 2, 4, 6, 8]


def test_revoked_tasks(worker, queue, new_queue, bare, cluster, services, tmp_path):
    worker(new_queue(), backend=cluster.url)
    bare.declare(queue)
    tasks = [bare.send_task(queue, "examples.add", (1, 2)) for _ in range(20)]
    Command(services.broker, cluster.url, tmp_path)("control", "revoke", *tasks)
    states = lambda: {json.loads(one)["status"] for one in cluster.values([f"celery-task-meta-{one}" for one in tasks]) if one}
    eventually(lambda: states() == {"REVOKED"}, WAIT, what="all callers told")
    late = worker(queue, backend=cluster.url)
    late.wait_for_log(f"Discarding revoked task: examples.add[{tasks[-1]}]")


def test_a_lease_outlives_its_worker(worker, queue, cluster, python):
    """A training: message, checkpoints and lease are in Redis, and another worker goes on with them."""
    def start():
        return worker({queue: trainings.queue()}, program=[CHARD, "worker"], backend=cluster.url,
                      top={**trainings.top(), "result_backend": {"key_prefix": PREFIX}})
    first = start()
    result = python.send_task("ai.training.train", ("logistic",), {"parameters": trainings.SLOW})
    epoch(result, 5)
    first.kill()
    second = start()
    assert result.get(timeout=WAIT)["epochs"] == trainings.SLOW["epochs"]
    assert re.search(rf"{result.id}\]: pid \d+ from epoch [1-9]", second.log())


def test_beats_share_a_lock(services, tmp_path, queue, bare, cluster):
    beats = Beats(CHARD, tmp_path, queue, bare, cluster.client, services.broker, cluster.url, clean_environment())
    beats.prefix = f"{{beat-{uuid.uuid4().hex[:6]}}}:"
    bare.declare(queue)
    beats.configure({"tick": {"schedule": "200ms", "catch_up": "all"}}, lock_ttl="2s", max_interval="1s")
    base = beats.ran_at("tick", 0, "every 200ms")
    try:
        first = beats.start()
        first.wait_for_log(LEADING)
        second = beats.start()
        second.wait_for_log("beat: Another beat is the leader")
        first.kill()
        second.wait_for_log(LEADING)
        beats.wait_for_runs("tick", base, 200_000, 20)
        beats.stop()
        beats.each_run_once("tick", base, 200_000)
    finally:
        beats.end()


def test_check(chard, services, cluster, tmp_path):
    command = Command(services.broker, cluster.url, tmp_path)
    out, _ = command("check", status=None)
    assert "set key_prefix and Celery's global_keyprefix to a hash tag such as {chard}" in out
    assert all(f"result backend, 127.0.0.1:{port}" in out for port in cluster.slots())
    _, error = Command(services.broker, cluster.url[:-1] + "1", tmp_path)("check", status=1)
    assert "a Redis Cluster has only database 0" in error


# --- servers that fail, under load ------------------------------------------------------------------------------------

def test_a_primary_is_killed(worker, queue, bare, broker_url, cluster, load, services, tell):
    worker(queue, backend=cluster.url, prefetch=200)
    cluster.whole()
    port = next(iter(cluster.slots()))
    task_id = cluster.id_at(port)
    with Stream(load, broker_url):
        services("kill", cluster.name(port))
        away = seconds_until_stored(bare, queue, task_id, cluster)
    load.all_succeed(cluster)
    services("start", cluster.name(port))
    cluster.whole()
    tell(f"a third of the results waited {away:.1f} s; {len(load.ids)} tasks, all SUCCESS")


def test_slots_move(worker, queue, bare, broker_url, cluster, load, tell):
    process = worker(queue, backend=cluster.url, prefetch=200)
    cluster.whole()
    source, target = list(cluster.slots())[:2]
    with Stream(load, broker_url):
        cluster.move_slots(source, target, 200)
        cluster.move_slots(target, source, 200)
    load.all_succeed(cluster)
    assert "result backend is unavailable" not in process.log()
    tell(f"200 slots there and back; {len(load.ids)} tasks, all SUCCESS")


def test_a_master_under_sentinels_is_killed(worker, queue, bare, broker_url, watched, load, services, client, tell):
    """Also the client that waits by Pub/Sub finds the new master, and the old one comes back as a replica."""
    worker(queue, backend=watched.url, prefetch=200)
    watched.whole()
    port = watched.master()
    with Stream(load, broker_url):
        services("kill", watched.names[port])
        away = seconds_until_stored(bare, queue, str(uuid.uuid4()), watched)
        services("start", watched.names[port])
    load.all_succeed(watched)
    assert watched.master() != port
    watched.whole()
    assert client(watched.url, "examples.add", 1, 2) == 3
    tell(f"results waited {away:.1f} s; {len(load.ids)} tasks, all SUCCESS")
