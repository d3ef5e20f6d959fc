"""An app that ignores results does not need its result backend, also for redelivered tasks."""

import signal

import pytest
from support.private_redis import PrivateRedis
from support.waiting import eventually

pytestmark = [pytest.mark.chard, pytest.mark.both_brokers]

TASKS = """
@app.task(name="mail", bind=True)
def mail(self, number):
    note("mail", number, bool(self.request.delivery_info.get("redelivered")))

@app.task(name="poison", acks_late=True, reject_on_worker_lost=True)
def poison():
    note("poison")
    os.kill(os.getpid(), signal.SIGKILL)
"""


@pytest.fixture
def backend(tmp_path):
    server = PrivateRedis(tmp_path / "backend")
    yield server
    server.kill()


def leave_prefetched_tasks(proj, backend):
    """Ten tasks wait, and the first four are marked as redelivered."""
    proj.write(TASKS, backend=backend.url, task_ignore_result=True)
    first = proj.start("-c", "1")
    proj.send("held", ignore_result=True)
    proj.noted("held")
    for number in range(10):
        proj.send("mail", number, ignore_result=True)
    eventually(lambda: proj.bare.ready("celery") == 6, what="the prefetch")
    first.signal(signal.SIGTERM)
    eventually(lambda: proj.bare.ready("celery") == 10, what="the requeued tasks")
    proj.open()
    first.stop(30)


def test_a_worker_that_restarts_during_the_outage_runs_its_backlog_and_counts_crashes(proj, backend):
    leave_prefetched_tasks(proj, backend)
    backend.kill()
    proj.start("-c", "1")
    assert proj.noted("mail", 10) == [[number, number < 4] for number in range(10)]

    proj.send("poison", ignore_result=True)
    proj.noted("poison", 5)
    backend.start()
    eventually(lambda: proj.bare.ready("celery.dead") == 1, what="the dead letter")


def test_a_backend_that_hangs_delays_neither_the_tasks_nor_the_shutdown(proj, backend):
    """Celery's default timeout for Redis is 120 s, which is longer than this test waits."""
    leave_prefetched_tasks(proj, backend)
    backend.freeze()
    worker = proj.start("-c", "1")
    proj.send("mail", 10, countdown=3, ignore_result=True)
    assert sorted(number for number, _ in proj.noted("mail", 11)) == list(range(11))
    worker.stop(60)
