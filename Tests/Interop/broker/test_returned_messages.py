"""Messages that are requeued to quorum queues before they start. The broker counts this, up to a limit."""
from __future__ import annotations

import re
from collections.abc import Callable
from pathlib import Path

import pytest
from celery import Celery
from support import catalogue, loglines
from support.broker import Bare
from support.process import WorkerProcess
from support.waiting import eventually

WAIT = 60
SLEEP_RECEIVED = re.compile(r"Task examples\.sleep\S+ received")
pytestmark = pytest.mark.chard
#: The delivery limit: half of RabbitMQ 4's default, and set on every version.
LIMIT = {"x-queue-type": "quorum", "x-delivery-limit": 10}


def test_leased_tasks_that_wait_are_not_used_up(worker: Callable[..., WorkerProcess], queue: str, bare: Bare,
                                                make_app: Callable[..., Celery]) -> None:
    """Each worker that exits requeues messages."""
    bare.declare(queue, **LIMIT)
    worker({queue: catalogue.queue(["examples.*"], type="quorum", concurrency=1, prefetch=8)},
           top={"tasks": {"examples.sleep": {"leased": True}}})
    app = make_app(queue)
    ids = [bare.send_task(queue, "examples.sleep", (0.02,)) for _ in range(60)]
    assert [app.AsyncResult(task_id).get(timeout=WAIT) for task_id in ids] == [0.02] * 60


@pytest.mark.parametrize("backend", ["redis", "none"])
def test_what_only_waited_runs_however_workers_end(worker: Callable[..., WorkerProcess], queue: str, bare: Bare,
                                                   tmp_path: Path, backend: str) -> None:
    """More workers exit than the delivery limit allows: eight tasks end in sequence."""
    bare.declare(queue, **LIMIT)
    more = {} if backend == "redis" else {"backend": "none"}
    for _ in range(8):
        bare.send_task(queue, "examples.sleep", (600,))
    file = tmp_path / "lines"
    for number in range(10):
        bare.send_task(queue, "examples.append", (str(file), str(number)))

    def is_done() -> bool:
        return file.exists() and len(set(file.read_text().split())) == 10 and (bare.ready(f"{queue}.dead") or 0) >= 8

    settings = {queue: catalogue.queue(["examples.*"], type="quorum", concurrency=1, prefetch=20, max_deliveries=3)}
    ends = 0
    while not is_done():
        process = worker(settings, options=["--without-mingle"], **more)
        # Not while a short task runs, because three such exits would count as its own crashes.
        eventually(lambda: SLEEP_RECEIVED.search(process.log()) or is_done(), WAIT, every=0.01,  # noqa: B023
                   what="a task that ends with its worker")
        process.kill()
        ends += 1
        assert ends < 60
    assert ends > 10


def test_a_task_that_kills_its_worker_ends_without_redis_too(worker: Callable[..., WorkerProcess], queue: str,
                                                             bare: Bare) -> None:
    """Also in a classic queue, which counts nothing."""
    bare.declare(queue)
    killer = bare.send_task(queue, "examples.sleep", (600,))
    for _ in range(3):
        process = worker(queue, backend="none", max_deliveries=3)
        process.wait_for_log(loglines.received(killer))
        process.kill()
    worker(queue, backend="none", max_deliveries=3)
    properties, _ = bare.take(f"{queue}.dead")
    assert properties.headers["x-chard-reason"] == "max-deliveries"


@pytest.mark.parametrize("first", ["succeeds", "fails"])
def test_every_call_under_a_chosen_id_runs(worker: Callable[..., WorkerProcess], queue: str, bare: Bare,
                                           make_app: Callable[..., Celery], tmp_path: Path, first: str) -> None:
    """The result of an earlier call with the same ID does not affect a message that was only redelivered."""
    file = tmp_path / "lines"
    task_id = f"sync-{queue}"
    app = make_app(queue)
    process = worker(queue, concurrency=1)
    bare.send_task(queue, "examples.append", (str(file), "1") if first == "succeeds" else (), task_id=task_id)
    app.AsyncResult(task_id).get(timeout=WAIT, propagate=False)
    blocker = bare.send_task(queue, "examples.sleep", (1,))
    process.wait_for_log(loglines.received(blocker))
    bare.send_task(queue, "examples.append", (str(file), "2"), task_id=task_id)
    eventually(lambda: bare.ready(queue) == 0, WAIT, what="the second call in the worker")
    process.kill()
    worker(queue, concurrency=1)
    eventually(lambda: file.exists() and "2" in file.read_text().split(), WAIT, what="the second call")
