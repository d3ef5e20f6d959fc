# ruff: noqa: F811
"""Periodic tasks that are created, changed and deleted while a beat runs, and backfills."""
import json
import uuid
from collections.abc import Callable
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest
from celery import Celery
from celery.schedules import crontab, schedule
from conftest import Command
from redbeat import RedBeatSchedulerEntry
from redis import Redis
from support.beat_fixtures import beats  # noqa: F401
from support.beats import Beats
from support.waiting import eventually

pytestmark = pytest.mark.chard
DJANGO = Path(__file__).parents[1] / "data/django-celery-beat.json"

Say = Callable[..., str]


@pytest.fixture
def beat(beats: Beats, chard: Command) -> Say:
    """beat(WORD, …): the output of `chard beat WORD …` with the settings of the beats."""
    def run(*words: str, status: int = 0) -> str:
        out, error = chard("beat", *words, "--config", beats.config(), status=status)
        return out + error
    return run


def listed(beat: Say) -> dict[str, dict[str, object]]:
    return {row["name"]: row for row in json.loads(beat("list", "--json"))}


def test_a_task_is_made_changed_and_deleted(beats: Beats, beat: Say) -> None:
    beats.configure({"tick": {"schedule": "300ms"}}, max_interval="500ms")
    process = beats.start()
    process.wait_for_log("Sending due task tick")
    beat("set", "extra", f"{{task: examples.echo, args: [extra], schedule: 300ms, queue: {beats.queue}}}")
    process.wait_for_log("Sending due task extra", count=2)
    beat("set", "tick", "{task: examples.other, args: null}")
    process.wait_for_log("Sending due task tick (examples.other)")
    rows = listed(beat)
    assert rows["tick"]["live"] and rows["tick"]["schedule"] == "every 300ms" and rows["extra"]["live"]
    beat("set", "extra", "enabled: false")
    process.wait_for_log("The periodic tasks were changed", count=3)
    assert "uses its definition in queues.yaml" in beat("delete", "tick")
    assert beat("delete", "extra") == "Deleted the periodic task extra.\n" and set(listed(beat)) == {"tick"}
    process.wait_for_log("The periodic tasks were changed", count=4)
    process.wait_for_log("Sending due task tick (examples.echo)", count=3)
    assert "is defined in queues.yaml" in beat("delete", "tick", status=1)
    assert 'no periodic task "extra"' in beat("delete", "extra", status=1)
    beat("set", "extra", "{task: examples.other, schedule: 1h}")
    assert "has not run yet" in beat("runs", "extra"), "that was another one"
    beat("delete", "extra")
    for wrong, said in (("{task: t}", "needs a schedule"), ("[1]", "must be a map"), ("a: {", "not valid YAML"),
                        ("{task: t, schedule: 1h, quue: x}", "queue"),
                        ("{task: t, schedule: '0 4 * * *'}", "is a crontab")):
        assert said in beat("set", "new", wrong, status=1), wrong
    assert set(listed(beat)) == {"tick"}


def test_it_outlives_beats_and_a_redis_that_forgets(beats: Beats, beat: Say, redis: Redis) -> None:
    beats.configure({}, max_interval="500ms", lock_ttl="2s")
    beat("set", "kept", f"{{task: examples.echo, schedule: 300ms, queue: {beats.queue}}}")
    first = beats.start()
    first.wait_for_log("Sending due task kept")
    first.stop()
    second = beats.start()
    second.wait_for_log("Sending due task kept")
    redis.delete(*redis.keys(beats.prefix + "*"))
    count = second.log().count("Sending due task kept")
    second.wait_for_log("Sending due task kept", count=count + 3, timeout=20)
    assert set(listed(beat)) == {"kept"}, "the beat has written it down again"


def test_a_backfill_keeps_its_times_and_asks_for_results(beats: Beats, beat: Say) -> None:
    beats.configure({"iv": {"schedule": "1d", "ignore_result": True},
                     "tick": {"schedule": "300ms", "queue": beats.queue},
                     "berlin": {"schedule": {"crontab": "0 0 * * *"}, "timezone": "Europe/Berlin"}})
    span = ("--from", "2020-01-01", "--to", "2020-01-03")
    said = beat("backfill", "iv", *span)
    assert "has ignore_result" in said
    assert [one.headers["ignore_result"] for one in beats.messages()] == [False, False]
    beats.start().wait_for_log("Sending due task tick")
    assert beat("backfill", "iv", *span).split()[:2] == said.split()[:2]
    assert "use --from 2020-01-01T00:00:00+01:00 --to" in beat("backfill", "berlin", *span, "--dry-run")
    zoned = "--from", "2020-01-01T00:00Z", "--to", "2020-01-03T00:00Z"
    assert "are UTC" not in beat("backfill", "berlin", *zoned, "--dry-run")


