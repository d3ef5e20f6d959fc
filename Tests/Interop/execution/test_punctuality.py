"""One tight bound for each timing rule of the manual. Tests in the lanes check only that nothing happens too early.

Times come from the task, the result, the event or the log line, so the test's own polling does not count.
"""

import contextlib
import re
import time
from datetime import datetime
from functools import partial
from itertools import pairwise

import pytest
from celery.exceptions import TimeLimitExceeded
from support import catalogue
from support.beat_fixtures import beats  # noqa: F401
from support.broker import Bare
from support.event_monitor import EventMonitor
from support.gateway import KEY, digest, running_gateway
from support.python_apps import WAIT, ended
from support.waiting import eventually

pytestmark = [pytest.mark.chard, pytest.mark.heavy]

#: The manual says that delayed tasks start within a second of their time, and that none starts early.
DELAY_MARGIN = 1
#: Allowed beyond a time that the manual states exactly.
MARGIN = 0.5

CLOCK = """
@app.task(name="clock", **OPTIONS)
def clock():
    return time.time()
"""


def clock_task(**options):
    """The source of a task that returns the time of its start."""
    return f"OPTIONS = {options!r}\n{CLOCK}"


def start(proj, *options):
    """Starts a worker, and waits until it has run a task."""
    worker = proj.start("-c", "1", *options)
    eventually(lambda: proj.call("add", 1, 2) and "succeeded" in worker.log(), what="a task on the new worker")
    return worker


def results(sent):
    return [result.get(timeout=WAIT) for result in sent]


def logged_at(process, text, count=1):
    """The times of the log lines that contain `text`, when there are `count` of them."""
    found = process.wait_for_log(re.compile(rf"^\[([\d-]+ [\d:,]+): .*{re.escape(text)}", re.MULTILINE), count=count)
    return [datetime.fromisoformat(line[1]).timestamp() for line in found]


@pytest.fixture
def events(make_app, vhost):
    with contextlib.closing(EventMonitor(make_app(broker=vhost))) as monitor:
        yield monitor


# --- delays -----------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("kind", ["classic", "quorum"])
def test_a_countdown_starts_within_a_second_of_its_time(proj, kind):
    """The worker holds the shortest delay, and the longest takes two hops. Quorum queues use Celery's delay queues."""
    conf = {"task_default_queue_type": "quorum", "task_default_exchange_type": "topic"} if kind == "quorum" else {}
    start(proj.write(clock_task(), **conf))
    now = time.time()
    sent = [(now, proj.send("clock", eta=datetime.fromtimestamp(now - 3600).astimezone()))]
    sent += [(now + 2.5, proj.send("clock", eta=datetime.fromtimestamp(now + 2.5).astimezone()))]
    sent += [(time.time() + delay, proj.send("clock", countdown=delay)) for delay in (1.5, 2, 3.5, 7)]
    level = "celery_delayed_2" if kind == "quorum" else "chard.delay.level.2"
    eventually(lambda: proj.bare.ready(level), what=f"a message in {level}")
    late = [result.get(timeout=WAIT) - due for due, result in sent]
    assert all(0 <= seconds < DELAY_MARGIN for seconds in late), late


def test_a_retry_starts_within_a_second_of_its_countdown(proj):
    proj.write("""
        @app.task(name="again", bind=True)
        def again(self, countdowns):
            note("attempt", time.time())
            if self.request.retries < len(countdowns):
                raise self.retry(countdown=countdowns[self.request.retries])
        """).start("-c", "1")
    countdowns = [0.5, 3]
    proj.call("again", countdowns)
    gaps = [after - before for (before,), (after,) in pairwise(proj.notes("attempt"))]
    late = [gap - countdown for gap, countdown in zip(gaps, countdowns, strict=True)]
    assert all(0 <= seconds < DELAY_MARGIN for seconds in late), late


def test_tasks_for_a_deleted_queue_make_no_countdown_late(worker, vhost, make_app):
    """RabbitMQ stops a delay queue when it has 32 messages that it cannot deliver."""
    queues = {"good": catalogue.queue(["examples.*"]), "gone": catalogue.queue()}
    process = worker(queues, broker=vhost)
    app = make_app("good", broker=vhost)
    with contextlib.closing(Bare(vhost)) as bare:
        for _ in range(40):
            bare.send_task("gone", "examples.retry", (1, 4.5))
        eventually(lambda: (bare.ready("chard.delay.level.2") or 0) >= 40, what="their retries in the broker")
        process.stop()
        bare.delete("gone")
    worker({"good": queues["good"]}, broker=vhost)
    due = time.time() + 5.5
    late = ended(app.send_task("examples.add", (1, 2), countdown=5.5)).date_done.timestamp() - due
    assert 0 <= late < DELAY_MARGIN


# --- time limits ------------------------------------------------------------------------------------------------------

