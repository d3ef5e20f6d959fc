# ruff: noqa: F811
"""`overlap`: a periodic task that is due while its last run has not ended."""
import json
from pathlib import Path

import pytest
from conftest import Command, Workers
from support.beat_fixtures import beats  # noqa: F401
from support.beats import Beats
from support.broker import Bare
from support.waiting import eventually

pytestmark = pytest.mark.chard


@pytest.mark.parametrize("overlap", ["allow", "skip", "queue", "replace"])
def test_runs_that_take_longer_than_their_interval(
        beats: Beats, worker: Workers, queue: str, tmp_path: Path, overlap: str) -> None:
    file = tmp_path / "runs"
    # Runs that must overlap never end by themselves. With one slot, the next begins only if it has stopped the last.
    seconds = 600 if overlap in ("allow", "replace") else 1.6
    process = worker(queue, concurrency=1 if overlap == "replace" else 8)
    beats.configure({"tick": {
        "task": "agents.visit", "args": [], "schedule": "500ms", "overlap": overlap,
        "kwargs": {"agent_id": "a", "number": 1, "path": str(file), "seconds": seconds}}})
    beats.start()

    def words() -> list[str]:
        return [line.split()[0] for line in file.read_text().splitlines()] if file.exists() else []

    eventually(lambda: words().count("begin") >= 4, 40, what="four runs")
    seen = words()
    process.kill()
    if overlap == "allow":
        assert ["begin", "begin"] == seen[:2]
    elif overlap == "replace":
        assert "end" not in seen, "each was stopped by the next"
    else:
        assert seen[:6] == ["begin", "end"] * 3, "one after the other"


def blockers(beats: Beats, chard: Command) -> dict[str, str | None]:
    rows = json.loads(chard("beat", "list", "--json", "--config", beats.config())[0])
    return {row["name"]: row["blocked_by"] and row["blocked_by"]["state"] for row in rows}


def test_a_queued_run_blocks_and_a_purged_or_expired_one_does_not(
        beats: Beats, chard: Command, bare: Bare, queue: str) -> None:
    beats.configure({"kept": {"schedule": "300ms", "overlap": "skip"},
                     "expiring": {"schedule": "300ms", "overlap": "skip", "expires": "500ms"}})
    process = beats.start()
    process.wait_for_log("Sending due task expiring", count=2, timeout=60)
    eventually(lambda: blockers(beats, chard)["kept"] == "queued", what="the search for the run")
    assert process.log().count("Sending due task kept") == 1
    words = ("--config", beats.config())
    assert f"is waiting in queue {queue}" in chard("beat", "list", *words)[0]
    assert "--force" in chard("beat", "trigger", "kept", *words, status=1)[1]
    chard("beat", "pause", "expiring", *words)
    forced = chard("beat", "trigger", "kept", "--force", *words)[0].strip()
    process.wait_for_log(f"previous run {forced}")
    bare.channel.queue_purge(queue)
    process.wait_for_log("Sending due task kept", count=2, timeout=60)


def test_a_run_on_a_celery_worker_blocks_until_it_is_gone(
        beats: Beats, worker: Workers, chard: Command, queue: str) -> None:
    celery = worker(queue, kind="python", options=["--remote-control"])
    beats.configure({"long": {"task": "examples.sleep", "args": [600], "schedule": "300ms", "overlap": "skip"},
                     "silent": {"task": "examples.ignore", "args": [], "schedule": "300ms", "overlap": "queue"}})
    process = beats.start()
    process.wait_for_log("is running on w1")
    process.wait_for_log("Sending due task silent", count=2, timeout=60)
    process.stop()
    celery.kill()


@pytest.mark.parametrize("rule", [{"unique": {"while": "period"}}, {"debounce": {"wait": "1s"}}], ids=str)
def test_a_backfill_runs_every_day_and_one_at_a_time(
        beats: Beats, worker: Workers, chard: Command, queue: str, tmp_path: Path, rule: dict[str, object]) -> None:
    file = tmp_path / "runs"
    worker(queue, top={"tasks": {"agents.visit": rule | {"ignore_result": True}}})
    beats.configure({"daily": {
        "task": "agents.visit", "args": [], "schedule": "1d", "overlap": "skip",
        "kwargs": {"agent_id": queue, "number": 1, "path": str(file), "seconds": 0.2}}})
    span = ("--from", "2020-01-01", "--to", "2020-01-04")
    ids = chard("beat", "backfill", "daily", *span, "--config", beats.config())[0]
    assert len(set(ids.split())) == 3
    eventually(lambda: [line.split()[0] for line in file.read_text().splitlines()] == ["begin", "end"] * 3,
               what="three runs, one after the other")
