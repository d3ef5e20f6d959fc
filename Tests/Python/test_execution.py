"""How a task ends in its child: the report, the stored state and the answer to the broker."""

import asyncio
import sys
from datetime import UTC, datetime, timedelta

import pytest
from celery import signals
from celery.exceptions import Ignore, Reject, WorkerShutdown
from celery.worker import state
from celery.worker.request import Request
from chard_worker._common.job import current_job
from chard_worker._main.worker_state import begin_shutdown
from chard_worker._protocol import channel
from chard_worker._protocol.channel import ACKNOWLEDGE, EVENTS, LATE, REJECT, REQUEUE
from kombu.exceptions import ContentDisallowed
from support.tasks import HOSTNAME, Child, define, deliver, drain, received, recording_handlers


def raising(app, error, **options):
    @app.task(name="raising", **options)
    def task():
        raise error

    return task.s()


def test_a_success_is_stored_before_it_is_reported(app):
    @app.task(bind=True)
    def add(self, x, y):
        return [x + y, self.request.id, self.request.hostname, self.request.called_directly]

    delivery = deliver(add.s(1, y=2))
    assert Child(app).run(delivery) == channel.End(channel.SUCCEEDED, ACKNOWLEDGE)
    assert app.AsyncResult(delivery.id).result == [3, delivery.id, HOSTNAME, False]
    assert current_job.get() is None


def test_the_next_task_of_a_chain_and_the_links_are_sent_once(app):
    double = define(app, "double")(lambda x: 2 * x)
    Child(app).run(deliver(double.s(1).set(link=double.si(50)) | double.s()))
    assert sorted(one.args for one in drain(app)) == [[2], [50]]


def test_a_failure_stores_the_error_and_runs_each_handler_and_errback_once(app):
    base, handlers = recording_handlers()
    errback = define(app, "errback")(lambda task_id: None)
    delivery = deliver(raising(app, KeyError("a"), base=base), link_error=errback.s())
    end = Child(app).run(delivery)
    assert end[:3] == (channel.FAILED, ACKNOWLEDGE, "KeyError('a')") and "raise error" in end.traceback
    assert repr(app.AsyncResult(delivery.id).result) == "KeyError('a')"
    assert handlers == [(name, delivery.id) for name in ("on_failure", "task_failure", "after_return")]
    assert [one.args for one in drain(app)] == [[delivery.id]]


@pytest.mark.parametrize(
    ("error", "options", "kind", "answer"),
    [
        (ValueError(), {"acks_late": True}, channel.FAILED, ACKNOWLEDGE),
        (ValueError(), {"acks_late": True, "acks_on_failure_or_timeout": False}, channel.FAILED, REJECT),
        (Ignore(), {"acks_late": True}, channel.IGNORED, ACKNOWLEDGE),
        (Reject(requeue=True), {"acks_late": True}, channel.REJECTED, REQUEUE),
        (Reject(requeue=False), {"acks_late": True}, channel.REJECTED, REJECT),
        # The message is gone, so it cannot be requeued. A rejected one becomes a dead letter all the same.
        (Reject(requeue=True), {}, channel.REJECTED, ACKNOWLEDGE),
        (Reject(requeue=False), {}, channel.REJECTED, REJECT),
    ],
)
def test_the_answer_to_the_broker(app, error, options, kind, answer):
    delivery = deliver(raising(app, error, **options))
    assert Child(app).run(delivery, LATE if options else 0)[:2] == (kind, answer)


@pytest.mark.parametrize("requeue", [False, True])
@pytest.mark.parametrize("is_late", [False, True])
def test_a_rejected_task_fails_unless_its_message_returns(app, requeue, is_late):
    delivery = deliver(raising(app, Reject("locked", requeue=requeue), acks_late=is_late))
    Child(app).run(delivery, LATE if is_late else 0)
    assert app.AsyncResult(delivery.id).state == ("PENDING" if requeue and is_late else "FAILURE")


@pytest.mark.parametrize("by_eta", [False, True], ids=["countdown", "eta"])
def test_a_retry_sends_one_message_and_reports_a_delay_that_covers_it(app, by_eta):
    @app.task(bind=True)
    def flaky(self):
        when = {"eta": datetime.now(UTC) + timedelta(seconds=600)} if by_eta else {"countdown": 600}
        raise self.retry(exc=OSError("down"), **when)

    delivery = deliver(flaky.s())
    end = Child(app).run(delivery)
    assert end[:3] == (channel.RETRIED, ACKNOWLEDGE, "OSError('down')") and 590 < end.delay <= 601
    assert [(one.id, one.headers["retries"]) for one in drain(app)] == [(delivery.id, 1)]
    assert app.AsyncResult(delivery.id).state == "RETRY"


def test_retries_end_at_max_retries(app):
    signature = raising(app, OSError(), autoretry_for=[OSError], max_retries=2, default_retry_delay=0)
    child = Child(app)
    waiting = [deliver(signature)]
    kinds = []
    while waiting:
        kinds.append(child.run(waiting.pop()).kind)
        waiting += drain(app)
    assert kinds == [channel.RETRIED, channel.RETRIED, channel.FAILED]


