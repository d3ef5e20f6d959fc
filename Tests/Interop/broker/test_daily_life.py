"""A worker's everyday operation with the shipped queues.yaml.

`make test-versions` runs it with each generation of servers, so nothing here may depend on one.
"""
import time
import urllib.parse
import uuid
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest
import yaml
from celery import Celery, chain, chord
from celery.contrib.abortable import AbortableAsyncResult
from celery.exceptions import TaskRevokedError
from celery.result import AsyncResult
from conftest import CHARD
from redis import Redis
from support import loglines
from support.management import Management
from support.process import WorkerProcess
from support.services import ROOT, Services
from support.waiting import eventually

WAIT = 60
pytestmark = pytest.mark.chard
QUEUES = yaml.safe_load((ROOT / "queues.yaml").read_text("utf-8"))["queues"]
ROUTES = {route: {"queue": name, "routing_key": queue["routing_key"]}
          for name, queue in QUEUES.items() for route in queue["routes"]}

Start = Callable[..., WorkerProcess]


@pytest.fixture(params=["classic", "quorum"])
def kind(request: pytest.FixtureRequest) -> str:
    return request.param


@pytest.fixture
def start(worker: Start, vhost: str, kind: str) -> Start:
    """Starts a worker on the four queues, in a virtual host that only the test uses."""
    queues = {name: {**queue, "type": kind} for name, queue in QUEUES.items()}
    return lambda **options: worker(queues, broker=vhost, **options)


@pytest.fixture
def client(make_app: Callable[..., Celery], vhost: str, kind: str) -> Callable[..., Celery]:
    """Makes Celery clients that are configured with the queues' routes and type."""
    return lambda **options: make_app(broker=vhost, task_routes=ROUTES, task_create_missing_queue_type=kind, **options)


def test_each_queue_answers(start: Start, client: Callable[..., Celery]) -> None:
    start(program=[CHARD, "worker"])
    app = client()
    sent = {"ai.inference.echo": {"value": "hello"}, "system.health.ping": {},
            "data.processing.checksum": {"text": "abc"}, "ai.training.countdown": {"steps": 1}}
    results = {name: app.send_task(name, kwargs=kwargs) for name, kwargs in sent.items()}
    answers = {name: result.get(timeout=WAIT) for name, result in results.items()}
    assert answers["ai.inference.echo"] == "hello"
    assert "ba7816bf8f01cfea414140de5dae2223" in str(answers["data.processing.checksum"])


def test_chains_and_chords_go_through_several_queues(start: Start, client: Callable[..., Celery]) -> None:
    start()
    app = client()

    def add(*args: int, queue: str) -> Any:                    # noqa: ANN401 - Celery has no types
        return app.signature("examples.add", args, queue=queue)

    steps = chain(add(1, 2, queue="inference"), add(3, queue="processing"), add(4, queue="training"), app=app)
    parts = [add(number, number, queue=queue) for number in range(10) for queue in ("processing", "health")]
    end = app.signature("examples.pair", ("end",), queue="inference")
    sums = chord(parts, end, app=app).delay()
    assert steps.delay().get(timeout=WAIT) == 10
    assert sums.get(timeout=WAIT) == ["end", [2 * number for number in range(10) for _ in range(2)]]


def test_tasks_for_later_and_retries_do_not_come_early(start: Start, client: Callable[..., Celery]) -> None:
    """Both wait in the broker, because their delays are too long to be held in the worker."""
    start()
    app = client()
    begun = time.monotonic()
    later = app.send_task("examples.add", (1, 2), queue="processing", countdown=4)
    again = app.send_task("examples.retry", (1, 3), queue="processing")
    assert again.get(timeout=WAIT) == 2 and time.monotonic() - begun >= 3
    assert later.get(timeout=WAIT) == 3 and time.monotonic() - begun >= 4


def test_revoked_tasks_do_not_run(start: Start, client: Callable[..., Celery], tmp_path: Path) -> None:
    """A delayed task and a running one."""
    process = start()
    app = client()
    running = app.send_task("examples.sleep", (600,), queue="training")
    process.wait_for_log(loglines.received(running.id))

    def revoked_in_time() -> tuple[AsyncResult, Path] | None:
        """On a stalled machine, the task can be due before the worker has the revocation."""
        file = tmp_path / uuid.uuid4().hex
        due = time.monotonic() + 4
        later = app.send_task("examples.append", (str(file), "ran"), queue="processing", countdown=4)
        assert app.control.revoke([later.id, running.id], terminate=True, reply=True, limit=1, timeout=WAIT)
        return (later, file) if time.monotonic() < due else None

    later, file = eventually(revoked_in_time, WAIT, what="a revocation before the task's time")
    for result in (running, later):
        with pytest.raises(TaskRevokedError):
            result.get(timeout=WAIT)
    assert not file.exists()


def test_results_come_back_by_rpc(worker: Start, vhost: str, kind: str, client: Callable[..., Celery]) -> None:
    # Fairness needs Redis, so the worker would not start with it.
    queues = {name: {key: value for key, value in queue.items() if key != "fair"} for name, queue in QUEUES.items()}
    worker({name: {**queue, "type": kind} for name, queue in queues.items()}, broker=vhost, backend="rpc://")
    app = client(backend="rpc://")
    results = [app.send_task("examples.add", (number, 1), queue="inference") for number in range(20)]
    assert [result.get(timeout=WAIT) for result in results] == list(range(1, 21))


