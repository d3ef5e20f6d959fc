"""Which of a task's messages the worker publishes, and what it gets. No broker is reachable here."""

import contextlib
import contextvars
import json
import threading
from types import SimpleNamespace
from unittest import mock

import pytest
from amqp import Message
from amqp.exceptions import MessageNacked, RecoverableConnectionError
from celery import Celery, Task, signals
from celery.app.trace import build_tracer
from chard_worker._child import publishing
from chard_worker._child.producers import TOKEN_HEADER, Recorder, TokenProducer
from chard_worker._common.job import Job, current_job
from chard_worker._patches import caught_throttles
from kombu import Connection, Exchange, Producer, Queue
from kombu.exceptions import OperationalError

#: How Celery addresses the retry of a task that came through an exchange.
TO_TOPIC = {"exchange": "events", "routing_key": "order.paid"}
URLS = "redis://a.invalid;redis://b.invalid"


class Worker:
    """A running task, the worker's side of its calls, and what kombu sends by itself."""

    def __init__(self, broker, has_next_step=False, replies=(), **settings):
        self.calls = []
        self.direct = []
        self.replies = list(replies)
        self.app = Celery(broker=broker)
        self.app.conf.update(settings)
        plain = Producer.publish

        def publish(producer, body, **options):
            if isinstance(producer, Recorder):
                return plain(producer, body, **options)
            self.options = options
            self.direct.append(producer.connection.transport_options.get("confirm_publish", False))

        Producer.publish = publish
        publishing.install(self.app)
        self.channel = mock.Mock()
        Connection.default_channel = self.channel
        Connection._ensure_connection = mock.Mock()
        Producer.maybe_declare = mock.Mock()
        self.job = Job(None, SimpleNamespace(call=self.call, send=lambda _job, fields: self.calls.append(fields)))
        self.job.task = SimpleNamespace(app=self.app)
        self.job.request = {"id": "own"}
        self.job.has_next_step = has_next_step
        self.job.thread = threading.get_ident()
        self.job.is_traced = True
        current_job.set(self.job)

    def call(self, _job, fields):
        self.calls.append(fields)
        return self.replies.pop(0) if self.replies else {"value": True}

    def send(self, argument=1, **options):
        self.app.send_task("job", [argument], **options)

    def trace(self, body, **links):
        """Runs a task in Celery's tracer."""
        task = self.app.task(name="traced", bind=True, shared=False)(body)
        self.job.request = {"id": "own", "delivery_info": {}, **links}
        tracer = build_tracer(task.name, task, app=self.app)
        caught_throttles.watch(tracer)
        return tracer("own", [], {}, dict(self.job.request))

    def steps(self):
        return [f"{call['name']} {call.get('task', '')}".strip() for call in self.calls]

    def declared_queues(self):
        return [[queue["name"] for queue in json.loads(call["declarations"])["queues"]] for call in self.calls]


@pytest.mark.parametrize("scheme", ["amqp", "redis"])
def test_the_worker_gets_the_message_after_routers_and_signals(scheme):
    worker = Worker(f"{scheme}://broker.invalid", task_routes={"job": {"queue": "orders"}})
    signals.before_task_publish.connect(lambda headers, **_: headers.update(trace="t"), weak=False)
    worker.send(task_id="own", retries=2, priority=6)
    (call,) = worker.calls
    properties, body = call["attachments"]
    assert (call["exchange"], call["routing_key"], call["retries"]) == ("", "orders", 2)
    assert worker.declared_queues() == [["orders"]] and json.loads(body)[0] == [1]
    if scheme == "redis":
        fields = json.loads(properties)
        headers = fields["headers"]
        priority = fields["properties"]["priority"]
    else:
        message = Message()
        message._load_properties(Message.CLASS_ID, properties, 0)
        headers = message.headers
        priority = message.priority
    assert (headers["trace"], priority) == ("t", 6)


@pytest.mark.parametrize("broker", ["redis://a.invalid", URLS])
@pytest.mark.parametrize("retry", [True, False])
def test_on_redis_kombu_sends_another_task_by_the_apps_policy(broker: str, retry: bool) -> None:
    worker = Worker(broker, task_publish_retry=retry, task_publish_retry_policy={"max_retries": 7})
    worker.send()
    assert (worker.calls, worker.direct) == ([], [False])
    assert worker.options["retry"] is retry
    assert worker.options["retry_policy"]["max_retries"] == 7


