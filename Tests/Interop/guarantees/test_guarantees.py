"""Guarantees whose critical moment is too short for a random kill to hit. Each test holds the worker in that moment.

Tests/GUARANTEES.md lists the tests of all guarantees.
"""
import contextlib
import json
import re
import signal
import time
from datetime import UTC, datetime, timedelta
from urllib.parse import unquote, urlsplit

import pytest
from celery import chord
from support import loglines, messages
from support.broker import Bare
from support.management import quoted
from support.processes import processes, task  # noqa: F401
from support.redis_bare import RedisBare
from support.waiting import eventually, stays

pytestmark = [pytest.mark.chard, pytest.mark.faults]
WAIT = 30
NACK = "the broker rejected the message (nack)"
JSON = {"content_type": "application/json", "content_encoding": "utf-8"}


@pytest.fixture
def full(management, broker_url):
    """`with full(queue)`: the broker nacks new messages for that queue. A classic queue loses its ready ones."""

    @contextlib.contextmanager
    def limit(queue, url=broker_url):
        path = f"/policies/{quoted(unquote(urlsplit(url).path[1:]))}/full-{queue}"
        definition = {"max-length": 0, "overflow": "reject-publish"}
        management.call("PUT", path, {"pattern": f"^{queue}$", "apply-to": "queues", "definition": definition})
        try:
            yield
        finally:
            management.call("DELETE", path)

    return limit


def lines(file):
    return file.read_text().split() if file.exists() else []


def signature(name, args, queue):
    options = {"task_id": messages.new_id(), "queue": queue}
    return {"task": name, "args": args, "kwargs": {}, "options": options, "immutable": True}


def take_ids(bare, queue):
    return [bare.take(queue)[0].headers["id"] for _ in range(bare.ready(queue))]


def kill_and_expect_back(process, bare, queue, count):
    """An acknowledgement that is sent too early gets time to reach the broker first."""
    stays(lambda: process.running and bare.ready(queue) < count, 0.3, what="a message in the worker")
    process.kill()
    if isinstance(bare, RedisBare):
        assert bare.unacked() + bare.ready(queue) == count, "the message was acknowledged"
        return  # The next worker requeues it when the lease has ended.
    eventually(lambda: bare.ready(queue) == count, WAIT, what="the unacknowledged message back in its queue")


# --- publishing -------------------------------------------------------------------------------------------------------

def test_a_send_that_the_broker_nacks_is_an_error(chard, queue, bare, full):
    bare.declare(queue)
    call = ("call", "examples.add", "--args", "[1, 2]", "--queue", queue)
    with full(queue):
        printed, error = chard(*call, status=1)
    assert printed == "" and NACK in error
    task_id = chard(*call)[0].strip()
    assert take_ids(bare, queue) == [task_id]


# --- the acknowledgement comes last -----------------------------------------------------------------------------------

@pytest.mark.both_brokers
def test_a_task_whose_result_is_not_stored_runs_again(worker, queue, bare, proxy, backend_url, make_app, tmp_path):
    """Its side effect happens twice, which is the price of never losing it."""
    front = proxy(backend_url)
    file = tmp_path / "lines"
    process = worker(queue, backend=front.url)
    front.hold_what_the_client_sends()
    task_id = bare.send_task(queue, "examples.append", (str(file), "ran"))
    process.wait_for_log(loglines.succeeded(task_id))
    kill_and_expect_back(process, bare, queue, 1)
    front.refuse()
    worker(queue)
    make_app(queue).AsyncResult(task_id).get(timeout=WAIT)
    assert lines(file) == ["ran", "ran"]


def test_a_python_task_whose_result_is_not_stored_runs_again(proxy, proj):
    front = proxy(proj.backend)
    source = """
        @app.task(name="work", acks_late=True)
        def work():
            note("began")
            gate()
            note("ended")
            return 7
    """
    process = proj.write(source).start("-c", "1", CELERY_RESULT_BACKEND=front.url)
    result = proj.send("work")
    proj.noted("began")
    front.hold_what_the_client_sends()
    proj.open()
    proj.noted("ended")
    kill_and_expect_back(process, proj.bare, "celery", 1)
    front.refuse()
    proj.start("-c", "1")
    assert result.get(timeout=WAIT) == 7


