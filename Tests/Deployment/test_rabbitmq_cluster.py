"""Nodes of a RabbitMQ cluster fail under load: accepted = finished + dead-lettered, and work goes on by itself."""
import contextlib
import functools
import os
import re
import time
import uuid
from concurrent.futures import ThreadPoolExecutor

import pika
import pytest
import redis as redis_client

from interop_fixtures import Command, Workers
from support import messages
from support.broker import Bare
from support.cluster_load import ClusterLoad
from support.ledger import key
from support.namespace import is_possible, own_network
from support.rabbit_cluster import NODES, RabbitCluster
from support.services import Services
from support.waiting import eventually

pytestmark = [pytest.mark.chard, pytest.mark.faults, pytest.mark.limit(400)]


@pytest.fixture(scope="module")
def cluster():
    """In a network of its own, where packets between nodes can be dropped."""
    with own_network() if is_possible() else contextlib.nullcontext():
        services = Services(os.environ.get("CHARD_INSTANCE", "test") + "-cluster")
        yield RabbitCluster(services)
        services("wipe")


class Loads:
    """new_load(replication) -> a ClusterLoad; its workers end with the test."""

    def __init__(self, cluster, folder):
        backend = cluster.services.backend
        self.cluster, self.folder = cluster, folder
        self.workers = Workers(folder, cluster.url(heartbeat=4), backend)
        self.chard = Command(cluster.url(), backend, folder, cluster.management_url())
        self.redis = redis_client.Redis.from_url(backend, decode_responses=True, socket_timeout=30)

    def __call__(self, replication):
        version = self.cluster.management().call("GET", "/overview")["rabbitmq_version"]
        if replication == "mirrored" and not version.startswith("3."):
            pytest.skip(f"RabbitMQ {version} has no mirrored queues")
        return ClusterLoad(self.cluster, replication, self.folder, self.workers, self.chard, self.redis)


@pytest.fixture
def new_load(cluster, tmp_path, request):
    loads = Loads(cluster, tmp_path)
    request.node.workers = loads.workers.all
    yield loads
    try:
        if cluster.has_failed_to_heal:                     # waiting again would exceed the test's time limit
            cluster.rebuild()
        else:
            cluster.heal()
    except AssertionError:
        cluster.rebuild()
        raise
    finally:
        loads.workers.end()
        loads.redis.close()


@contextlib.contextmanager
def killed(cluster, name):
    cluster.services("kill", name)
    yield


@contextlib.contextmanager
def frozen(cluster, name):
    """SIGSTOP: it says nothing, and its sockets stay open."""
    cluster.services("freeze", name)
    try:
        yield
    finally:
        cluster.services("thaw", name)


@contextlib.contextmanager
def parted(cluster, name):
    """It sees neither of the others; clients reach all three."""
    if not is_possible():
        pytest.skip("parting nodes needs root, ip and iptables, for a network of the test's own")
    with cluster.parted(name):
        yield


@pytest.mark.parametrize("fault", [pytest.param(killed, marks=pytest.mark.short), frozen, parted],
                         ids=lambda fault: fault.__name__)
@pytest.mark.parametrize("replication", ["quorum", "mirrored"])
def test_the_leader_fails_and_comes_back(cluster, new_load, replication, fault, tell):
    with new_load(replication) as load:
        begun = time.monotonic()
        with fault(cluster, cluster.leader(load.queue)):
            load.goes_on()
            seconds = time.monotonic() - begun
        apart = cluster.heal(load.queue)
        load.goes_on()
    mended = f"; {apart} stayed apart and was restarted" if apart else ""
    tell(f"new tasks are done {seconds:.1f} s after the fault{mended}; {load.report()}")


@pytest.mark.parametrize("replication", ["quorum", "mirrored"])
def test_rolling_restart(cluster, new_load, replication, tell):
    """One node after the other, each when all have a current copy again."""
    with new_load(replication) as load:
        for name in NODES:
            cluster.services("restart", name)
            cluster.heal(load.queue)
            load.goes_on()
    tell(load.report())


