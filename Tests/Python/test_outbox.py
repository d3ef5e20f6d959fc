"""`enqueue` writes the messages that `apply_async` would send, in one statement, and sends nothing."""

import base64
import json
import sys
import threading
import uuid
from datetime import timedelta
from types import SimpleNamespace

import amqp
import pytest
from celery import chord, group
from chard_worker import ChardError, encryption
from chard_worker.outbox import enqueue, recording
from kombu import Exchange, Queue
from support.tasks import define, deliver, drain


class Session:
    """SQLAlchemy's session, as far as the outbox uses it."""

    def __init__(self):
        self.statements = []

    def execute(self, _statement, parameters):
        self.statements.append(json.loads(parameters["messages"]))


@pytest.fixture
def session():
    sys.modules["sqlalchemy"] = SimpleNamespace(text=str)
    return Session()


@pytest.fixture
def job(app):
    return define(app)(lambda *args: None)


def properties_of(row):
    message = amqp.Message()
    message._load_properties(60, base64.b64decode(row["envelope"]["properties"]), 0)
    return message.properties


def test_a_row_has_the_message_of_apply_async(app, job, session):
    options = {"task_id": str(uuid.uuid4()), "priority": 3, "headers": {"tenant": "é"}, "time_limit": 5}
    result = enqueue(job.s(1, "é"), session=session, **options)
    assert drain(app) == []
    [[row]] = session.statements
    sent = deliver(job.s(1, "é"), **options)
    assert (row["task_id"], row["name"], row["queue"], row["ttl"]) == (result.id, "job", "celery", None)
    assert base64.b64decode(row["envelope"]["body"]) == sent.body and row["envelope"]["mandatory"]
    assert properties_of(row) == sent.properties | {"application_headers": sent.headers, "delivery_mode": 2}


def test_a_duration_may_be_a_timedelta(job, session):
    enqueue(job.s(), session=session, **dict.fromkeys(("countdown", "expires", "time_limit"), timedelta(minutes=1)))
    [[row]] = session.statements
    headers = properties_of(row)["application_headers"]
    assert row["ttl"] == 60 and headers["eta"] and headers["timelimit"][0] == 60


def test_a_workflow_is_one_statement(app, job, session):
    for signature, count in (job.s() | job.s(), 1), (group(job.s(), job.s()), 2), (chord([job.s()] * 3, job.s()), 3):
        session.statements.clear()
        enqueue(signature, session=session)
        assert [len(rows) for rows in session.statements] == [count] and drain(app) == []


def test_an_empty_group_and_an_eager_app_write_nothing(app, job, session):
    enqueue(group([], app=app), session=session)
    app.conf.task_always_eager = True
    assert enqueue(job.s(), session=session).successful() and session.statements == []


def test_a_row_declares_the_routed_queue_as_the_app_would(app, session):
    app.conf.task_queues = [Queue("video", Exchange("media", "topic"), "video.hd", max_priority=5)]
    app.conf.task_routes = {"film": {"queue": "video"}}
    enqueue(app.signature("film"), session=session, expires=30, task_id="order-7")
    [[row]] = session.statements
    [queue] = row["envelope"]["queues"]
    envelope = row["envelope"]
    assert (envelope["exchange"], envelope["routing_key"], row["ttl"]) == ("media", "video.hd", 30)
    assert (queue["name"], queue["durable"], queue["arguments"]) == ("video", True, {"x-max-priority": 5})
    assert [(one["exchange"]["type"], one["routing_key"]) for one in queue["bindings"]] == [("topic", "video.hd")]
    assert uuid.UUID(row["task_id"]) and properties_of(row)["application_headers"]["id"] == "order-7"


def test_a_row_is_encrypted(app, session, key_file):
    encryption.setup(app, key_file)
    enqueue(app.signature("job", ["s3cret"]), session=session)
    [[row]] = session.statements
    assert base64.b64decode(row["envelope"]["body"]).startswith(b"chard:1:") and "s3cret" not in str(properties_of(row))


def test_a_message_that_could_never_be_sent_writes_nothing(app, job, session):
    for options in (
        {"priority": 256},
        {"queue": "x" * 256},
        {"queue": "amq.mine"},
        {"expires": 11 * 365 * 86_400},
        {"headers": {"CC": "one"}},
        {"headers": {"a": object()}},
        {"headers": {"a": 2**64}},
        {"headers": {"a": "x" * 128_001}},
        {"queue": Queue("q", queue_arguments={"x-odd": [1]})},
    ):
        with pytest.raises(ValueError, match="cannot enqueue job"):
            enqueue(group(job.s(), job.s().set(**options)), session=session)
    assert session.statements == [] and drain(app) == []
    assert deliver(job.s(1)).args == [1]


def test_another_thread_still_publishes_during_a_recording(app, job):
    with recording.record() as rows:
        thread = threading.Thread(target=job.delay, args=["sent"])
        thread.start()
        thread.join()
        job.delay("recorded")
    assert len(rows) == 1 and [one.args for one in drain(app)] == [["sent"]]


def test_wrong_calls_are_rejected_before_anything_is_written(job, session):
    async def execute(*_): ...

    for signature, options in (
        (job, {"session": session}),
        (job.s(), {"session": session, "using": "orders"}),
        (job.s(), {"session": SimpleNamespace(execute=execute)}),
    ):
        with pytest.raises(TypeError):
            enqueue(signature, **options)
    assert session.statements == []


@pytest.mark.parametrize(("state", "expected"), [("42883", ChardError), ("40001", RuntimeError)])
def test_a_database_error_reaches_the_caller(job, session, state, expected):
    def execute(*_):
        raise RuntimeError from type("DriverError", (Exception,), {"sqlstate": state})()

    session.execute = execute
    with pytest.raises(expected):
        enqueue(job.s(), session=session)