def test_a_task_whose_retry_is_not_confirmed_is_not_lost(worker, queue, bare, full, make_app):
    process = worker(queue)
    process.signal(signal.SIGSTOP)
    task_id = bare.send_task(queue, "examples.retry", (1,))
    eventually(lambda: bare.ready(queue) == 0, WAIT, what="the delivery")
    with full(queue):
        process.signal(signal.SIGCONT)
        process.wait_for_log(NACK)
        kill_and_expect_back(process, bare, queue, 1)
    worker(queue)
    assert make_app(queue).AsyncResult(task_id).get(timeout=WAIT) == 2


def test_a_message_whose_dead_letter_is_not_confirmed_is_not_lost(worker, queue, bare, full):
    process = worker(queue)
    with full(f"{queue}.dead"):
        task_id = bare.send_task(queue, "no.such.task")
        process.wait_for_log(NACK)
        kill_and_expect_back(process, bare, queue, 1)
    worker(queue)
    headers = bare.take(f"{queue}.dead")[0].headers
    assert (headers["id"], headers["x-chard-reason"]) == (task_id, "unknown-task")


def test_a_chain_whose_next_task_is_not_confirmed_is_not_lost(worker, new_queue, bare, full):
    queue = new_queue()
    target = new_queue()
    bare.declare(target)
    process = worker(queue)
    step = signature("examples.add", [3, 4], target)
    with full(target):
        bare.send_task(queue, "examples.add", (1, 2), embed={"chain": [step]})
        process.wait_for_log(NACK)
        kill_and_expect_back(process, bare, queue, 1)
    worker(queue)
    assert bare.take(target)[0].headers["id"] == step["options"]["task_id"]


def test_a_chord_whose_body_is_not_confirmed_is_not_lost(worker, new_queue, bare, full, make_app):
    queue = new_queue()
    target = new_queue()
    bare.declare(target)
    process = worker(queue, concurrency=1, prefetch=1)
    app = make_app(queue)
    with full(target):
        parts = [app.signature("examples.add", (number, 1)) for number in range(3)]
        body = chord(parts, app=app)(app.signature("examples.echo", queue=target))
        process.wait_for_log(NACK)
        kill_and_expect_back(process, bare, queue, 1)
    worker({queue: {}, target: {}})
    assert body.get(timeout=WAIT) == [1, 2, 3]


def test_delayed_tasks_wait_in_the_broker_and_survive_a_kill(worker, queue, vhost, full):
    """One is in its delay queue. The last one is in the worker, because the delay queue has nacked it."""
    process = worker(queue, broker=vhost)
    level = "chard.delay.level.11"
    sent = []
    eta = (datetime.now(UTC) + timedelta(hours=1)).isoformat()
    with contextlib.closing(Bare(vhost)) as bare:

        def send_is_nacked():
            sent.append(messages.new_id())
            bare.publish(queue, messages.body(), messages.headers(sent[-1], eta=eta), **JSON)
            eventually(lambda: bare.ready(level) == len(sent) or NACK in process.log(), WAIT, what="the delay queue")
            return NACK in process.log()

        assert not send_is_nacked()
        with full(level, vhost):
            # A quorum queue takes a few more messages than its limit.
            eventually(send_is_nacked, WAIT, what="a nack")
            kill_and_expect_back(process, bare, queue, 1)
        assert set(take_ids(bare, level) + take_ids(bare, queue)) == set(sent)


def test_a_committed_step_is_sent_by_another_worker(processes, worker, queue, bare, full):  # noqa: F811
    bare.declare(queue)
    processes.publish("one", {"add": task("add", 1, 2, queue=queue)})
    driver = processes.driver()
    with full(queue):
        process = processes.start("one")
        driver.wait_for_log(NACK)
        driver.kill()
    processes.driver()
    worker(queue)
    assert processes.ended(process) == "completed"


# --- redeliveries count once ------------------------------------------------------------------------------------------

