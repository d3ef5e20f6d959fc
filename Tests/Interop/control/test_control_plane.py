"""Remote control's transport: who is asked, what is answered, and that nothing delays it."""
import json
import re
import statistics
import time
import uuid

import pika
import pytest
from celery.contrib.abortable import AbortableAsyncResult

from conftest import Workers, remove
from support.waiting import eventually

WAIT = 30


def ask(app, node, method, timeout=10, **arguments):
    (answer,) = app.control.broadcast(method, arguments, destination=[node], reply=True, timeout=timeout, limit=1)
    return answer[node]


@pytest.fixture(scope="module")
def node(services, tmp_path_factory):
    """The node name of a worker for all tests that harm none."""
    broker_url, backend_url = services.broker, services.backend
    workers, queue = Workers(tmp_path_factory.mktemp("node"), broker_url, backend_url), f"node-{uuid.uuid4().hex[:10]}"
    yield workers(queue).name
    workers.end()
    remove(broker_url, [queue])


class Pings:
    """Pings as they are on the wire, and the queue of their answers."""

    def __init__(self, bare):
        self.bare, self.queue = bare, f"reply-{uuid.uuid4().hex}"
        bare.channel.exchange_declare("reply.celery.pidbox", "direct", durable=False)
        bare.channel.queue_declare(self.queue, exclusive=True)
        bare.channel.queue_bind(self.queue, "reply.celery.pidbox", self.queue)

    def send(self, **whom):
        """Returns its ticket."""
        ticket = uuid.uuid4().hex
        self.bare.channel.basic_publish("celery.pidbox", "", json.dumps({
            "method": "ping", "arguments": {}, "ticket": ticket, **whom,
            "reply_to": {"exchange": "reply.celery.pidbox", "routing_key": self.queue}}), pika.BasicProperties(
                headers={"clock": 1000}, content_type="application/json", content_encoding="utf-8"))
        return ticket


@pytest.mark.chard
def test_answers(node, make_app):
    app = make_app()
    assert ask(app, node, "ping") == {"ok": "pong"}
    first = ask(app, node, "clock")["clock"]
    assert ask(app, node, "clock")["clock"] > first
    assert ask(app, node, "heartbeat") is None
    assert ask(app, node, "ping", whatever=1) == {"ok": "pong"}
    assert ask(app, node, "no_such") == {"error": "KeyError('no_such')"}
    assert ask(app, node, "enable_events", x=1) == {
        "error": repr(TypeError("enable_events() got an unexpected keyword argument 'x'"))}
    assert ask(app, node, "hello") == {
        "error": repr(TypeError("hello() missing 1 required positional argument: 'from_node'"))}
    assert ask(app, node, "hello", from_node=node) is None
    hello = ask(app, node, "hello", from_node="w@elsewhere", revoked={"a": [12.5, "a"]})
    assert hello["clock"] > first and isinstance(hello["revoked"], list)


@pytest.mark.chard
@pytest.mark.parametrize("pattern, matcher, meant", [
    ("{node}", "glob", True), ("*@interop", "glob", True), ("*@elsewhere", "glob", False), ("?1-*", "glob", True),
    ("w1-[!z]*", "glob", True), ("w\\d+-.*@", "pcre", True), ("interop", "pcre", False), ("(", "pcre", False),
    ("*", "nonsense", False)])
def test_patterns(node, bare, pattern, matcher, meant):
    """A worker answers in order: whoever answers the second ping has answered the first, or never will."""
    pings = Pings(bare)
    first, last, answered = pings.send(pattern=pattern.format(node=node), matcher=matcher), pings.send(destination=[node]), set()
    while last not in answered:
        properties, body = bare.take(pings.queue)
        if node in json.loads(body):                        # others may fit as well
            answered.add(properties.headers["ticket"])
    assert (first in answered) == meant


