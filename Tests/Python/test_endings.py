"""Tasks that no child has ended. docs/start/differences.md says which handlers run."""

import signal
import time
from unittest.mock import Mock

import pytest
from celery import signals
from celery.concurrency.thread import TaskPool as Threads
from celery.exceptions import NotRegistered, TimeLimitExceeded, WorkerLostError
from chard_worker._main.endings import Endings
from chard_worker._protocol import channel
from chard_worker._protocol.channel import ACKNOWLEDGE, REQUEUE
from support import CELERY
from support.tasks import define, deliver, drain, received, recording_handlers, worker_of

LOST = {"exc_module": "billiard.exceptions", "exc_type": "WorkerLostError", "exc_message": ["signal 9"]}
ACCEPT = {"application/json"}


class Scene:
    """A task with handlers and an errback, and its message."""

    def __init__(self, app):
        base, self._handlers = recording_handlers()
        self.app = app
        self.endings = Endings(worker_of(app), ACCEPT)
        self.task = define(app, base=base)(lambda x: x)
        errback = define(app, "errback")(lambda task_id: None)
        self.delivery = deliver(self.task.s(1), link_error=errback.s())
        self.id = self.delivery.id
        self.message = self.delivery.message()

    @property
    def result(self):
        return self.app.AsyncResult(self.id)

    def assert_failed_once(self, error):
        assert isinstance(self.result.result, error)
        assert sorted(self._handlers) == [(name, self.id) for name in ("after_return", "on_failure", "task_failure")]
        assert [one.args for one in drain(self.app)] == [[self.id]]

    def assert_not_failed(self, state):
        assert (self.result.state, self._handlers, drain(self.app)) == (state, [], [])


@pytest.fixture
def scene(app):
    return Scene(app)


@pytest.mark.parametrize("late", [False, True])
def test_a_hard_limit_fails_the_task_once(scene, late):
    end = scene.endings.hard_limit(scene.message, 5, late)
    assert end[:2] == (channel.FAILED, ACKNOWLEDGE) and end.text.startswith("TimeLimitExceeded(5")
    scene.assert_failed_once(TimeLimitExceeded)


def test_a_hard_limit_is_logged_with_its_exception(scene: Scene, caplog: pytest.LogCaptureFixture) -> None:
    scene.endings.hard_limit(scene.message, 5, False)
    errors = [one for one in caplog.records if one.levelname == "ERROR"]
    assert [(one.name, one.msg, one.exc_info and one.exc_info[0]) for one in errors] == [
        ("celery.worker.request", "Task handler raised error: %r", TimeLimitExceeded),
        ("celery.worker.request", "Hard time limit (%ss) exceeded for %s[%s]", None),
    ]


def test_a_hard_limit_is_logged_once_during_an_outage(scene, caplog, monkeypatch):
    with monkeypatch.context() as outage:
        outage.setattr(type(scene.app.backend), "store_result", Mock(side_effect=ConnectionError))
        for _ in range(3):
            with pytest.raises(ConnectionError):
                scene.endings.hard_limit(scene.message, 5, False)
    scene.endings.hard_limit(scene.message, 5, False)
    assert caplog.text.count("Hard time limit") == caplog.text.count("Task handler raised error") == 1
    scene.assert_failed_once(TimeLimitExceeded)
    # A later message with the same ID has its own line.
    scene.endings.hard_limit(scene.message, 5, False)
    assert caplog.text.count("Hard time limit") == 2


def test_a_hard_limit_keeps_the_stack(scene, caplog):
    stack = '  File "/app/tasks.py", line 3, in hangs\n'
    end = scene.endings.hard_limit(scene.message, 5, False, stack)
    assert stack in end.traceback and stack in caplog.text
    assert scene.endings._app.backend.get_traceback(scene.message.headers["id"]) == end.traceback


def test_a_soft_limit_only_logs(scene, caplog):
    scene.endings.soft_limit(scene.message, 5)
    assert "Soft time limit (5s) exceeded" in caplog.text
    scene.assert_not_failed("PENDING")


@pytest.mark.parametrize(("late", "requeues"), [(False, False), (False, True), (True, False)])
def test_a_crash_fails_the_task_once(scene, late, requeues):
    assert scene.endings.lost(scene.message, LOST, late, requeues, time.time())[:2] == (channel.FAILED, ACKNOWLEDGE)
    scene.assert_failed_once(WorkerLostError)


def test_a_crash_with_reject_on_worker_lost_requeues_and_leaves_the_task_as_it_was(scene):
    assert scene.endings.lost(scene.message, LOST, True, True, time.time()).answer == REQUEUE
    scene.assert_not_failed("PENDING")
    assert not scene.task.acks_late and not scene.task.reject_on_worker_lost and scene.task.request.id is None


def test_a_crash_outside_the_prefork_pool_requeues_a_late_task(scene):
    endings = Endings(worker_of(scene.app, Threads), ACCEPT)
    assert endings.lost(scene.message, LOST, True, False, time.time()).answer == REQUEUE
    scene.assert_not_failed("PENDING")


