"""Tasks for every worker, sent by an unchanged client with kombu's Broadcast."""
from collections.abc import Callable

import pytest
from celery import Celery
from conftest import Workers
from kombu.common import Broadcast
from support import catalogue
from support.broker import Bare

WAIT = 30


@pytest.mark.chard
def test_each_worker_runs_each_task(worker: Workers, queue: str, make_app: Callable[..., Celery]) -> None:
    settings = {queue: catalogue.queue(exchange_type="fanout")}
    workers = [worker(settings) for _ in range(2)]
    app = make_app(task_queues=[Broadcast(queue)], task_routes={"examples.*": {"queue": queue, "exchange": queue}})
    sent = [app.send_task("examples.add", (n, 1)) for n in range(3)]
    # Each worker delays its own copy.
    sent.append(app.send_task("examples.add", (3, 1), countdown=3))
    for process in workers:
        for task in sent:
            process.wait_for_log(f"{task.id}] succeeded", WAIT)
        assert process.log().count("] succeeded") == len(sent)
    assert [task.get(timeout=WAIT) for task in sent] == [1, 2, 3, 4]


@pytest.mark.chard
def test_a_queue_at_somebodys_broadcast_is_refused(worker: Workers, queue: str, bare: Bare) -> None:
    """If the workers shared the queue, each task would run only once."""
    bare.channel.exchange_declare(queue, "fanout", durable=True)
    process = worker(queue, wait=False)
    assert process.wait(WAIT) == 1
    assert "exchange_type: fanout" in process.log()
