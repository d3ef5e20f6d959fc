"""A move is a publish and an acknowledgement. Without Redis nothing finds a double, so the worker avoids moves."""
import signal
from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

import pytest
from conftest import Workers
from support import messages
from support.broker import Bare
from support.management import Management
from support.process import WorkerProcess
from support.python_apps import PythonApp
from support.waiting import eventually, stays

pytestmark = pytest.mark.chard
WAIT = 60
#: Where tasks wait that are due in an hour.
LEVEL = "chard.delay.level.11"
#: The line of the task below, and the digest of it that numbers its holding queue.
LINE = "rate\tquick"
HOLDING_QUEUE = 67005573285
TASKS = """
@app.task(name="quick", rate_limit=os.environ.get("RATE"), chard={"rate_limit_scope": "worker"})
def quick(label):
    note("ran", label)
"""


@pytest.fixture
def bare(vhost: str, queue: str) -> Iterator[Bare]:
    client = Bare(vhost)
    client.declare(queue)
    yield client
    client.close()


def send(bare: Bare, queue: str, seconds: float, task: str = "examples.add", *args: object) -> None:
    eta = (datetime.now(UTC) + timedelta(seconds=seconds)).isoformat()
    headers = messages.headers(messages.new_id(), task, eta=eta)
    body = messages.body(args) if args else messages.body()
    bare.publish(queue, body, headers, content_type="application/json", content_encoding="utf-8")


def scheduled(proj: PythonApp) -> list[str]:
    """The IDs that the only worker lists."""
    replies = proj.client.control.inspect(limit=1, timeout=WAIT).scheduled()
    return [entry["request"]["id"] for entries in replies.values() for entry in entries]


def kill(proj: PythonApp, process: WorkerProcess) -> None:
    process.kill()
    eventually(lambda: proj.bare.consumers("celery") == 0, WAIT, what="the end of the consumer")


@pytest.mark.parametrize(("kind", "multiplier"), [("classic", 4), ("quorum", 1)])
def test_countdowns_wait_in_memory_and_leave_the_prefetch_as_it_is(proj: PythonApp, kind: str, multiplier: int) -> None:
    queues = {"celery": {"queue_arguments": {"x-queue-type": kind}}}
    proj.write(backend=None, task_queues=queues, worker_prefetch_multiplier=multiplier)
    process = proj.start("-c", "1")
    ids = [proj.send("add", 1, 2, countdown=600).id for _ in range(60)]
    proj.send("held")
    proj.noted("held")
    assert sorted(scheduled(proj)) == sorted(ids)

    for _ in range(30):
        proj.send("add", 1, 2)
    eventually(lambda: proj.bare.ready("celery") >= 30 - 2 * multiplier, WAIT, what="the backlog in its queue")
    stays(lambda: proj.bare.ready("celery") >= 30 - 2 * multiplier, 0.5, what="the backlog in its queue")
    kill(proj, process)
    eventually(lambda: proj.bare.ready("celery") == 90, WAIT, what="each task once in its queue")


@pytest.mark.parametrize("options", [{"auto_delete": True}, {"queue_arguments": {"x-single-active-consumer": True}}])
def test_countdowns_do_not_block_a_consumer_that_cannot_be_replaced(proj: PythonApp, options: dict[str, Any]) -> None:
    proj.write(backend=None, task_queues={"celery": options}).start("-c", "1")
    for _ in range(10):
        proj.send("add", 1, 2, countdown=600)
    proj.send("held")
    proj.noted("held")


def test_a_countdown_is_held_once_after_a_lost_connection(proj: PythonApp, proxy: Any) -> None:
    direct = proj.broker
    link = proxy(direct)
    proj.broker = link.url
    proj.write(backend=None)
    proj.client.conf.broker_url = direct
    process = proj.start("-c", "1")
    task_id = proj.send("add", 1, 2, countdown=600).id
    eventually(lambda: scheduled(proj) == [task_id], WAIT, what="the countdown")
    link.change(reset=True)
    process.wait_for_log("consuming from celery at", count=2)
    proj.send("held")
    proj.noted("held")

    def is_listed_once() -> bool:
        replies = proj.client.control.inspect(limit=1, timeout=2).scheduled() or {}
        return [len(entries) for entries in replies.values()] == [1]

    eventually(is_listed_once, WAIT, what="one entry")