def test_a_retry_does_not_declare_a_queue_that_the_app_does_not_know(app):
    delivery = deliver(define(app)(lambda: None).s())
    delivery.queue = "only.in.yaml"
    Child(app).run(delivery)
    assert app.amqp.queues["only.in.yaml"].no_declare


@pytest.mark.parametrize(("argument", "code"), [(None, 0), (3, 3), ("text", 1)])
def test_sys_exit_is_reported_with_pythons_exit_status(app, argument, code):
    delivery = deliver(define(app)(lambda: sys.exit(argument)).s())
    assert Child(app).run(delivery)[::2][:2] == (channel.EXITED, f"exitcode {code}")
    assert app.AsyncResult(delivery.id).state == "PENDING"


@pytest.mark.parametrize(("stops", "expected"), [(True, 7), (False, None)])
def test_worker_shutdown_stops_the_worker_only_in_the_pools_where_celery_does(app, stops, expected):
    delivery = deliver(raising(app, WorkerShutdown(7)))
    Child(app, stop_worker=begin_shutdown if stops else None).run(delivery)
    assert state.should_stop == expected


def test_an_exception_that_the_tracer_passes_on_still_fails_the_task(app):
    delivery = deliver(raising(app, asyncio.CancelledError("why")))
    assert Child(app).run(delivery)[:2] == (channel.FAILED, ACKNOWLEDGE)
    result = app.AsyncResult(delivery.id)
    assert (result.state, repr(result.result)) == ("FAILURE", "CancelledError('why')")


def test_a_result_that_cannot_be_serialized_is_a_failure(app):
    delivery = deliver(define(app)(lambda: object()).s())
    assert Child(app).run(delivery).kind == channel.FAILED
    assert app.AsyncResult(delivery.id).state == "FAILURE"


def test_an_outcome_that_cannot_be_stored_is_not_reported_as_done(app):
    delivery = deliver(define(app)(lambda: 1).s())
    type(app.backend).set = lambda *_, **__: 1 / 0
    end = Child(app).run(delivery)
    assert end.kind == channel.UNSTORED and "ZeroDivisionError" in end.text


def test_a_broken_body_is_rejected_and_its_caller_notified(app):
    delivery = deliver(define(app)(lambda: pytest.fail("ran")).s())
    delivery.body = b"{broken"
    rejections = received(signals.task_rejected)
    assert Child(app).run(delivery)[:2] == (channel.UNDECODABLE, REJECT)
    assert (app.AsyncResult(delivery.id).state, rejections) == ("FAILURE", [])


def test_pickle_is_rejected_unless_the_app_accepts_it(app):
    delivery = deliver(define(app)(lambda: pytest.fail("ran")).s(), serializer="pickle")
    rejections = received(signals.task_rejected)
    assert Child(app).run(delivery)[:2] == (channel.UNDECODABLE, REJECT)
    assert [type(one["exc"]) for one in rejections] == [ContentDisallowed]


def test_a_broken_message_is_kept_while_its_caller_cannot_be_notified(app):
    delivery = deliver(define(app)(lambda: 1).s())
    delivery.body = b"{broken"
    type(app.backend).set = lambda *_, **__: 1 / 0
    assert Child(app).run(delivery).kind == channel.UNSTORED


def test_ignore_result_from_the_settings_file_stores_nothing(app):
    delivery = deliver(define(app)(lambda: 1).s())
    assert Child(app).run(delivery, channel.IGNORE_RESULT).kind == channel.SUCCEEDED
    assert app.AsyncResult(delivery.id).state == "PENDING"


def test_a_custom_request_gets_its_hooks_and_cannot_change_the_outcome(app):
    hooks = []

    class Own(Request):
        def on_accepted(self, *_):
            hooks.append("accepted")

        def on_success(self, *_, **__):
            hooks.append("success")
            raise RuntimeError

    delivery = deliver(define(app, Request=Own)(lambda: 1).s())
    assert Child(app).run(delivery)[:2] == (channel.SUCCEEDED, ACKNOWLEDGE)
    assert hooks == ["accepted", "success"]


def test_the_monitor_gets_the_result_only_with_events(app):
    delivery = deliver(define(app)(lambda: "done").s())
    child = Child(app)
    assert (child.run(delivery).text, child.run(delivery, EVENTS).text) == ("", "'done'")


@pytest.mark.parametrize(("given", "tenant"), [(None, 7), ({"attempt": "second"}, 7), ({"tenant_id": 8}, 8)])
def test_a_retry_keeps_its_tenant_and_client(app, given, tenant):
    @app.task(bind=True)
    def again(self):
        raise self.retry(countdown=0, **({"headers": given} if given else {}))

    sent = []
    delivery = deliver(again.s(), headers={"tenant_id": 7, "chard_client": "shop"})
    signals.before_task_publish.connect(lambda headers, **_: sent.append(headers), weak=False)
    Child(app).run(delivery)
    assert [(headers["tenant_id"], headers["chard_client"]) for headers in sent] == [(tenant, "shop")]
