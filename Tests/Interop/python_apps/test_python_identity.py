"""Messages that share a task ID each run, and a second delivery of one message does not."""

import uuid

import pytest
from support.python_apps import WAIT, ended
from support.waiting import eventually

pytestmark = pytest.mark.chard

JOBS = """
from chard_worker import checkpoint, last_checkpoint
from chard_worker.state import current_session

@app.task(name="job")
def job(number):
    note("job", number)

@app.task(name="long_job", chard={"leased": True})
def long_job(number):
    note("long_job", number)
    gate("long")

@app.task(name="order", bind=True)
def order(self):
    checkpoint("ordered")
    if not self.request.retries:
        raise self.retry(countdown=0)
    held.delay()
    return self.replace(ship.s())

@app.task(name="ship")
def ship():
    checkpoint("shipped")
    return last_checkpoint()

@app.task(name="buy")
def buy(session_id, item):
    note("cart", current_session().update(lambda items: items + [item], default=[]).value)
"""


def requeue_prefetched(proj, worker, how, *options):
    """The worker is busy with `held`, and everything else is prefetched."""
    eventually(lambda: proj.bare.ready("celery") == 0, WAIT, what="all messages in the worker")
    if how == "kill":
        worker.kill()
        proj.open()
    else:
        worker.signal(15)
        eventually(lambda: proj.bare.consumers("celery") == 0, WAIT, what="the end of consuming")
        proj.open()
        worker.wait()
    return proj.start(*options)


@pytest.mark.parametrize("how", ["restart", "kill"])
def test_a_job_that_is_sent_again_under_its_id_runs_after_a_requeue(proj, redis, how):
    worker = proj.write(JOBS, task_acks_late=True, worker_prefetch_multiplier=10).start("-c", "1")
    job, cart, session = (str(uuid.uuid4()) for _ in range(3))
    proj.call("job", 1, task_id=job)
    proj.call("buy", session, "tea", task_id=cart)
    proj.send("held")
    proj.noted("held")
    receipts = proj.broker.rsplit("/", 1)[1] + "_chard-receipts"
    eventually(lambda: not redis.exists(receipts), WAIT, what="confirmed acknowledgements")
    for number in 1, 1, 2:
        proj.send("job", number, task_id=job)
    for item in "tea", "tea", "milk":
        proj.send("buy", session, item, task_id=cart)
    requeue_prefetched(proj, worker, how, "-c", "1")
    assert proj.noted("job", 4) == [[1], [1], [1], [2]]
    assert proj.noted("cart", 4)[-1] == [["tea", "tea", "tea", "milk"]]


def test_the_replacement_of_a_retried_task_runs_after_a_requeue(proj):
    worker = proj.write(JOBS, task_acks_late=True).start("-c", "1")
    result = proj.send("order")
    proj.noted("held")
    requeue_prefetched(proj, worker, "restart", "-c", "1")
    assert result.get(timeout=WAIT) == "shipped"


def test_leased_tasks_with_one_id_run_in_turn(proj):
    worker = proj.write(JOBS).start("-c", "3")
    job = str(uuid.uuid4())
    for number in 1, 1, 2:
        proj.send("long_job", number, task_id=job)
    proj.noted("long_job")
    assert proj.call("add", 1, 1) == 2
    assert len(proj.notes("long_job")) == 1
    proj.open("long")
    assert sorted(proj.noted("long_job", 3)) == [[1], [1], [2]]
    # The earlier SUCCESS under its ID does not end one that is handed over.
    (proj.folder / "long.open").unlink()
    proj.send("long_job", 3, task_id=job)
    proj.noted("long_job", 4)
    worker.stop()
    proj.open("long")
    proj.start("-c", "1")
    assert proj.noted("long_job", 5)[-2:] == [[3], [3]]


def test_a_lost_acknowledgement_repeats_no_task_and_hides_no_other(proxy, proj, redis):
    front = proxy(proj.broker)
    worker = proj.write(JOBS, task_acks_late=True).start("-c", "1", CELERY_BROKER_URL=front.url)
    proj.send("held")
    proj.noted("held")
    job = proj.send("job", 1)
    proj.send("held", "never")
    proj.send("job", 1, task_id=job.id)
    eventually(lambda: proj.bare.ready("celery") == 0, WAIT, what="all messages in the worker")
    front.hold_what_the_client_sends()
    proj.open()
    proj.noted("held", 2)
    ended(job)
    worker.kill()
    front.cut()
    proj.open("never")
    second = proj.start("-c", "1")
    assert proj.call("add", 1, 1) == 2
    assert proj.notes("job") == [[1], [1]]
    assert [name for name, _ in proj.notes("held")] == ["gate", "never", "never"]
    second.stop()
    assert not redis.exists(proj.broker.rsplit("/", 1)[1] + "_chard-receipts")


def test_an_earlier_success_does_not_hide_the_crash_of_a_later_message(proj):
    proj.write(
        """
        @app.task(name="job", bind=True)
        def job(self, number):
            if number == 2 and not self.request.delivery_info["redelivered"]:
                os.kill(os.getpid(), signal.SIGKILL)
            note("job", number)
        """,
        task_acks_late=True,
        task_reject_on_worker_lost=True,
    ).start("-c", "1")
    job = str(uuid.uuid4())
    proj.call("job", 1, task_id=job)
    proj.send("job", 2, task_id=job)
    assert proj.noted("job", 2) == [[1], [2]]