@pytest.mark.both_brokers
def test_the_next_task_of_a_chain_runs_once_although_it_is_sent_twice(
        worker, new_queue, bare, proxy, backend_url, make_app, tmp_path):
    queue = new_queue()
    target = new_queue()
    front = proxy(backend_url)
    file = tmp_path / "lines"
    first = worker(queue, backend=front.url)
    second = worker(target)
    step = signature("examples.append", [str(file), "ran"], target)
    front.hold_what_the_client_sends()
    task_id = bare.send_task(queue, "examples.add", (1, 2), embed={"chain": [step]})
    make_app(target).AsyncResult(step["options"]["task_id"]).get(timeout=WAIT)
    kill_and_expect_back(first, bare, queue, 1)
    front.refuse()
    worker(queue).wait_for_log(loglines.succeeded(task_id))
    # It is queued behind the copy, if the broker has kept that.
    make_app(target).send_task("examples.add", (1, 1)).get(timeout=WAIT)
    second.stop()
    assert lines(file) == ["ran"]


@pytest.mark.both_brokers
def test_a_chord_counts_each_part_once_and_sends_its_body_once(worker, new_queue, bare, make_app):
    queue = new_queue()
    aside = new_queue()
    target = new_queue()
    process = worker(queue, concurrency=1)
    app = make_app(aside)
    bare.declare(target)
    parts = [app.signature("examples.add", (number, 1)) for number in range(3)]
    chord(parts, app=app)(app.signature("examples.echo", queue=target))
    for properties, body in [bare.take(aside) for _ in parts]:
        for count in (1, 2):
            bare.publish(queue, body, properties=properties)
            process.wait_for_log(loglines.succeeded(properties.headers["id"]), count=count)
    process.stop()
    assert [json.loads(bare.take(target)[1])[0] for _ in range(bare.ready(target))] == [[[1, 2, 3]]]


@pytest.mark.both_brokers
def test_no_once_step_starts_while_redis_is_unavailable(worker, queue, bare, proxy, backend_url, make_app, tmp_path):
    front = proxy(backend_url)
    file = tmp_path / "charged"
    process = worker(queue, backend=front.url)
    front.refuse()
    task_id = bare.send_task(queue, "examples.charge", (str(file), "order-1", 0))
    process.wait_for_log(loglines.received(task_id))
    stays(lambda: not file.exists(), 1, what="no payment")
    front.up()
    assert make_app(queue).AsyncResult(task_id).get(timeout=WAIT) == task_id
    process.stop()
    assert lines(file) == ["order-1", task_id]


def test_a_once_step_runs_if_its_start_is_cut_off(worker, queue, bare, proxy, backend_url, make_app, tmp_path):
    front = proxy(backend_url)
    file = tmp_path / "charged"
    process = worker(queue, backend=front.url)
    app = make_app(queue)
    redis = app.backend.client
    # Redis holds the start back, so that its connection can be cut before the reply.
    redis.client_pause(60_000, all=False)
    try:
        task_id = bare.send_task(queue, "examples.charge", (str(file), "order-1", 0))
        eventually(lambda: any("b" in one["flags"] and one["cmd"].startswith("eval") for one in redis.client_list()),
                   WAIT, what="the step's start")
        front.cut()
    finally:
        redis.client_unpause()
    assert app.AsyncResult(task_id).get(timeout=WAIT) == task_id
    process.stop()
    assert lines(file) == ["order-1", task_id]


# --- connections ------------------------------------------------------------------------------------------------------

def test_consumers_and_their_prefetch_limits_return_after_a_cut(worker, new_queue, bare, proxy, broker_url):
    queues = [new_queue(), new_queue()]
    front = proxy(broker_url)
    settings = {queue: {"concurrency": 1, "prefetch": 3} for queue in queues}
    process = worker(settings, broker=front.url)
    front.cut()
    process.wait_for_log(re.compile(r"consuming from \S+, \S+ at "), count=2)
    for queue in queues:
        for _ in range(10):
            bare.send_task(queue, "examples.sleep", (600,))

    def three_are_fetched():
        return [bare.ready(queue) for queue in queues] == [7, 7]

    eventually(three_are_fetched, WAIT, what="three messages of each queue in the worker")
    stays(three_are_fetched, 0.3, what="the prefetch limit")
    process.kill()