def test_another_worker_finishes_what_a_killed_one_began(start: Start, client: Callable[..., Celery]) -> None:
    killed = start()
    app = client()
    running = [app.send_task("examples.abortable", (600,), queue=queue)
               for queue in ("inference", "processing", "training")]
    for result in running:
        killed.wait_for_log(loglines.received(result.id))
    waiting = [app.send_task("examples.add", (number, 1), queue="training") for number in range(20)]
    killed.kill()
    for result in running:
        AbortableAsyncResult(result.id, app=app).abort()
    other = start()
    assert [result.get(timeout=WAIT) for result in running] == ["aborted"] * 3
    assert [result.get(timeout=WAIT) for result in waiting] == list(range(1, 21))
    for result in running:
        other.wait_for_log(loglines.succeeded(result.id))


@pytest.mark.usefixtures("alone")
def test_the_broker_is_restarted(start: Start, client: Callable[..., Celery], services: Services, alone) -> None:
    """Running, delayed and later tasks all succeed."""
    process = start()
    app = client()
    running = app.send_task("examples.sleep", (3,), queue="training")
    later = app.send_task("examples.add", (1, 2), queue="processing", countdown=5)
    for result in (running, later):
        process.wait_for_log(result.id)
    services("restart", "rabbit")
    assert app.send_task("examples.add", (2, 3), queue="inference").get(timeout=WAIT) == 5
    assert (running.get(timeout=WAIT), later.get(timeout=WAIT)) == (3, 3)


@pytest.fixture
def prefix(redis: Redis) -> Iterator[str]:
    """The prefix of a beat's keys, which are deleted after the test."""
    name = f"beat-{uuid.uuid4().hex[:10]}:"
    yield name
    for key in redis.keys(f"{name}*"):
        redis.delete(key)


def test_periodic_tasks_run(start: Start, prefix: str, tmp_path: Path) -> None:
    file = tmp_path / "lines"
    entry = {"task": "examples.append", "args": [str(file), "tick"], "queue": "processing", "schedule": "500ms"}
    start(options=["-B"], top={"beat": {"key_prefix": prefix, "entries": {"tick": entry}}})
    eventually(lambda: file.exists() and file.read_text().count("tick\n") >= 3, WAIT, what="three runs")


def test_rows_of_a_tenant_are_kept(worker: Start, queue: str, make_app: Callable[..., Celery], services: Services,
                                   chard: Callable[..., tuple[str, str]], tmp_path: Path) -> None:
    url = services.store("postgres1")
    shards = {"partition_width": 10, "servers": {"a": {"url": url, "tenants": "0..99999"}}}
    worker({queue: QUEUES["processing"]}, program=[CHARD, "worker"], top={"shards": shards})
    chard("shards", "migrate", "--config", tmp_path / "queues-1.yaml")
    app = make_app(queue)
    tenant = 4711
    agent = str(uuid.uuid4())
    rows = [{"agent_id": agent, "data": {"number": number}} for number in range(3)]
    for task, arguments in (("ingest", {"rows": rows}), ("query", {"agent_id": agent})):
        answer = app.send_task(f"data.processing.{task}", kwargs={"tenant_id": tenant, **arguments}).get(timeout=WAIT)
    assert [row["data"]["number"] for row in answer["rows"]] == [0, 1, 2]


def test_what_plain_clients_declare_is_replicated(vhost: str, queue: str, make_app: Callable[..., Celery],
                                                  management: Management, chard: Callable[..., tuple[str, str]],
                                                  tmp_path: Path) -> None:
    """The Swarm stack's settings, which need RabbitMQ 3.12 or later."""
    file = tmp_path / "quorum.yaml"
    name = urllib.parse.unquote(vhost.rsplit("/", 1)[1])
    settings = {"management": {"default_queue_type": "quorum"}, "queues": {queue: {"replication": "quorum"}}}
    file.write_text(yaml.safe_dump(settings), "utf-8")
    version = tuple(map(int, management.call("GET", "/overview")["rabbitmq_version"].split(".")[:2]))
    if version < (3, 12):
        out, _ = chard("topology", "apply", "--config", file, broker=vhost, status=1)
        assert "3.12 or later" in out and queue in out, "the rest is there"
        return
    chard("topology", "apply", "--config", file, broker=vhost)
    make_app(f"{queue}-plain", broker=vhost).send_task("examples.add", (1, 2))
    make_app(queue, broker=vhost).send_task("examples.add", (1, 2))
    assert {management.queue(name, one)["type"] for one in (queue, f"{queue}-plain")} == {"quorum"}
    # Changing back would reject both clients.
    file.write_text(yaml.safe_dump({**settings, "management": {"default_queue_type": "classic"}}), "utf-8")
    out, _ = chard("topology", "apply", "--config", file, broker=vhost, status=1)
    assert f"{queue}-plain" in out and "declare" in out