@pytest.mark.parametrize("ending", ["returns", "raises", "replaces"])
def test_a_workflow_continues_after_the_tasks_own_sends_are_confirmed(ending):
    worker = Worker("amqp://broker.invalid")
    callback, errback, step, other = map(worker.app.signature, ("callback", "errback", "step", "other"))

    def body(task):
        worker.app.signature("own code").delay()
        if ending == "raises":
            raise ValueError
        if ending == "replaces":
            task.replace(other | other.clone())

    worker.trace(body, callbacks=[callback], errbacks=[errback], chain=[step.set(task_id="step")])
    expected = {"returns": ["callback", "step"], "raises": ["errback"], "replaces": ["other"]}[ending]
    assert worker.steps() == ["send own code", "confirm", *(f"publish {name}" for name in expected)]
    assert not worker.direct


@pytest.mark.parametrize(("kind", "error"), [("failed", OperationalError), ("nacked", MessageNacked)])
def test_a_lost_message_fails_its_sender_and_stops_its_chain(kind, error):
    worker = Worker("amqp://broker.invalid", replies=[{"error": kind, "text": "cannot send job"}])

    def body(_task):
        worker.send()

    outcome = worker.trace(body, chain=[worker.app.signature("step").set(task_id="step")])
    assert outcome.info.state == "FAILURE" and isinstance(outcome.info.retval, error)
    assert worker.steps() == ["send job", "confirm"]


def test_a_lost_message_fails_a_sender_that_replaces_itself(monkeypatch):
    monkeypatch.setattr(Task, "replace", caught_throttles._after_confirms(Task.replace))
    worker = Worker("amqp://broker.invalid", replies=[{"error": "nacked", "text": "cannot send job"}])

    def body(task):
        worker.send()
        task.replace(worker.app.signature("other"))

    assert isinstance(worker.trace(body).info.retval, MessageNacked)
    assert worker.steps() == ["send job", "confirm"]


def test_during_an_alarm_a_task_sends_by_itself():
    worker = Worker("amqp://broker.invalid", replies=[{"value": "blocked"}])
    worker.send("x" * (1 << 20))
    worker.send()
    assert (worker.steps(), worker.direct) == (["send job", "confirm"], [False])


@pytest.mark.parametrize("acks_late", [True, False])
def test_during_an_alarm_the_worker_keeps_a_retry_only_if_the_broker_keeps_its_task(acks_late):
    worker = Worker("amqp://broker.invalid")
    worker.job.is_broker_blocked = True
    worker.job.acks_late = acks_late
    worker.send(task_id="own")
    assert (worker.steps(), worker.direct) == ((["publish job"], []) if acks_late else ([], [False]))


def test_during_an_alarm_kombu_sends_a_chords_callback(monkeypatch):
    monkeypatch.setattr(publishing, "_is_sent_by_celery", lambda: True)
    worker = Worker("amqp://broker.invalid")
    worker.job.is_broker_blocked = worker.job.acks_late = True
    worker.job.request["chord"] = {"task": "job"}
    worker.send(task_id="own")
    worker.send(task_id="callback")
    assert (worker.steps(), worker.direct) == (["publish job"], [False])


def test_a_task_waits_only_when_much_is_unconfirmed():
    worker = Worker("amqp://broker.invalid")
    for _ in range(4):
        worker.send("x" * 400_000)
    assert worker.steps() == ["send job"] * 3 + ["confirm", "send job"]


@pytest.mark.parametrize(
    ("retry", "failures", "is_sent"), [(True, 2, True), (True, 3, False), (False, 1, False), (False, 0, True)]
)
def test_a_send_follows_the_apps_policy_and_sends_nothing_if_it_raises(retry, failures, is_sent):
    worker = Worker("amqp://broker.invalid", task_publish_retry=retry, task_publish_retry_policy={"max_retries": 2})
    worker.channel.connection.drain_events.side_effect = [RecoverableConnectionError] * failures + [TimeoutError]
    with contextlib.nullcontext() if is_sent else pytest.raises(OperationalError):
        worker.send()
    assert (worker.steps(), worker.direct) == (["send job"] * is_sent, [])


@pytest.mark.parametrize(("kind", "must_arrive"), [("direct", True), ("topic", False), ("x-delayed-message", False)])
def test_only_a_message_for_a_direct_exchange_must_reach_a_queue(kind, must_arrive):
    worker = Worker("amqp://broker.invalid")
    worker.send()
    worker.send(exchange=Exchange("events", kind), routing_key="order.paid")
    assert [call["mandatory"] for call in worker.calls] == [True, must_arrive]


@pytest.mark.parametrize(
    "settings",
    [
        {"broker_write_url": "amqp://another-user@broker.invalid"},
        {"broker_write_url": "amqp://broker.invalid/another-host"},
        {"broker_transport_options": {"confirm_publish": True}},
    ],
)
def test_kombu_confirms_what_the_worker_would_send_differently(settings):
    worker = Worker("amqp://broker.invalid", **settings)
    worker.send()
    assert (worker.calls, worker.direct) == ([], [True])


