"""The Overview of a fleet of Celery's own programs. Tests/Deployment/test_incidents.py plays the slower incidents."""

import pytest
from support.incidents import CELERY, SOURCE, Overview, start
from support.python_apps import PythonApp

pytestmark = pytest.mark.chard


def test_celerys_beat_an_ignored_pause_and_a_retry_storm(redis_proj: PythonApp) -> None:
    proj = redis_proj.write(SOURCE, beat_schedule={"watering": {"task": "water", "schedule": 1.0}})
    worker = proj.start("-c", "1", "-E", "--without-gossip", command=[*CELERY, "worker"])
    start(proj, "beat", *CELERY, "beat")
    overview = Overview(proj)
    overview.wait("not Chard's", selector="[data-key=d-beat]")
    overview.wait("No problems")
    assert "chard -A proj" not in overview.text("main", "/schedules")

    assert worker.name in overview.act("tasks-pause", "/flow", task="water")["message"]
    assert f"Celery workers ignore this pause: {worker.name}" in overview.text("main", "/flow")
    overview.wait(f"The pause of water does not stop {worker.name}")

    for _ in range(8):
        proj.send("seeds.order", ignore_result=True)
    overview.wait("Task seeds.order keeps retrying after ConnectionError", selector=".verdict")

    proj.send("add", 1, 1, queue="unserved", ignore_result=True)
    overview.wait("chard -A proj worker -Q unserved", selector=".verdict")
    # Celery's worker can hang in a warm shutdown while it retries tasks on Redis.
    worker.kill()


@pytest.mark.parametrize("kind", ["celery", "chard"])
def test_a_hang_from_before_the_monitor_started(redis_proj: PythonApp, kind: str) -> None:
    hang = '@app.task(name="hang")\ndef hang(password):\n    note("hangs")\n    sync(hangs=True)\n'
    proj = redis_proj.write(SOURCE + hang)
    worker = proj.start("-c", "1", command=[*CELERY, "worker"]) if kind == "celery" else proj.start("-c", "1")
    for _ in range(2):
        proj.s("hang", password="QuinceJelly41").apply_async(ignore_result=True)
    proj.noted("hangs")
    overview = Overview(proj, {"task-stuck": {"threshold": 1}})
    overview.wait(f"Task hang may be stuck on {worker.name}")
    running = overview.text("main", "/tasks?state=running")
    assert "1 task" in running and "***" in running and "QuinceJelly41" not in running
    worker.kill()