@pytest.mark.chard
def test_broken_requests_do_no_harm(worker, queue, make_app, bare):
    process = worker(queue)
    node, app, channel = process.name, make_app(), bare.channel

    def publish(body, headers=None, content_type="application/json"):
        channel.basic_publish("celery.pidbox", "", body, pika.BasicProperties(
            headers=headers, content_type=content_type, content_encoding="utf-8"))

    bodies = [b"", b"{", b"\xff\xfe", b"null", b"[]", b"{}", b'"x"', b'{"method": 1}', b'{"method": "ping"}',
              b'{"method": "ping", "arguments": [1]}', b'{"method": "ping", "reply_to": 1}',
              b'{"method": "ping", "reply_to": {"exchange": "x"}}', b"[" * 5000,
              b'{"method": "ping", "destination": 12, "pattern": [], "matcher": {}}',
              json.dumps({"method": "ping", "reply_to": {"exchange": "x" * 300, "routing_key": "k"}}).encode(),
              json.dumps({"method": "ping", "reply_to": {"exchange": "amq.topic", "routing_key": "k"}}).encode(),
              json.dumps({"method": "ping", "reply_to": {"exchange": "amq.nosuch", "routing_key": "k"}}).encode(),
              json.dumps({"method": "ping", "arguments": {str(n): n for n in range(5000)}}).encode()]
    for body in bodies:
        publish(body)
        assert ask(app, node, "ping") == {"ok": "pong"}, body
    publish(b"cposix\nsystem\n", content_type="application/x-python-serialize")
    publish(b'{"method": "ping"}', {"clock": 2**62})
    publish(b'{"method": "ping"}', {"clock": "soon"})
    assert ask(app, node, "ping") == {"ok": "pong"}
    assert ask(app, node, "clock")["clock"] < 2**40
    process.wait_for_log("Control command error", count=5)
    assert process.running


@pytest.mark.chard
def test_replies(node, bare):
    """On the wire: the ticket comes back, the message is transient, the body names the node."""
    pings = Pings(bare)
    ticket = pings.send(destination=[node])
    properties, body = bare.take(pings.queue)
    assert json.loads(body) == {node: {"ok": "pong"}}
    assert properties.headers["ticket"] == ticket and properties.headers["clock"] > 1000
    assert properties.delivery_mode == 1 and properties.content_type == "application/json"


@pytest.mark.chard
def test_the_queue_of_a_worker(services, node, management):
    queue = management.queue(services.vhost, f"{node}.celery.pidbox")
    assert queue["exclusive"] and queue["auto_delete"] and not queue["durable"]
    # RabbitMQ 4 adds the type.
    assert {**queue["arguments"], "x-queue-type": "classic"} == {
        "x-expires": 10000, "x-message-ttl": 300000, "x-queue-type": "classic"}


def ping_times(app, node, count=50):
    """Milliseconds, sorted."""
    ask(app, node, "ping")
    times = []
    for _ in range(count):
        begin = time.monotonic()
        assert ask(app, node, "ping") == {"ok": "pong"}
        times.append((time.monotonic() - begin) * 1000)
    return sorted(times)


@pytest.mark.heavy
@pytest.mark.chard
def test_a_busy_worker_answers_at_once(worker, queue, make_app, tell):
    """Every slot burns CPU and the queue is full. An idle worker says what client, broker and machine need."""
    process = worker(queue, concurrency=4, options=["-E"])
    node, app = process.name, make_app(queue)
    idle = ping_times(app, node)
    with app.producer_pool.acquire() as producer:
        for _ in range(8):
            app.send_task("examples.burn", (30,), producer=producer)
        for _ in range(300):
            app.send_task("examples.add", (1, 2), producer=producer)
    process.wait_for_log("received", count=4)
    busy = ping_times(app, node)
    tell(f"ping of an idle worker: median {statistics.median(idle):.1f} ms, at most {idle[-1]:.1f} ms; of a busy one: "
         f"median {statistics.median(busy):.1f} ms, at most {busy[-1]:.1f} ms")
    # Client and broker compete with four burning threads for the cores as well.
    assert statistics.median(busy) < statistics.median(idle) + 100
    process.kill()


@pytest.mark.chard
def test_a_worker_that_ends_still_answers(worker, queue, make_app):
    import signal
    process = worker(queue)
    node, app = process.name, make_app(queue)
    result = app.send_task("examples.abortable", (600,))
    process.wait_for_log("received")
    process.signal(signal.SIGTERM)
    process.wait_for_log("Warm shutdown")
    assert ask(app, node, "ping") == {"ok": "pong"}
    AbortableAsyncResult(result.id, app=app).abort()
    assert result.get(timeout=WAIT) == "aborted"
    assert process.wait() == 0


