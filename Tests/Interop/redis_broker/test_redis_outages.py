"""Whatever happens to Redis, the workers stay and no running task starts again. See Tests/GUARANTEES.md."""
import contextlib
import socket
import time

import pytest
from conftest import CHARD, clean_environment
from support.private_redis import PrivateRedis
from support.python_apps import PythonApp
from support.redis_bare import RedisBare
from support.redis_site import RedisSite
from support.waiting import eventually, stays

pytestmark = [pytest.mark.chard, pytest.mark.faults]
WORKERS = ("a", "b")
LOST = "the connection to the broker was lost"


@contextlib.contextmanager
def two_workers(folder, server, broker, backend, **conf):
    with contextlib.closing(PythonApp(folder, broker, backend, CHARD, clean_environment())) as proj:
        with contextlib.closing(RedisSite(proj, server)) as site:
            site.configure(**conf)
            site.start(*WORKERS)
            yield site


@pytest.fixture(scope="module")
def _pair(tmp_path_factory):
    server = PrivateRedis(tmp_path_factory.mktemp("redis"))
    try:
        with two_workers(tmp_path_factory.mktemp("app"), server, server.url, server.url) as site:
            yield site
    finally:
        server.kill()


@pytest.fixture
def pair(_pair, request):
    """Two workers that the tests of this file share."""
    request.node.workers = _pair.proj.workers
    return _pair


@contextlib.contextmanager
def survives(site, name, keeps_data=True):
    """Around a fault. Each worker is running a task, and must consume again afterwards."""
    labels = [f"{name} on {worker}" for worker in WORKERS]
    for label, worker in zip(labels, WORKERS, strict=True):
        site.hold(label, worker)
    receipts = site.receipts()
    try:
        yield
        for worker in WORKERS:
            site.run(f"after {name} on {worker}", worker)
        if keeps_data:
            assert receipts <= site.receipts(), "a running task has been requeued"
    finally:
        for label in labels:
            site.proj.open(label)
    site.wait_for_results(*labels)
    site.wait_until_empty()
    assert [site.runners(label) for label in labels] == [[worker] for worker in WORKERS]
    assert all(worker.running for worker in site.workers.values())


@contextlib.contextmanager
def until_both_notice(site):
    before = [worker.log().count(LOST) for worker in site.workers.values()]
    yield
    for worker, count in zip(site.workers.values(), before, strict=True):
        worker.wait_for_log(LOST, 60, count + 1)


@pytest.mark.parametrize("how", ["stop", "kill"])
def test_a_restart_runs_no_task_twice(pair, how):
    """A delayed task survives it too."""
    with survives(pair, how):
        pair.send(f"delayed over {how}", countdown=3)
        pair.wait(lambda: pair.bare.delayed("celery") or pair.runners(f"delayed over {how}"), "the delay")
        with until_both_notice(pair):
            getattr(pair.server, how)()
        pair.server.start()
    assert len(pair.runners(f"delayed over {how}")) == 1


def test_a_freeze_longer_than_a_lease_runs_no_task_twice(pair):
    """Both leases have ended by Redis's clock. Neither worker may take that for the other's death."""
    with survives(pair, "freeze"):
        # Only a worker with ten seconds of unbroken contact ends leases at all.
        stays(lambda: pair.server.running, 10, 0.5)
        pair.server.freeze()
        try:
            stays(lambda: all(worker.running for worker in pair.workers.values()), 12, 0.5, "both workers")
        finally:
            pair.server.thaw()


def test_a_server_that_is_a_replica_for_a_while_runs_no_task_twice(pair):
    with survives(pair, "replica"), socket.create_server(("127.0.0.1", 0)) as silent_master:
        try:
            with until_both_notice(pair):
                pair.server.client.replicaof(*silent_master.getsockname())
        finally:
            pair.server.client.replicaof("NO", "ONE")


def test_forgotten_scripts_and_closed_connections_run_no_task_twice(pair):
    with survives(pair, "script flush"):
        pair.server.client.script_flush()
    for kind in ("normal", "pubsub"):
        with survives(pair, f"{kind} clients killed"), until_both_notice(pair):
            pair.server.client.client_kill_filter(_type=kind, skipme=True)


def test_a_server_that_loses_its_data_ends_no_worker(pair):
    with survives(pair, "flushall", keeps_data=False):
        pair.server.client.flushall()


