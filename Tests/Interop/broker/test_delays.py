"""Tasks for later wait in the broker: Celery's native delayed delivery, and Chard's own detours, many and often."""
import os
import time
from datetime import datetime, timedelta, timezone

import pika
import pytest
from kombu import Exchange, Queue

from support import catalogue, messages, proc
from support.broker import Bare
from support.waiting import eventually

WAIT = 60
pytestmark = pytest.mark.chard
#: Tasks for tomorrow; a million is the same test with more patience.
FUTURE = int(os.environ.get("CHARD_TEST_FUTURE", "20000"))


def quorum_app(make_app, queue, vhost, **conf):
    """A Celery app as its manual says for quorum queues: topic exchange, quorum queue."""
    queues = [Queue(queue, Exchange(queue, type="topic"), routing_key=queue,
                    queue_arguments={"x-queue-type": "quorum"})]
    return make_app(queue, broker=vhost, task_queues=queues, task_default_exchange=queue,
                    task_default_exchange_type="topic", task_default_routing_key=queue, **conf)


@pytest.fixture
def quorum_worker(worker, queue, vhost):
    return worker({queue: catalogue.queue(["examples.*"], concurrency=8, type="quorum", exchange_type="topic")},
                  broker=vhost)


def test_native_delayed_delivery(quorum_worker, queue, vhost, make_app):
    """A Python client's countdown waits in celery_delayed_*, and the task does not start early."""
    app, bare = quorum_app(make_app, queue, vhost), Bare(vhost)
    begin, results = datetime.now(timezone.utc), {}
    for countdown in (2, 3.5, 6):
        results[countdown] = app.send_task("examples.add", (1, 2), countdown=countdown)
    app.send_task("examples.add", (1, 2), countdown=3600)              # stays there, however late the test looks
    eventually(lambda: bare.ready("celery_delayed_11"), WAIT, what="a message at the level of 2048 seconds")
    bare.close()
    for countdown, result in results.items():
        assert result.get(timeout=WAIT) == 3
        late = (result.date_done - begin).total_seconds() - countdown
        assert late >= 0, f"countdown={countdown}: {-late:.2f} s early"


def test_the_levels_are_those_of_celery(quorum_worker, vhost, management):
    """Declared as kombu does, so that a Python worker's declarations do not clash."""
    from kombu import Connection
    from kombu.transport.native_delayed_delivery import declare_native_delayed_delivery_exchanges_and_queues
    with Connection(vhost) as connection:
        declare_native_delayed_delivery_exchanges_and_queues(connection, "quorum")
    name = vhost.rsplit("/", 1)[1]
    lowest = management.queue(name, "celery_delayed_0")
    assert lowest["type"] == "quorum" and lowest["arguments"]["x-dead-letter-exchange"] == "celery_delayed_delivery"


def test_without_quorum_queues_nothing_is_declared(worker, queue, vhost, management):
    worker({queue: catalogue.queue(["examples.*"])}, broker=vhost)
    name = vhost.rsplit("/", 1)[1]
    assert management.call("GET", f"/exchanges/{name}/celery_delayed_delivery") is None


def test_asked_for_it_is_there_for_classic_queues(worker, queue, vhost, make_app):
    """A client that knows other quorum queues delays tasks of this classic one in the same way."""
    worker({queue: catalogue.queue(["examples.*"], exchange_type="topic")}, broker=vhost,
           top={"worker": {"native_delayed_delivery": True}})
    queues = [Queue(queue, Exchange(queue, type="topic"), routing_key=queue),
              Queue("another", Exchange("another", type="topic"), routing_key="another",
                    queue_arguments={"x-queue-type": "quorum"})]
    app = make_app(queue, broker=vhost, task_queues=queues)
    begin = time.monotonic()
    assert app.send_task("examples.add", (1, 2), queue=queue, countdown=5).get(timeout=WAIT) == 3
    assert time.monotonic() - begin >= 4.9


