"""A worker drains its queue during a RabbitMQ alarm, because only that can end the alarm."""

import pytest
from celery import chain, chord
from support.python_apps import WAIT, PythonApp
from support.services import Services
from support.waiting import eventually

pytestmark = pytest.mark.chard

TASKS = """
from kombu import Queue

@app.task(name="plain")
def plain(number):
    note("plain", number)

@app.task(name="limited", chard={"concurrency": 1})
def limited(number):
    gate()
    note("limited", number)

@app.task(name="stuck", time_limit=0.5)
def stuck():
    gate("never")

@app.task(name="flaky", bind=True)
def flaky(self):
    if not self.request.retries:
        raise self.retry(countdown=0)

@app.task(name="part", acks_late=True)
def part(number):
    note("part", number)

@app.task(name="misrouted", bind=True, acks_late=True)
def misrouted(self):
    full = Queue("full", queue_arguments={"x-max-length": 0, "x-overflow": "reject-publish"})
    raise self.retry(countdown=0, queue=full)
"""


def test_tasks_pass_the_messages_that_cannot_be_moved(alone: None, proj: PythonApp, services: Services) -> None:
    """Waiting messages would fill the prefetch window, retries the children, and errbacks the main process."""
    proj.write(TASKS)
    for number in range(20):
        proj.send("limited", number)
    retried = [proj.send("flaky") for _ in range(3)]
    errback = proj.s("plain", "errback").set(immutable=True)
    stuck = [proj.send("stuck", link_error=errback) for _ in range(2)]
    for _ in range(20):
        proj.send("plain", "later", countdown=3600)
    last = proj.send("plain", "last")
    eventually(lambda: proj.bare.ready("celery") == 46, what="the backlog")

    with services.alarm("memory"):
        worker = proj.start("-c", "2")
        last.get(timeout=WAIT)
        eventually(lambda: all(result.ready() for result in stuck), what="the time limits")
        proj.open()
        proj.noted("limited", 20)

    for result in retried:
        result.get(timeout=WAIT)
    eventually(lambda: (proj.bare.ready("chard.delay.level.11") or 0) >= 20, what="the moved countdowns")
    proj.noted("plain", 3)
    worker.stop()
    assert proj.notes("limited") == [[number] for number in range(20)]
    assert proj.notes("plain") == [["last"], ["errback"], ["errback"]]


def test_a_retry_that_is_rejected_after_the_alarm_fails_its_task(
    alone: None, proj: PythonApp, services: Services
) -> None:
    proj.write(TASKS)
    result = proj.send("misrouted")
    last = proj.send("plain", "last")
    eventually(lambda: proj.bare.ready("celery") == 2, what="the backlog")

    with services.alarm("memory"):
        proj.start("-c", "1")
        last.get(timeout=WAIT)

    eventually(lambda: proj.bare.ready("celery.dead") == 1, what="the dead letter")
    assert result.state == "FAILURE"
    assert "its retry or next step cannot be sent" in str(result.result)


@pytest.mark.parametrize("is_killed", [False, True])
def test_workflows_do_not_stop_a_worker(alone: None, proj: PythonApp, services: Services, is_killed: bool) -> None:
    """After a kill, only the chains with late acknowledgement are sure to go on, because the broker still has them."""
    proj.write(TASKS)
    proj.send("flaky")
    then = proj.s("plain", "then").set(immutable=True)
    chords = [chord([proj.s("part", 1), proj.s("part", 2)])(then.clone()) for _ in range(3)]
    early, late = ([chain(proj.s(first, 3), then.clone()).delay() for _ in range(3)] for first in ("plain", "part"))
    last = proj.send("plain", "last")
    eventually(lambda: proj.bare.ready("celery") == 14, what="the backlog")

    with services.alarm("memory"):
        worker = proj.start("-c", "1")
        last.get(timeout=WAIT)
        assert len(proj.notes("part")) == 9 and proj.notes("plain").count([3]) == 3
        if is_killed:
            worker.kill_all()

    if is_killed:
        proj.start("-c", "1")
    for result in late if is_killed else [*chords, *early, *late]:
        result.get(timeout=WAIT)
