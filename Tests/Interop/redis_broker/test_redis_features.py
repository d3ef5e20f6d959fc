"""The features on top of the worker, with Redis as the broker. Their own tests cover the details on RabbitMQ."""
import json
import re
import sys
import uuid
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest
import yaml
from conftest import CHARD, Command, Workers, clean_environment
from support import flower
from support.gateway import KEY, Response, digest, running_gateway
from support.outbox import Outbox
from support.partitions import Visits, partition, route_by_agent
from support.ports import own_port
from support.private_redis import PrivateRedis
from support.process import WorkerProcess
from support.python_apps import WAIT, PythonApp, ended
from support.redis_bare import RedisBare
from support.services import ROOT, Services
from support.waiting import eventually

sys.path.insert(0, str(ROOT / "python"))
from chard_worker.state import PartitionRouter  # noqa: E402

pytestmark = pytest.mark.chard


def start_celery(proj: PythonApp, *words: str) -> WorkerProcess:
    """Starts Celery's own worker or beat."""
    log = proj.folder / f"celery-{len(proj.workers)}.log"
    command = [sys.executable, "-m", "celery", "-A", "proj", *words, "-l", "info"]
    proj.workers.append(WorkerProcess(command, log, proj.environment))
    return proj.workers[-1]


def test_flow_control_leases_and_the_startup_task(redis_proj: PythonApp) -> None:
    proj = redis_proj
    proj.configure(health={"startup_task": "pid"},
                   tasks={"burst": {"debounce": {"key": "customer", "wait": "2s"}}})
    proj.write("""
        from chard_worker import checkpoint, last_checkpoint

        def keyed(name, **options):
            @app.task(name=name, **options)
            def task(customer, number=0):
                note(name, customer, number)
                if is_open("blocks-" + name):
                    gate()
                return number

        keyed("limited", chard={"concurrency": {"limit": 1, "key": "customer"}})
        keyed("single", chard={"unique": True})
        keyed("burst")
        keyed("paused")
        keyed("slow", rate_limit="5/s")

        @app.task(name="long", chard={"leased": True})
        def long():
            start = last_checkpoint(0)
            checkpoint(start + 1)
            if start == 0:
                os.kill(os.getpid(), signal.SIGKILL)
            return start
    """)
    proj.open("blocks-limited")
    proj.open("blocks-single")
    pause = proj.run("pause", "--where", "customer=paused")
    assert pause.returncode == 0, pause.stderr
    burst = [proj.send("burst", "a", number) for number in range(3)]
    paused = proj.send("paused", "paused", 7)
    worker = proj.start("-c", "4", "--prefetch-multiplier", "1")
    assert "Task pid[" in worker.log()

    first = proj.send("limited", "a", 0)
    original = proj.send("single", "a", 5)
    proj.noted("limited")
    proj.noted("single")
    parked = [proj.send("limited", "a", number, priority=priority) for number, priority in [(3, 9), (1, 0), (2, 3)]]
    worker.wait_for_log(f"[{(duplicate := proj.send('single', 'a', 5)).id}] is not run")
    eventually(lambda: sum(proj.bare.ready(f"chard.waiting.celery.{n}") for n in range(2)) == 4, what="parked tasks")
    proj.open()
    assert [result.get(WAIT) for result in (first, *parked, original, duplicate)] == [0, 3, 1, 2, 5, 5]
    assert [number for _, number in proj.notes("limited")] == [0, 1, 2, 3]
    assert len(proj.notes("single")) == 1

    assert [result.get(WAIT) for result in [proj.send("slow", "a", n) for n in range(8)]] == list(range(8))
    assert [result.get(WAIT) for result in burst] == [2, 2, 2]
    assert proj.call("long") == 1
    assert not proj.notes("paused")
    assert proj.run("resume", pause.stdout.split()[0]).returncode == 0
    assert paused.get(WAIT) == 7
    eventually(lambda: proj.bare.unacked() == 0, what="all acknowledgements")


