"""A message belongs to its worker while that lives, and returns when it dies. See Tests/GUARANTEES.md."""
# ruff: noqa: F811
import signal
import time

import pytest
from support.redis_site import site  # noqa: F401
from support.waiting import stays

pytestmark = [pytest.mark.chard, pytest.mark.faults]
LEASES = "chard:broker:leases"


@pytest.mark.heavy
def test_a_killed_workers_tasks_return_within_20_s(site):
    """One is running and one is prefetched. The visibility timeout is an hour."""
    site.start("first", options=("-c", "1"))
    site.hold("running")
    site.send("prefetched")
    site.wait(lambda: len(site.receipts()) == 2, "both tasks in the worker")
    site.start("second")
    killed_at = time.time()
    site.kill("first")
    site.wait_for_start("running", 2)
    site.finish("running", "prefetched")
    site.wait_until_empty()
    assert (site.runners("running"), site.runners("prefetched")) == (["first", "second"], ["second"])
    assert max(map(site.started_at, ["running", "prefetched"])) - killed_at < 20


def test_a_stopped_worker_neither_loses_a_task_nor_acknowledges_anothers(site):
    """It is the first idle consumer when a task is sent. It continues after its lease has ended."""
    site.start("first")
    site.hold("taken over")
    site.start("second")
    site.workers["first"].signal(signal.SIGSTOP)
    try:
        site.run("sent to a stopped worker")
        site.wait_for_start("taken over", 2)
    finally:
        site.workers["first"].signal(signal.SIGCONT)
    held = site.server.client.hgetall("unacked")
    [receipt] = [receipt for receipt, record in held.items() if "taken over" in record]
    site.proj.open("taken over in first")
    site.wait(lambda: "taken over" in site.ended(), "the first run to end")
    site.run("after its lease", "first")
    assert receipt in site.receipts()
    site.finish("taken over")
    site.wait_until_empty()
    assert (site.runners("sent to a stopped worker"), site.runners("taken over")) == (["second"], ["first", "second"])


def test_a_task_that_keeps_killing_its_worker_is_dead_lettered(site):
    site.proj.configure(queues={"celery": {"max_deliveries": 2}})
    site.start("a", "b", "c", options=("-c", "1"))
    site.send("poison", is_held=True)
    for count in (1, 2):
        site.wait_for_start("poison", count)
        site.kill(site.runners("poison")[-1])
    headers = site.bare.take("celery.dead", 60)[0].headers
    assert (headers["id"], headers["x-chard-reason"]) == ("poison", "max-deliveries")
    site.run("next")
    site.wait_until_empty()
    assert len(site.runners("poison")) == 2


def test_a_message_whose_delivery_is_lost_runs_once(site, proxy):
    """One call acknowledges a task and fetches the next. Redis performs it, and the worker never gets the reply."""
    front = proxy(site.server.url)
    site.start("only", options=("-c", "1", "--prefetch-multiplier", "1"), CELERY_BROKER_URL=front.url)

    def deadlines():
        return site.server.client.zrange(LEASES, 0, -1, withscores=True)

    def loses_a_reply(number):
        site.hold(f"before {number}")
        site.send(f"lost {number}")
        # The worker waits for each reply before its next call, so the acknowledgement must come before a renewal.
        before = deadlines()
        losses = site.workers["only"].log().count("broker was lost")
        site.wait(lambda: deadlines() != before, "a renewal")
        stays(lambda: site.bare.ready("celery") == 1, 0.2, what="the prefetch limit")
        front.change(mode="hang-downstream")
        site.proj.open(f"before {number}")
        site.wait(lambda: not site.bare.ready("celery") or site.workers["only"].log().count("broker was lost") > losses,
                  "the fetch")
        is_lost = not site.bare.ready("celery") and not site.runners(f"lost {number}")
        front.refuse()
        front.up()
        site.wait_for_results(f"lost {number}")
        site.wait_until_empty()
        assert site.runners(f"before {number}") == site.runners(f"lost {number}") == ["only"]
        return is_lost

    assert any(map(loses_a_reply, range(5)))
    site.workers["only"].stop()