@pytest.mark.parametrize("kind", ["classic", "quorum"])
def test_tasks_for_a_deleted_queue_hold_up_no_others(worker, new_queue, vhost, make_app, chard, new_monitor,
                                                     tmp_path, kind):
    """More of them than RabbitMQ keeps in hand when it can't deliver; they come when their queue is there again."""
    good, gone = new_queue("good"), new_queue("gone")
    settings = {good: catalogue.queue(["examples.*"], type=kind), gone: catalogue.queue(type=kind)}
    app, bare = make_app(good, broker=vhost), Bare(vhost)

    def delayed():
        """On a stalled machine, a retry can be due before the worker has stopped. Then another worker finishes them."""
        process, due = worker(settings, broker=vhost), time.monotonic() + 4
        ids = [bare.send_task(gone, "examples.retry", (1, 4.5)) for _ in range(40)]
        eventually(lambda: bare.ready("chard.delay.level.2") == 40 or time.monotonic() > due, what="their retries")
        process.stop()
        if bare.ready("chard.delay.level.2") == 40:
            return ids
        process = worker(settings, broker=vhost)
        assert [app.AsyncResult(task_id).get(timeout=WAIT) for task_id in ids] == [2] * 40
        process.stop()
    late = eventually(delayed, WAIT, what="40 retries in the broker")
    bare.delete(gone)
    process = worker({good: settings[good]}, broker=vhost)
    assert app.AsyncResult(bare.send_task(good, "examples.retry", (1, 8))).get(timeout=25) == 2
    assert bare.ready(good) == 0
    if kind == "classic":
        monitor, stuck = new_monitor(broker=vhost), f"40 delayed tasks are due but stuck in chard.delay.to.{gone}"
        check = "check", "--config", catalogue.write(tmp_path / "both.yaml", settings)
        eventually(lambda: stuck in chard(*check, broker=vhost, status=None)[0], WAIT, what="the finding of chard check")
        eventually(lambda: stuck in monitor.get("/").text, WAIT, 1, what="the finding on the Overview")
    worker(settings, broker=vhost)
    assert [app.AsyncResult(task_id).get(timeout=WAIT) for task_id in late] == [2] * 40
    bare.close()


def test_what_expires_while_the_broker_starts_arrives(worker, queue, services, vhost, make_app, alone, tell):
    """Queues start one after the other, and each sends on at once what has expired."""
    process, bare = worker(queue, broker=vhost), Bare(vhost)
    # A retry declares the level of eight seconds and the gate.
    first = bare.send_task(queue, "examples.retry", (1, 8.5))
    eventually(lambda: bare.ready("chard.delay.level.3") is not None, WAIT, what="the delay queue")
    process.stop()
    ids = [messages.new_id() for _ in range(100)]
    for task_id in ids:
        bare.publish(f"chard.delay.to.{queue}", messages.body(), messages.headers(task_id), exchange="chard.delay.level.3",
                     content_type="application/json", content_encoding="utf-8", delivery_mode=2)
    due = time.monotonic() + 8
    bare.close()
    services("stop", "rabbit")
    time.sleep(max(0, due - time.monotonic()))                          # their time comes while nobody is there
    services("start", "rabbit")
    returned = datetime.now(timezone.utc)
    worker(queue, broker=vhost)
    app = make_app(queue, broker=vhost)
    assert [app.AsyncResult(task_id).get(timeout=WAIT) for task_id in [first, *ids]] == [2] + [5] * 100
    last = max(app.AsyncResult(task_id).date_done for task_id in ids)
    tell(f"the last delayed task ran {(last - returned).total_seconds():.1f} s after the broker's return")


def test_tasks_that_are_due_soon_leave_room_in_the_prefetch(worker, queue, vhost, make_app):
    """If they were all held by the worker, the task behind them could not arrive before the first of them has run."""
    worker(queue, broker=vhost, prefetch=4, concurrency=2)
    app, bare = make_app(queue, broker=vhost), Bare(vhost)
    assert app.send_task("examples.add", (1, 2)).get(timeout=WAIT) == 3
    def send_until_the_broker_holds_some():
        sent.extend((app.send_task("examples.add", (1, 2), eta=eta), eta)
                    for eta in [datetime.now(timezone.utc) + timedelta(seconds=1.9)] * 10)
        return bare.ready(f"chard.delay.to.{queue}") is not None
    sent = []
    eventually(send_until_the_broker_holds_some, WAIT, every=0.5, what="a task in the delay queues")
    bare.close()
    for result, eta in sent:
        assert result.get(timeout=WAIT) == 3 and result.date_done >= eta


def test_a_high_priority_delays_no_other_task(worker, queue, vhost, make_app, management):
    """RabbitMQ 4.0 to 4.2 expire only the next message of a quorum queue, and high priorities go first.

    So they must wait in a queue of their own.
    """
    worker(queue, broker=vhost)
    app, bare = make_app(queue, broker=vhost), Bare(vhost)
    sent = datetime.now(timezone.utc)
    urgent = app.send_task("examples.add", (2, 2), countdown=3, priority=9)
    for priority in (None, 9):
        app.send_task("examples.add", (1, 2), countdown=3600, priority=priority)
    has_priorities = int(management.call("GET", "/overview")["rabbitmq_version"].split(".")[0]) >= 4
    eventually(lambda: [bare.ready(f"chard.delay.level.11{suffix}") for suffix in ("", ".high")]
               == ([1, 1] if has_priorities else [2, None]), WAIT, what="each priority in its delay queue")
    bare.close()
    assert urgent.get(timeout=WAIT) == 4 and (urgent.date_done - sent).total_seconds() >= 3