#: The limit's timer starts a little before the task's first line.
HEAD_START = 0.1


@pytest.mark.parametrize("pool", ["prefork", "solo", "threads", "gevent"])
def test_time_limits_pass_on_time(proj, pool):
    proj.write("""
        @app.task(name="endless", soft_time_limit=1, time_limit=2)
        def endless():
            note("started", time.time())
            try:
                gate()
            except SoftTimeLimitExceeded:
                note("soft", time.time())
                gate()
        """)
    worker = start(proj, "-P", pool)
    result = ended(proj.send("endless"))
    assert isinstance(result.result, TimeLimitExceeded)
    [[started]] = proj.notes("started")
    [[soft]] = proj.notes("soft")
    assert -HEAD_START < soft - started - 1 < MARGIN
    # The solo pool kills the main process, and can store the result only when the app has been imported again.
    hard = logged_at(worker, "main process exited")[0] if pool == "solo" else result.date_done.timestamp()
    assert -HEAD_START < hard - started - 2 < MARGIN


def test_a_hard_limit_passes_on_time_beside_a_blocked_thread(worker, queue, make_app):
    """No other message arrives that could wake another thread."""
    process = worker({queue: catalogue.queue(time_limit=1)})
    app = make_app(queue)
    result = ended(app.send_task("examples.block", (20,)))
    assert isinstance(result.result, TimeLimitExceeded)
    [received] = logged_at(process, f"[{result.id}] received")
    assert -HEAD_START < result.date_done.timestamp() - received - 1 < MARGIN
    process.kill()


# --- rate limits, pauses and slots ------------------------------------------------------------------------------------


def offsets(starts, interval):
    """How far each start is from an even spacing that begins with the first."""
    starts = sorted(starts)
    return [moment - starts[0] - number * interval for number, moment in enumerate(starts)]


def declare_delay_queues(proj):
    """Declaring a delay queue takes a moment, which would delay the first tasks that wait in it."""
    for countdown, level in ((3, 1), (5, 2)):
        proj.send("add", 1, 2, countdown=countdown)
        eventually(partial(proj.bare.ready, f"chard.delay.level.{level}"), what=f"a message in level {level}")


def test_a_rate_limit_spaces_starts_evenly_until_it_is_lifted(proj):
    worker = start(proj.write(clock_task(rate_limit="5/s")), "--prefetch-multiplier", "64")
    declare_delay_queues(proj)
    found = offsets(results([proj.send("clock") for _ in range(26)]), 0.2)
    # Waiting in the broker can add up to 250 ms.
    assert all(-0.05 < offset < 0.25 + 0.1 for offset in found), found
    assert proj.client.control.rate_limit("clock", "0", destination=[worker.name], reply=True, timeout=WAIT)
    starts = results([proj.send("clock") for _ in range(10)])
    assert max(starts) - min(starts) < MARGIN


@pytest.mark.parametrize("scope, limit", [("cluster", "10/s"), ("worker", "5/s")])
def test_two_workers_together_reach_the_rate_of_their_scope(proj, scope, limit):
    proj.write(clock_task(rate_limit=limit, chard={"rate_limit_scope": scope}))
    workers = [start(proj, "--prefetch-multiplier", "64") for _ in range(2)]
    declare_delay_queues(proj)
    starts = sorted(results([proj.send("clock") for _ in range(60)]))
    # With a limit each, one worker can finish its share before the other.
    assert 36 <= sum(moment < starts[0] + 4 for moment in starts) <= 44, offsets(starts, 0.1)
    for worker in workers:
        worker.wait_for_log(re.compile(r"Task clock\S+ succeeded"))


@pytest.mark.parametrize("selection", [("--task", "examples.add"), ("--queue", "work")], ids=["task", "queue"])
def test_a_timed_pause_begins_and_ends_within_a_second(worker, vhost, make_app, chard, tmp_path, selection):
    config = catalogue.write(tmp_path / "pause.yaml", {"work": catalogue.queue(["examples.*"])})
    worker(config=config, broker=vhost)
    app = make_app("work", broker=vhost)
    assert app.send_task("examples.add", (1, 2)).get(timeout=WAIT) == 3
    before = time.time()
    chard("pause", *selection, "--for", "3s", "--config", config, broker=vhost)
    after = time.time()
    time.sleep(1)  # This second is the bound: a task that arrives after it must wait.
    done = ended(app.send_task("examples.add", (1, 2))).date_done.timestamp()
    assert before + 3 <= done < after + 3 + 1