@pytest.mark.parametrize("fault", [pytest.param("stop", marks=pytest.mark.short), "kill"])
def test_a_worker_that_fetches_parked_tasks_outlasts_another_node(
        cluster: RabbitCluster, new_load: Loads, fault: str) -> None:
    """The holding queue's leader fails while the worker fetches from it."""
    queue = f"parked-{uuid.uuid4().hex[:10]}"
    holding, here = f"chard.waiting.{queue}.0", cluster.members["rabbit1"].describe()
    bare, sent = Bare(here), []
    bare.declare(queue, **{"x-queue-type": "quorum"})
    start = functools.partial(new_load.workers, {queue: {"replication": "quorum", "routes": ["*"]}},
                              top={"tasks": {"examples.sleep": {"concurrency": {"limit": 2}}}})

    def runs() -> list[str]:
        return [run for one in new_load.workers.all for run in re.findall(r"sleep\[(\S+)\] succeeded", one.log())]

    def fill() -> bool:
        # With confirms, the sender would be slower than the worker.
        for number in range(len(sent), len(runs()) + 500):
            sent.append(messages.new_id())
            headers = messages.headers(sent[-1], "examples.sleep")
            properties = pika.BasicProperties("application/json", "utf-8", headers, delivery_mode=2)
            # Tasks are parked only behind slow ones.
            bare.channel.basic_publish("", queue, messages.body([0.5 if number % 100 < 2 else 0.005]), properties)
        return True

    # The node of the worker that first parks a task leads the holding queue.
    earlier = start(broker=cluster.members["rabbit2"].describe())
    eventually(lambda: fill() and bare.ready(holding), 30, what="parked tasks")
    process = start(broker=here)
    eventually(lambda: cluster.is_whole(queue, holding), 60, 0.2, what="three copies of the queues")
    assert cluster.leader(holding) == "rabbit2"
    earlier.stop()
    eventually(lambda: fill() and bare.ready(holding) and "succeeded" in process.log(), 30, what="the first fetches")
    with ThreadPoolExecutor() as pool:
        failure = pool.submit(cluster.services, fault, "rabbit2")
        eventually(lambda: fill() and failure.done(), 120, what="the end of the node")
        failure.result()
    bare.close()
    eventually(lambda: set(runs()) == set(sent), 120, what="all tasks")
    assert "connection to the broker was lost" not in process.log()
    assert sorted(runs()) == sorted(sent)
    process.stop()


def test_a_queue_that_went_with_its_node_holds_up_no_other(cluster, new_load, tmp_path):
    """A queue without replicas is out of reach while its node is down; the worker serves the others, and it when it is back."""
    workers, redis = new_load.workers, new_load.redis
    lost, kept = (f"{name}-{uuid.uuid4().hex[:10]}" for name in ("lost", "kept"))
    home = Bare(cluster.members["rabbit3"].describe())
    home.declare(lost)
    waiting = home.send_task(lost, "examples.add", (1, 2))
    home.close()
    cluster.services("kill", "rabbit3")
    process = workers({lost: {}, kept: {"replication": "quorum"}})
    process.wait_for_log(f"will resume consuming queue {lost} when it is available")
    bare = Bare(cluster.url())
    served = bare.send_task(kept, "examples.add", (3, 4))
    eventually(lambda: redis.exists(key(served)), 30, what="the task of the other queue")
    assert not redis.exists(key(waiting))
    cluster.services("start", "rabbit3")
    eventually(lambda: redis.exists(key(waiting)), 60, what="the task that waited for its node")
    bare.close()
    process.stop()


def test_a_worker_leaves_a_node_that_is_cut_off(cluster, new_load):
    """With Khepri, the node keeps its connections and reports an empty queue."""
    queue = f"cut-{uuid.uuid4().hex[:10]}"
    process = new_load.workers({queue: {"replication": "quorum"}})
    process.wait_for_log("consuming from")
    port = int(re.search(r"consuming from \S+ at \S+:(\d+)/", process.tail(100))[1])
    node = next(name for name, member in cluster.members.items() if member.port("amqp") == port)
    eventually(lambda: cluster.is_whole(queue), 60, 0.2, what="three copies of the queue")
    with parted(cluster, node):
        bare = Bare(next(member for name, member in cluster.members.items() if name != node).describe())

        def send():
            # RabbitMQ 3.10 can keep rejecting a channel that was opened during the cut, so each try has a new one.
            with contextlib.suppress(pika.exceptions.NackError), contextlib.closing(bare):
                return bare.send_task(queue, "examples.add", (3, 4))

        sent = eventually(send, 60, 0.5, what="the queue to accept a task")
        eventually(lambda: new_load.redis.exists(key(sent)), 120, 0.2, what="the task, run through another node")
    process.stop()