def test_paused_and_disabled_time_is_not_caught_up_after_an_outage(beats: Beats, beat: Say, tmp_path: Path) -> None:
    beats.configure({})
    names = ["disabled", "resumed", "timed", "missed"]
    last = (datetime.now(UTC) - timedelta(hours=36)).replace(microsecond=0)
    rows = [{"model": "django_celery_beat.intervalschedule", "pk": 1, "fields": {"every": 1, "period": "days"}}]
    rows += [{"model": "django_celery_beat.periodictask", "pk": pk, "fields": {
        "name": name, "task": "examples.echo", "interval": 1, "queue": beats.queue, "enabled": True,
        "args": "[]", "kwargs": "{}", "last_run_at": last.isoformat()}} for pk, name in enumerate(names)]
    (tmp_path / "dump.json").write_text(json.dumps(rows))
    beat("import", "django", str(tmp_path / "dump.json"))
    assert datetime.fromisoformat(str(listed(beat)["missed"]["last_run"])) == last
    for words in (("pause", "timed", "--for", "100ms"), ("set", "disabled", "enabled: false"),
                  ("set", "disabled", "enabled: true"), ("pause", "resumed"), ("resume", "resumed")):
        beat(*words)
    process = beats.start()
    process.wait_for_log("Sending due task missed")
    for name in names[:3]:
        process.wait_for_log(f"{name} is skipped because it")
    assert [name for name in names if "has not run yet" not in beat("runs", name)] == ["missed"]


def test_the_past_is_filled_once(beats: Beats, beat: Say, app: Celery) -> None:
    beats.configure({"daily": {"schedule": {"crontab": "0 4 * * *"}, "task": "examples.echo"}}, timezone="UTC")
    day = (datetime.now(UTC) - timedelta(days=3)).replace(hour=0, minute=0, second=0, microsecond=0)
    span = ("--from", day.isoformat(), "--to", (day + timedelta(days=3)).isoformat())
    times = beat("backfill", "daily", *span, "--dry-run").split()
    assert [datetime.fromisoformat(one) for one in times] == [day + timedelta(days=n, hours=4) for n in range(3)]
    assert "more than 2 times" in beat("backfill", "daily", *span, "--limit", "2", status=1)
    *ids, confirmation = beat("backfill", "daily", *span).splitlines()
    assert confirmation == "Sent 3 runs of daily."
    for flags in ((), ("--dry-run",)):
        assert beat("backfill", "daily", *span, *flags).count("is not sent again") == 3, "they are still queued"
    messages = beats.messages()
    assert [one.headers["id"] for one in messages] == ids
    assert [one.headers["scheduled_at"] for one in messages] == times
    app.backend.store_result(ids[0], "done", "SUCCESS")
    app.backend.mark_as_failure(ids[1], ValueError("no"))
    said = beat("backfill", "daily", *span)
    again = said.split()[:3]
    assert again[::2] == ids[::2] and again[1] != ids[1], "the failed day has a new ID"
    assert f"{times[0]} is not sent again" in said and f"{times[2]} is repeated" in said
    assert [one.headers["id"] for one in beats.messages()] == again[1:]
    runs = json.loads(beat("runs", "daily", "--json"))
    assert [(run["id"], run["state"]) for run in runs] == [
        (ids[2], "not known"), (again[1], "not known"), (ids[1], "FAILURE"), (ids[0], "SUCCESS")]
    assert "is in the future" in beat("backfill", "daily", "--from", "2100-01-01", "--to", "2100-01-05", status=1)
    said = beat("backfill", "daily", "--from", day.isoformat(), "--to", "2100-01-01", "--dry-run")
    assert said.count("T04:00:00+00:00\n") in (2, 3) and "--to is in the future" in said


def test_the_last_twenty_runs_are_told(beats: Beats, beat: Say) -> None:
    beats.configure({"tick": {"schedule": "100ms"}})
    assert "has not run yet" in beat("runs", "tick")
    process = beats.start()
    process.wait_for_log("Sending due task tick", count=25, timeout=30)
    process.stop()
    runs = json.loads(beat("runs", "tick", "--json"))
    sent = [one.headers["id"] for one in beats.messages()]
    assert [run["id"] for run in runs] == sent[:-21:-1]