def test_a_crash_after_the_success_was_stored_keeps_the_result(scene):
    began = time.time() - 60
    scene.app.backend.mark_as_done(scene.id, 42)
    end = scene.endings.lost(scene.message, LOST, True, True, began)
    # Celery 5.7 looks at the stored result first. Older versions run the task again.
    assert end[:2] == ((channel.SUCCEEDED, ACKNOWLEDGE) if CELERY >= (5, 7) else (channel.FAILED, REQUEUE))
    scene.assert_not_failed("SUCCESS")


@pytest.mark.parametrize(("requeues", "answer"), [(True, REQUEUE), (False, ACKNOWLEDGE)])
def test_the_success_of_an_earlier_message_with_this_id_does_not_count(scene, requeues, answer):
    scene.app.backend.mark_as_done(scene.id, 42)
    assert scene.endings.lost(scene.message, LOST, True, requeues, time.time() + 60)[:2] == (channel.FAILED, answer)


def test_a_message_that_the_worker_abandons_fails_once(scene):
    assert scene.endings.failed(scene.message, LOST)[:2] == (channel.FAILED, ACKNOWLEDGE)
    scene.assert_failed_once(WorkerLostError)


def test_a_broken_body_does_not_hide_the_failure(scene):
    scene.message.body = b"{broken"
    scene.endings.failed(scene.message, LOST)
    assert scene.result.state == "FAILURE"


def test_arguments_that_result_extended_cannot_store_do_not_hide_the_failure(app):
    app.conf.result_extended = True
    delivery = deliver(define(app)(lambda x: x).s(range(3)), serializer="pickle")
    Endings(worker_of(app), {"application/x-python-serialize"}).failed(delivery.message(), LOST)
    assert app.AsyncResult(delivery.id).state == "FAILURE"


@pytest.mark.parametrize(
    ("reason", "number", "expected"),
    [("revoked", None, (False, None, False)), ("expired", None, (False, None, True)), ("x", 9, (True, 9, False))],
)
def test_a_revocation_is_stored_and_signalled(scene, reason, number, expected):
    revocations = received(signals.task_revoked)
    assert scene.endings.revoked(scene.message, reason, number).kind == channel.REVOKED
    assert [(one["terminated"], one["signum"], one["expired"]) for one in revocations] == [expected]
    assert revocations[0]["signum"] is (number and signal.SIGKILL)
    scene.assert_not_failed("REVOKED")


def test_revoking_by_id_changes_only_tasks_that_have_not_started(app):
    for state in "RETRY", "STARTED", "SUCCESS", "FAILURE":
        app.backend.store_result(state, KeyError() if state in ("RETRY", "FAILURE") else None, state)
    ids = ["PENDING", "RETRY", "STARTED", "SUCCESS", "FAILURE"]
    Endings(worker_of(app), ACCEPT).mark_revoked(ids)
    assert [app.AsyncResult(one).state for one in ids] == ["REVOKED", "REVOKED", "STARTED", "SUCCESS", "FAILURE"]


@pytest.mark.parametrize("stores", [True, False])
def test_an_unknown_task_fails_and_its_errbacks_run(scene, stores):
    error = {"exc_module": "celery.exceptions", "exc_type": "NotRegistered", "exc_message": ["gone"]}
    scene.message.headers["task"] = "gone"
    unknown = received(signals.task_unknown)
    scene.endings.unknown(scene.message, error, scene.id, stores)
    assert isinstance(scene.result.result, NotRegistered) is stores and len(drain(scene.app)) == stores
    assert [(one["name"], one["id"], repr(one["exc"])) for one in unknown] == [("gone", scene.id, "KeyError('gone')")]


@pytest.mark.parametrize(
    ("module", "kind", "sendings"),
    [("celery.exceptions", "InvalidTaskError", 1), ("kombu.exceptions", "DecodeError", 0)],
)
def test_an_invalid_message_fails(scene, module, kind, sendings):
    rejections = received(signals.task_rejected)
    scene.endings.invalid(scene.message, {"exc_module": module, "exc_type": kind, "exc_message": []}, scene.id, True)
    assert (type(scene.result.result).__name__, len(rejections)) == (kind, sendings)


def test_task_received_is_sent_only_for_a_readable_message(scene):
    sendings = received(signals.task_received)
    broken = scene.delivery.message()
    broken.body = b"{broken"
    scene.endings.received(broken)
    scene.endings.received(scene.message)
    assert [(one["request"].id, one["request"].args) for one in sendings] == [(scene.id, [1])]


def test_the_errback_of_a_swift_task_gets_a_request_and_an_exception(app):
    calls = []
    define(app, "errback")(lambda request, error, traceback: calls.append((request.id, repr(error))))
    error = {"exc_module": "builtins", "exc_type": "ValueError", "exc_message": ["bad"]}
    assert Endings(worker_of(app), ACCEPT).errback("errback", [{"id": "a"}, error, None], {}).kind == channel.SUCCEEDED
    assert calls == [("a", "ValueError('bad')")]