def test_a_worker_that_gets_nothing_from_a_backlog_reconnects(worker, queue, bare, broker_url, make_app):
    """A stuck single active consumer keeps the messages from it. The worker checks every 30 s for 30 s of silence."""
    bare.declare(queue, **{"x-single-active-consumer": True})
    ids = [bare.send_task(queue, "examples.add", (number, 1)) for number in range(2)]
    with contextlib.closing(Bare(f"{broker_url}?heartbeat=0")) as stuck:
        stuck.channel.basic_qos(prefetch_count=1)
        stuck.channel.basic_consume(queue, lambda *_: None)
        began = time.monotonic()
        process = worker(queue)
        process.wait_for_log("the queue has messages, but none were delivered for 30 s", 70, every=0.5)
        assert time.monotonic() - began >= 30
        process.wait_for_log(f"consuming from {queue} at", count=2)
    app = make_app(queue)
    assert [app.AsyncResult(task_id).get(timeout=WAIT) for task_id in ids] == [1, 2]


# --- holds ------------------------------------------------------------------------------------------------------------

@pytest.mark.both_brokers
def test_a_slot_is_released_without_waiting_for_its_lease(worker, queue, make_app):
    """A slot that is left behind expires after 10 s, so six tasks with a limit of one would not end in time."""
    endings = {"add": ((1, 2), "SUCCESS"), "fail": (("no",), "FAILURE"), "retry": ((1,), "SUCCESS"),
               "sleep": ((600,), "FAILURE")}
    tasks = {f"examples.{name}": {"concurrency": 1} for name in endings}
    tasks["examples.sleep"]["time_limit"] = 0.05
    worker(queue, top={"tasks": tasks})
    app = make_app(queue)
    sent = [(app.send_task(f"examples.{name}", args), state) for name, (args, state) in [*endings.items()] * 6]
    eventually(lambda: all(result.state == state for result, state in sent), WAIT, what="the end of all tasks")


# --- restarts and drains ----------------------------------------------------------------------------------------------

class Busy:
    """A worker with one task that runs until `finish`, and five prefetched ones. Each start leaves a line."""

    def __init__(self, worker, queue, bare, folder):
        self.queue = queue
        self.bare = bare
        self.file = folder / "lines"
        self.gate = folder / "gate"
        script = 'echo held >>"$0"; until [ -e "$1" ]; do sleep 0.05; done'
        tasks = {"examples.held": {"command": ["sh", "-c", script, str(self.file), str(self.gate)]}}
        self.process = worker(queue, concurrency=1, prefetch=10, top={"tasks": tasks})
        bare.send_task(queue, "examples.held")
        eventually(lambda: lines(self.file), WAIT, what="the running task")
        for number in range(5):
            bare.send_task(queue, "examples.append", (str(self.file), str(number)))
        eventually(lambda: bare.ready(queue) == 0, WAIT, what="all messages in the worker")

    def requeues_the_prefetched(self):
        eventually(lambda: self.bare.ready(self.queue) == 5, WAIT, what="the prefetched messages back in their queue")

    def finish(self):
        self.gate.touch()

    def runs_each_task_once(self):
        eventually(lambda: len(lines(self.file)) >= 6, WAIT, what="all tasks")
        self.process.stop()
        assert sorted(lines(self.file)) == [*"01234", "held"]
        assert (self.bare.ready(self.queue), self.bare.ready(f"{self.queue}.dead")) == (0, 0)


@pytest.fixture
def busy(worker, queue, bare, tmp_path):
    busy = Busy(worker, queue, bare, tmp_path)
    yield busy
    busy.finish()


@pytest.mark.both_brokers
def test_hup_neither_loses_nor_repeats_a_task(busy):
    busy.process.signal(signal.SIGHUP)
    busy.requeues_the_prefetched()
    busy.finish()
    busy.process.wait_for_log(loglines.READY, count=2)
    busy.runs_each_task_once()


@pytest.mark.both_brokers
def test_a_drain_neither_loses_nor_repeats_a_task(busy, make_app):
    control = make_app().control

    def ask(command):
        name = busy.process.name
        [reply] = control.broadcast(command, destination=[name], reply=True, timeout=WAIT)
        return reply[name]["ok"]

    assert ask("drain") == "draining"
    busy.requeues_the_prefetched()
    assert ask("drain") == "draining"
    busy.finish()
    eventually(lambda: ask("drain") == "drained", WAIT, what="an idle worker")
    assert lines(busy.file) == ["held"]
    ask("undrain")
    busy.runs_each_task_once()