@pytest.mark.chard
def test_two_workers_mingle(worker, new_queue, make_app):
    first = worker(new_queue())
    app = make_app()
    ask(app, first.name, "hello", from_node="x@y")
    for _ in range(30):
        clock = ask(app, first.name, "clock")["clock"]
    second = worker(new_queue())
    first.wait_for_log(f"sync with {second.name}")
    second.wait_for_log("mingle: sync with")
    second.wait_for_log("mingle: sync complete")
    assert ask(app, second.name, "clock")["clock"] > clock


@pytest.mark.chard
def test_election(vhost, worker, new_queue, make_app):
    """One of the workers wins, and only it sends the task. Nobody else is there to win."""
    queue = new_queue()
    workers = [worker(queue, broker=vhost), worker(queue, broker=vhost)]
    app = make_app(queue, broker=vhost)
    nodes = [process.name for process in workers]
    task_id = str(uuid.uuid4())
    action = app.signature("examples.add", (1, 2), task_id=task_id, queue=queue)
    app.control.election(str(uuid.uuid4()), "task", action)
    assert app.AsyncResult(task_id).get(timeout=WAIT) == 3
    eventually(lambda: sum("I won the election" in process.log() for process in workers) == 1 and
               sum("elected for" in process.log() for process in workers) == 1, WAIT, what=f"one of {nodes}")
    assert sum(process.log().count(f"[{task_id}] received") for process in workers) == 1


@pytest.mark.chard
def test_a_python_worker_beside_it(worker, new_queue, make_app):
    """They mingle, both ways round, and Python's worker sees the other one in its gossip."""
    first, queue = worker(new_queue()), new_queue()
    python = worker(queue, kind="python", options=["--neighbours", "-l", "debug"])
    first.wait_for_log(f"sync with {python.name}")
    python.wait_for_log(re.compile(r"mingle: sync with \d+ nodes"))
    python.wait_for_log(f"{first.name} joined the party")
    third = worker(new_queue())
    third.wait_for_log(re.compile(r"mingle: sync with ([2-9]|\d\d+) nodes"))
    python.wait_for_log(f"sync with {third.name}")
    app = make_app()
    wanted = {one.name for one in (first, python, third)}
    eventually(lambda: wanted <= {name for answer in app.control.ping(timeout=1) for name in answer}, WAIT, what="all three")
    first.stop()
    python.wait_for_log(f"{first.name} left")


@pytest.mark.chard
def test_a_name_that_is_taken(worker, queue, new_queue, make_app):
    """The second one ends before it takes a task, and monitors go on to believe the first alive."""
    first = worker(queue)
    node, app = first.name, make_app()
    second = worker(queue, options=["-n", node], wait=False)
    assert second.wait(WAIT) == 1
    assert second.log().count("already using this process mailbox; shut down the other node") == 1
    assert "consuming from" not in second.log()
    assert app.control.ping([node], timeout=10, limit=1)


@pytest.mark.chard
def test_a_name_that_a_lost_connection_still_has(worker, queue, make_app, bare):
    """The broker keeps the mailbox of a worker that lost its machine for some heartbeats. Its successor works meanwhile."""
    node = f"{queue}@lost"
    bare.channel.queue_declare(f"{node}.celery.pidbox", exclusive=True, auto_delete=True)
    process = worker(queue, options=["-n", node])
    app = make_app(queue)
    assert app.send_task("examples.add", (1, 2)).get(timeout=WAIT) == 3
    assert "already using this process mailbox" in process.log()
    bare.channel.queue_delete(f"{node}.celery.pidbox")
    eventually(lambda: app.control.ping([node], timeout=1, limit=1), WAIT, what="an answer of the successor")


@pytest.mark.chard
def test_exchanges_of_ones_own(worker, queue, new_queue, make_app):
    """Two applications on one virtual host do not hear each other."""
    one = worker(queue).name
    other = worker(new_queue(), top={"broker": {"control_exchange": "shop", "event_exchange": "shopev"}}).name
    ping = make_app().control.ping
    answers = set()
    eventually(lambda: answers.update(*ping(timeout=1)) or one in answers, WAIT, what="an answer")
    assert other not in answers
    app = make_app(control_exchange="shop", event_exchange="shopev")
    assert app.control.ping(timeout=10, limit=1) == [{other: {"ok": "pong"}}]


@pytest.mark.chard
def test_remote_control_switched_off(worker, queue, make_app):
    process = worker(queue, top={"worker": {"remote_control": False}})
    assert not make_app().control.ping([process.name], timeout=1)
