"""Each request to the main process gets one reply, which says whether to try again."""

import signal

import pytest
from celery import signals
from celery.exceptions import WorkerShutdown
from chard_worker._main import hung_decoding
from chard_worker._main.helper import Helper
from chard_worker._protocol import channel
from chard_worker.encryption.keys import MissingKey
from kombu import serialization
from kombu.exceptions import EncodeError
from support.frames import END
from support.tasks import define, deliver, drain, worker_of


@pytest.fixture
def revoke(app, peer):
    delivery = deliver(define(app)(lambda: None).s())
    own = peer.open_channel()

    def request():
        peer.send(channel.REQUEST, 7, value=["revoked", {"reason": "expired"}, delivery.fields], body=delivery.body)
        assert Helper(worker_of(app)).serve_one(own)
        report = peer.report()
        assert report[:2] == (END, 7)
        return report.value

    return request


def raise_(error):
    raise error


def test_a_request_is_answered_with_its_outcome(revoke):
    assert revoke()[:3] == (channel.REVOKED, channel.ACKNOWLEDGE, "expired")


@pytest.mark.parametrize(
    ("error", "expected"),
    [
        (ConnectionError(), (channel.UNSTORED, channel.REQUEUE)),
        (RuntimeError(), (channel.UNSTORED, channel.ACKNOWLEDGE)),
        (EncodeError(), (channel.FAILED, channel.ACKNOWLEDGE)),
    ],
)
def test_an_error_of_the_backend_says_whether_it_may_pass(app, revoke, error, expected):
    type(app.backend).set = lambda *_, **__: raise_(error)
    assert revoke()[:2] == expected


def test_a_connection_error_in_the_apps_own_code_is_not_an_outage(app, peer):
    define(app, "errback")(lambda: raise_(ConnectionError()))
    peer.send(channel.REQUEST, value=["errback", {"task": "errback", "args": [], "kwargs": {}}, None])
    Helper(worker_of(app)).serve_one(peer.open_channel())
    assert peer.report().value[:3] == (channel.FAILED, channel.ACKNOWLEDGE, "ConnectionError()")


def test_a_receiver_that_stops_the_worker_does_not_leave_the_request_unanswered(revoke, peer):
    signals.task_revoked.connect(lambda **_: raise_(WorkerShutdown(3)), weak=False)
    with pytest.raises(WorkerShutdown):
        revoke()
    assert peer.report().value.kind == channel.EXITED


def test_an_unreadable_stored_state_is_a_permanent_error_unless_a_key_is_missing(app, peer):
    define(app)(lambda: None)
    own = peer.open_channel()

    def read(stored):
        app.backend.set(app.backend.get_key_for_task("a"), stored)
        peer.send(channel.REQUEST, value=["final_state", {"task": "job", "task_id": "a"}, None])
        Helper(worker_of(app)).serve_one(own)
        return peer.report().value.kind

    assert read("[" * 5000) == read('{"status": "FAILURE", "result": {"no": "type"}}') == channel.FAILED
    serialization.registry._decoders["application/json"] = lambda _: raise_(MissingKey())
    assert read("{}") == channel.UNSTORED


class Hang:
    def __reduce__(self):
        return signal.raise_signal, (signal.SIGUSR2,)


def test_a_request_that_hangs_in_decoding_can_be_interrupted(app, peer):
    app.conf.accept_content = ["pickle"]
    signal.signal(signal.SIGUSR2, lambda *_: hung_decoding.interrupt())
    # Nothing is being decoded yet.
    signal.raise_signal(signal.SIGUSR2)
    delivery = deliver(define(app)(lambda value: None).s(Hang()), serializer="pickle")
    peer.send(channel.REQUEST, value=["arguments", {}, delivery.fields], body=delivery.body)
    Helper(worker_of(app)).serve_one(peer.open_channel())
    assert peer.report().value.kind == channel.UNDECODABLE


def test_serving_ends_when_the_socket_is_closed(app, peer):
    helper = Helper(worker_of(app))
    own = peer.open_channel()
    peer.send(channel.REQUEST, value=["ping", {}, None])
    assert helper.serve_one(own) and peer.report().value.kind == channel.SUCCEEDED
    peer.socket.close()
    assert not helper.serve_one(own)


def test_the_errback_of_a_task_that_the_worker_has_ended_has_its_tenant(app, peer):
    errback = define(app, "errback")(lambda task_id: None)
    delivery = deliver(define(app)(lambda: None).s(), link_error=errback.s(), headers={"tenant_id": 7})
    request = ["hard_limit", {"limit": 1, "late": False}, delivery.fields]
    peer.send(channel.REQUEST, value=request, body=delivery.body)
    Helper(worker_of(app)).serve_one(peer.open_channel())
    assert [one.headers["tenant_id"] for one in drain(app)] == [7]
