"""When an async task gets SQLite from another one."""

import asyncio
import queue
import sqlite3
from concurrent.futures import ThreadPoolExecutor
from unittest.mock import Mock

import pytest
from chard_worker._common.job import current_job
from chard_worker._runtime import sqlite_lock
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


@pytest.mark.parametrize("has_queried", [False, True])
def test_a_stopped_tasks_call_outside_a_transaction_has_time_to_clean_up(contest, monkeypatch, has_queried):
    clock = Mock(return_value=100)
    monkeypatch.setattr(sqlite_lock, "time", Mock(monotonic=clock))
    if not has_queried:
        contest.holder.release()
    contest.job.is_stopped = True
    contest.holder.acquire(contest.connection)
    contest.connection.connection.execute("BEGIN")
    clock.return_value = 109
    contest.holder.acquire(contest.connection)
    clock.return_value = 110
    with pytest.raises(asyncio.CancelledError):
        contest.holder.acquire(contest.connection)


def test_a_call_that_began_after_the_stop_is_neither_cancelled_nor_rolled_back(contest, monkeypatch):
    monkeypatch.setattr(sqlite_lock, "STOP_SECONDS", 0)
    contest.job.is_stopped = True
    contest.holder.begin(is_cleanup=True)
    contest.connection.connection.execute("BEGIN")
    contest.holder.acquire(contest.connection)
    contest.thread.submit(contest.waiter.acquire, connect()).result(timeout=30)
    assert contest.connection.connection.in_transaction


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