def test_a_revocation_catches_a_task_that_is_delayed_for_longer(
        redis_worker: Workers, redis_proj: PythonApp, redis_bare: RedisBare) -> None:
    app = redis_proj.write().client
    worker = redis_worker("celery", top={"worker": {"revoke_expires": "6s"}})
    revoked, kept = (app.send_task("examples.add", (1, 2), countdown=3600) for _ in range(2))
    inspect = app.control.inspect([worker.name], timeout=WAIT)
    eventually(lambda: len(inspect.scheduled()[worker.name]) == 2, what="two scheduled tasks")
    app.control.revoke(revoked.id)
    worker.wait_for_log(f"Discarding revoked task: examples.add[{revoked.id}]")
    eventually(lambda: redis_bare.delayed("celery") == redis_bare.unacked() == 1, what="one delayed task")
    eventually(lambda: [one["request"]["id"] for one in inspect.scheduled()[worker.name]] == [kept.id])
    assert inspect.stats()[worker.name]["broker"]["transport"] == "redis"


@pytest.mark.faults
def test_a_partition_keeps_its_order_over_a_kill_and_a_handover(
        redis_worker: Workers, redis_proj: PythonApp, tmp_path: Path) -> None:
    app = redis_proj.write().client
    visits = Visits(tmp_path / "visits")
    app.conf.task_routes = (route_by_agent,)
    agents = list({partition(f"agent-{number}"): f"agent-{number}" for number in range(100)}.values())

    def start() -> WorkerProcess:
        return redis_worker({"work": {}}, top={"partitions": {"routes": ["agents.*"], "heartbeat": 0.3, "expires": 3}})

    steps = 0

    def send(count: int) -> None:
        nonlocal steps
        for number in range(steps, steps + count):
            for agent in agents:
                visits.send(app, agent, number, 0.2)
        steps += count

    def both_work() -> bool:
        """One worker can finish all steps before the other has its partitions, so the work must not run out."""
        runs = visits.runs()
        if len(runs) >= steps * len(agents):
            send(1)
        return {run.worker for run in runs} == {first.name, second.name}

    first = start()
    second = start()
    second.wait_for_log(re.compile(r"on this worker: \d"))
    send(10)
    eventually(both_work, 60, what="both workers to work")
    send(5)
    first.kill()
    start()
    visits.wait_for_ends(steps * len(agents), timeout=90)
    send(5)
    second.stop()
    visits.wait_for_ends(steps * len(agents))
    visits.check(steps, killed={first.name})


def test_ordered_tasks_wait_for_the_first_worker(redis_worker: Workers, redis_proj: PythonApp, tmp_path: Path) -> None:
    app = redis_proj.write().client
    visits = Visits(tmp_path / "visits")
    app.conf.task_routes = (PartitionRouter("agents.*"),)
    for number in range(3):
        for agent in "ab":
            visits.send(app, agent, number, 0)
    redis_worker({"work": {}}, top={"partitions": {"routes": ["agents.*"], "heartbeat": 0.3, "expires": 3}})
    visits.wait_for_ends(6)
    visits.check(3)


def test_beat_waits_for_a_silent_celery_worker(redis_proj: PythonApp, redis_chard: Command) -> None:
    """A worker with the solo pool does not reply while it runs a task, and Redis does not count it as a consumer."""
    entry = {"task": "held", "schedule": "1s", "overlap": "skip"}
    proj = redis_proj.write().configure(beat={"entries": {"tick": entry}})
    celery = start_celery(proj, "worker", "-P", "solo", "--without-mingle", "--without-gossip").wait_ready()
    eventually(lambda: proj.client.control.ping(limit=1), what="Celery's reply")
    environment = {**clean_environment(), "CELERY_BROKER_URL": proj.broker, "CELERY_RESULT_BACKEND": proj.backend}
    beat = WorkerProcess([CHARD, "beat", "-l", "info"], proj.folder / "beat.log", environment)
    proj.workers.append(beat)
    proj.noted("held")

    def state() -> str | None:
        blocker = json.loads(redis_chard("beat", "list", "--json")[0])[0]["blocked_by"]
        return blocker and blocker["state"]

    eventually(lambda: state() == "unconfirmed", every=1, what="the search for the run")
    assert beat.log().count("Sending due task") == 1
    celery.kill()
    beat.wait_for_log("Sending due task", count=2)


