"""Fairness and throttles of a Python app. The simulation has their timing; these tests have their wiring."""

import signal
import sys

import pytest
from support.python_apps import WAIT, ended
from support.services import ROOT
from support.waiting import eventually

sys.path.append(str(ROOT / "python"))
from chard_worker.state import PartitionRouter  # noqa: E402

pytestmark = pytest.mark.chard

FAIR = """
@app.task(name="work", acks_late=True, chard={"fair": {"key": "customer"}})
def work(customer):
    note("work", customer)
    gate()
"""

BLOCKED = """
@app.task(name="blocked", acks_late=True, chard={"fair": {"key": "customer"}})
def blocked(customer):
    note("blocked")
    gate(os.environ["GATE"])
"""

CELERY = [sys.executable, "-m", "celery", "-A", "proj", "worker"]

THROTTLED = """
from chard_worker import Throttled

CRM = {"name": "crm", "rate": "10/h"}

@app.task(name="push", chard={"throttle": {**CRM, "key": "account", "cost": "rows"}})
def push(account, rows):
    note("push", account)

@app.task(name="pull", chard={"throttle": {**CRM, "key": "owner"}})
def pull(owner):
    note("pull", owner)

@app.task(name="call", bind=True, max_retries=1, autoretry_for=(Exception,), default_retry_delay=0,
          chard={"throttle": {**CRM, "key": "account"}})
def call(self, account, delay=0):
    note("call", self.request.retries)
    if len(open(FOLDER + "/notes").readlines()) in (1, 2, 4) or delay:
        raise Throttled(delay)
    raise KeyError(account)
"""

CAUGHT = """
from chard_worker import Throttled

def request(name):
    note("request", name)
    if open(FOLDER + "/notes").read().count(f'"{name}"') == 1 and not name.startswith("later"):
        raise Throttled(float(os.environ.get("DELAY", 0.2)))

@app.task(name="logs", acks_late=True)
def logs(name, owner=None):
    try:
        request(name)
    except Exception:
        return "swallowed"

@app.task(name="retries", bind=True, max_retries=1, default_retry_delay=3600)
def retries(self, name):
    try:
        request(name)
    except Exception as error:
        raise self.retry(exc=error)

@app.task(name="awaits")
async def awaits(name):
    try:
        request(name)
    except Exception:
        return "swallowed"
"""


def waiting(proj):
    """The rows of `chard flow`, as lists of words."""
    return [line.split() for line in proj.run("flow").stdout.splitlines()]


@pytest.mark.both_brokers
def test_a_small_customer_passes_a_backlog_even_without_prefetch(proj):
    proj.write(FAIR, worker_prefetch_multiplier=1)
    results = [proj.send("work", customer) for customer in ["big"] * 60 + ["small"]]
    proj.start("-c", "1")
    parked = ["*", "customer=small", "(its", "turn)", "-", "1", "celery"]
    eventually(lambda: parked in waiting(proj), WAIT, every=0.5, what="the last task to be parked")
    proj.open()
    assert [ended(result).state for result in results] == ["SUCCESS"] * 61
    assert proj.notes("work").index(["small"]) <= 2


@pytest.mark.parametrize("broker_kind, has_control", [("rabbitmq", True), ("rabbitmq", False), ("redis", True)])
def test_a_celery_worker_gets_its_part_of_a_fair_backlog(proj, has_control):
    """Chard's only slot stays busy, so Celery's worker must run all that Chard has not prefetched."""
    proj.write(BLOCKED, worker_prefetch_multiplier=1, worker_enable_remote_control=has_control)
    proj.start("-c", "1", command=CELERY, PYTHONPATH=str(ROOT / "python"), GATE="celery")
    chard = proj.start("-c", "1", GATE="gate")
    for _ in range(60):
        proj.send("blocked", "big")
    chard.wait_for_log("a Celery worker consumes celery too")
    proj.open("celery")
    proj.noted("blocked", 55)


def test_a_quorum_queue_repeats_no_task_of_a_parked_backlog(proj):
    """Parking replaces the consumer, and the shutdown returns more messages than a channel can settle at once."""
    proj.write(FAIR, task_default_queue_type="quorum", broker_transport_options={"confirm_publish": True})
    for _ in range(300):
        proj.send("work", "big", ignore_result=True)
    worker = proj.start("-c", "1")
    eventually(lambda: proj.bare.ready("chard.waiting.celery.0") == 299, WAIT, what="the backlog to be parked")
    worker.signal(signal.SIGTERM)
    worker.wait_for_log("returned 299 waiting tasks")
    assert "was lost" not in worker.log()


