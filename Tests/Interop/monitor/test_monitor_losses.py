"""Tasks that die with their worker are reported, and a retry runs once whatever happens to the monitor."""

import re
import sqlite3
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing

import pytest
from support.incidents import CELERY, Overview
from support.reader import parse
from support.waiting import eventually

pytestmark = pytest.mark.chard

SOURCE = """
@app.task(name="convert")
def convert(number):
    note("began", number, os.getpid())
    gate()
    note("ended", number)

app.task(name="safe", acks_late=True)(convert.run)

@app.task(name="ignored")
def ignored():
    note("ignored")
    raise Ignore

@app.task(name="charge")
def charge(order):
    if not is_open("bank"):
        raise ConnectionError
    note("charged", order)
"""


def listed(overview, state):
    return {row["data-key"] for row in parse(overview.get(f"/tasks?state={state}").text).select("tr[data-key]")}


@pytest.mark.parametrize("kind", ["chard", "celery"])
def test_killed_tasks_are_a_problem_until_they_are_retried(proj, kind):
    proj.write(SOURCE, result_extended=True, task_track_started=True)
    proj.environment["FLOWER_UNAUTHENTICATED_API"] = "true"
    overview = Overview(proj, {"task-lost": {"for": "100ms"}, "worker-lost": {"enabled": False}})
    command = [*CELERY, "worker"] if kind == "celery" else None
    worker = proj.start("-c", "4", "-E", command=command)
    eventually(lambda: "convert" in overview.get("/task-names").text, what="the worker's registered tasks")
    lost = {proj.send("convert", number).id for number in range(2)}
    safe = proj.send("safe", 2).id
    eventually(lambda: listed(overview, "running") == {*lost, safe}, what="three running tasks")
    if kind == "chard":
        ignored = proj.send("ignored").id
        eventually(lambda: "raised Ignore" in overview.get(f"/tasks/{ignored}", None).text, what="its end")
    worker.kill_all()

    overview.wait("2 tasks were lost with their worker", selector=".verdict")
    proj.open()
    proj.start("-c", "4", "-E", command=command)
    overview.wait("2 tasks were lost with their worker")
    assert listed(overview, "lost") == lost
    eventually(lambda: "2 tasks were lost" in overview.get("/api/v1/alerts").text, 30, what="the alert")

    form = parse(overview.get("/failures").text).select("#retry-lost form")[0]
    fields = {"scope": "lost", "queue": "celery", "until": form.select("[name=until]")[0]["value"]}
    for selection in (fields, {"id": sorted(lost)}):
        assert "did not reply" in overview.act("tasks-retry", "/failures", 400, **selection)["error"]
    assert overview.act("tasks-retry", "/failures", stopped="yes", **fields)["message"] == "2 tasks were retried."
    assert sorted(proj.noted("ended", 3)) == [[0], [1], [2]]
    eventually(lambda: "were lost" not in overview.text(".verdict"), what="the end of the problem")
    assert overview.text("#lost", "/failures") == ""


@pytest.mark.parametrize("arrives", [True, False])
def test_a_retry_runs_once_after_the_monitor_is_killed_while_sending_it(proj, proxy, services, arrives):
    proj.write(SOURCE)
    proj.start("-c", "1", "-E")
    direct = {**proj.environment, "CHARD_MANAGEMENT_URL": services.management, "FLOWER_UNAUTHENTICATED_API": "true"}
    broker = proxy(proj.broker)
    proj.environment = {**direct, "CELERY_BROKER_URL": broker.url}
    overview = Overview(proj)
    failed = proj.send("charge", 1).id
    eventually(lambda: listed(overview, "failed") == {failed}, what="the failure")
    eventually(lambda: "celery" in overview.get("/api/v1/queues").text, what="the queue")
    proj.open("bank")

    path = f"/api/v1/tasks/{failed}/retry"
    broker.hold_what_the_client_sends()
    with ThreadPoolExecutor() as pool, closing(sqlite3.connect(proj.folder / "history.db", timeout=30)) as history:
        pool.submit(overview.post, path, data={})
        eventually(lambda: "not confirmed" in overview.get(f"/tasks/{failed}").text, 30, what="the claim")
        if arrives:
            # The lock keeps the monitor from recording the broker's confirm.
            history.execute("BEGIN IMMEDIATE")
            broker.up()
            proj.noted("charged")
        overview.process.kill_all()
    broker.refuse()

    proj.environment = direct
    overview = Overview(proj)
    [claimed] = re.findall(r"Retried as ([\w-]+)", overview.text("main", f"/tasks/{failed}"))
    answer = eventually(lambda: overview.post(f"{path}?lost=yes", status=None, data={}).json.get("id"), 40, 0.5)
    assert answer == claimed
    proj.noted("charged")
    # One child runs the tasks in order, so a second copy would have run before this.
    assert proj.call("add", 1, 1) == 2
    assert proj.notes("charged") == [[1]]