@pytest.mark.parametrize("former", ["chard.delay.12", "chard.delay.quorum.12"])
def test_what_waits_since_a_former_version_is_moved(worker, queue, vhost, make_app, management, former):
    """It would come in an hour; its time is in three seconds."""
    management.mark_as_used(vhost.rsplit("/", 1)[1], False)
    bare, kind = Bare(vhost), "quorum" if "quorum" in former else "classic"
    bare.declare(queue)
    bare.channel.exchange_declare(former, "fanout", durable=True)
    bare.declare(former, **{"x-message-ttl": 4_096_000, "x-dead-letter-exchange": "", "x-queue-type": kind})
    bare.channel.queue_bind(former, former)
    task_id, eta = messages.new_id(), datetime.fromtimestamp(time.time() + 3, timezone.utc).isoformat()
    bare.publish(queue, messages.body(), messages.headers(task_id, eta=eta), exchange=former,
                 content_type="application/json", content_encoding="utf-8")
    process = worker(queue, broker=vhost)
    assert make_app(queue, broker=vhost).AsyncResult(task_id).get(timeout=WAIT) == 5
    process.wait_for_log("moved 1 delayed tasks")
    bare.close()


@pytest.mark.load
@pytest.mark.parametrize("kind", ["classic", "quorum"])
def test_many_delayed_retries(worker, queue, vhost, make_app, kind):
    """RabbitMQ drops what it believes to go in circles, when it comes to a queue for the second time; this does thrice."""
    worker({queue: catalogue.queue(["examples.*"], type=kind)}, broker=vhost)
    app = make_app(queue, broker=vhost)
    begin = time.monotonic()
    args = {"x-queue-type": "quorum"} if kind == "quorum" else None
    app.conf.task_queues = [Queue(queue, Exchange(queue), routing_key=queue, queue_arguments=args)]
    result = app.send_task("examples.retry", (3, 2.1), queue=queue)
    assert result.get(timeout=WAIT) == 4
    assert time.monotonic() - begin >= 3 * 2.1


def test_a_long_way_of_hops(worker, queue, make_app):
    """Seven seconds are four, two, and one that is held."""
    worker(queue)
    begin = time.monotonic()
    assert make_app(queue).send_task("examples.add", (1, 2), countdown=7).get(timeout=WAIT) == 3
    assert time.monotonic() - begin >= 7


def test_tasks_for_tomorrow_cost_nothing(worker, queue, vhost, management, tell):
    """They pass through the worker once, into the broker; afterwards it holds none and does nothing for them."""
    process = worker({queue: catalogue.queue(["examples.*"], concurrency=16)}, broker=vhost,
                     options=["-l", "warning"], wait=False)
    name = vhost.rsplit("/", 1)[1]
    eventually(lambda: (management.queue(name, queue) or {}).get("consumers"), WAIT, what="the consumer")
    memory, cpu = proc.allocated(process.pid), process.cpu_seconds()
    connection = pika.BlockingConnection(pika.URLParameters(vhost))
    channel = connection.channel()
    tomorrow = time.strftime("%Y-%m-%dT%H:%M:%S+00:00", time.gmtime(time.time() + 86_400))
    begin = time.monotonic()
    for _ in range(FUTURE):
        task_id = messages.new_id()
        channel.basic_publish("", queue, messages.body(), pika.BasicProperties(
            headers=messages.headers(task_id, eta=tomorrow), content_type="application/json",
            content_encoding="utf-8", delivery_mode=2))
    look = connection.channel()

    def waiting():
        try:
            return look.queue_declare("chard.delay.level.16", passive=True).method.message_count >= FUTURE
        except pika.exceptions.ChannelClosedByBroker:
            return None
    def arrived():
        nonlocal look
        if not look.is_open:
            look = connection.channel()
        return waiting()
    eventually(arrived, 280, every=0.2, what="all in the broker")
    elapsed = time.monotonic() - begin
    spent = process.cpu_seconds() - cpu
    eventually(lambda: management.queue(name, queue).get("messages_unacknowledged") == 0, WAIT, what="nothing held")
    after, idle = proc.allocated(process.pid), process.cpu_seconds()
    time.sleep(2)
    idle = process.cpu_seconds() - idle
    tell(f"{FUTURE} tasks for tomorrow: {FUTURE / elapsed:.0f}/s, {spent / FUTURE * 1e6:.0f} us each; memory"
         f" {memory >> 20} -> {after >> 20} MiB; idle {idle / 2 * 100:.1f} % of a core")
    assert after - memory < 2000 * FUTURE
    assert idle < 0.2
    connection.close()
