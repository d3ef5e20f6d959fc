"""Chard's and Celery's workers share a Redis broker, and each finishes what the other has left."""
# ruff: noqa: F811
import json
import signal
import time
from datetime import UTC, datetime

import pytest
from support.redis_bare import encoded
from support.redis_site import site  # noqa: F401

pytestmark = [pytest.mark.chard, pytest.mark.faults]
SOLO = ("-P", "solo")


def test_long_and_delayed_tasks_run_once_whatever_the_visibility_timeout(site):
    """Both last longer than a lease and the timeout together. Celery's worker looks for overdue ones all the time."""
    site.configure(broker_transport_options={"visibility_timeout": 1})
    site.start("chard")
    site.hold("long")
    held = site.receipts()
    due = time.time() + 15
    site.send("delayed", eta=datetime.fromtimestamp(due, UTC))
    site.wait(lambda: site.bare.delayed("celery") or site.runners("delayed"), "the delay")
    site.start("celery1", options=SOLO)
    site.wait_for_results("delayed")
    # Chard restores nothing to a queue that it does not consume.
    site.server.client.hset("unacked", "overdue", json.dumps([json.loads(encoded("other", "")), "", "other"]))
    site.server.client.zadd("unacked_index", {"overdue": 1})
    site.wait(lambda: site.bare.ready("other"), "Celery's search for overdue messages")
    assert held <= site.receipts()
    site.finish("long")
    site.wait_until_empty()
    assert site.runners("long") == ["chard"] and len(site.runners("delayed")) == 1
    assert site.started_at("delayed") >= due


def test_after_a_rollback_celery_finishes_held_and_delayed_tasks(site):
    site.configure(broker_transport_options={"visibility_timeout": 4})
    site.start("chard", options=("-c", "1"))
    due = time.time() + 15
    site.send("delayed", eta=datetime.fromtimestamp(due, UTC))
    site.hold("running")
    site.send("prefetched")
    site.wait(lambda: site.bare.delayed("celery") == 1 and len(site.receipts()) == 3, "all three in `unacked`")
    site.kill("chard")
    site.start("celery1", options=("-c", "1"))
    site.finish("running", "prefetched", "delayed")
    site.wait_until_empty()
    assert site.runners("running") == ["chard", "celery1"]
    assert site.runners("prefetched") == site.runners("delayed") == ["celery1"]
    assert site.started_at("delayed") >= due


def test_chard_restores_the_overdue_tasks_of_a_dead_celery_worker(site):
    site.configure(broker_transport_options={"visibility_timeout": 6})
    site.start("celery1", options=("-c", "1"))
    sent_at = time.time()
    site.hold("running")
    site.kill("celery1")
    site.start("chard")
    site.finish("running")
    site.wait_until_empty()
    assert site.runners("running") == ["celery1", "chard"]
    # Redis's clock is read in whole seconds.
    assert site.started_at("running") > sent_at + 5


def test_celery_shuts_down_beside_a_busy_chard_worker(site, redis_worker):
    """Celery returns its messages under `WATCH unacked`, and starts again after each write to that hash."""
    site.start("celery1", options=("-c", "1"))
    for number in range(20):
        site.send(f"later {number}", "celery1", countdown=3600)
    site.wait(lambda: len(site.receipts()) == 20, "the tasks in Celery's worker")
    # A retry without a delay keeps the queue filled at no cost to the test.
    for _ in range(50):
        site.bare.send_task("busy", "examples.retry", (10 ** 9,))
    busy = redis_worker("busy", options=["-l", "warning"], wait=False)
    site.wait(lambda: int(site.server.client.hget("chard:broker:finished", "busy") or 0) > 200, "a busy worker")
    site.workers["celery1"].signal(signal.SIGTERM)
    assert site.workers["celery1"].wait(60) == 0
    assert site.bare.ready("celery1") == 20
    finished = site.server.client.hget("chard:broker:finished", "busy")
    site.wait(lambda: site.server.client.hget("chard:broker:finished", "busy") != finished, "more tasks")
    busy.kill()