def test_chard_and_celery_workers_share_broadcasts_and_control(
        redis_proj: PythonApp, redis_worker: Workers, redis_chard: Command) -> None:
    proj = redis_proj.write("""
        from kombu import Exchange, Queue
        from kombu.common import Broadcast
        app.conf.task_queues = [Queue("celery"), Broadcast("all")]

        @app.task(name="examples.add")
        def add_too(x, y):
            note("add", x)
            return x + y

        @app.task(name="announce")
        def announce(number, declares):
            add_too.apply_async((number, 0), queue="all", declare=[Exchange("all", "fanout")] if declares else None)
    """)
    celery = start_celery(proj, "worker", "-P", "solo", "--without-mingle").wait_ready()
    eventually(lambda: proj.client.control.ping(limit=1), what="Celery's reply")
    proj.client.control.revoke(revoked := str(uuid.uuid4()))
    celery.wait_for_log(revoked)

    def mingled() -> WorkerProcess | None:
        """A worker waits only one second for replies."""
        worker = redis_worker({"all": {"exchange_type": "fanout"}})
        return worker if worker.wait_for_log(re.compile("mingle: (sync|all alone)"))[0][1] == "sync" else worker.stop()

    chard = eventually(mingled, what="a worker that has mingled")
    assert proj.client.control.inspect([chard.name], timeout=WAIT).revoked() == {chard.name: [revoked]}
    assert celery.name in redis_chard("inspect", "ping", "--destination", celery.name, "--timeout", "30")[0]

    # Only Celery consumes this queue.
    assert redis_chard("call", "add", "--args", "[1, 2]", "--countdown", "1", "--wait=30")[0].split()[-1] == "3"
    # Celery's own worker misses a broadcast whose sender has not declared the exchange.
    proj.call("announce", 0, False)
    proj.call("announce", 1, True)
    proj.configure(queues={"all": {"exchange_type": "fanout", "routing_key": "celery"}})
    redis_chard("call", "examples.add", "--args", "[2, 0]", "--queue", "all")
    eventually(lambda: [1] in proj.notes("add") and [2] in proj.notes("add"), what="Celery to run both")
    chard.wait_for_log("] succeeded", count=3)
    chard.stop()
    assert len(proj.bare.client.smembers("_kombu.binding.all")) == 1


def test_gossip_without_patterns_ignores_the_events_of_celery_beat(redis_proj: PythonApp) -> None:
    proj = redis_proj.write(broker_transport_options={"fanout_patterns": False}, task_send_sent_event=True,
                            beat_schedule={"tick": {"task": "pid", "schedule": 0.5}})
    worker = proj.start("-c", "1", "-l", "DEBUG")
    beat = start_celery(proj, "beat")
    worker.wait_for_log("] succeeded", count=2)
    beat.kill()
    with proj.client.events.default_dispatcher(hostname="other@host") as dispatcher:
        dispatcher.send("worker-heartbeat", freq=2)
    worker.wait_for_log("other@host joined the party")
    assert worker.log().count("joined the party") == 1


@pytest.mark.skipif(bool(flower.missing()), reason="needs scripts/install tests")
def test_flower_sees_a_worker_and_its_tasks(redis_broker: PrivateRedis, redis_worker: Workers, tmp_path: Path) -> None:
    no_management = f"http://127.0.0.1:{own_port()}"
    server = flower.Flower(tmp_path, redis_broker.url, redis_broker.url, no_management, "work", clean_environment())
    try:
        worker = redis_worker("work", options=["-E"])
        eventually(lambda: "stats" in server.worker(worker.name), what="the worker in Flower")
        server.wait_state(server.send("examples.add", 1, 2), "SUCCESS")
        running = server.send("examples.sleep", 60)
        server.wait_state(running, "STARTED")
        server.post(f"/api/task/revoke/{running}", terminate="true")
        server.wait_state(running, "REVOKED")
    finally:
        server.close()


