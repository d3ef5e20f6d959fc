"""The client for durable processes, against docs/extras/process-clients.md."""

import json

import pytest
from celery import signals
from chard_worker import encryption
from chard_worker.encryption import results
from chard_worker.processes import (
    Process,
    ProcessCancelled,
    ProcessConflict,
    ProcessError,
    Processes,
    ProcessFailed,
    ProcessNotFound,
    RequestRejected,
    RequestTimeout,
    ResultTimeout,
    Signal,
    UnsupportedBackend,
    handle,
    replies,
)
from kombu import Queue
from support.tasks import drain

PROCESS = {"id": "order-7", "name": "order", "version": "2.0.0", "status": "running", "input": {}, "steps": {}}


def success(**fields):
    return {"status": "SUCCESS", "result": PROCESS | fields}


def failure(kind):
    return {"status": "FAILURE", "result": {"exc_type": kind, "exc_message": ["the reason"]}}


class Driver:
    """The worker that drives processes. It answers each request with the next reply; None is no answer."""

    def __init__(self, app, redis, clock):
        self.replies = []
        self.requests = []
        self.prefix = ""
        self._app = app
        self._redis = redis
        replies.time = handle.time = clock
        with app.connection_for_write() as connection:
            Queue("chard.process")(connection.default_channel).declare()
        signals.after_task_publish.connect(self._answer, weak=False)

    def client(self, *answers, **options):
        self.replies += answers
        return Processes(self._app, **options)

    @property
    def kwargs(self):
        return [results.loads(one.body)[1] for one in self.requests]

    def _answer(self, **_):
        [request] = drain(self._app, "chard.process")
        self.requests.append(request)
        if reply := self.replies and self.replies.pop(0):
            stored = results.dumps(reply | {"task_id": request.id})
            if queue := request.properties["reply_to"]:
                with self._app.producer_or_acquire() as producer:
                    producer.publish(stored, routing_key=queue, content_type="application/json")
            else:
                self._redis.set(f"{self.prefix}celery-task-meta-{request.id}", stored)


@pytest.fixture
def driver(redis_app, redis, clock):
    return Driver(redis_app, redis, clock)


@pytest.mark.parametrize("backend", ["redis", "own prefix", "rpc", "encrypted"])
def test_a_start_is_json_for_its_own_queue_whatever_the_app_sets(redis_app, redis, clock, key_file, backend):
    redis_app.conf.update(task_serializer="pickle", task_routes={"*": "other"}, task_create_missing_queues=False)
    if backend == "encrypted":
        encryption.setup(redis_app, key_file)
    driver = Driver(redis_app, redis, clock)
    driver.prefix = "chard-own:" if backend == "own prefix" else ""
    client = driver.client(success(), result_backend="rpc://" if backend == "rpc" else None)
    assert client.start("order", {"amount": 5}, id="order-7", signal=Signal("paid", 0)).id == "order-7"
    fields = {"name": "order", "input": {"amount": 5}, "signal": {"name": "paid", "value": 0}}
    assert driver.kwargs == [{"action": "start", "process": "order-7"} | fields]
    assert driver.requests[0].headers["expires"] and redis.keys() == []


def test_a_built_definition_starts_its_own_version(driver):
    driver.client(success()).start(Process("order", "2.0.0"), id="order-7")
    assert driver.kwargs == [{"action": "start", "process": "order-7", "name": "order", "version": "2.0.0"}]


def test_each_request_has_its_own_task_id_and_its_fields(driver):
    order = driver.client(*[success()] * 4).handle("order-7")
    order.signal("paid", False, id="p-1")
    order.approve("check", by="ann")
    order.reject("check", by="bob", comment="no")
    assert order.cancel().status == "running"
    assert [{name: value for name, value in one.items() if name != "process"} for one in driver.kwargs] == [
        {"action": "signal", "name": "paid", "value": False, "signal_id": "p-1"},
        {"action": "approve", "step": "check", "by": "ann"},
        {"action": "reject", "step": "check", "by": "bob", "comment": "no"},
        {"action": "cancel", "by": "shop"},
    ]
    assert len({one.id for one in driver.requests} - {"order-7"}) == 4


