"""The Swift process may store a success only if no code of the app could miss it."""

from datetime import date

import pytest
from celery import chord, signals
from chard_worker._protocol.channel import MAY_HAND_OVER
from kombu.utils import json
from support.tasks import Child, define, deliver, drain, received


def is_handed_over(app, delivery, flags=MAY_HAND_OVER, child=None):
    """Exactly one of the two processes must have the result."""
    end = (child or Child(app)).run(delivery, flags)
    assert bool(end.result) != (app.AsyncResult(delivery.id).state == "SUCCESS")
    return bool(end.result)


def test_a_plain_result_is_reported_as_the_apps_json(app):
    values = [None, 0, -(2**63), 2**70, True, 1.5, "é", [1, {"a": date(2026, 1, 2)}]]
    job = define(app)(lambda index: values[index])
    child = Child(app)
    for index, value in enumerate(values):
        assert child.run(deliver(job.s(index)), MAY_HAND_OVER).result.decode() == json.dumps(value)


def test_the_worker_gets_the_children_with_the_result(app):
    job = define(app)(lambda *_: 1)
    child = Child(app)
    assert is_handed_over(app, deliver(job.s() | job.s().set(task_id="next")), child=child)
    (call,) = child.pool.calls
    assert call["name"] == "children" and json.loads(call["json"]) == [[["next", None], None]]


def test_only_with_the_workers_permission(app):
    job = define(app)(lambda: 1)
    assert is_handed_over(app, deliver(job.s())) and not is_handed_over(app, deliver(job.s()), flags=0)


@pytest.mark.parametrize("option", ["on_success", "after_return", "track_started"])
def test_not_for_a_task_with_a_handler_or_a_started_state(app, option):
    assert not is_handed_over(app, deliver(define(app, **{option: lambda *_: None})(lambda: 1).s()))


def test_not_with_result_extended(app):
    app.conf.result_extended = True
    assert not is_handed_over(app, deliver(define(app)(lambda: 1).s()))


@pytest.mark.parametrize("signal", [signals.task_success, signals.task_postrun], ids=lambda one: one.name)
def test_not_after_the_app_has_connected_a_receiver(app, signal):
    job = define(app)(lambda: 1)
    child = Child(app)
    assert is_handed_over(app, deliver(job.s()), child=child)
    received(signal)
    assert not is_handed_over(app, deliver(job.s()), child=child)


def test_a_task_that_its_code_has_sent_is_among_the_children(app):
    other = define(app, "other")(lambda: 1)
    job = define(app)(lambda: other.apply_async(task_id="sent").id)
    child = Child(app)
    assert is_handed_over(app, deliver(job.s()), child=child)
    assert [json.loads(call["json"]) for call in child.pool.calls] == [[[["sent", None], None]]]


def test_not_for_a_part_of_a_chord(app):
    job = define(app)(lambda *_: 1)
    chord([job.s(), job.s()], job.s()).delay()
    assert not is_handed_over(app, drain(app)[0])


def test_what_a_task_stores_itself_is_stored_at_once(app):
    @app.task(bind=True)
    def job(self):
        self.backend.mark_as_done(self.request.id, "early", request=self.request)
        return self.backend.get_task_meta(self.request.id)["result"]

    assert Child(app).run(deliver(job.s()), MAY_HAND_OVER).result == b'"early"'
