"""An outcome survives an outage, holds last until the code has stopped, and only a crash counts as a crash."""

import pytest
from celery import chord, group
from support.python_apps import WAIT, ended
from support.waiting import eventually

pytestmark = pytest.mark.chard

PARTITIONS = {"routes": ["entry"], "count": 1, "time_limit": "5m"}


def partitioned(proj):
    return proj.configure(partitions={**PARTITIONS, "key_prefix": proj.broker.rsplit("/", 1)[1] + ":"})


def send_entry(proj, *args, **options):
    return proj.send("entry", *args, exchange="ai.tasks", routing_key="ai.tasks.0", **options)


def test_outcomes_are_kept_while_the_backend_is_unavailable(proxy, proj):
    front = proxy(proj.backend)
    worker = proj.write("""
        @app.task(name="charge", chard={"unique": True}, time_limit=4)
        def charge(order):
            note("runs", order)
            gate()
            if order == "bad":
                raise KeyError(order)
            return order

        @app.task(name="part", acks_late=True)
        def part():
            note("runs", "part")
            gate()
            return 1

        @app.task(name="total")
        def total(parts):
            return sum(parts)

        @app.task(name="errback")
        def errback(request, error, traceback):
            note("errback", repr(error))
        """).start("-c", "4", CELERY_RESULT_BACKEND=front.url)
    body = chord(group([proj.s("part")], app=proj.client), app=proj.client)(proj.s("total"))
    proj.noted("runs")
    good, bad = (proj.send("charge", order, link_error=proj.s("errback")) for order in ("good", "bad"))
    proj.noted("runs", 3)
    front.change(mode="refuse", reset=True)
    proj.open()
    worker.wait_for_log("storing a task's state in the app's backend")
    # This task's limit began later, so the outage has outlasted the others' limits.
    proj.send("held", "never", time_limit=4, ignore_result=True)
    worker.wait_for_log("Hard time limit")
    front.up()
    assert good.get(timeout=WAIT) == "good" and body.get(timeout=WAIT) == 1
    assert repr(ended(bad).result) == "KeyError('bad')"
    assert proj.noted("errback") == [["KeyError('bad')"]]
    assert len(proj.notes("runs")) == 3


@pytest.mark.parametrize("kind", ["redis", "no backend", "leased"])
def test_a_requeue_is_no_crash_but_a_crash_is(proj, kind):
    proj.write(
        f"""
        @app.task(name="post", chard={{"max_deliveries": 2, "leased": {kind == "leased"}}})
        def post():
            note("try")
            with open(FOLDER + "/notes") as notes:
                if len(notes.readlines()) < 7:
                    raise Reject("the ledger is locked", requeue=True)
            os.kill(os.getpid(), signal.SIGKILL)
        """,
        backend=None if kind == "no backend" else ...,
        task_acks_late=True,
        task_reject_on_worker_lost=True,
    ).start("-c", "1")
    proj.send("post")
    properties, _ = proj.bare.take("celery.dead")
    assert properties.headers["x-chard-reason"] == "max-deliveries"
    assert len(proj.notes("try")) == 6 + 2


@pytest.mark.parametrize(
    ("pool", "hold", "stop"),
    [
        ("prefork", "limit", "terminate"),
        ("threads", "limit", "time limit"),
        ("threads", "unique", "terminate"),
        ("prefork", "partition", "terminate"),
    ],
)
def test_the_next_task_waits_until_a_stopped_one_has_left_its_code(proj, pool, hold, stop):
    options = {"limit": {"concurrency": 1}, "unique": {"unique": {"key": "account"}}, "partition": {}}[hold]
    proj.write(f"""
        @app.task(name="entry", chard={options!r})
        def entry(account, number):
            note("event", "in", number)
            try:
                gate("never" if number == 1 else "gate")
            finally:
                gate()
                note("event", "out", number)
        """)
    if hold == "partition":
        partitioned(proj)
    proj.start("-c", "3", "-P", pool)
    send = send_entry if hold == "partition" else lambda proj, *args, **more: proj.send("entry", *args, **more)
    first = send(proj, "a", 1, time_limit=1 if stop == "time limit" else None)
    proj.noted("event")
    if stop == "terminate":
        first.revoke(terminate=True)
    assert ended(first).state == ("REVOKED" if stop == "terminate" else "FAILURE")
    second = send(proj, "a", 2)
    for _ in range(20):
        assert proj.call("add", 1, 1) == 2
    assert proj.notes("event") == [["in", 1]]
    proj.open()
    second.get(timeout=WAIT)
    assert proj.notes("event") == [["in", 1], ["out", 1], ["in", 2], ["out", 2]]


def test_a_partition_keeps_its_order_after_a_crash_and_a_requeue(proj):
    partitioned(proj).write(
        """
        @app.task(name="entry", bind=True)
        def entry(self, number):
            gate()
            if not self.request.delivery_info["redelivered"]:
                if number == 1:
                    os.kill(os.getpid(), signal.SIGKILL)
                if number == 3:
                    raise Reject(requeue=True)
            note("done", number)
        """,
        task_acks_late=True,
        task_reject_on_worker_lost=True,
    ).start("-c", "2")
    for number in range(6):
        send_entry(proj, number)
    eventually(lambda: proj.bare.ready("ai.tasks.0") <= 2, WAIT, what="prefetched messages")
    proj.open()
    assert proj.noted("done", 6) == [[number] for number in range(6)]


def test_a_task_that_handles_its_termination_succeeds(proj):
    proj.write("""
        @app.task(name="export")
        def export():
            try:
                note("runs")
                gate("never")
            except SoftTimeLimitExceeded:
                return "partial"
        """).start("-c", "1")
    result = proj.send("export")
    proj.noted("runs")
    result.revoke(terminate=True, signal="SIGUSR1")
    eventually(lambda: proj.client.backend.get_task_meta(result.id, cache=False)["result"] == "partial", WAIT)


def test_a_hard_time_limit_lets_finally_blocks_run(proj):
    proj.write("""
        @app.task(name="locked", time_limit=0.5)
        def locked():
            try:
                note("locked")
                gate("never")
            finally:
                note("unlocked")
        """).start("-c", "1")
    # On a busy machine, the limit can pass before the task has begun.
    while not proj.notes("locked"):
        assert type(ended(proj.send("locked")).result).__name__ == "TimeLimitExceeded"
    proj.noted("unlocked")