def test_redbeats_schedules_are_taken_over(beats: Beats, beat: Say, backend_url: str, redis: Redis) -> None:
    beats.configure({})
    prefix = f"rb{uuid.uuid4().hex[:6]}:"
    other = Celery(broker="memory://", set_as_current=False)
    other.conf.update(redbeat_redis_url=backend_url, redbeat_key_prefix=prefix, timezone="America/New_York")
    try:
        nights = crontab(hour="4", minute="*/15", day_of_week="mon,fri")
        RedBeatSchedulerEntry("nightly", "reports.nightly", nights, args=[1, "x"], kwargs={"deep": {"a": [1]}},
                              options={"queue": "slow", "routing_key": "r"}, app=other).save().reschedule()
        RedBeatSchedulerEntry("often", "mail.fetch", schedule(run_every=90), enabled=False, app=other).save()
        said = beat("import", "redbeat", "--prefix", prefix)
    finally:
        redis.delete(*redis.keys(prefix + "*"))
    assert "routing_key is not supported" in said
    rows = listed(beat)
    assert rows["nightly"]["schedule"] == "crontab */15 4 * * mon,fri" and rows["nightly"]["args"] == [1, "x"]
    assert rows["nightly"]["timezone"] == "America/New_York"
    assert rows["nightly"]["kwargs"] == {"deep": {"a": [1]}}
    assert rows["often"]["schedule"] == "every 90s" and not rows["often"]["enabled"]
    assert "no RedBeat schedule" in beat("import", "redbeat", "--prefix", "none:", status=64)


def test_djangos_schedules_are_taken_over(beats: Beats, beat: Say, tmp_path: Path) -> None:
    beats.configure({})
    said = beat("import", "django", str(DJANGO), status=1)
    assert "once: cannot be imported: it is a one-off task" in said
    rows = listed(beat)
    assert set(rows) == {"weekly", "poll", "lamps", "celery.backend_cleanup"}
    assert rows["weekly"]["schedule"] == "crontab 30 4 * * 1" and rows["weekly"]["timezone"] == "Europe/Berlin"
    assert rows["weekly"]["args"] == [7] and rows["weekly"]["kwargs"] == {"format": "pdf"}
    assert rows["poll"]["schedule"] == "every 10m" and not rows["poll"]["enabled"]
    assert rows["lamps"]["schedule"] == "sunset at 52.5 13.4"
    beat("set", "weekly", "queue: other")
    assert "weekly: the existing entry is kept; it differs in queue" in beat("import", "django", str(DJANGO), status=1)
    assert "weekly: it replaces" in beat("import", "django", str(DJANGO), "--overwrite", status=1)
    (tmp_path / "other.json").write_text("{}")
    assert "dumpdata" in beat("import", "django", str(tmp_path / "other.json"), status=1)


def test_a_running_beat_continues_from_the_imported_last_run(beats: Beats, beat: Say, tmp_path: Path) -> None:
    beats.configure({"filed": {"schedule": "30d"}}, max_interval="200ms")
    process = beats.start()
    eventually(lambda: beats.last("filed"), what="the leader")
    now = datetime.now(UTC).replace(microsecond=0)
    rows = [{"model": "django_celery_beat.intervalschedule", "pk": 1, "fields": {"every": 30, "period": "days"}}]
    for name, days in (("tomorrow", 29), ("overdue", 31), ("filed", 31)):
        rows.append({"model": "django_celery_beat.periodictask", "fields": {
            "name": name, "task": "examples.echo", "interval": 1, "queue": beats.queue,
            "last_run_at": (now - timedelta(days=days)).isoformat()}})
    (tmp_path / "beat.json").write_text(json.dumps(rows), "utf-16")
    said = beat("import", "django", str(tmp_path / "beat.json"))
    assert "overdue: it has been due since" in said and "filed: the existing entry in queues.yaml is kept" in said
    process.wait_for_log("Sending due task overdue")
    process.wait_for_log("Sending due task filed")
    assert datetime.fromisoformat(str(listed(beat)["tomorrow"]["next_run"])) == now + timedelta(days=1)


def test_an_import_names_an_overdue_run_that_is_skipped(beats: Beats, beat: Say, tmp_path: Path) -> None:
    beats.configure({"off": {"schedule": "1d", "enabled": False}})
    (tmp_path / "beat.json").write_text(json.dumps([
        {"model": "django_celery_beat.intervalschedule", "pk": 1, "fields": {"every": 1, "period": "days"}},
        {"model": "django_celery_beat.periodictask", "fields": {
            "name": "off", "task": "examples.echo", "interval": 1, "last_run_at": "2026-01-01T00:00:00Z"}}]))
    said = beat("import", "django", str(tmp_path / "beat.json"), "--overwrite")
    assert "it was disabled, so that run is skipped" in said