@pytest.mark.parametrize("is_exclusive", [True, False])
def test_every_thread_gets_a_confirm(is_exclusive):
    worker = Worker("amqp://broker.invalid")
    worker.job.pool.is_exclusive = is_exclusive
    for context in contextvars.copy_context(), contextvars.Context():
        thread = threading.Thread(target=context.run, args=[worker.send])
        thread.start()
        thread.join()
    assert (worker.steps(), worker.direct) == (([], [True, True]) if is_exclusive else (["send job"], [True]))


@pytest.mark.parametrize("name", ["resize", 42])
@pytest.mark.parametrize("broker", ["amqp://broker.invalid", "amqp://other.invalid"])
def test_the_apps_own_producer_keeps_its_connection_and_defaults(name, broker):
    worker = Worker("amqp://broker.invalid")
    Producer(Connection(broker), routing_key="jobs").publish("body", headers={"task": name})
    assert (worker.calls, worker.direct) == ([], [False])


def test_kombus_repeats_of_a_message_share_a_token():
    plain = Producer.publish
    worker = Worker("amqp://broker.invalid")
    worker.channel.basic_publish.side_effect = [RecoverableConnectionError, None, None]
    for _ in range(2):
        producer = TokenProducer(Producer(worker.app.connection_for_write()))
        plain(producer, "body", headers={"task": "job"}, retry=True)
    first, repeat, other = (call.args[4][TOKEN_HEADER] for call in worker.channel.prepare_message.call_args_list)
    name = first.partition("/")[0]
    assert (first, repeat) == (f"{name}/0/", f"{name}/0+1/r") and not other.startswith(name)


def test_a_message_for_another_broker_is_confirmed_by_that_broker():
    worker = Worker("amqp://broker.invalid", broker_write_url="amqp://other.invalid")
    worker.send(task_id="own")
    worker.send()
    assert (worker.calls, worker.direct) == ([], [True, True])


def test_an_app_with_another_key_prefix_sends_by_itself():
    worker = Worker(URLS)
    Celery(broker=URLS, broker_transport_options={"global_keyprefix": "other:"}).send_task("job", task_id="own")
    assert (worker.calls, len(worker.direct)) == ([], 1)


def test_what_may_outlive_the_task_or_interrupt_a_call_sends_by_itself(monkeypatch):
    monkeypatch.setattr(publishing, "_is_sent_by_celery", lambda: True)
    worker = Worker(URLS, has_next_step=True)
    thread = threading.Thread(target=contextvars.copy_context().run, args=[worker.send])
    thread.start()
    thread.join()
    worker.job.pool.caller = threading.get_ident()
    worker.send(task_id="own")
    # As in a hook of a custom Request.
    worker.job.pool.caller = None
    worker.job.is_traced = False
    worker.send(task_id="own")
    assert (worker.calls, len(worker.direct)) == ([], 3)


@pytest.mark.parametrize(("kind", "error"), [("failed", OperationalError), ("nacked", MessageNacked)])
def test_the_workers_error_is_raised_in_the_task(kind, error):
    worker = Worker("amqp://broker.invalid", replies=[{"error": kind, "text": "no room"}])
    with pytest.raises(Exception, match="cannot send job: no room") as caught:
        worker.send(task_id="own")
    assert isinstance(caught.value.__cause__ or caught.value, error)


def test_a_retry_without_a_route_declares_the_queues_of_its_exchange():
    queues = [Queue("celery"), Queue("orders", Exchange("events", "topic"), "order.*")]
    worker = Worker("redis://broker.invalid", replies=[{"value": False}], task_queues=queues)
    worker.send(task_id="own", **TO_TOPIC)
    assert "orders" in worker.declared_queues()[1]


@pytest.mark.parametrize(
    ("task_id", "kind", "fails"), [("own", "topic", 1), ("next", "direct", 1), ("next", "topic", 0)]
)
def test_only_a_step_for_a_topic_may_have_no_route(task_id, kind, fails, caplog, monkeypatch):
    monkeypatch.setattr(publishing, "_is_sent_by_celery", lambda: True)
    worker = Worker("redis://broker.invalid", has_next_step=True, replies=[{"value": False}] * 2)
    route = {"task_id": task_id, "exchange": Exchange("events", kind), "routing_key": "order.paid"}
    if fails:
        with pytest.raises(OperationalError, match="no queue is bound to the exchange 'events'"):
            worker.send(**route)
    else:
        worker.send(**route)
        assert "job[next] was dropped" in caplog.text


def test_a_plugins_exchange_is_not_asked_for_a_route():
    worker = Worker("amqp://broker.invalid")
    worker.send(task_id="own", exchange=Exchange("later", "x-delayed-message"), routing_key="orders")
    assert not worker.calls[0]["mandatory"]
