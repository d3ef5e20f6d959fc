"""A worker moves a delayed task with a publish and an acknowledgement. Without Redis, nothing finds a double."""
import signal
from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest
from conftest import Workers
from support import messages
from support.broker import Bare
from support.management import Management
from support.waiting import eventually

pytestmark = pytest.mark.chard
WAIT = 60
#: Where tasks wait that are due in an hour.
LEVEL = "chard.delay.level.11"
#: `MoveWindow.size`
WINDOW = 8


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


def test_a_killed_worker_doubles_few_delayed_tasks(worker: Workers, queue: str, vhost: str, bare: Bare) -> None:
    """The acknowledgements of one window may still be on their way to the socket when the next is published."""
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
    assert total() <= count + 2 * WINDOW


def test_a_full_delay_queue_loses_no_task_and_holds_up_no_other(
        worker: Workers, queue: str, vhost: str, bare: Bare, management: Management, tmp_path: Path) -> None:
    policy = f"/policies/{vhost.rsplit('/', 1)[1]}/full"
    management.call("PUT", policy, {"pattern": f"^{LEVEL}$", "definition": {"max-length": 1}})
    process = worker(queue, broker=vhost, backend="none", prefetch=100)
    count = 5 * WINDOW
    for _ in range(count):
        send(bare, queue, 3600)
    process.wait_for_log("delaying")
    send(bare, queue, 3, "examples.append", str(tmp_path / "ran"), "once")
    eventually((tmp_path / "ran").exists, WAIT, what="the task with another delay")
    assert bare.ready(LEVEL) < count
    management.call("DELETE", policy)
    eventually(lambda: bare.ready(LEVEL) == count, WAIT, what="all tasks in the delay queue")
