"""Which task starts next, and what operations do to waiting tasks. The simulation has the timing rules."""

import os
import signal
import sys
import time
from datetime import datetime, timedelta

import pytest
from support.python_apps import ended
from support.redis_bare import is_redis
from support.waiting import eventually, stays

pytestmark = [pytest.mark.chard, pytest.mark.both_brokers]

TASKS = """
@app.task(name="quick", bind=True)
def quick(self, label):
    note("ran", label, self.request.hostname, bool(self.request.delivery_info.get("redelivered")))

OPTIONS = {"rate_limit_scope": "worker"} if "PARKS" in os.environ else {}

@app.task(name="limited", bind=True, rate_limit=os.environ.get("RATE"), chard=OPTIONS)
def limited(self, label):
    note("ran", label, self.request.hostname, False)
"""


def labels(proj, count):
    return [fact[0] for fact in proj.noted("ran", count)]


def send_all(proj, name, count, **options):
    for number in range(count):
        proj.send(name, number, **options)


def test_a_busy_worker_holds_as_much_as_celery_and_returns_it_to_an_idle_one(proj):
    queues = ("a", "b", "c")
    proj.write(TASKS, broker_transport_options={"confirm_publish": True})
    worker = proj.start("-c", "1", "-Q", ",".join(queues))
    # There, Celery has a limit for each queue too.
    left = 6 if "RabbitMQ 4." in worker.log() else 14
    proj.send("held", queue="a")
    proj.noted("held")
    for queue in queues:
        for number in range(6):
            proj.send("quick", [queue, number], queue=queue)

    def queued():
        return sum(map(proj.bare.ready, queues))

    eventually(lambda: queued() <= left, what="the prefetch")
    stays(lambda: queued() == left, 0.5, what="Celery's prefetch limit")
    proj.start("-c", "1", "-Q", ",".join(queues))
    facts = proj.noted("ran", 18)
    assert sorted(fact[0] for fact in facts) == [[queue, number] for queue in queues for number in range(6)]
    assert not any(fact[2] for fact in facts)


def test_a_revoked_task_is_not_returned_to_a_worker_that_does_not_know_of_it(proj):
    proj.write(TASKS, backend=None if is_redis(proj.broker) else ...).start("-c", "1")
    proj.send("held")
    proj.noted("held")
    revoked = proj.send("quick", "revoked")
    proj.send("quick", "other")
    eventually(lambda: proj.bare.ready("celery") == 0, what="the prefetch")
    proj.client.control.revoke(revoked.id, reply=True, limit=1, timeout=30)
    proj.start("-c", "1")
    assert labels(proj, 1) == ["other"]


def test_a_due_countdown_passes_the_backlog(proj):
    proj.write(TASKS).start("-c", "1")
    due = time.time() + 3
    proj.send("quick", "due", countdown=3)
    proj.send("held")
    proj.noted("held")
    send_all(proj, "quick", 30)
    stays(lambda: not proj.notes("ran"), due + 1.5 - time.time(), what="a busy slot")
    proj.open()
    assert labels(proj, 31) == ["due", *range(30)]


def test_due_tasks_start_in_the_order_of_their_etas(proj):
    """The ETAs are a microsecond apart, and the latest is sent first. Some are near enough for the worker to hold."""
    proj.write(TASKS).start("-c", "1")
    count = 30

    def runs_in_order(delay):
        """On a stalled machine, a task can be due before the worker or the broker has passed it on."""
        before = len(proj.notes("ran"))
        eta = datetime.now().astimezone() + timedelta(seconds=delay)
        for number in reversed(range(count)):
            proj.send("quick", number, eta=eta + timedelta(microseconds=number))
        return labels(proj, before + count)[before:] == list(range(count))

    eventually(lambda: runs_in_order(3), 60, what="long countdowns in order")
    eventually(lambda: runs_in_order(1.5), 60, what="short countdowns in order")