@pytest.mark.any_broker
@pytest.mark.parametrize("rule", [{"throttle": "1/h"}, {"rate_limit": "1/h"}], ids=str)
def test_a_waiting_partition_leaves_its_slot_to_other_tasks(proj, rule):
    proj.configure(partitions={"routes": ["pull"], "agent": "owner", "count": 1})
    proj.write(f"@app.task(name='pull', chard={rule})\ndef pull(owner): pass").start("-c", "1")
    proj.client.conf.task_routes = (PartitionRouter("pull", agent="owner", count=1),)
    results = [proj.client.send_task("pull", kwargs={"owner": "a"}) for _ in range(2)]
    results[0].get(timeout=WAIT)
    assert [proj.call("add", number, 1) for number in range(3)] == [1, 2, 3]
    assert results[1].state == "PENDING"


@pytest.mark.both_brokers
def test_tasks_share_a_throttle_by_its_name_and_the_value_of_its_key(proj):
    proj.write(THROTTLED).start("-c", "2")
    proj.call("push", "a", 9)
    proj.call("pull", "a")
    held = proj.send("pull", "a")
    proj.call("pull", "b")
    assert "its cost of 11 exceeds its throttle's rate of 10/h" in str(ended(proj.send("push", "a", 11)).result)
    parked = ["pull", "owner=a", "(throttle)", "-", "1", "celery"]
    eventually(lambda: parked in waiting(proj), WAIT, every=0.5, what="the throttled task to be parked")
    assert proj.run("flow", "set", "push", "throttle: {name: crm, key: account, rate: 11/h}").returncode == 0
    held.get(timeout=WAIT)
    assert proj.notes("pull") == [["a"], ["b"], ["a"]]


@pytest.mark.any_broker
@pytest.mark.parametrize("worker", ["chard", "celery"])
def test_throttled_uses_no_retry(proj, worker):
    command = CELERY if worker == "celery" else None
    proj.write(THROTTLED).start("-c", "1", command=command, PYTHONPATH=str(ROOT / "python"))
    assert isinstance(ended(proj.send("call", "a")).result, KeyError)
    assert proj.notes("call") == [[0], [0], [0], [1], [1]]
    if worker == "chard":
        paused = proj.send("call", "b", 5 * 3600)
        eventually(lambda: paused.state == "RETRY", WAIT)
        # With one slot, the first task has been settled when the second has run.
        proj.call("pull", "c")
        held = proj.send("pull", "b")
        parked = ["pull", "owner=b", "(throttle,", "paused", "for", "5h)", "-", "1", "celery"]
        eventually(lambda: parked in waiting(proj), WAIT, every=0.5, what="the paused key's task to be parked")
        assert proj.run("flow", "release", "pull").stdout == "Resumed 1 throttled key.\n"
        held.get(timeout=WAIT)


@pytest.mark.any_broker
@pytest.mark.parametrize("worker, pool", [("chard", "prefork"), ("chard", "threads"), ("chard", "solo"),
                                          ("chard", "gevent"), ("celery", "prefork"), ("celery", "solo")])
def test_throttled_takes_effect_after_a_general_handler(proj, worker, pool):
    command = CELERY if worker == "celery" else None
    proj.write(CAUGHT).start("-c", "1", "-P", pool, command=command, PYTHONPATH=str(ROOT / "python"))
    names = "logs", "retries", "awaits"
    assert [proj.call(name, name) for name in names] == [None] * 3
    assert proj.notes("request") == [[name] for name in names for _ in range(2)]


def send_in_order(proj, *names):
    proj.configure(partitions={"routes": ["logs"], "agent": "owner", "count": 1}).write(CAUGHT)
    proj.client.conf.task_routes = (PartitionRouter("logs", agent="owner", count=1),)
    return [proj.client.send_task("logs", (name,), {"owner": "a"}) for name in names]


@pytest.mark.both_brokers
def test_a_throttled_ordered_task_keeps_its_place(proj):
    results = send_in_order(proj, "a", "b", "later")
    proj.start("-c", "2")
    assert [result.get(timeout=WAIT) for result in results] == [None] * 3
    assert proj.notes("request") == [["a"], ["a"], ["b"], ["b"], ["later"]]


@pytest.mark.both_brokers
def test_a_throttled_ordered_task_waits_after_a_restart_until_it_is_released(proj):
    first, later = send_in_order(proj, "a", "later")
    worker = proj.start("-c", "1", DELAY="3600")
    eventually(lambda: first.state == "RETRY", WAIT)
    assert proj.call("add", 1, 2) == 3
    worker.end(WAIT)
    proj.start("-c", "1")
    # The task has passed its gates when it is listed, and the one slot has run another.
    eventually(lambda: first.id in str(proj.client.control.inspect(timeout=1).reserved()), WAIT)
    assert proj.call("add", 1, 2) == 3
    assert proj.notes("request") == [["a"]]
    assert proj.run("flow", "release", "logs").stdout == "Resumed 1 throttled key.\n"
    later.get(timeout=WAIT)
    assert proj.notes("request") == [["a"], ["a"], ["later"]]
