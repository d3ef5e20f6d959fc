"""A task's tenant and client travel with the tasks that it sends, and the steps of earlier releases are still found."""

from unittest.mock import Mock
from uuid import uuid4

import pytest
from celery import chain, chord, group, signals
from celery.app import trace
from chard_worker import once
from chard_worker._patches import owner
from chard_worker._storage import connection, store
from support.tasks import HOSTNAME, Child, define, deliver, drain

OWNER = {"tenant_id": 7, "chard_client": "shop"}
INHERITED = {**OWNER, "chard_inherited": "tenant_id,chard_client"}


@pytest.fixture(params=["chard", "celery"])
def run(request, app):
    """Runs a message as that worker does, and returns the messages that it has sent."""

    def run(delivery):
        if request.param == "chard":
            Child(app).run(delivery)
            return drain(app)
        signals.worker_init.send(Mock(app=app, pool_cls="solo"))
        message = delivery.message()
        task = app.tasks[delivery.headers["task"]]
        message.unpack({"application/json"})
        fields = message.request(HOSTNAME)
        trace.build_tracer(task.name, task, app=app)(delivery.id, fields["args"], fields["kwargs"], fields)
        return drain(app)

    return run


def owners(deliveries):
    return [owner.of(one.headers) for one in deliveries]


def test_whatever_a_task_sends_has_its_owner(app, run):
    other = define(app, "other")(lambda *_: None)

    @app.task(bind=True)
    def parent(self):
        other.delay()
        app.send_task("other")
        group(other.s(), other.s()).delay()
        raise self.replace(other.s())

    assert owners(run(deliver(parent.s(), headers=OWNER))) == [INHERITED] * 5
    assert owners(run(deliver(parent.s()))) == [{}] * 5
    assert owners([deliver(other.s())]) == [{}]


def test_the_rest_of_a_workflow_has_the_owner(app, run):
    step = define(app, "step")(lambda *_: None)
    failing = define(app, "failing")(lambda: 1 / 0)
    errback = define(app, "errback")(lambda task_id: None)
    start = define(app, "start")(lambda: chord([step.s()], step.s()).delay() and None)
    [second] = run(deliver(chain(step.s().set(headers=OWNER), step.s(), step.s())))
    sent = [second, *run(second), *run(deliver(step.s(), link=step.s(), headers=OWNER))]
    sent += run(deliver(failing.s(), link_error=errback.s(), headers=OWNER))
    assert owners(sent) == [INHERITED] * 4
    [part] = run(deliver(start.s(), headers=OWNER))
    assert owners([part, *run(part)]) == [INHERITED] * 2


def test_a_header_that_the_sender_sets_wins(app, run):
    other = define(app, "other")(lambda: None)

    @app.task(bind=True)
    def parent(self):
        other.apply_async(headers={"tenant_id": None, "chard_client": None})
        other.apply_async(headers={**INHERITED, "tenant_id": 8})

    changed = {"chard_client": "shop", "chard_inherited": "chard_client"}
    assert owners(run(deliver(parent.s(), headers=INHERITED))) == [{}, {"tenant_id": 8, **changed}]


def test_a_receiver_of_the_app_sees_no_inherited_header(app, run):
    other = define(app, "other")(lambda: None)
    delivery = deliver(define(app)(lambda: other.delay() and None).s(), headers=OWNER)
    signals.before_task_publish.connect(lambda headers, **_: headers.setdefault("tenant_id", 9), weak=False)
    assert owners(run(delivery)) == [{"tenant_id": 9, "chard_client": "shop", "chard_inherited": "chard_client"}]


@pytest.mark.parametrize("headers", [OWNER, INHERITED])
@pytest.mark.parametrize("options", [{}, {"headers": {"attempt": 2}}])
def test_a_retry_has_the_owner_in_the_same_way(app, run, headers, options):
    @app.task(bind=True)
    def again(self):
        raise self.retry(countdown=0, **options)

    assert owners(run(deliver(again.s(), headers=headers))) == [headers]


@pytest.fixture
def pay(redis_app, redis):
    """Runs the step `a` with these headers, and returns the number of the call that has made it."""
    connection.connect = lambda _: redis
    calls = []
    task = define(redis_app, ignore_result=True)(lambda: once("a", lambda: len(calls)))
    signals.worker_init.send(Mock(app=redis_app, pool_cls="solo"))

    def pay(headers):
        calls.append(id := str(uuid4()))
        return trace.build_tracer(task.name, task, app=redis_app)(id, (), {}, {"id": id, **headers}).retval

    return pay


@pytest.mark.parametrize(
    ("senders", "expected"),
    [
        ([OWNER, INHERITED, {}], [1, 1, 3]),
        ([INHERITED, OWNER, {}], [1, 1, 1]),
        ([{}, INHERITED, OWNER], [1, 1, 3]),
        ([INHERITED, INHERITED | {"tenant_id": 8}, OWNER | {"tenant_id": 8}, {"tenant_id": 7}], [1, 2, 2, 4]),
        ([{"tenant_id": 7}, OWNER | {"chard_inherited": "chard_client"}], [1, 1]),
    ],
)
def test_a_task_shares_a_step_with_its_parent_and_with_those_that_it_used_to(pay, senders, expected):
    assert [pay(headers) for headers in senders] == expected


@pytest.mark.parametrize(
    ("stored_for", "fields", "headers"),
    [
        ({}, {}, OWNER),
        ({}, {}, INHERITED),
        ({}, {"format": 4}, INHERITED),
        (OWNER, {"format": 4}, INHERITED),
        ({"tenant_id": 7}, {"format": 4}, OWNER | {"chard_inherited": "chard_client"}),
    ],
)
def test_the_steps_of_formats_3_and_4_are_found(pay, redis_app, redis, stored_for, fields, headers):
    key = store.of_app(redis_app).step_keys("a", stored_for)[0]
    redis.hset(key, mapping={"token": "old", "until": 1, "answer": '"old"', **fields})
    assert pay(headers) == "old"
