"""With django-celery-beat or RedBeat, Chard judges no schedule, and rejects what cannot take effect."""

import json
import subprocess

import pytest
from redis import Redis
from support.incidents import CELERY, SOURCE, Overview, start
from support.python_apps import PythonApp
from support.services import ROOT
from support.waiting import eventually

pytestmark = pytest.mark.chard

DJANGO_PYTHON = ROOT / ".run" / "apps-venv" / "bin" / "python"
DATABASE_SCHEDULER = "django_celery_beat.schedulers:DatabaseScheduler"
REDBEAT = "redbeat.RedBeatScheduler"
SCHEDULE = {"watering": {"task": "water", "schedule": 1.0}}
BEAT_ROW = "[data-key=d-beat]"
DJANGO = """
import django
from django.conf import settings

settings.configure(
    INSTALLED_APPS=["django_celery_beat"],
    MIGRATION_MODULES={"django_celery_beat": None},
    DATABASES={"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": FOLDER + "/site.db"}},
    TIME_ZONE="UTC",
)
django.setup()

if __name__ == "__main__":
    from django.core.management import call_command
    from django_celery_beat.models import IntervalSchedule, PeriodicTask

    call_command("migrate", run_syncdb=True)
    second = IntervalSchedule.objects.create(every=1, period="seconds")
    PeriodicTask.objects.create(name="watering", task="water", interval=second, enabled=False)
    PeriodicTask.objects.create(name="from-admin", task="add", args="[1, 2]", interval=second)
"""


def rejection(proj: PythonApp, *words: str) -> str:
    done = proj.run("beat", *words)
    assert (done.returncode, done.stdout) == (1, ""), done.stderr
    return done.stderr


def alerts(monitor: Overview) -> set[str]:
    return {alert["rule"] for alert in monitor.json("/api/v1/alerts")["alerts"]} & {"schedule", "dependency"}


def assert_only_listed(monitor: Overview, status: int = 400) -> None:
    page = monitor.text("main", "/schedules")
    assert "are not listed" in page and "overdue" not in page and "chard -A proj beat" not in page
    assert monitor.text("main form[action$=schedule-pause], #new-schedule", "/schedules") == ""
    assert monitor.text("#set", "/schedules/watering") == ""
    answer = monitor.act("schedule-pause", "/flow", status=status, entry="watering")
    assert "scheduler's own tools" in json.dumps(answer)


@pytest.mark.skipif(not DJANGO_PYTHON.exists(), reason="needs scripts/install tests")
def test_a_scheduler_that_only_celerys_command_line_names(redis_proj: PythonApp) -> None:
    proj = redis_proj.write(SOURCE + DJANGO, beat_schedule=SCHEDULE)
    proj.environment["CHARD_PYTHON"] = str(DJANGO_PYTHON)
    subprocess.run([DJANGO_PYTHON, "proj.py"], cwd=proj.folder, env=proj.environment, check=True, timeout=60)
    beat = start(proj, "beat", str(DJANGO_PYTHON), *CELERY[1:], "beat", "-l", "INFO", "-S", DATABASE_SCHEDULER)
    monitor = Overview(proj)
    beat.wait_for_log("Sending due task from-admin", 60)

    assert monitor.text("tr[data-key=watering] .state", "/schedules") == "unknown"
    monitor.wait("not seen", selector=BEAT_ROW)
    # Chard's beat may be about to start for the first time, so the change is stored.
    assert_only_listed(monitor, status=200)
    paused = proj.run("beat", "pause", "watering")
    assert paused.returncode == 0 and "Celery's beat ignores" in paused.stderr and "Paused" not in paused.stderr
    assert "are not listed" in rejection(proj, "trigger", "from-admin")
    listed = proj.run("beat", "list", "--json")
    assert [(row["name"], row["beat"], row["next_run"]) for row in json.loads(listed.stdout)] == [
        ("watering", "unknown", None)
    ]
    assert "are not listed" in listed.stderr


def test_a_scheduler_in_the_apps_settings(redis_proj: PythonApp) -> None:
    proj = redis_proj.write(SOURCE, beat_schedule=SCHEDULE, beat_scheduler=REDBEAT)
    for words in (
        ["pause", "watering"],
        ["resume", "watering"],
        ["set", "new", "{task: water, schedule: 1h}"],
        ["delete", "watering"],
        ["trigger", "watering"],
        ["backfill", "watering", "--from", "2026-01-01"],
    ):
        said = rejection(proj, *words)
        assert f"beat_scheduler is {REDBEAT}" in said and "scheduler's own tools" in said
    with Redis.from_url(proj.backend) as redis:
        assert redis.keys("chard:beat:*") == [] and not redis.exists("celery")


def test_a_scheduler_that_only_a_workers_command_line_names(redis_proj: PythonApp) -> None:
    proj = redis_proj.write(SOURCE, beat_schedule=SCHEDULE)
    proj.start("-c", "1", "-B", "--scheduler", REDBEAT)
    proj.noted("water")
    eventually(lambda: f"the scheduler is {REDBEAT}" in rejection(proj, "pause", "watering"), what="the reason")


def test_redbeat_replaces_chards_beat_and_back(redis_proj: PythonApp) -> None:
    proj = redis_proj.write(SOURCE, beat_schedule=SCHEDULE)
    proj.environment["FLOWER_UNAUTHENTICATED_API"] = "true"
    chard = [proj.chard, "-A", "proj"]
    own = start(proj, "own", *chard, "beat", "-l", "INFO")
    rules = {"schedule": {"threshold": 1}, "dependency": {"for": 0}}
    monitor = Overview(proj, rules, interval="200ms", resolve_after="1s")
    own.wait_for_log("Sending due task watering", 60)
    own.stop()
    monitor.wait("stopped", selector=BEAT_ROW)
    eventually(lambda: "dependency" in alerts(monitor), what="an alert for the stopped beat")

    other = start(proj, "other", *chard, "beat", "-l", "INFO", "-S", REDBEAT)
    other.wait_for_log("Sending due task watering", 60)
    monitor.wait("Celery's", selector=BEAT_ROW)
    eventually(lambda: not alerts(monitor), 60, what="the end of the alerts")
    assert_only_listed(monitor)
    assert f"the scheduler is {REDBEAT}" in rejection(proj, "pause", "watering")
    assert "runs Celery's beat" in monitor.text("main", "/schedules")
    assert monitor.text("tbody tr", "/schedules/watering")
    other.stop()
    monitor.wait("stopped", selector=BEAT_ROW)
    eventually(lambda: "dependency" in alerts(monitor), what="an alert for Celery's stopped beat")
    assert "Celery's beat has stopped" in monitor.text("main", "/schedules")

    own = start(proj, "own-again", *chard, "beat", "-l", "INFO")
    own.wait_for_log("Sending due task watering", 60)
    own.stop()
    paused = proj.run("beat", "pause", "watering")
    assert paused.returncode == 0 and "it is not running" in paused.stderr
    assert "Chard's beat has stopped" in monitor.text("main", "/schedules")
