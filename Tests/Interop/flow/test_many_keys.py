"""Keys that get no holding queue of their own. The simulation has their order; these tests have the wiring."""

import json
import signal

import pytest
import redis
from support.python_apps import WAIT
from support.waiting import eventually

pytestmark = [pytest.mark.chard, pytest.mark.any_broker]

THROTTLED = """
@app.task(name="push", chard={"throttle": {"key": "account", "rate": "1/h"}})
def push(account, number):
    note("push", account, number)
"""
READ_AHEAD = 256


def use_up_holding_queues(proj):
    """Fills the store's list of lines with entries that no worker reads."""
    with redis.Redis.from_url(proj.backend) as store:
        store.hset("chard-flow-0:rooms:celery", mapping={f"filler {number}": 0 for number in range(1050)})


def parked(proj):
    return sum(proj.bare.ready(f"chard.waiting.celery.{number}") or 0 for number in range(3))


def test_an_overflow_queue_is_listed_returned_in_order_and_purged(proj):
    use_up_holding_queues(proj.write(THROTTLED))
    for number in range(300):
        proj.send("push", "ada", number, ignore_result=True)
    worker = proj.start("-c", "1")
    eventually(lambda: parked(proj) == 299 - READ_AHEAD, WAIT, what="the overflow queue")
    waiting = json.loads(proj.run("flow", "--json").stdout)["waiting"]
    assert [(row["task"], row["key"]) for row in waiting] == [("push", "(further keys)")]

    worker.signal(signal.SIGTERM)
    worker.end(WAIT)
    with redis.Redis.from_url(proj.broker) as broker:
        queued = [json.loads(message)["headers"]["argsrepr"] for message in reversed(broker.lrange("celery", 0, -1))]
    assert queued == [repr(("ada", number)) for number in range(1, 300)]

    proj.start("-c", "1")
    eventually(lambda: parked(proj) == 299 - READ_AHEAD, WAIT, what="the overflow queue")
    # A worker applies a purge to what it had read ahead a second earlier.
    eventually(lambda: proj.run("purge", "-f").returncode == 0 and proj.bare.unacked() == 0, WAIT, what="the purge")
    assert parked(proj) == 0
    assert proj.notes("push") == [["ada", 0]]