def test_each_failure_has_its_exception(driver):
    for reply, expected in (
        (failure("LookupError"), ProcessNotFound),
        (failure("ProcessConflict"), ProcessConflict),
        (failure("ValueError"), RequestRejected),
        (failure("TypeError"), RequestRejected),
        (failure("NotRegistered"), ProcessError),
        ({"status": "REVOKED"}, RequestTimeout),
        ({"status": "RETRY", "result": {}}, RequestTimeout),
    ):
        with pytest.raises(ProcessError) as caught:
            driver.client(reply, timeout=0.1).handle("order-7").describe()
        assert (type(caught.value), caught.value.id) == (expected, "order-7")


def test_a_request_without_a_reply_times_out_and_is_not_repeated(driver, clock):
    with pytest.raises(RequestTimeout, match="no worker drives processes"):
        driver.client().start("order")
    assert clock.now == pytest.approx(30, abs=0.01) and len(driver.requests) == 1


@pytest.mark.parametrize("recovers", [True, False])
def test_a_reply_is_read_after_an_outage_of_redis(driver, redis_server, clock, recovers):
    def on_sleep():
        redis_server.connected = recovers and clock.now > 0.5

    clock.on_sleep = on_sleep
    order = driver.client(success(), timeout=1).handle("order-7")
    if recovers:
        assert order.describe().status == "running"
    else:
        with pytest.raises(RequestTimeout, match="cannot read the reply"):
            order.describe()


def test_result_waits_through_a_restart_of_the_workers(driver):
    answers = success(status="stuck"), None, failure("RuntimeError"), success(status="completed", output=[1])
    assert driver.client(*answers, timeout=0.1).handle("order-7").result() == [1]


def test_result_raises_unless_the_process_has_an_output(driver):
    for answers, expected in (
        ([success(status="failed", reason="declined", error_type="CardError")], ProcessFailed),
        ([success(status="undone", reason="declined")], ProcessFailed),
        ([success(status="completed", reason="the output is invalid")], ProcessFailed),
        ([success(status="cancelled")], ProcessCancelled),
        ([success(), failure("LookupError")], ProcessNotFound),
        ([None], RequestTimeout),
    ):
        with pytest.raises(ProcessError) as caught:
            driver.client(*answers, timeout=0.1).handle("order-7").result()
        assert type(caught.value) is expected


def test_result_ends_at_its_timeout(driver, clock):
    with pytest.raises(ResultTimeout, match=r"It is stuck \(no stock\)"):
        driver.client(*[success(status="stuck", reason="no stock")] * 20).handle("order-7").result(timeout=1)
    assert clock.now == pytest.approx(1, abs=0.01)


def test_bad_input_is_rejected_before_anything_is_sent(driver):
    client = driver.client()
    for call, expected in (
        (lambda: client.start("order", [1]), TypeError),
        (lambda: client.start("order", id=7), TypeError),
        (lambda: client.start("order", id="é" * 128), RequestRejected),
        (lambda: client.start("order", signal=Signal("paid")), TypeError),
        (lambda: client.handle(""), RequestRejected),
        (lambda: driver.client(timeout=0), ValueError),
        (lambda: driver.client(result_backend="cache+memory://").start("order"), UnsupportedBackend),
    ):
        with pytest.raises(expected):
            call()
    assert driver.requests == []


def test_a_signature_takes_the_previous_result_only_without_an_input(app):
    client = Processes(app)
    assert client.signature("order").clone([{"a": 1}]).args == ({"a": 1},)
    fixed = client.signature("order", {}, id="order-7").clone([{"a": 1}])
    assert (fixed.args, fixed.kwargs, fixed.id) == (({},), {"process": "order"}, "order-7")
    assert json.loads(json.dumps(fixed))["options"]["routing_key"] == "chard.process"
