"""Callers that get their tasks' states as messages: those of `rpc://`, and the gateway if the app has no backend."""

import json

import pytest
from celery import chain
from celery.app.task import Context
from chard_worker._gateway.replies import Replies
from chard_worker._gateway.results import document
from chard_worker._main.duplicates import Duplicates
from chard_worker._main.endings import Endings
from chard_worker._patches import replies
from chard_worker._patches.replies import GATEWAY_QUEUE
from support.tasks import Child, define, deliver, drain, worker_of


@pytest.fixture(params=[("rpc://", "caller"), ("rpc://", GATEWAY_QUEUE), ("disabled", GATEWAY_QUEUE)], ids=str)
def caller(request, app):
    """The name of the caller's reply queue."""
    app.backend_cls, queue = request.param
    replies.install()
    return queue


def states(app, queue):
    return [json.loads(reply.body) for reply in drain(app, queue)]


def ends(app, queue):
    return [(state["task_id"], state["status"]) for state in states(app, queue)]


def run_all(app, first):
    child = Child(app)
    waiting = [first]
    while waiting:
        child.run(waiting.pop())
        waiting += drain(app)


@pytest.mark.parametrize(("divisors", "state"), [([1], "SUCCESS"), ([1, 1], "SUCCESS"), ([0, 1], "FAILURE")])
def test_the_end_of_a_replacement_reaches_the_caller(app, caller, divisors, state):
    divide = define(app, "divide")(lambda divisor: 6 // divisor)
    steps = [divide.si(divisor) for divisor in divisors]
    job = define(app, bind=True)(lambda self: self.replace(chain(*steps) if steps[1:] else steps[0]))
    run_all(app, deliver(job.s(), task_id="own", reply_to=caller))
    assert ends(app, caller) == [("own", state)]


def test_a_revoked_step_ends_the_task_that_it_replaces(app, caller):
    step = define(app, "step")(lambda: None)
    job = define(app, bind=True)(lambda self: self.replace(step.si() | step.si()))
    Child(app).run(deliver(job.s(), task_id="own", reply_to=caller))
    [first] = drain(app)
    Endings(worker_of(app), {"application/json"}).revoked(first.message(), "expired")
    assert ends(app, caller) == [("own", "REVOKED")]


def test_a_dropped_duplicate_is_revoked(app, caller):
    duplicate = deliver(define(app)(lambda: None).s(), task_id="own", reply_to=caller)
    Duplicates(app, {"application/json"}).notify_duplicate(duplicate.message(), "first")
    [state] = states(app, caller)
    assert (state["task_id"], state["status"]) == ("own", "REVOKED")
    assert "duplicate of task first" in state["result"]["exc_message"][0]


def test_a_duplicate_waits_for_a_result_that_can_be_stored(app):
    duplicate = deliver(define(app)(lambda: None).s(), task_id="own", reply_to="caller")
    Duplicates(app, {"application/json"}).notify_duplicate(duplicate.message(), "first")
    assert app.AsyncResult("own").state == "PENDING"


def test_without_a_backend_only_the_gateway_gets_states_and_any_result_is_a_success(app):
    app.backend_cls = "disabled"
    replies.install()
    job = define(app)(lambda: {1})
    for reply_to in "caller", GATEWAY_QUEUE:
        run_all(app, deliver(job.s(), reply_to=reply_to))
    [state] = states(app, GATEWAY_QUEUE)
    stored = json.loads(document(app.backend, "own", state))
    assert (stored["status"], "set" in stored["chard_not_json"], states(app, "caller")) == ("SUCCESS", True, [])


def test_without_a_backend_the_gateway_reads_states_although_the_app_accepts_only_pickle(app):
    app.backend_cls = "disabled"
    app.conf.accept_content = ["pickle"]
    replies.install()
    app.backend.store_result("own", 3, "SUCCESS", request=Context(reply_to=GATEWAY_QUEUE))
    [(_, text)] = Replies(app).take(None)["states"]
    assert json.loads(text)["result"] == 3
