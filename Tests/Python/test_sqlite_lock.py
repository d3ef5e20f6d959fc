"""When an async task gets SQLite from another one."""

import queue
import sqlite3
from concurrent.futures import CancelledError, ThreadPoolExecutor
from unittest.mock import Mock

import pytest
from chard_worker._common.job import current_job
from chard_worker._runtime import sqlite_lock
from chard_worker._runtime.sqlite_lock import SQLiteUser


@pytest.fixture
def contest(monkeypatch):
    """A task that holds the lock, and `wait`, which lets another one wait until that is logged."""
    warnings = queue.SimpleQueue()
    monkeypatch.setattr(sqlite_lock, "_IDLE_SECONDS", -1)
    monkeypatch.setattr(sqlite_lock, "_STUCK_SECONDS", 0)
    monkeypatch.setattr(sqlite_lock.logger, "warning", lambda text, *values: warnings.put(text % values))
    job, holder, waiter = Mock(interruption=0, has_ended=False), SQLiteUser(), SQLiteUser()
    job.task.name = "report"
    connection = Mock(connection=sqlite3.connect(":memory:", check_same_thread=False), Database=sqlite3)
    token = current_job.set(job)
    holder.acquire(connection)
    with ThreadPoolExecutor(1) as thread:

        def wait():
            turn = thread.submit(waiter.acquire, Mock(connection=None))
            assert "task report is using" in warnings.get(timeout=30) and not turn.done()
            return turn

        yield job, connection, holder, waiter, wait
        waiter.stop_waiting()
    holder.release()
    waiter.release()
    current_job.reset(token)
    connection.connection.close()


@pytest.mark.parametrize("end", ["release", "commit", "close", "interruption", "has_ended"])
def test_a_transaction_keeps_others_waiting_while_its_task_runs(contest, end):
    job, connection, holder, _, wait = contest
    connection.connection.execute("BEGIN")
    turn = wait()
    if end == "release":
        holder.release()
    elif end in ("commit", "close"):
        getattr(connection.connection, end)()
    else:
        setattr(job, end, True)
    turn.result(timeout=30)


def test_a_long_statement_keeps_others_waiting(contest):
    _, connection, holder, _, wait = contest
    with holder.statement(connection):
        turn = wait()
    turn.result(timeout=30)


def test_a_cancelled_task_does_not_get_its_turn(contest):
    _, connection, _, waiter, wait = contest
    connection.connection.execute("BEGIN")
    turn = wait()
    waiter.stop_waiting()
    assert isinstance(turn.exception(timeout=30), CancelledError)