def test_the_revocation_of_a_delayed_task_outlasts_the_others(proj):
    proj.write(TASKS).start("-c", "1", CELERY_WORKER_REVOKES_MAX="2", CELERY_WORKER_REVOKE_EXPIRES="2")
    result = proj.send("quick", "revoked", countdown=7)
    eventually(lambda: result.id in proj.run("inspect", "scheduled").stdout, what="the delay")
    for task_id in (result.id, "other-1", "other-2", "other-3"):
        proj.client.control.revoke(task_id, reply=True, limit=1, timeout=30)
    assert ended(result).state == "REVOKED" and not proj.notes("ran")


def test_a_purge_deletes_rate_limited_tasks_and_on_request_delayed_ones(proj):
    proj.write(TASKS).start("-c", "1", RATE="1/h", PARKS="1")
    proj.send("quick", "delayed", countdown=3600)
    send_all(proj, "limited", 21)
    eventually(lambda: " 20 " in proj.run("flow").stdout, what="20 parked tasks")
    assert proj.run("inspect", "reserved").stdout.count("'name': 'limited'") == 20
    assert "20 messages" in proj.run("purge", "-f").stdout
    assert "1 message" in proj.run("purge", "-f", "--delayed").stdout


@pytest.mark.parametrize("end", ["cancel_consumer", "shutdown"])
def test_celery_finishes_what_the_last_worker_had_parked(proj, end):
    # Parking needs a Redis, which may be the broker.
    backend = None if end == "shutdown" and is_redis(proj.broker) else ...
    worker = proj.write(TASKS, backend=backend).start("-c", "1", RATE="1/h", PARKS="1")
    send_all(proj, "limited", 20)
    proj.send("quick", "other")
    assert labels(proj, 2) == [0, "other"]
    eventually(lambda: proj.bare.ready("celery") == 0, what="an empty queue")
    if end == "shutdown":
        worker.stop(30)
    else:
        proj.client.control.cancel_consumer("celery")
    eventually(lambda: proj.bare.ready("celery") == 19, what="the parked tasks in their queue")
    proj.start("-P", "solo", command=[sys.executable, "-m", "celery", "-A", "proj", "worker"])
    assert sorted(labels(proj, 21)[2:]) == list(range(1, 20))


@pytest.mark.parametrize("end", ["cancel_consumer", "shutdown"])
def test_a_worker_on_a_slow_link_does_not_take_itself_for_another_worker(proj, proxy, end):
    link = proxy(proj.broker)
    direct = proj.broker
    proj.broker = link.url
    proj.write(TASKS)
    proj.client.conf.broker_url = direct
    worker = proj.start("-c", "2", "-Q", "celery,busy", RATE="1/h", PARKS="1")
    proj.send("held")
    proj.noted("held")
    send_all(proj, "limited", 20)
    eventually(lambda: " 19 " in proj.run("flow").stdout, what="19 parked tasks")
    # The cancellation then waits for the reply to a fetch.
    link.change(latency=0.1)
    send_all(proj, "quick", 100, queue="busy")
    proj.noted("ran", 5)
    if end == "shutdown":
        os.kill(worker.pid, signal.SIGTERM)
    else:
        proj.client.control.cancel_consumer("celery")
    eventually(lambda: proj.bare.ready("celery") == 19, what="the parked tasks in their queue")
    link.change(latency=0)
    proj.open()


def test_tasks_with_the_booked_times_of_an_earlier_release_run_once(proj):
    proj.write(TASKS)
    for number in range(10):
        slot = f"{int((time.time() + 3600) * 1e6)} 60000000000"
        proj.send("limited", number, headers={"x-chard-slot": slot})
    proj.start("-c", "1", RATE="50/s")
    assert labels(proj, 10) == list(range(10))


@pytest.mark.parametrize("source", ["plain", "option", "option without a backend", "control command"])
def test_a_rate_limited_backlog_keeps_its_order(proj, source):
    proj.write(TASKS, backend=None if source == "option without a backend" else ...)
    if source == "control command":
        proj.start("-c", "1", PARKS="1")
        proj.client.control.rate_limit("limited", "400/s", reply=True, limit=1, timeout=30)
    else:
        proj.start("-c", "1", RATE="400/s", **({} if source == "plain" else {"PARKS": "1"}))
    send_all(proj, "limited", 600)
    assert labels(proj, 600) == list(range(600))