def test_the_slot_of_a_dead_worker_is_free_after_ten_seconds(proj):
    """The running task was acknowledged early, so no redelivery takes its slot over."""
    proj.write("""
        @app.task(name="limited", chard={"concurrency": 1})
        def limited(name):
            note("started", time.time())
            gate(name)
        """).open("second")
    first = proj.start("-c", "1")
    proj.send("limited", "gate")
    proj.noted("started")
    proj.start("-c", "1")
    killed = time.time()
    first.kill()
    proj.call("limited", "second")
    _, [started] = proj.notes("started")
    # The ten seconds count from the last renewal, and the other workers look for free slots once a second.
    assert 5 < started - killed < 10 + 1 + MARGIN


# --- events -----------------------------------------------------------------------------------------------------------


def test_heartbeats_are_two_seconds_apart(events, proj):
    proj.write().start("-c", "1")
    eventually(lambda: len(events.all("worker-heartbeat")) >= 4, what="four heartbeats")
    gaps = [after["timestamp"] - before["timestamp"] for before, after in pairwise(events.all("worker-heartbeat"))]
    assert all(abs(gap - 2) < MARGIN for gap in gaps), gaps


def test_a_task_that_waits_for_a_slot_is_reported_at_once(events, proj):
    proj.write().start("-c", "1", "-E")
    proj.send("held")
    proj.noted("held")
    sent = time.time()
    [received] = events.wait(proj.send("add", 1, 2).id, "task-received")
    assert received["local_received"] - sent < 1


# --- beat -------------------------------------------------------------------------------------------------------------

LEADING = "beat: Leading"


def leader_and_standby(beats, lock_ttl):  # noqa: F811
    beats.configure({"tick": {"schedule": "1h"}}, lock_ttl=lock_ttl)
    leader = beats.start()
    leader.wait_for_log(LEADING)
    standby = beats.start()
    standby.wait_for_log("beat: Another beat is the leader")
    return leader, standby


def test_beat_sends_each_run_on_time(beats):  # noqa: F811
    beats.configure({"tick": {"schedule": "1s"}})
    # The first run is due in two seconds, when the beat has started.
    first = beats.ran_at("tick", -1, "every 1s") / 1e6 + 1
    sent = logged_at(beats.start(), "Sending due task tick", count=3)
    late = [moment - first - number for number, moment in enumerate(sent)]
    # The log's times are rounded to milliseconds.
    assert all(-0.001 <= seconds < MARGIN for seconds in late), late


def test_a_standby_leads_within_the_lock_ttl_after_a_crash(beats):  # noqa: F811
    leader, standby = leader_and_standby(beats, "3s")
    killed = time.time()
    leader.kill()
    [leading] = logged_at(standby, LEADING)
    # The leader renews its lock every second.
    assert 2 - MARGIN < leading - killed < 3 + MARGIN


def test_a_standby_leads_within_a_second_after_a_shutdown(beats):  # noqa: F811
    leader, standby = leader_and_standby(beats, "10m")
    stopped = time.time()
    leader.stop()
    [leading] = logged_at(standby, LEADING)
    assert leading - stopped < 1 + MARGIN


# --- the gateway ------------------------------------------------------------------------------------------------------


def test_a_request_waits_for_a_frozen_broker_as_long_as_the_gateway_timeout(proxy, vhost, backend_url, tmp_path):
    broker = proxy(vhost)
    settings = {
        "queues": {"work": catalogue.queue(["examples.*"])},
        "gateway": {"clients": {"shop": {"token": digest(KEY), "tasks": ["examples.*"]}}, "timeout": "1s"},
    }
    servers = {"CELERY_BROKER_URL": broker.url, "CELERY_RESULT_BACKEND": backend_url}
    with running_gateway(tmp_path, settings, servers) as gateway:
        task = {"task": "examples.add", "args": [1, 2]}
        assert gateway.call("POST", "/v1/tasks", task).status == 202
        broker.change(mode="hang")
        began = time.monotonic()
        assert gateway.call("POST", "/v1/tasks", task).status == 503
        assert 1 <= time.monotonic() - began < 1 + MARGIN
        broker.up()


# --- the monitor ------------------------------------------------------------------------------------------------------


def test_the_monitor_names_a_frozen_redis_after_two_checks_and_no_page_waits(new_monitor, proxy, vhost, backend_url):
    redis = proxy(backend_url)
    monitor = new_monitor({"page_timeout": "750ms"}, broker=vhost, backend=redis.url)
    monitor.eventually("/metrics", lambda answer: '{dependency="redis",state="ok"} 1' in answer.text)
    redis.change(mode="hang")
    frozen = time.monotonic()
    for page in ("/", "/flow", "/schedules"):
        began = time.monotonic()
        assert monitor.get(page, None).status in (200, 503)
        assert time.monotonic() - began < 1, page
    monitor.eventually("/", lambda answer: "Redis is not responding" in answer.text, WAIT)
    # Up to 5 s until the next check, which takes 3 s to fail. The second check follows a second later.
    assert time.monotonic() - frozen < 5 + 3 + 1 + 3 + MARGIN
    redis.up()
