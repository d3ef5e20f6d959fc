"""When an async task gets SQLite from another one."""

import asyncio
import queue
import sqlite3
import threading
from concurrent.futures import ThreadPoolExecutor
from unittest.mock import Mock

import pytest
from chard_worker._common.job import current_job
from chard_worker._runtime import sqlite_lock
from chard_worker._runtime.orm_threads import TaskThread
from chard_worker._runtime.sqlite_lock import SQLiteUser


class Cursor:
    pass


def connect():
    return Mock(connection=sqlite3.connect(":memory:", check_same_thread=False), Database=sqlite3)


@pytest.fixture
def contest(monkeypatch):
    """A task that holds the lock, and `wait`, which lets another one wait until that is logged."""
    warnings = queue.SimpleQueue()
    monkeypatch.setattr(sqlite_lock, "_STUCK_SECONDS", 0)
    monkeypatch.setattr(sqlite_lock, "_ENDED_SECONDS", 0)
    monkeypatch.setattr(sqlite_lock.logger, "warning", lambda text, *values: warnings.put(text % values))
    job = Mock(is_stopped=False, has_ended=False)
    holder, waiter, connection = SQLiteUser(), SQLiteUser(), connect()
    job.task.name = "report"
    token = current_job.set(job)
    holder.acquire(connection)
    with ThreadPoolExecutor(1) as thread:

        def wait():
            turn = thread.submit(waiter.acquire, connect())
            assert "task report has had" in warnings.get(timeout=30) and not turn.done()
            return turn

        yield Mock(job=job, connection=connection, holder=holder, waiter=waiter, wait=wait, thread=thread)
        holder.release()
    waiter.release()
    current_job.reset(token)


@pytest.mark.parametrize("end", ["release", "commit", "close", "stop", "end"])
def test_a_transaction_keeps_others_waiting(contest, end):
    contest.connection.connection.execute("BEGIN")
    turn = contest.wait()
    if end == "release":
        contest.holder.release()
    elif end == "stop":
        contest.job.is_stopped = True
    elif end == "end":
        contest.job.has_ended = True
    else:
        getattr(contest.connection.connection, end)()
    turn.result(timeout=30)


@pytest.mark.parametrize("has_cursor", [False, True])
def test_a_stopped_tasks_transaction_is_rolled_back_unless_it_may_be_in_a_statement(contest, has_cursor):
    contest.connection.connection.execute("BEGIN")
    cursor = Cursor() if has_cursor else None
    contest.holder.acquire(contest.connection, cursor)
    turn = contest.wait()
    contest.job.is_stopped = True
    turn.result(timeout=30)
    assert contest.connection.connection.in_transaction == has_cursor


def test_a_stopped_tasks_transaction_is_cancelled_once_and_may_then_clean_up(contest):
    contest.connection.connection.execute("BEGIN")
    contest.job.is_stopped = True
    with pytest.raises(asyncio.CancelledError):
        contest.holder.acquire(contest.connection)
    contest.holder.acquire(contest.connection)


@pytest.fixture
def clock(monkeypatch):
    monkeypatch.setattr(sqlite_lock, "time", Mock(monotonic=(now := Mock(return_value=100))))
    return now


@pytest.mark.parametrize(("call", "seconds"), [("running", 5), ("without a query", 5), ("cleanup", 20)])
def test_a_stopped_tasks_call_outside_a_transaction_has_time_to_clean_up(clock, contest, call, seconds):
    if call != "running":
        contest.holder.release()
        contest.holder.begin(is_cleanup=call == "cleanup")
    contest.job.is_stopped = True
    contest.holder.acquire(contest.connection)
    contest.connection.connection.execute("BEGIN")
    clock.return_value += seconds - 1
    contest.holder.acquire(contest.connection)
    clock.return_value += 1
    with pytest.raises(asyncio.CancelledError):
        contest.holder.acquire(contest.connection)


@pytest.mark.parametrize(("is_cleanup", "seconds"), [(False, 5), (True, 20)])
def test_a_transaction_after_the_stop_keeps_the_lock_and_is_then_rolled_back(clock, contest, is_cleanup, seconds):
    contest.job.is_stopped = True
    contest.holder.begin(is_cleanup)
    contest.holder.acquire(contest.connection)
    contest.connection.connection.execute("BEGIN")
    clock.return_value += seconds - 1
    assert contest.holder.keeps_lock() and contest.connection.connection.in_transaction
    clock.return_value += 1
    assert not contest.holder.keeps_lock() and not contest.connection.connection.in_transaction


@pytest.mark.parametrize("is_abandoned", [False, True])
def test_a_call_that_is_stopped_while_it_waits_is_cancelled_unless_it_is_shielded(contest, is_abandoned):
    contest.connection.connection.execute("BEGIN")
    contest.thread.submit(current_job.set, job := Mock(is_stopped=False))
    contest.waiter.begin(False, abandoned := threading.Event())
    turn = contest.wait()
    job.is_stopped = True
    if is_abandoned:
        abandoned.set()
    contest.holder.release()
    assert isinstance(turn.exception(timeout=30), asyncio.CancelledError) == is_abandoned


def test_a_call_learns_of_its_tasks_stop_and_of_its_cancellation(contest, monkeypatch):
    calls, gate = queue.SimpleQueue(), threading.Event()
    monkeypatch.setattr(SQLiteUser, "begin", lambda _, *state: calls.put(state))
    thread = TaskThread(Mock(end_idling=lambda permit: False))
    running = thread.submit(gate.wait, 30)
    is_cleanup, abandoned = calls.get(timeout=30)
    assert not is_cleanup and not abandoned.is_set()
    contest.job.is_stopped = True
    assert not running.cancel() and abandoned.is_set()
    gate.set()
    thread.submit(int).result(timeout=30)
    is_cleanup, abandoned = calls.get(timeout=30)
    assert is_cleanup and not abandoned.is_set()


def test_an_open_cursor_keeps_others_waiting(contest):
    contest.holder.acquire(contest.connection, cursor := Cursor())
    turn = contest.wait()
    del cursor
    turn.result(timeout=30)


def test_a_call_that_has_lost_the_lock_does_not_wait_for_ever(contest):
    contest.thread.submit(contest.waiter.acquire, other := connect()).result(timeout=30)
    other.connection.execute("BEGIN")
    contest.thread.submit(contest.holder.acquire, contest.connection).result(timeout=30)
    assert SQLiteUser.holder is contest.waiter
