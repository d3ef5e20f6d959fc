"""A task's page and its Retry button, with a Python app on Chard's worker and on Celery's."""
import html
import re
import sys

import pytest
from conftest import CHARD, clean_environment, logged
from support.http_server import Endpoint
from support.monitor import Monitor
from support.waiting import eventually

pytestmark = pytest.mark.chard
APP = """
@app.task(name="count", bind=True)
def count(self, by):
    if by == "state":
        self.update_state(state="PROGRESS", meta={"current": 3, "total": 12, "description": "Counting shelves"})
    else:
        self.send_event("task-progress", done=1, total=2)
        self.send_event("task-success")
    gate()
    return [f"row {n}" for n in range(500)] + [{"token": "tok-in-result"}]

@app.task(name="log_in")
def log_in(user, password):
    raise ValueError(f"{user} cannot use {password}")

@app.task(name="order", bind=True)
def order(self, number):
    note("order", self.request.shadow, self.request.timelimit)
    raise ValueError("sold out")

@app.task(name="late", acks_late=True)
def late():
    raise Ignore()
"""


@pytest.fixture
def monitor(request, tmp_path, redis_broker):
    management = Endpoint()
    made = Monitor(CHARD, tmp_path / "monitor", clean_environment(), redis_broker.url, redis_broker.url,
                   management.url)
    logged(request).append(made.process)
    yield made
    made.stop()
    management.server.shutdown()


def plain(answer):
    return html.unescape(re.sub(r"\s+", " ", re.sub("<[^>]+>", " ", answer.text.partition("<main")[2])))


def shown(monitor, task, *parts):
    page = monitor.eventually(f"/tasks/{task.id}", lambda got: all(part in plain(got) for part in parts), 60, parts)
    return plain(page)


def check_progress_and_result(proj, monitor):
    by_state = proj.send("count", "state")
    by_event = proj.send("count", "event")
    shown(monitor, by_state, "count running", "3 of 12 · 25 %", "Counting shelves")
    shown(monitor, by_event, "count running", "1 of 2 · 50 %", "success")
    running = plain(monitor.get("/tasks?state=running"))
    assert "25 %" in running and "50 %" in running and "restarted" not in plain(monitor.get("/"))
    assert "has not finished" in monitor.act("task-retry", status=400, id=by_state.id, lost="yes")["error"]
    proj.open()
    assert "Progress" not in shown(monitor, by_state, "count succeeded", "row 99", "The download has all")
    rows = monitor.json(f"/tasks/{by_state.id}/result")
    assert rows[499:] == ["row 499", {"token": "***"}]


def test_on_chards_worker(redis_proj, monitor, tmp_path):
    proj = redis_proj.write(APP)
    # It is waiting when the worker starts, so its events are the worker's first.
    denied = proj.send("log_in", "ann", "hunter2-secret")
    proj.start("-c", "2", "-E")
    assert "hunter2" not in shown(monitor, denied, "log_in failed", "user ann", "password ***", "ann cannot use ***")
    assert not any(b"hunter2" in file.read_bytes() for file in (tmp_path / "monitor").glob("monitor.sqlite*"))
    check_progress_and_result(proj, monitor)

    shadowed = proj.send("order", 7, shadow="tulips", time_limit=50)
    shown(monitor, shadowed, "tulips failed", "order will be sent", "time_limit 50", "CPU time")
    monitor.act("task-retry", id=shadowed.id)
    assert proj.noted("order", 2)[1] == ["tulips", [50, None]]


def test_on_celerys_worker(redis_proj, monitor):
    proj = redis_proj.write(APP, result_extended=True, task_track_started=True)
    proj.start("-c", "2", "-E", command=[sys.executable, "-m", "celery", "-A", "proj", "worker"])
    ignored = proj.send("late")
    shadowed = proj.send("order", 7, shadow="tulips")
    check_progress_and_result(proj, monitor)
    shown(monitor, shadowed, "tulips failed", "order will be sent", "Arguments from the stored result")

    shown(monitor, ignored, "late unknown")
    assert "acks_late" in monitor.act("task-retry", status=400, id=ignored.id, lost="yes", stopped="yes")["error"]

    # An event that is wrong about the worker must not let a retry double its task.
    held = proj.send("held", "second")
    try:
        shown(monitor, held, "held running")
        with proj.client.events.default_dispatcher(hostname="gone@python") as events:
            events.send("worker-online")
            events.send("task-started", uuid=held.id)
            events.send("worker-offline")
        shown(monitor, held, "held unknown", "I have checked that gone@python has stopped")
        refusal = monitor.act("task-retry", status=400, id=held.id, lost="yes", stopped="yes")["error"]
        assert "@python is running it" in refusal
    finally:
        proj.open("second")
    eventually(held.ready, what="the held task")
    assert len(proj.notes("held")) == len(proj.notes("order")) == 1
