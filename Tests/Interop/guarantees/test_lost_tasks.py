"""A task that was acknowledged early starts at most once, and is reported if it dies with its worker."""

import signal

import pytest
from celery import chain, chord
from celery.exceptions import ChordError
from support.python_apps import WAIT, ended
from support.waiting import eventually

pytestmark = [pytest.mark.chard, pytest.mark.faults]

LEASE = {"lease_duration": "3s", "lease_check": "200ms"}
SOURCE = """
@app.task(name="convert")
def convert(label):
    note("began", label)
    gate()
    return label

@app.task(name="measure")
def measure(data):
    convert(len(data))

@app.task(name="again", bind=True)
def again(self):
    try:
        if not self.request.retries:
            raise self.retry(countdown=0, queue="retries")
    finally:
        convert(self.request.retries)

@app.task(name="tell")
def tell(request, error, traceback):
    note("errback", request.id, type(error).__name__)
"""


def dead_letters(proj):
    return proj.bare.ready("celery.dead") or 0


@pytest.mark.both_brokers
def test_the_tasks_of_a_killed_worker_fail_and_become_dead_letters(proj):
    proj.write(SOURCE).configure(worker=LEASE)
    victim = proj.start("-c", "3")
    linked = proj.send("convert", "linked", link_error=proj.s("tell"))
    steps = chain(proj.s("convert", "first"), proj.s("convert"), app=proj.client).delay()
    whole = chord([proj.s("convert", "part"), proj.s("add", 1, 2)], proj.s("convert"), app=proj.client).delay()
    proj.noted("began", 3)
    victim.kill_all()
    proj.open()
    proj.start("-c", "1")

    for result in linked, steps:
        assert type(ended(result).result).__name__ == "WorkerLostError"
    assert victim.name in str(linked.result)
    assert isinstance(ended(whole).result, ChordError)
    assert proj.noted("errback") == [[linked.id, "WorkerLostError"]]
    eventually(lambda: dead_letters(proj) == 3, what="three dead letters")
    assert proj.call("add", 1, 1) == 2 and len(proj.notes("began")) == 3

    done = proj.run("dead", "requeue", "-f", linked.id)
    assert done.returncode == 0, done.stderr
    eventually(lambda: proj.client.AsyncResult(linked.id).state == "SUCCESS", what="the requeued task")
    assert proj.notes("began").count(["linked"]) == 2 and dead_letters(proj) == 2


def test_arguments_that_are_too_large_stay_out_of_the_result_backend(proj):
    proj.write(SOURCE).configure(worker=LEASE)
    victim = proj.start("-c", "2")
    results = [proj.send("measure", "x" * 5_000_000, link_error=proj.s("tell")) for _ in range(2)]
    proj.noted("began", 2)
    victim.kill_all()
    proj.start("-c", "1").wait_for_log("too large to keep")
    assert [type(ended(result).result).__name__ for result in results] == ["WorkerLostError"] * 2
    proj.noted("errback", 2)
    _, body = proj.bare.take("celery.dead")
    assert len(body) > 5_000_000 and dead_letters(proj) == 0


def test_a_task_that_has_sent_its_retry_is_not_reported(proj):
    proj.write(SOURCE).configure(worker=LEASE)
    victim = proj.start("-c", "2", "-Q", "celery")
    retried = proj.send("again")
    proj.noted("began")
    # Lost tasks are reported in the order of their starts.
    lost = proj.send("convert", "lost")
    proj.noted("began", 2)
    victim.kill_all()
    proj.start("-c", "1", "-Q", "celery")
    assert ended(lost).failed()
    assert dead_letters(proj) == 1 and retried.state == "PENDING"


@pytest.mark.both_brokers
def test_a_late_finish_withdraws_the_dead_letter(proj):
    proj.write(SOURCE).configure(worker=LEASE)
    frozen = proj.start("-c", "1")
    result = proj.send("convert", "late")
    proj.noted("began")
    frozen.signal(signal.SIGSTOP)
    try:
        proj.start("-c", "1")
        assert type(ended(result).result).__name__ == "WorkerLostError"
        assert dead_letters(proj) == 1
    finally:
        frozen.signal(signal.SIGCONT)
    proj.open()

    frozen.wait_for_log("removed 1 dead letter")
    assert proj.client.AsyncResult(result.id).state == "SUCCESS"
    assert dead_letters(proj) == 0 and proj.notes("began") == [["late"]]


@pytest.mark.both_brokers
def test_a_task_that_a_shutdown_interrupts_is_kept(proj):
    proj.write(SOURCE)
    worker = proj.start("-c", "1")
    result = proj.send("convert", "interrupted")
    proj.noted("began")
    worker.signal(signal.SIGQUIT)
    worker.wait()
    properties, _ = proj.bare.take("celery.dead")
    assert (properties.headers["id"], properties.headers["x-chard-reason"]) == (result.id, "worker-lost")
    assert type(ended(result).result).__name__ == "WorkerLostError"


@pytest.mark.both_brokers
def test_a_call_of_a_unique_task_does_not_follow_a_dead_one(proj):
    proj.write(SOURCE).configure(worker=LEASE, tasks={"convert": {"unique": True}})
    victim = proj.start("-c", "1")
    dead = proj.send("convert", "report")
    proj.noted("began")
    victim.kill_all()
    proj.open()
    new = proj.send("convert", "report")
    proj.start("-c", "1")
    assert new.get(timeout=2 * WAIT) == "report"
    assert type(ended(dead).result).__name__ == "WorkerLostError"


def test_a_worker_that_is_only_cut_off_from_redis_is_not_reported(proj, proxy):
    proj.write(SOURCE).configure(worker=LEASE)
    link = proxy(proj.backend)
    proj.start("-c", "1", CELERY_RESULT_BACKEND=link.url)
    alive = proj.send("convert", "alive")
    proj.noted("began")
    link.refuse()
    link.change(reset=True)

    # The second worker's lease ends later, so its report shows that the first has been considered.
    victim = proj.start("-c", "1", "-Q", "other")
    dead = proj.send("convert", "dead", queue="other")
    proj.noted("began", 2)
    victim.kill_all()
    proj.start("-c", "1", "-Q", "celery,other")
    assert ended(dead).state == "FAILURE"
    assert alive.state == "PENDING" and dead_letters(proj) == 0

    link.up()
    proj.open()
    assert alive.get(timeout=WAIT) == "alive"


@pytest.mark.parametrize("task_id", [None, "nightly"])
def test_a_task_whose_acknowledgement_is_lost_starts_once(proj, proxy, task_id):
    proj.write(SOURCE)
    link = proxy(proj.broker)
    proj.start("-c", "2", CELERY_BROKER_URL=link.url)
    link.hold_what_the_client_sends()
    result = proj.send("convert", "once", task_id=task_id)
    # Without a UUID, a task starts only after the broker has replied.
    if not task_id:
        proj.noted("began")
    eventually(lambda: proj.bare.ready("celery") == 0, what="the delivery")
    link.cut()

    proj.open()
    assert result.get(timeout=WAIT) == "once"
    assert proj.call("add", 1, 1) == 2
    assert proj.notes("began") == [["once"]]
