"""Redis Cluster and sentinels under load, while one server after the other dies and slots move: nothing is lost."""
import json
import threading

import pytest

from support.load import Stream
from support.redis_fixtures import cluster, load, watched  # noqa: F401 fixtures
from support.redis_servers import seconds_until_stored
from support.waiting import eventually

pytestmark = [pytest.mark.chard, pytest.mark.faults]
WAIT = 120


@pytest.mark.limit(600)
def test_each_primary_is_killed(worker, queue, bare, broker_url, cluster, load, services, tell):
    """Twice around; whoever was killed comes back as a replica of the one that took over."""
    worker(queue, backend=cluster.url, prefetch=500, concurrency=8)
    away = []
    with Stream(load, broker_url):
        for _ in range(2):
            for port in list(cluster.slots()):
                cluster.whole()
                task_id = cluster.id_at(port)
                services("kill", cluster.name(port))
                away.append(seconds_until_stored(bare, queue, task_id, cluster))
                services("start", cluster.name(port))
    again = load.all_succeed(cluster, WAIT)
    cluster.whole()
    tell(f"{len(away)} primaries killed, results of a third waited {min(away):.1f} to {max(away):.1f} s; {len(load.ids)} "
         f"tasks, all SUCCESS; {again} second runs of {len(load.appended)}")


@pytest.mark.limit(600)
def test_chords_while_a_primary_dies(worker, queue, bare, broker_url, cluster, services, tell):
    """Their parts are counted in Redis: one count that is lost, and a chord never ends."""
    worker(queue, backend=cluster.url, prefetch=200, concurrency=16)
    cluster.whole()
    port = list(cluster.slots())[0]
    sent, stopped = [], threading.Event()

    def send():
        while not stopped.is_set():
            sent.append(bare.send_task(queue, "examples.canvas", ("chord", queue)))
            stopped.wait(0.01)
    sender = threading.Thread(target=send, daemon=True)
    sender.start()
    eventually(lambda: len(sent) > 100, WAIT)
    services("kill", cluster.name(port))
    eventually(lambda: cluster.slots() and port not in cluster.slots(), WAIT, what="a replica to take over")
    services("start", cluster.name(port))
    count = len(sent) + 100
    eventually(lambda: len(sent) > count, WAIT)
    stopped.set()
    sender.join()

    def results(ids):
        found = [stored and json.loads(stored) for stored in cluster.mget([f"celery-task-meta-{one}" for one in ids])]
        return [one["result"] for one in found if one and one["status"] == "SUCCESS"]
    eventually(lambda: len(results(sent)) == len(sent), WAIT, every=0.2, what="all chords to be sent")
    bodies = [one[0][0] for one in results(sent)]
    eventually(lambda: results(bodies) == [[0, 2, 4, 6, 8]] * len(sent), WAIT, every=0.2, what="all chords to end")
    cluster.whole()
    tell(f"{len(sent)} chords of 5 parts, all complete")


@pytest.mark.limit(900)
def test_all_slots_of_a_node_move_away_and_back(worker, queue, broker_url, cluster, load, tell):
    process = worker(queue, backend=cluster.url, prefetch=500, concurrency=8)
    cluster.whole()
    source, target = list(cluster.slots())[:2]
    count = cluster.slots()[source]
    with Stream(load, broker_url):
        cluster.move_slots(source, target, count - 1)
        cluster.move_slots(target, source, count - 1)
    load.all_succeed(cluster, WAIT)
    assert "result backend is unavailable" not in process.log()
    tell(f"{count - 1} slots there and back; {len(load.ids)} tasks, all SUCCESS")


@pytest.mark.limit(600)
def test_masters_under_sentinels_are_killed(worker, queue, bare, broker_url, watched, load, services, tell):
    worker(queue, backend=watched.url, prefetch=500, concurrency=8)
    away = []
    with Stream(load, broker_url):
        for _ in range(3):
            watched.whole()
            port = watched.master()
            services("kill", watched.names[port])
            away.append(seconds_until_stored(bare, queue, f"after-{load.ids[-1]}", watched))
            services("start", watched.names[port])
            eventually(lambda: watched.master() != port, WAIT, what="another master")
    load.all_succeed(watched, WAIT)
    watched.whole()
    tell(f"{len(away)} masters killed, results waited {min(away):.1f} to {max(away):.1f} s; {len(load.ids)} tasks, "
         f"all SUCCESS")