def test_rpc_results_poison_messages_and_rejections_need_no_result_backend(redis_proj: PythonApp) -> None:
    proj = redis_proj.write("""
        from kombu import Queue
        app.conf.task_queues = [Queue("celery", queue_arguments={"x-dead-letter-exchange": "dead"})]

        @app.task(name="poison", acks_late=True, reject_on_worker_lost=True)
        def poison():
            note("poison")
            os.kill(os.getpid(), signal.SIGKILL)

        @app.task(name="reject", acks_late=True)
        def reject():
            raise Reject("no", requeue=False)
    """, backend="rpc://").configure(tasks={"poison": {"max_deliveries": 3}})
    proj.start("-c", "1")
    assert proj.call("add", 1, 2) == 3
    assert proj.call("system.health.ping") == "pong"
    proj.send("reject")
    assert proj.bare.take("celery.dead")[0].headers["task"] == "reject"
    assert ended(proj.send("poison")).state == "FAILURE"
    assert proj.bare.take("celery.dead")[0].headers["task"] == "poison"
    assert len(proj.notes("poison")) == 3
    eventually(lambda: not proj.bare.client.keys("*chard.starts.*"), what="the count of starts to be deleted")


@pytest.fixture
def outbox(services: Services, redis_broker: PrivateRedis, tmp_path: Path) -> Iterator[Outbox]:
    environment = {**clean_environment(), "CELERY_BROKER_URL": redis_broker.url}
    made = Outbox(services.store("postgres1"), CHARD, tmp_path, environment)
    yield made
    made.close()


def test_the_outbox_starts_a_durable_process(
        outbox: Outbox, redis_proj: PythonApp, redis_worker: Workers, redis_chard: Command,
        redis_broker: PrivateRedis) -> None:
    proj = redis_proj.write()
    steps = {"a": {"task": "add", "args": [1, 2]}, "b": {"task": "add", "args": ["{{a.result}}", 4]}}
    definition = proj.folder / "sum.yaml"
    definition.write_text(yaml.safe_dump({"process": "sum", "version": "1.0.0", "steps": steps,
                                          "output": "{{b.result}}"}))
    redis_chard("process", "publish", definition, env={"CHARD_PROCESSES_URL": outbox.url})
    outbox.install()
    # A key of the wrong type is an error of one row.
    redis_broker.client.set("taken", "text")
    outbox.enqueue(queue="taken")
    query = """SELECT chard.enqueue('chard.process.start', args => '["sum"]',
                                    options => '{"queue": "chard.process"}')::text"""
    [task] = outbox.column(query)
    outbox.relay()
    proj.start("-c", "1")
    redis_worker({"unused": {}}, program=[CHARD, "worker"], env={"CHARD_PROCESSES_URL": outbox.url})
    assert proj.client.AsyncResult(task).get(WAIT) == 7
    outbox.drain()
    assert "WRONGTYPE" in outbox.column("SELECT reason FROM chard.outbox_refused")[0]


@pytest.mark.faults
def test_the_gateway_sends_and_reports_a_silent_or_full_broker(
        redis_broker: PrivateRedis, new_redis: Callable[..., PrivateRedis], redis_worker: Workers,
        tmp_path: Path) -> None:
    backend = new_redis()
    clients = {"shop": {"token": digest(KEY), "tasks": ["*"], "queues": ["*"]}}
    settings = {"broker": {"url": redis_broker.url}, "result_backend": {"url": backend.url},
                "gateway": {"timeout": "5s", "clients": clients}}
    redis_worker("celery", backend=backend.url)
    with running_gateway(tmp_path, settings) as gateway:
        def post(**options: str) -> Response:
            body = {"task": "examples.add", "args": [1, 2], **options}
            return gateway.call("POST", "/v1/tasks", body, headers={"Prefer": "wait=30"})

        def wait_for(status: int) -> None:
            eventually(lambda: gateway.call("GET", "/ready").status == status, what=f"/ready to return {status}")

        assert post().json["result"] == 3
        for name in ("unacked", "chard:broker:leases", "celery-task-meta-1", "celery.dead\x06\x163"):
            assert post(queue=name).status == 422, name
        redis_broker.client.config_set("maxmemory", 1)
        assert post().status == 503
        wait_for(503)
        redis_broker.client.config_set("maxmemory", 0)
        wait_for(200)
        redis_broker.freeze()
        wait_for(503)
        redis_broker.thaw()
        wait_for(200)
        assert post().json["result"] == 3
        assert not redis_broker.client.exists("", "chard.gateway.probe")