def test_workers_drain_a_full_server(pair):
    """It is also the result backend, and tasks finish only when their results are stored."""
    backlog = [f"backlog {number}" for number in range(30)]
    client = pair.server.client
    with survives(pair, "full"):
        for worker in WORKERS:
            pair.send(f"blocks {worker}", worker, is_held=True, ignore_result=True)
            pair.wait_for_start(f"blocks {worker}")
        for label in backlog:
            pair.send(label)
        assert pair.bare.ready("celery") > 0
        client.config_set("maxmemory", 1)
        try:
            for worker in WORKERS:
                pair.proj.open(f"blocks {worker}")
            pair.wait(lambda: set(backlog) <= set(pair.ended()) and len(pair.receipts()) == 2, "the backlog")
            pair.wait_for_results(*backlog)
            renewed_after = (time.time() + 10) * 1000
            pair.wait(lambda: client.zcount("chard:broker:leases", renewed_after, "+inf") >= 2, "renewals")
        finally:
            client.config_set("maxmemory", 0)
    assert {len(pair.runners(label)) for label in backlog} == {1}


def test_a_result_reaches_a_new_master_that_attached_after_the_last_write(new_redis, redis_proj):
    first = new_redis()
    sentinel = new_redis(f"sentinel monitor main 127.0.0.1 {first.port} 1", is_sentinel=True)
    redis_proj.backend = f"sentinel://127.0.0.1:{sentinel.port}/0"
    proj = redis_proj.write(result_backend_transport_options={"master_name": "main"})
    proj.start("-c", "1")
    result = proj.send("held")
    proj.noted("held")

    second = new_redis(f"replicaof 127.0.0.1 {first.port}")
    eventually(lambda: [one.get("master-link-status") for one in sentinel.client.sentinel_slaves("main")] == ["ok"],
               what="a replica that the sentinel knows")
    counts = first.calls("role")
    eventually(lambda: first.calls("role") >= counts + 4, what="the worker's counts of the replicas")
    sentinel.client.execute_command("SENTINEL", "FAILOVER", "main")
    eventually(lambda: second.client.info("replication")["role"] == "master", what="the promotion")
    proj.open()
    eventually(lambda: second.client.exists(f"celery-task-meta-{result.id}"), 60, what="the result on the new master")


def test_failovers_under_a_sentinel_run_no_task_twice(new_redis, tmp_path, request):
    """First on request, which leaves the old master accepting results. Then because the master is killed."""
    first = new_redis()
    second = new_redis(f"replicaof 127.0.0.1 {first.port}")
    sentinel = new_redis(f"sentinel monitor main 127.0.0.1 {first.port} 1", "sentinel failover-timeout main 10000",
                         is_sentinel=True)

    def is_ready(master, replica):
        """The replica has all writes so far, and the sentinel knows it."""
        master.client.incr("marker")
        known = [one["port"] for one in sentinel.client.sentinel_slaves("main")
                 if one["flags"] == "slave" and one.get("master-link-status") == "ok"]
        return known == [replica.port] and master.client.wait(1, 1000) == 1

    def wait_for_master(server):
        eventually(lambda: sentinel.client.sentinel_master("main")["port"] == server.port, 90, what="the failover")
        site.server = server
        site.bare = RedisBare(server.url)
        request.addfinalizer(site.bare.close)

    url = f"sentinel://127.0.0.1:{sentinel.port}/0"
    options = {f"{part}_transport_options": {"master_name": "main"} for part in ("broker", "result_backend")}
    with two_workers(tmp_path, first, url, url, **options) as site:
        request.node.workers = site.proj.workers
        wait_for_master(first)
        with survives(site, "requested"):
            site.hold("ends between two masters")
            site.wait(lambda: is_ready(first, second), "a replica")
            sentinel.client.execute_command("SENTINEL", "FAILOVER", "main")
            site.wait(lambda: second.client.info("replication")["role"] == "master", "the promotion")
            site.proj.open("ends between two masters")
            wait_for_master(second)
            site.wait_for_results("ends between two masters")
        assert len(site.runners("ends between two masters")) == 1
        with survives(site, "killed"):
            site.wait(lambda: is_ready(second, first), "the old master as a replica")
            second.kill()
            sentinel.client.execute_command("SENTINEL", "SET", "main", "down-after-milliseconds", 2000)
            wait_for_master(first)
