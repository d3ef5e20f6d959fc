"""Rate limits: the right number of starts in time, and nobody else waits for them."""
import os
import time

import pytest

from support import catalogue
from support.waiting import eventually, stays

WAIT = 60
pytestmark = pytest.mark.chard
SECONDS = float(os.environ.get("CHARD_TEST_RATE_SECONDS", "10"))


def config(path, *queues, rate="10/s", task="examples.append", **more):
    return catalogue.write(path, {name: catalogue.queue(["examples.*"] if name == queues[0] else None, concurrency=4)
                                  for name in queues}, tasks={task: {"rate_limit": rate, **more}})


def lines(file):
    """How many it has; none before it is there."""
    return file.read_text().count("\n") if file.exists() else 0


def send(app, file, count):
    for number in range(count):
        app.send_task("examples.append", (str(file), str(number)), ignore_result=True)


@pytest.mark.parametrize("rate, share", [pytest.param("10/s", 0.05, marks=pytest.mark.heavy),
                                         pytest.param("100/s", 0.08, marks=pytest.mark.heavy)])
def test_the_rate_is_met_and_others_do_not_wait(worker, queue, bare, make_app, tmp_path, tell, rate, share):
    """A backlog far beyond the prefetch window is spread out, and other tasks of the queue pass it by."""
    per_second = int(rate.split("/")[0])
    total = int(per_second * SECONDS * 1.3) + 100
    app, file = make_app(queue), tmp_path / "lines"
    bare.declare(queue)
    send(app, file, total)
    worker(config=config(tmp_path / "rate.yaml", queue, rate=rate))     # now: a busy client may not send as fast as it runs
    begin, start = eventually(lambda: lines(file), WAIT, what="the first start"), time.monotonic()
    count = elapsed = 0

    def is_spread():
        """Counts while there still is a backlog. It has left the queue when less than a second's worth is there."""
        nonlocal count, elapsed
        if (now := lines(file)) < total:
            count, elapsed = now - begin, time.monotonic() - start
        return bare.ready(queue) < per_second
    eventually(is_spread, WAIT, what="the backlog to leave the queue")
    latencies, end = [], time.monotonic() + SECONDS
    while time.monotonic() < end:
        sent = time.monotonic()
        assert app.send_task("examples.add", (1, 2)).get(timeout=WAIT) == 3
        latencies.append(time.monotonic() - sent)
        is_spread()
        time.sleep(0.1)
    latencies.sort()
    tell(f"{rate}: {count / elapsed:.2f}/s over {elapsed:.1f} s; others wait {latencies[len(latencies) // 2] * 1000:.0f}"
         f" ms, at most {latencies[-1] * 1000:.0f} ms")
    # What a busy worker did not start in the second before is made up for meanwhile (RateLedger.longestDelay).
    assert (1 - share) * per_second * elapsed - 1 <= count <= (1 + share) * per_second * (elapsed + 1) + 1
    assert latencies[int(len(latencies) * 0.9)] < SECONDS / 4, "behind the backlog they would wait for longer than SECONDS"


def test_a_limit_of_the_cluster_holds_for_two_workers(worker, queue, make_app, tmp_path, redis):
    """Both together, not each: one ledger in Redis. A busy machine can only make the tasks take longer."""
    path = config(tmp_path / "rate.yaml", queue, rate="10/s", rate_limit_scope="cluster")
    first, second = worker(config=path), worker(config=path)
    app, file, begin = make_app(queue), tmp_path / "lines", time.monotonic()
    send(app, file, 50)
    eventually(lambda: redis.get("chard-rate-examples.append"), WAIT, what="the ledger")
    eventually(lambda: lines(file) == 50, WAIT, what="all of them")
    assert time.monotonic() - begin > 4.5
    for process in (first, second):
        process.wait_for_log("succeeded")


def test_a_limit_of_each_worker_counts_by_itself(worker, queue, make_app, tmp_path):
    path = config(tmp_path / "rate.yaml", queue, rate="1/h")
    workers = worker(config=path), worker(config=path)
    file = tmp_path / "lines"
    send(make_app(queue), file, 20)
    for process in workers:
        process.wait_for_log("succeeded")
    stays(lambda: lines(file) == 2, 1, what="one start on each worker")


def test_nothing_is_lost_when_the_worker_dies(worker, queue, make_app, tmp_path):
    path = config(tmp_path / "rate.yaml", queue, rate="20/s")
    process = worker(config=path)
    app, file = make_app(queue), tmp_path / "lines"
    send(app, file, 100)
    eventually(lambda: lines(file) >= 10, WAIT, what="ten starts")
    process.kill()
    worker(config=path)
    eventually(lambda: len(set(file.read_text().split())) == 100, WAIT, what="all of them")


def test_nothing_runs_twice_on_a_fresh_broker(worker, queue, make_app, vhost, tmp_path):
    """The queues in which tasks wait are made when the first one needs them, while others are under way."""
    path = config(tmp_path / "rate.yaml", queue, rate="20/s")
    worker(config=path, broker=vhost), worker(config=path, broker=vhost)
    app, file = make_app(queue, broker=vhost), tmp_path / "lines"
    send(app, file, 120)
    eventually(lambda: len(set(file.read_text().split())) == 120 if file.exists() else False, WAIT, what="all of them")
    assert lines(file) == 120


def test_a_queue_with_a_window_of_one(worker, queue, make_app, tmp_path):
    """Whoever may hold one message only must not hold a limited one."""
    path = catalogue.write(tmp_path / "one.yaml", {queue: catalogue.queue(["examples.*"], concurrency=1, prefetch=1)},
                           tasks={"examples.append": {"rate_limit": "1/h"}})
    worker(config=path)
    app, file = make_app(queue), tmp_path / "lines"
    send(app, file, 5)
    eventually(lambda: lines(file), WAIT, what="the first start")
    for _ in range(10):
        assert app.send_task("examples.add", (1, 2)).get(timeout=WAIT) == 3
    assert lines(file) == 1


def test_killers_are_given_up_although_their_rate_is_limited(worker, queue, bare, redis, tmp_path):
    """Waiting in the broker must not make them forget that they were delivered before: their starts still count."""
    path = catalogue.write(tmp_path / "kill.yaml", {
        queue: catalogue.queue(["examples.*"], concurrency=3, prefetch=3, max_deliveries=2)},
        tasks={"examples.sleep": {"rate_limit": "2/s"}})
    bare.declare(queue)
    ids = [bare.send_task(queue, "examples.sleep", (60,)) for _ in range(3)]
    for started in 3, 1, 1, 1:  # Last attempts run one at a time.
        process = worker(config=path)
        process.wait_for_log("received", count=started)
        process.kill()
    worker(config=path)
    eventually(lambda: bare.ready(f"{queue}.dead") == 3, WAIT, what="all among the dead letters")
    for one in ids:
        eventually(lambda: "WorkerLostError" in (redis.get(f"celery-task-meta-{one}") or ""), WAIT, what="the failure")
