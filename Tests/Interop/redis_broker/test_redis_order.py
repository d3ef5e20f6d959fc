"""Under `-A`, queues are served in kombu's order: by the tasks' priorities, and then by `queue_order_strategy`."""

import pytest
from support.waiting import eventually, stays

pytestmark = pytest.mark.chard

TASKS = """
@app.task(name="job", ignore_result=True)
def job(label, gate_name=None):
    note("job", label)
    if gate_name:
        gate(gate_name)
"""
STRICT = {"queue_order_strategy": "priority"}


def send(proj, queue, count, priority=None, gate=None):
    for _ in range(count):
        proj.send("job", f"{queue}{priority or ''}", gate, queue=queue, priority=priority, ignore_result=True)


def starts(proj, count):
    return [label for (label,) in proj.noted("job", count)]


@pytest.mark.parametrize("options", [("--prefetch-multiplier", "1"), ("--prefetch-multiplier", "50")], ids=["1", "50"])
def test_priorities_count_over_all_queues_and_equals_take_turns(redis_proj, options):
    proj = redis_proj.write(TASKS)
    for queue in "ab":
        send(proj, queue, 10, priority=9)
    send(proj, "b", 3, priority=3)
    send(proj, "c", 25)
    proj.start("-c", "1", "-Q", "a,b,c", *options)
    order = starts(proj, 48)
    assert order[:28] == ["c"] * 25 + ["b3"] * 3
    assert all(sorted(order[place : place + 2]) == ["a9", "b9"] for place in range(28, 48, 2)), order


@pytest.mark.parametrize(("strategy", "first"), [("priority", "b"), ("sorted", "a")])
def test_a_later_queue_waits_until_the_first_is_empty(redis_proj, strategy, first):
    later = "a" if first == "b" else "b"
    proj = redis_proj.write(TASKS, broker_transport_options={"queue_order_strategy": strategy})
    send(proj, later, 5)
    send(proj, first, 100)
    # A task's own priority counts before its queue's.
    send(proj, first, 2, priority=9)
    proj.start("-c", "1", "-Q", "b,a")
    assert starts(proj, 107) == [first] * 100 + [later] * 5 + [f"{first}9"] * 2


def test_a_priority_in_the_settings_gives_the_lowest_queue_a_share(redis_proj):
    proj = redis_proj.write(TASKS).configure(queues={"a": {"priority": 9}, "b": {"priority": 1}})
    send(proj, "b", 5)
    send(proj, "a", 200, priority=9)
    proj.start("-c", "1", "-Q", "a,b")
    assert 16 < starts(proj, 205).index("b") < 150


def test_workers_that_have_yielded_keep_the_order_and_do_not_poll(redis_proj, redis_broker):
    """A busy worker cancels its consumer of the first queue, and later takes only one of its messages at a time."""
    proj = redis_proj.write(TASKS, broker_transport_options=STRICT)
    for _ in range(2):
        proj.start("-c", "1", "-Q", "a,b")
    for number, gate in enumerate(("first", "gate")):
        send(proj, "a", 1, gate=gate)
        proj.noted("job", number + 1)
    eventually(lambda: proj.bare.consumers("a") < 2, what="a worker that yields")
    send(proj, "a", 40)
    send(proj, "b", 10)
    before = redis_broker.calls("evalsha")
    stays(lambda: len(proj.notes("job")) == 2, 1, what="busy slots")
    assert redis_broker.calls("evalsha") - before < 500
    proj.open("first")
    proj.open()
    order = starts(proj, 52)
    # One worker may hold the last of the first queue, while the other begins the second.
    assert order[: order.index("b")].count("a") >= 42 - 5, order