def test_rate_limited_tasks_are_not_parked(proj: PythonApp) -> None:
    process = proj.write(TASKS, backend=None).start("-c", "1", RATE="1/h")
    for number in range(21):
        proj.send("quick", number)
    process.wait_for_log("use a Redis result backend")
    eventually(lambda: proj.bare.ready("celery") == 16, WAIT, what="the backlog in its queue")
    kill(proj, process)
    eventually(lambda: proj.bare.ready("celery") == 20, WAIT, what="each task once in its queue")
    assert proj.bare.ready("chard.lines") is None


def test_tasks_that_an_earlier_release_has_parked_or_passed_on_run_once(proj: PythonApp) -> None:
    """Without Redis, release 0.4.0 lists its lines in `chard.lines`, and moves due tasks to the turn queue."""
    holding_queue = f"chard.waiting.celery.{HOLDING_QUEUE}"
    for name in "celery", "chard.lines", "chard.turn.celery", holding_queue:
        proj.bare.declare(name)
    proj.bare.publish("chard.lines", f"celery\t{LINE}".encode())
    for number in range(5):
        headers = messages.headers(messages.new_id(), "quick") | {"x-chard-line": LINE}
        body = messages.body((number,))
        proj.bare.publish(holding_queue, body, headers, content_type="application/json", content_encoding="utf-8")
    proj.bare.send_task("chard.turn.celery", "quick", (5,))

    process = proj.write(TASKS, backend=None).start("-c", "1", RATE="50/s")
    proj.noted("ran", 6)
    process.stop(WAIT)
    assert sorted(proj.notes("ran")) == [[number] for number in range(6)]
    assert [proj.bare.ready(name) for name in ("celery", "chard.turn.celery", holding_queue)] == [0, 0, 0]


def test_a_kill_doubles_at_most_one_long_countdown(worker: Workers, queue: str, vhost: str, bare: Bare) -> None:
    count = 2000
    for _ in range(count):
        send(bare, queue, 3600)
    process = worker(queue, broker=vhost, backend="none", prefetch=1000, wait=False)
    eventually(lambda: (bare.ready(LEVEL) or 0) > 100, WAIT, every=0.005, what="the first moves")
    # A kill also discards what the broker has not read yet.
    process.signal(signal.SIGSTOP)
    bare.ready(queue)
    process.kill()

    def total() -> int:
        return bare.ready(queue) + bare.ready(LEVEL)

    eventually(lambda: bare.consumers(queue) == 0 and total() >= count, WAIT, what="all tasks in their queues")
    assert total() <= count + 1


def test_a_full_delay_queue_loses_no_task_and_holds_up_no_other(
        worker: Workers, queue: str, vhost: str, bare: Bare, management: Management, tmp_path: Path) -> None:
    policy = f"/policies/{vhost.rsplit('/', 1)[1]}/full"
    management.call("PUT", policy, {"pattern": f"^{LEVEL}$", "definition": {"max-length": 1}})
    process = worker(queue, broker=vhost, backend="none", prefetch=100)
    count = 40
    for _ in range(count):
        send(bare, queue, 3600)
    process.wait_for_log("delaying")
    send(bare, queue, 3, "examples.append", str(tmp_path / "ran"), "once")
    eventually((tmp_path / "ran").exists, WAIT, what="the task with another delay")
    assert bare.ready(LEVEL) < count
    management.call("DELETE", policy)
    eventually(lambda: bare.ready(LEVEL) == count, WAIT, what="all tasks in the delay queue")
