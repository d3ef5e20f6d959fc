"""What breaks, breaks: nothing is lost, and the worker goes on by itself. Counts are told at the end of the run."""
import json
import os
import random
import re
import shutil
import signal
import time

import pytest
from celery.contrib.abortable import AbortableAsyncResult
from celery.result import AsyncResult

from conftest import EXAMPLE_WORKER
from support import catalogue, loglines, proc
from support.load import SEED, Load, Publisher
from support.waiting import eventually

pytestmark = [pytest.mark.chard, pytest.mark.faults, pytest.mark.usefixtures("alone")]
WAIT = 60


@pytest.fixture
def load(queue, tmp_path):
    return Load(queue, tmp_path / "lines")


def nothing_dead(bare, queue):
    assert not bare.ready(f"{queue}.dead"), bare.take(f"{queue}.dead")[0].headers


def emptied(bare, process, queue):
    """Stopped in good order, the worker leaves nothing: every message was acknowledged."""
    process.stop()
    eventually(lambda: bare.ready(queue) == 0 and bare.consumers(queue) == 0, 60, what="an empty queue")
    nothing_dead(bare, queue)


# --- the worker dies --------------------------------------------------------------------------------------------------

@pytest.mark.load
@pytest.mark.limit(420)
def test_sigkill_twenty_times_while_20000_tasks_run(services, worker, queue, bare, redis, load, management, tell):
    """G2, G4. Killed while tasks come in, and killed while it works off what came in while it was dead."""
    dice, kills, count = random.Random(SEED), 20, 20_000
    process = worker(queue, prefetch=200, concurrency=8)
    for round_ in range(kills):
        if round_ % 2 == 0:
            part = dice.randrange(1, count // kills)
            load.send(bare.channel, part)
            process.kill()
            load.send(bare.channel, count // kills - part)
        else:
            load.send(bare.channel, count // kills)
            target = dice.randrange(1, count // kills)
            eventually(lambda: bare.ready(queue) <= target, WAIT, every=0.01)
            process.kill()
        process = worker(queue, prefetch=200, concurrency=8)
    again = load.all_succeed(redis, 180)
    emptied(bare, process, queue)
    # The broker counts every five seconds.
    redelivered = eventually(lambda: (management.queue(services.vhost, queue) or {}).get("message_stats", {}).get("redeliver"), 60,
                             what="a kill that hit a running task")
    tell(f"{kills} kills (seed {SEED}), {count} tasks, all SUCCESS; {redelivered} redelivered, "
         f"{again} second runs among {len(load.appended)} tasks whose runs are counted")


def test_a_message_that_kills_its_worker_is_dead_lettered(worker, queue, bare, make_app):
    """G5: after max_deliveries starts; those that were merely with it in the worker are not blamed."""
    app = make_app(queue)
    killer = bare_declared(bare, queue, "examples.burn", 600)
    others = [bare.send_task(queue, "examples.sleep", (0.01,)) for _ in range(5)]
    for start in range(5):
        process = worker(queue, concurrency=1, prefetch=10)
        process.wait_for_log(loglines.received(killer))
        before = process.cpu_seconds()
        eventually(lambda: process.cpu_seconds() > before + 0.3, WAIT, what="the task to burn")
        assert bare.ready(f"{queue}.dead") == 0, f"dead-lettered after only {start} starts"
        process.kill()
    process = worker(queue, concurrency=1, prefetch=10)
    properties, body = bare.take(f"{queue}.dead")
    assert properties.headers["x-chard-reason"] == "max-deliveries"
    assert properties.headers["id"] == killer and json.loads(body)[0] == [600]
    result = AsyncResult(killer, app=app)
    eventually(result.ready, WAIT, what="FAILURE at the sender")
    assert result.state == "FAILURE" and type(result.result).__name__ == "WorkerLostError"
    assert [AsyncResult(one, app=app).get(timeout=WAIT) for one in others] == [0.01] * 5
    emptied(bare, process, queue)


def bare_declared(bare, queue, task, *args):
    bare.declare(queue)
    return bare.send_task(queue, task, args)


def test_a_redelivered_task_whose_success_is_stored_is_not_run_again(
        worker, queue, bare, proxy, broker_url, redis, tmp_path):
    """G4, and "a connection is cut between result write and ack", without luck: the acks are held back, then lost."""
    front, file = proxy(broker_url), tmp_path / "lines"
    process = worker(queue, concurrency=1, prefetch=50, broker=front.url)
    first = bare.send_task(queue, "examples.sleep", (1.5,))
    lines = [bare.send_task(queue, "examples.append", (str(file), str(number))) for number in range(20)]
    eventually(lambda: bare.ready(queue) == 0, WAIT, every=0.005, what="all in the worker")
    front.hold_what_the_client_sends()
    stored = lambda: sum(redis.exists(f"celery-task-meta-{one}") for one in [first, *lines]) == 21
    eventually(stored, WAIT, what="all results stored")
    front.cut()
    eventually(lambda: bare.consumers(queue) == 1, WAIT, what="the worker back")
    last = bare.send_task(queue, "examples.add", (1, 1))
    eventually(lambda: redis.exists(f"celery-task-meta-{last}"), WAIT, what="the task behind the redelivered ones")
    emptied(bare, process, queue)
    assert sorted(file.read_text().split(), key=int) == [str(number) for number in range(20)]


@pytest.mark.load
@pytest.mark.parametrize("server", ["broker", "redis"])
def test_connection_cut_many_times(worker, queue, bare, proxy, broker_url, backend_url, redis, tmp_path, server, tell):
    """Resets at random moments of a running load, with results and acks on their way."""
    dice = random.Random(SEED)
    load = Load(queue, tmp_path / "lines", append_every=2, sleep_every=5)
    front = proxy(broker_url if server == "broker" else backend_url)
    process = worker(queue, prefetch=100, **{"broker" if server == "broker" else "backend": front.url})
    cuts = 20
    for _ in range(cuts):
        load.send(bare.channel, 200)
        target = dice.randrange(0, 200)
        eventually(lambda: bare.ready(queue) <= target, WAIT, every=0.001)
        front.cut()
        eventually(lambda: front.connections() > 0, WAIT, what="the worker to reconnect")
    again = load.all_succeed(redis)
    tell(f"{cuts} cuts (seed {SEED}) of the connection to {server}: "
         f"{again} second runs among {len(load.appended)} counted")
    emptied(bare, process, queue)


# --- a server goes away -----------------------------------------------------------------------------------------------

@pytest.mark.parametrize("how", ["restart", "kill"])
def test_broker_goes_and_comes_back_under_load(services, worker, queue, bare, broker_url, redis, load, how, tell, alone):
    process = worker(queue)
    publisher = Publisher(broker_url, load, 2000)
    publisher.start()
    publisher.reaches(500)
    try:
        services("stop" if how == "restart" else "kill", "rabbit")
    finally:
        bare.forget()
        services("start", "rabbit")
    publisher.finish()
    again = load.all_succeed(redis)
    assert process.running
    tell(f"broker {how}: {again} second runs among {len(load.appended)} counted")
    emptied(bare, process, queue)


def test_broker_hangs_longer_than_the_heartbeat(services, worker, queue, bare, broker_url, redis, load, tell, alone):
    """SIGSTOP: no FIN, no RST, nothing answers. The worker has to notice by the missing heartbeats."""
    process = worker(queue, broker=f"{broker_url}?heartbeat=2")
    publisher = Publisher(broker_url, load, 1500)
    publisher.start()
    publisher.reaches(500)
    services("freeze", "rabbit")
    try:
        process.wait_for_log(loglines.BROKER_LOST, 30)
    finally:
        services("thaw", "rabbit")
        bare.forget()
    publisher.finish()
    again = load.all_succeed(redis)
    tell(f"broker frozen beyond the heartbeat: {again} second runs among {len(load.appended)} counted")
    emptied(bare, process, queue)


@pytest.mark.parametrize("how", ["stop", "kill", "freeze"])
def test_redis_goes_and_comes_back_under_load(services, worker, queue, bare, broker_url, redis, load, how, tell):
    """Nothing is acknowledged whose result could not be stored."""
    process = worker(queue, top={"result_backend": {"timeout": 2}})
    publisher = Publisher(broker_url, load, 2000)
    publisher.start()
    publisher.reaches(500)
    services(how, "redis")
    try:
        publisher.reaches(1300)
    finally:
        services(*({"freeze": ["thaw"]}.get(how, ["start"])), "redis")
    publisher.finish()
    again = load.all_succeed(redis)
    assert process.running
    tell(f"redis {how}: {again} second runs among {len(load.appended)} counted")
    emptied(bare, process, queue)


def test_early_acknowledgements_do_not_wait_for_redis(services, worker, queue, bare, redis):
    """With one message at a time, one acknowledgement that waits for somebody's result would stop the queue."""
    process = worker({queue: catalogue.queue(delivery="at_most_once", prefetch=1, concurrency=1)})
    services("freeze", "redis")
    try:
        ids = [bare.send_task(queue, "examples.echo", (number,)) for number in range(40)]
        process.wait_for_log(re.compile("succeeded"), count=len(ids))
    finally:
        services("thaw", "redis")
    eventually(lambda: all(redis.exists(f"celery-task-meta-{one}") for one in ids), WAIT, what="all results")


def test_results_that_wait_for_redis_do_not_fill_the_memory(services, worker, queue, bare, redis):
    """What is acknowledged before it runs has no prefetch to bound it: the worker stops consuming instead."""
    process = worker({queue: catalogue.queue(delivery="at_most_once", prefetch=10, concurrency=4)})
    text, ids = "x" * 1_000_000, []
    services("freeze", "redis")
    try:
        ids += [bare.send_task(queue, "examples.echo", (text,)) for _ in range(160)]
        process.wait_for_log(re.compile("results are waiting for Redis"))
        eventually(lambda: bare.consumers(queue) == 0, WAIT, what="a worker that no longer consumes")
        assert bare.ready(queue) > 60
    finally:
        services("thaw", "redis")
    eventually(lambda: redis.exists(*(f"celery-task-meta-{one}" for one in ids)) == len(ids), 200, what="all results")
    eventually(lambda: bare.consumers(queue) == 1, WAIT, what="a worker that consumes again")


@pytest.mark.both_brokers
def test_broker_down_when_the_worker_starts(worker, queue, bare, proxy, broker_url, make_app):
    front = proxy(broker_url)
    front.refuse()
    process = worker(queue, broker=front.url, wait=False)
    process.wait_for_log(loglines.BROKER_WAITING, count=2)
    assert process.running and not loglines.READY.search(process.log())
    front.up()
    process.wait_ready()
    assert AsyncResult(bare.send_task(queue, "examples.add", (1, 2)), app=make_app(queue)).get(timeout=WAIT) == 3
    assert "guest:guest" not in process.log()


def test_redis_down_when_the_worker_starts(worker, queue, bare, proxy, backend_url, make_app):
    front = proxy(backend_url)
    front.refuse()
    bare.declare(queue)
    task_id = bare.send_task(queue, "examples.add", (1, 2))
    process = worker(queue, backend=front.url, wait=False)
    process.wait_for_log(loglines.BROKER_WAITING)
    assert process.running
    front.up()
    assert AsyncResult(task_id, app=make_app(queue)).get(timeout=WAIT) == 3
    emptied(bare, process, queue)


@pytest.mark.both_brokers
def test_failover_to_the_second_url(worker, queue, bare, proxy, broker_url, make_app):
    """`broker_url` as a list: the first is dead at the start, the second dies later, the first is back by then."""
    one, two = proxy(broker_url), proxy(broker_url)
    one.refuse()
    process = worker(queue, broker=f"{one.url};{two.url}")
    app = make_app(queue)
    assert AsyncResult(bare.send_task(queue, "examples.add", (1, 2)), app=app).get(timeout=WAIT) == 3
    one.up()
    two.refuse()
    assert AsyncResult(bare.send_task(queue, "examples.add", (3, 4)), app=app).get(timeout=WAIT) == 7
    emptied(bare, process, queue)


def test_broker_closes_the_connection(services, worker, queue, bare, management, make_app):
    """As an operator does in the management page."""
    process = worker(queue)
    # Until the broker knows the channel it tells an empty list instead.
    named = lambda: [one["channel_details"]["name"] for one in (management.queue(services.vhost, queue) or {}).get("consumer_details", [])
                     if one["channel_details"]]
    channel, = eventually(named, WAIT, what="the worker's consumer")
    connection = channel.rsplit(" (", 1)[0]
    # The API returns 404 for a connection that its statistics do not list yet.
    eventually(lambda: connection in [one["name"] for one in management.connections()], WAIT, what="the connection")
    management.call("DELETE", "/connections/" + connection.replace(" ", "%20").replace(">", "%3E"))
    process.wait_for_log(loglines.BROKER_LOST)
    task_id = bare.send_task(queue, "examples.add", (1, 2))
    assert AsyncResult(task_id, app=make_app(queue)).get(timeout=WAIT) == 3
    emptied(bare, process, queue)


def test_the_queue_is_deleted_under_the_worker(worker, queue, bare, make_app):
    """A server-sent basic.cancel: the queue and its consumer come back."""
    process = worker(queue)
    bare.delete(queue)
    eventually(lambda: bare.consumers(queue) == 1, WAIT, what="the queue and its consumer again")
    task_id = bare.send_task(queue, "examples.add", (1, 2))
    assert AsyncResult(task_id, app=make_app(queue)).get(timeout=WAIT) == 3
    emptied(bare, process, queue)


@pytest.mark.both_brokers
def test_the_dead_letter_queue_is_deleted_under_the_worker(worker, queue, bare):
    """G3: the reason to keep the message does not go away with the queue."""
    process = worker(queue)
    bare.delete(f"{queue}.dead")
    bare.send_task(queue, "no.such.task")
    properties, _ = bare.take(f"{queue}.dead")
    assert properties.headers["x-chard-reason"] == "unknown-task"
    process.stop()


@pytest.mark.parametrize("alarm", ["memory", "disk"])
def test_connection_blocked_until_the_alarm_ends(services, worker, queue, bare, make_app, management, alarm, alone):
    """Publishing waits while the broker takes nothing, and goes on when it does."""
    parent = bare_declared(bare, queue, "examples.fanout", 5)
    with services.alarm(alarm):
        eventually(lambda: alarmed(management), WAIT, what="the alarm")
        process = worker(queue, wait=False)
        process.wait_for_log(loglines.BLOCKED)
    app = make_app(queue)
    children = AsyncResult(parent, app=app).get(timeout=WAIT)
    assert [AsyncResult(one, app=app).get(timeout=WAIT) for one in children] == [0, 2, 4, 6, 8]
    emptied(bare, process, queue)


def test_connection_blocked_for_too_long(services, worker, queue, bare, make_app, management, alone):
    """G1: the publish ends in a typed error, which is the task's failure; afterwards everything works."""
    parent = bare_declared(bare, queue, "examples.fanout", 3)
    app = make_app(queue)
    with services.alarm("memory"):
        eventually(lambda: alarmed(management), WAIT, what="the alarm")
        process = worker(queue, wait=False, top={"broker": {"publish_timeout": 2}})
        result = AsyncResult(parent, app=app)
        eventually(result.ready, WAIT, what="the failure of the task that publishes")
        assert result.state == "FAILURE"
        text = str(result.result).lower()
        assert "blocked" in text or "timed out" in text or "confirm" in text, text
    task_id = bare.send_task(queue, "examples.add", (1, 2))
    assert AsyncResult(task_id, app=app).get(timeout=WAIT) == 3
    emptied(bare, process, queue)


def alarmed(management):
    node, = management.call("GET", "/nodes")
    return node.get("mem_alarm") or node.get("disk_free_alarm")      # absent just after the broker has started


# --- shutdown ---------------------------------------------------------------------------------------------------------

@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGINT], ids=["TERM", "INT"])
@pytest.mark.both_brokers
def test_term_finishes_what_runs_and_returns_the_rest(worker, queue, bare, make_app, number):
    process = worker(queue, concurrency=2, prefetch=20)
    sent = [bare.send_task(queue, "examples.abortable", (600,)) for _ in range(12)]
    eventually(lambda: bare.ready(queue) == 0, WAIT, every=0.005, what="all in the worker")
    process.wait_for_log(loglines.received(sent[1]))
    app = make_app(queue)
    # Messages that are still on their way are returned too, but not counted.
    inspect = app.control.inspect([process.name], limit=1, timeout=5)
    eventually(lambda: len((inspect.reserved() or {}).get(process.name, ())) == 10, WAIT, what="ten reserved tasks")
    process.signal(number)
    process.wait_for_log(loglines.ANY_WARM_SHUTDOWN)
    eventually(lambda: bare.consumers(queue) == 0, WAIT, what="the end of consuming")
    for one in sent:
        AbortableAsyncResult(one, app=app).abort()
    assert process.wait(30) == (1 if number == signal.SIGINT else 0)       # as Celery's worker
    report = loglines.WARM_SHUTDOWN.search(process.log())
    assert report, process.tail()
    done = [one for one in sent if AsyncResult(one, app=app).ready()]
    assert (int(report[1]), int(report[2])) == (len(done), 12 - len(done)) and len(done) == 2
    eventually(lambda: bare.ready(queue) == 10, 60, what="ten returned messages")
    worker(queue, concurrency=10)
    assert [AsyncResult(one, app=app).get(timeout=WAIT) for one in sent] == ["aborted"] * 12
    nothing_dead(bare, queue)


COLD = {"INT INT": (signal.SIGINT, signal.SIGINT), "QUIT": (signal.SIGQUIT,), "TERM QUIT": (signal.SIGTERM, signal.SIGQUIT)}


@pytest.mark.parametrize("signals", COLD.values(), ids=COLD)
def test_cold_shutdown_stops_what_runs_and_loses_nothing(worker, queue, bare, make_app, signals):
    """The task and the grace period are so long that only a cold shutdown ends the worker."""
    process = worker(queue, concurrency=1, prefetch=10, top={"worker": {"grace_period": 600}})
    sent = [bare.send_task(queue, "examples.sleep", (600,)), bare.send_task(queue, "examples.add", (1, 2))]
    process.wait_for_log(loglines.received(sent[0]))
    eventually(lambda: bare.ready(queue) == 0, WAIT, every=0.005, what="both in the worker")
    for index, number in enumerate(signals):
        process.signal(number)
        if index + 1 < len(signals):
            eventually(lambda: bare.consumers(queue) == 0, 60, what="the end of consuming")
            assert process.running
    assert process.wait() == 1
    assert "Cold shutdown" in process.log()
    eventually(lambda: bare.ready(queue) == 2, 60, what="both messages back in the queue")
    nothing_dead(bare, queue)
    worker(queue, concurrency=2)
    assert AsyncResult(sent[1], app=make_app(queue)).get(timeout=WAIT) == 3
    bare.channel.queue_purge(queue)
    worker.all[-1].kill()                                  # it still sleeps; nothing more is asked of it


def test_third_signal_exits_at_once(worker, queue, bare):
    """A body that ignores its cancellation cannot hold the process."""
    process = worker(queue, concurrency=1, top={"worker": {"soft_shutdown_timeout": 600}})
    task_id = bare.send_task(queue, "examples.sleep", (600,))
    process.wait_for_log(loglines.received(task_id))
    process.signal(signal.SIGQUIT)
    process.wait_for_log("Initiating Soft Shutdown, terminating in 600 seconds")
    process.signal(signal.SIGQUIT)
    assert process.wait() == 1
    eventually(lambda: bare.ready(queue) == 1, 60, what="the message back")


def test_soft_shutdown_lets_tasks_end(worker, queue, bare, make_app):
    process = worker(queue, concurrency=1, top={"worker": {"soft_shutdown_timeout": 30}})
    task_id = bare.send_task(queue, "examples.sleep", (2,))
    process.wait_for_log(loglines.received(task_id))
    process.signal(signal.SIGQUIT)
    process.wait(20)
    assert AsyncResult(task_id, app=make_app(queue)).get(timeout=30) == 2


def test_remapped_term_is_cold(worker, queue, bare):
    process = worker(queue, concurrency=1, env={"REMAP_SIGTERM": "SIGQUIT"}, top={"worker": {"grace_period": 600}})
    task_id = bare.send_task(queue, "examples.sleep", (600,))
    process.wait_for_log(loglines.received(task_id))
    process.signal(signal.SIGTERM)
    assert process.wait() == 1
    eventually(lambda: bare.ready(queue) == 1, 60, what="the message back")


def test_hup_restarts_the_worker(worker, queue, make_app):
    process = worker(queue)
    process.signal(signal.SIGHUP)
    eventually(lambda: process.log().count(" ready.") == 2, WAIT, what="the second start")
    assert make_app(queue).send_task("examples.add", (1, 2)).get(timeout=WAIT) == 3
    process.signal(signal.SIGTERM)
    assert process.wait(10) == 0


def test_term_ends_a_worker_that_would_start_anew(worker, queue, bare, make_app):
    process = worker(queue, concurrency=1)
    task_id = bare.send_task(queue, "examples.abortable", (600,))
    process.wait_for_log(loglines.received(task_id))
    process.signal(signal.SIGHUP)
    process.wait_for_log("shutdown")
    process.signal(signal.SIGTERM)
    AbortableAsyncResult(task_id, app=make_app(queue)).abort()
    process.wait(20)
    assert process.log().count(" ready.") == 1


def test_what_only_the_start_needed_leaves_memory(worker, queue, make_app):
    process = worker(queue)

    def share_of_peak():
        """Of the files in memory, the program's code most of all. The first release can precede any measurement."""
        peak, own, files = (proc.memory(process.pid, field) for field in ("VmHWM", "RssAnon", "RssFile"))
        return files / (peak - own)
    # Some of it comes back within a second. Without being let go of, it never gets less.
    eventually(lambda: share_of_peak() < 0.9, 30, every=0.5, what="less code in memory")
    assert make_app(queue).send_task("examples.add", (1, 2)).get(timeout=WAIT) == 3


def test_hup_after_an_upgrade_starts_the_new_program(worker, queue, tmp_path):
    program = tmp_path / "worker"
    shutil.copy(EXAMPLE_WORKER, program)
    process = worker(queue, program=[str(program)])
    shutil.copy(EXAMPLE_WORKER, f"{program}.new")
    os.rename(f"{program}.new", program)
    process.signal(signal.SIGHUP)
    eventually(lambda: process.log().count(" ready.") == 2, WAIT, what="the second start")
    assert os.readlink(f"/proc/{process.pid}/exe") == str(program)


@pytest.mark.both_brokers
def test_tasks_end_with_the_connection_when_told_so(worker, queue, proxy, broker_url, make_app):
    """`cancel_on_connection_loss`: no two copies of a long task run at once after a loss."""
    front = proxy(broker_url)
    process = worker(queue, broker=front.url, concurrency=2, top={"worker": {"cancel_on_connection_loss": True}})
    result = make_app(queue).send_task("examples.abortable", (600,))
    process.wait_for_log(loglines.received(result.id))
    front.cut()
    process.wait_for_log(f"examples.abortable[{result.id}] was cancelled because the connection was lost")
    process.wait_for_log(loglines.received(result.id), count=2)
    AbortableAsyncResult(result.id, app=result.app).abort()
    assert result.get(timeout=WAIT) == "aborted"
    assert len(process.wait_for_log(f"examples.abortable[{result.id}] succeeded")) == 1


@pytest.mark.both_brokers
def test_grace_period_ends(worker, queue, bare):
    """What still runs when the grace period is over goes back to the broker."""
    process = worker(queue, concurrency=1, top={"worker": {"grace_period": 1}})
    task_id = bare.send_task(queue, "examples.sleep", (60,))
    process.wait_for_log(loglines.received(task_id))
    process.signal(signal.SIGTERM)
    process.wait(20)
    report = loglines.WARM_SHUTDOWN.search(process.log())
    assert report and report[1] == "0"
    eventually(lambda: bare.ready(queue) == 1, 60, what="the message back")


def test_term_of_an_idle_worker_is_quick(worker, queue):
    """A worker that waits for a timeout is slow in every attempt, but a stalled machine spoils only one."""
    def is_quick():
        process = worker(queue)
        began = time.monotonic()
        process.stop()
        return time.monotonic() - began < 5
    eventually(is_quick, what="a quick shutdown")


@pytest.mark.both_brokers
def test_term_while_the_broker_is_away(worker, queue, proxy, broker_url):
    """Nobody to return anything to; it ends all the same."""
    front = proxy(broker_url)
    process = worker(queue, broker=front.url)
    front.refuse()
    process.wait_for_log(loglines.BROKER_LOST)
    process.signal(signal.SIGTERM)
    assert process.wait(40) == 0


# --- what a task publishes --------------------------------------------------------------------------------------------

def test_retry_survives_a_kill_between_two_runs(worker, queue, bare, make_app):
    """The retry is a message of its own in the broker before the old one is acknowledged."""
    app, ids = make_app(queue), []
    process = worker(queue, max_deliveries=10)          # the first task may be running at each of the kills
    for _ in range(5):
        ids.append(app.send_task("examples.retry", (10,)).id)
        process.kill()
        process = worker(queue, max_deliveries=10)
    results = [AsyncResult(one, app=app).get(timeout=WAIT) for one in ids]
    assert results == [11] * 5
    nothing_dead(bare, queue)


def test_fanout_survives_kills(worker, queue, bare, make_app):
    """A task that publishes and dies before its result: run again, and every child that a result names exists."""
    app = make_app(queue)
    process = worker(queue)
    sent = [bare.send_task(queue, "examples.fanout", (20,)) for _ in range(20)]
    eventually(lambda: bare.ready(queue) is not None, WAIT)
    process.kill()
    worker(queue)
    for one in sent:
        children = AsyncResult(one, app=app).get(timeout=WAIT)
        values = [AsyncResult(child, app=app).get(timeout=WAIT) for child in children]
        assert values == [2 * number for number in range(20)]
    nothing_dead(bare, queue)
