"""The last runs of Celery's standard scheduler pass from one beat to the next."""

import os
from datetime import timedelta
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest
from celery import Celery
from celery.beat import PersistentScheduler, Scheduler
from chard_worker._main import celery_beat, last_runs

MINUTE = 60_000_000


def hourly(age_minutes: int, runs: int) -> tuple[Any, int]:
    """Returns a scheduler whose entry has that last run, and the current time."""
    app = Celery(set_as_current=False)
    app.conf.update(timezone="Asia/Tokyo", result_expires=None)
    now = app.now()
    entry = {"task": "bill", "schedule": 3600, "last_run_at": now - timedelta(minutes=age_minutes)}
    app.conf.beat_schedule = {"bill": entry | {"total_run_count": runs}}
    return Scheduler(app), last_runs.microseconds(now)


@pytest.mark.parametrize(
    ("own_age", "runs", "shared_age", "expected_age"),
    [(90, 5, 10, 10), (10, 5, 90, 10), (0, 0, 90, 90), (90, 5, None, 90)],
    ids=["a stale file", "a newer file", "a new file", "nothing shared"],
)
def test_an_entry_counts_from_its_last_run(own_age: int, runs: int, shared_age: int | None, expected_age: int) -> None:
    scheduler, now = hourly(own_age, runs)
    shared = {"removed": now} | ({} if shared_age is None else {"bill": now - shared_age * MINUTE})
    assert last_runs.restore(scheduler, shared, is_stale=False) == {"bill": now - expected_age * MINUTE}

    entry = scheduler.schedule["bill"]
    assert entry.is_due().is_due == (expected_age > 60)
    assert entry.last_run_at.utcoffset() == timedelta(hours=9)


def test_a_file_that_may_be_stale_sends_nothing_again() -> None:
    scheduler, _ = hourly(90, 5)
    last_runs.restore(scheduler, {}, is_stale=True)
    assert not scheduler.schedule["bill"].is_due().is_due


def test_a_scheduler_with_its_own_storage_is_left_alone() -> None:
    class Subclass(PersistentScheduler): ...

    class Database(Scheduler):
        schedule = property(lambda _: {})

    app = Celery(set_as_current=False)
    assert [last_runs.are_local(kind(app, lazy=True)) for kind in (Subclass, Database)] == [True, False]


@pytest.mark.parametrize(("name", "moves"), [(celery_beat.DEFAULT_FILE, True), ("runs", False)])
def test_only_the_default_file_leaves_a_read_only_folder(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, name: str, moves: bool
) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr("tempfile.tempdir", str(tmp_path))
    monkeypatch.setattr(os, "access", lambda *_: False)
    service = SimpleNamespace(schedule_filename=name)
    celery_beat._avoid_read_only_folder(service)
    assert os.path.isabs(service.schedule_filename) == moves
