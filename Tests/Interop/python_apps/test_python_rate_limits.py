"""Celery's plain `rate_limit` waits in the prefetch window. `test_python_waiting.py` has the tasks that are parked."""

import pytest
from support.waiting import eventually, stays

pytestmark = pytest.mark.chard

TASKS = """
OPTIONS = json.loads(os.environ.get("OPTIONS", "{}"))

@app.task(name="limited", rate_limit=os.environ.get("RATE", "1/h"), chard=OPTIONS)
def limited(label):
    note("limited", label)
    note("worker", os.getppid())
"""
WARNING = "fill the prefetch window"


def send_limited(proj, count, **options):
    for number in range(count):
        proj.send("limited", number, **options)


@pytest.mark.both_brokers
def test_a_backlog_stays_in_its_queue_where_celery_purges_it(proj):
    worker = proj.write(TASKS).start("-c", "1")
    send_limited(proj, 30)
    worker.wait_for_log(WARNING)
    # One has run, and four are prefetched.
    eventually(lambda: proj.bare.ready("celery") == 25, what="the prefetch")
    stays(lambda: proj.bare.ready("celery") == 25, 2.5, what="the backlog in its queue")
    assert proj.client.control.purge() == 25
    assert worker.log().count(WARNING) == 1 and "rate_limit_scope" in worker.log()
    worker.stop(30)
    eventually(lambda: proj.bare.ready("celery") == 4, what="the prefetched tasks in their queue")
    assert proj.notes("limited") == [[0]]


@pytest.mark.both_brokers
def test_other_tasks_pass_while_the_window_has_room(proj):
    worker = proj.write(TASKS).start("-c", "1")
    send_limited(proj, 4)
    assert proj.call("add", 1, 2) == 3
    assert WARNING not in worker.log()


@pytest.mark.both_brokers
def test_a_worker_that_has_yielded_keeps_room_for_other_tasks(proj):
    """After a long task, a worker takes only one message for each free slot. A waiting one must not keep that place."""
    proj.write(TASKS)
    for _ in range(2):
        proj.start("-c", "1")
    # Each worker runs a long task, and one of them is freed after both have yielded.
    for number, name in enumerate(("first", "gate")):
        proj.send("held", name)
        proj.noted("held", number + 1)
    eventually(lambda: proj.bare.consumers("celery") < 2, what="a worker that yields")
    proj.open("first")
    send_limited(proj, 3)
    results = [proj.send("add", 1, number) for number in range(3)]
    assert [result.get(timeout=30) for result in results] == [1, 2, 3]


@pytest.mark.both_brokers
def test_a_worker_that_was_busy_gets_a_share_of_a_burst(proj):
    """Under Celery, it has prefetched its share. Each worker's limit lets only one task start here."""
    proj.write(TASKS)
    for _ in range(2):
        proj.start("-c", "1", "--prefetch-multiplier", "10")
    for number, name in enumerate(("first", "gate")):
        proj.send("held", name)
        proj.noted("held", number + 1)
    proj.open("first")
    eventually(lambda: proj.bare.consumers("celery") == 1, what="a worker that yields")
    send_limited(proj, 6)
    proj.noted("limited")
    stays(lambda: len(proj.notes("limited")) == 1, 1.5, what="the first worker's limit")
    proj.open()
    assert len({pid for (pid,) in proj.noted("worker", 2)}) == 2


@pytest.mark.both_brokers
def test_a_backlog_in_one_queue_does_not_keep_the_limit_from_another(proj):
    proj.write(TASKS).start("-c", "1", "-Q", "a,b", "--prefetch-multiplier", "20", RATE="10/s")
    send_limited(proj, 15, queue="a")
    for label in "first", "second":
        proj.send("limited", label, queue="b")
    eventually(lambda: proj.bare.ready("b") == 0, what="the prefetch")
    for number in range(15, 45):
        proj.send("limited", number, queue="a")
    order = [label for (label,) in proj.noted("limited", 47)]
    assert order.index("second") < order.index(20), order


@pytest.mark.both_brokers
def test_due_tasks_over_the_limit_block_no_other_countdown(proj):
    """Celery holds every task with a countdown in memory, so each starts on time."""
    proj.write(TASKS).start("-c", "1")
    send_limited(proj, 20, countdown=3)
    assert proj.call("add", 1, 2, countdown=4) == 3


@pytest.mark.any_broker
@pytest.mark.parametrize(
    ("options", "settings"),
    [
        ('{"concurrency": 5}', {}),
        ('{"throttle": {"rate": "100/s"}}', {}),
        ("{}", {"tasks": {"limited": {"rate_limit": "2/h"}}}),
    ],
    ids=["limit", "throttle", "queues.yaml"],
)
def test_a_rule_of_chard_parks_the_backlog(proj, options, settings):
    proj.write(TASKS)
    if settings:
        proj.configure(**settings)
    worker = proj.start("-c", "1", OPTIONS=options)
    send_limited(proj, 20)
    assert proj.call("add", 1, 2) == 3
    assert WARNING not in worker.log()


@pytest.mark.both_brokers
def test_tasks_that_were_parked_before_an_upgrade_run_once_beside_a_backlog(proj):
    earlier = proj.write(TASKS).start("-c", "1", OPTIONS='{"rate_limit_scope": "worker"}')
    send_limited(proj, 10)
    eventually(lambda: " 9 " in proj.run("flow").stdout, what="9 parked tasks")
    # A graceful stop would return them to the queue.
    earlier.kill_all()
    for number in range(10, 110):
        proj.send("limited", number)
    proj.start("-c", "1", RATE="20/s")
    order = [label for (label,) in proj.noted("limited", 110)]
    assert sorted(order) == list(range(110)) and order.index(9) < order.index(109)


def test_a_resumed_backlog_does_not_move_into_the_worker(proj):
    worker = proj.write(TASKS).start("-c", "1")
    pause = proj.run("pause", "--task", "limited").stdout.split()[0]
    worker.wait_for_log("paused: ")
    send_limited(proj, 30)
    eventually(lambda: proj.bare.ready("chard.waiting.celery.0") == 30, what="the paused tasks")
    assert proj.run("resume", pause).returncode == 0
    assert proj.noted("limited", 1) == [[0]]
    eventually(lambda: proj.bare.ready("chard.waiting.celery.1") == 29, what="the others in a holding queue")
