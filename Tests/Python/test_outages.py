"""A task keeps its outcome while the result backend is unavailable."""

import errno
import socket
import sqlite3

import pytest
from chard_worker._patches import outages
from chard_worker._protocol import channel
from redis import exceptions
from support.tasks import Child, define, deliver, drain, recording_handlers


@pytest.fixture(autouse=True)
def virtual_time(clock):
    outages.time = clock


def fail_until(app, clock, seconds, error, methods=("set",)):
    def failing(original):
        def method(*args, **kwargs):
            if clock.now < seconds:
                raise error
            return original(*args, **kwargs)

        return method

    for name in methods:
        setattr(type(app.backend), name, failing(getattr(type(app.backend), name)))


def caused_by(cause):
    error = RuntimeError()
    error.__cause__ = cause
    return error


def test_which_errors_are_outages():
    passing = [exceptions.ConnectionError(), exceptions.TimeoutError(), exceptions.ReadOnlyError(), socket.gaierror()]
    passing += [exceptions.AuthenticationError(), exceptions.BusyLoadingError(), exceptions.ResponseError("MISCONF x")]
    passing += [ConnectionResetError(), OSError(errno.ENOSPC, ""), caused_by(TimeoutError())]
    during_outage = ValueError()
    during_outage.__context__ = ConnectionError()
    final = [None, ValueError(), exceptions.ResponseError("WRONGTYPE"), OSError(errno.EINVAL, ""), during_outage]
    assert [one for one in passing + final if outages.is_unavailable(one)] == passing


def test_a_success_waits_for_the_backend_and_stays_a_success(app, clock):
    base, handlers = recording_handlers()
    runs = []
    errback = define(app, "errback")(lambda task_id: None)
    delivery = deliver(define(app, base=base)(lambda: runs.append(1) or 42).s(), link_error=errback.s())
    fail_until(app, clock, 600, ConnectionError("refused"))
    child = Child(app)
    assert child.run(delivery).kind == channel.SUCCEEDED
    assert (app.AsyncResult(delivery.id).result, runs, drain(app)) == (42, [1], [])
    assert handlers == [("after_return", delivery.id)]
    assert child.pool.calls[0] == {"name": "backend_unavailable", "text": "ConnectionError('refused')"}
    assert child.pool.calls[-1] == {"name": "backend_available"}
    assert 600 <= clock.now <= 602 and min(clock.sleeps) >= 0.1


def test_a_failure_keeps_its_own_error(app, clock):
    delivery = deliver(define(app)(lambda: {}["key"]).s())
    fail_until(app, clock, 5, ConnectionError())
    assert Child(app).run(delivery).text == repr(app.AsyncResult(delivery.id).result) == "KeyError('key')"


def test_a_late_retry_state_does_not_replace_the_end_of_the_next_attempt(app, clock):
    delivery = deliver(define(app, bind=True)(lambda self: self.retry(countdown=0)).s())
    fail_until(app, clock, 0.1, ConnectionError())
    clock.on_sleep = lambda: app.backend.mark_as_failure(delivery.id, KeyError())
    assert Child(app).run(delivery).kind == channel.RETRIED
    assert app.AsyncResult(delivery.id).state == "FAILURE"


def test_a_tasks_own_state_and_code_outside_a_task_get_the_error(app, clock):
    @app.task(bind=True)
    def job(self):
        with pytest.raises(ConnectionError):
            self.update_state(state="PROGRESS")
        assert clock.now == 0

    child = Child(app)
    delivery = deliver(job.s())
    fail_until(app, clock, 1, ConnectionError())
    with pytest.raises(ConnectionError):
        app.backend.mark_as_done("other", 1)
    assert child.run(delivery).kind == channel.SUCCEEDED


def test_a_database_that_cannot_be_read_either_is_waited_for_without_limit(app, clock):
    delivery = deliver(define(app)(lambda: 1).s())
    fail_until(app, clock, 300, sqlite3.OperationalError(), ("set", "get"))
    assert Child(app).run(delivery).kind == channel.SUCCEEDED


def test_a_statement_that_never_works_does_not_hold_the_child_for_ever(app, clock):
    delivery = deliver(define(app)(lambda: 1).s())
    fail_until(app, clock, 1000, sqlite3.OperationalError("no such column"))
    assert Child(app).run(delivery).kind == channel.UNSTORED
    # A minute for the success, and a minute for the failure that replaces it.
    assert 120 <= clock.now <= 130
