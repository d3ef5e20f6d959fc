"""What people do with tasks and workers on the monitor's pages, against the worker's own word."""
import json
import re
import uuid

import pytest

from support.looking import QUEUE
from support.page_fixtures import house, page, place  # noqa: F401

pytestmark = pytest.mark.chard


def test_retry_shows_what_it_sends_and_sends_it(house, page):
    task_id = house.seen(house.send("fail", "real\\text", argsrepr="('other',)"), "FAILURE")
    page.open(f"{house.url}/tasks/{task_id}")
    preview = page.text("#retry form")
    assert f"examples.fail will be sent with a new ID to {QUEUE}" in preview and "original message" in preview
    assert "real" not in preview, "the sender has hidden it"
    new = page.submit("#retry button", "was retried as").rstrip(".").split()[-1]
    assert new != task_id and house.result(new).get(timeout=20, propagate=False).args == ("real\\text",)


def test_retry_never_takes_arguments_from_events(house, page):
    task_id = house.seen(house.send("echo", {"password": "hunter2"}), "SUCCESS")
    page.open(f"{house.url}/tasks/{task_id}")
    assert "hunter2" not in page.text("body")
    assert "result_extended" in page.wait_text(".note", "Cannot retry the task")
    assert not page.all("#retry")


def test_a_secret_is_removed_from_the_exception(house, page):
    sent = house.app.send_task("examples.fail_with", kwargs={"value": {"password": "hunter3"}, "message": "no hunter3"})
    page.open(f"{house.url}/tasks/{house.seen(sent.id, 'FAILURE')}")
    page.wait_text("main", "no ***")
    for path in (f"/tasks/{sent.id}", "/failures", "/"):
        assert "hunter3" not in house.monitor.get(path).text


def test_stopping_tasks(house, page):
    running = house.seen(house.send("sleep", 120), "STARTED")
    page.open(f"{house.url}/tasks/{running}")
    page.submit("#stop button:text-is('Terminate')", "asked to terminate")
    house.eventually(lambda: house.result(running).state == "REVOKED", "the end of the task in Redis")
    page.wait_text("h1", "revoked")
    abortable = house.seen(house.send("abortable", 60), "STARTED")
    page.open(f"{house.url}/tasks/{abortable}")
    page.submit("#stop button:text-is('Abort')", "Requested an abort")
    house.eventually(lambda: house.result(abortable).ready() or house.result(abortable).state == "ABORTED", "the wish")
    later = house.send("add", 1, 1, countdown=3600)
    house.seen(later, "PENDING", "RECEIVED")
    page.open(f"{house.url}/tasks/{later}")
    page.submit("#stop button:text-is('Revoke')", "Revoked")
    house.eventually(lambda: later in house.inspect().revoked()[house.node], "the id among those revoked")


def test_many_at_once(house, page):
    word = f"bulk{uuid.uuid4().hex[:8]}"
    ids = [house.seen(house.send("fail", f"{word} {n}"), "FAILURE") for n in range(3)]
    page.open(f"{house.url}/tasks?q={word}")
    for task_id in ids:
        page.click(f"[aria-label='Select {task_id}']")
    page.submit("#retry-marked button", "3 tasks were retried")
    assert all(task_id[:8] in house.monitor.get("/audit").text for task_id in ids), "which they were"
    def states():
        return re.findall(r'data-label="State"><span class="state (\w+)"', house.monitor.get(f"/tasks?q={word}").text)

    house.eventually(lambda: states() == ["failed"] * 6, "six tasks")
    page.open(f"{house.url}/tasks?q={word}")
    page.fill("#all-matching form[action$='tasks-retry'] input[name=confirm]", "retry")
    # Three of the six were sent again above, and are so only when somebody wants it.
    page.submit("#all-matching form[action$='tasks-retry'] button", "3 tasks were retried. 3 skipped")
    house.eventually(lambda: states() == ["failed"] * 9, "nine tasks")
    newest = house.monitor.get("/audit").text.partition("</table>")[0].split("<tr data-key")[1]
    told = re.findall(r"[0-9a-f]{8}-[0-9a-f-]{27}", newest.rpartition("</summary>")[2])
    assert len(told) == 3 and not set(ids) & set(told), "which they were"
    house.monitor.eventually(f"/tasks/{ids[0]}", lambda answer: "under way" not in answer.text)
    page.open(f"{house.url}/tasks?id={ids[0]}")
    page.fill("#all-matching form[action$='tasks-retry'] input[name=confirm]", "retry")
    page.click("#all-matching input[name=repeated]")
    page.submit("#all-matching form[action$='tasks-retry'] button", "1 task was retried")
    refused = house.monitor.act("tasks-retry", "/tasks", 400, scope="all", query=f"q={word}", confirm="yes")
    assert "Type retry" in json.dumps(refused)


def test_a_workers_pool_and_queues(house, page):
    def pool():
        return house.inspect().stats()[house.node]["pool"]["max-concurrency"]
    url = f"{house.url}/workers/{house.node}"
    before = pool()
    page.open(f"{url}?tab=pool")
    page.fill("#grow", "2")
    page.submit("button:text-is('Grow')", "pool will grow")
    assert pool() == before + 2
    page.fill("#shrink", "2")
    page.submit("button:text-is('Shrink')", "pool will shrink")
    assert pool() == before
    page.open(f"{url}?tab=queues")
    extra = f"extra-{uuid.uuid4().hex[:6]}"
    page.fill("input[name=queue]", extra)
    page.submit("button:text-is('Add consumer')", extra)
    assert extra in {queue["name"] for queue in house.inspect().active_queues()[house.node]}
    page.wait_text("table.data", extra)
    page.submit(f"[aria-label='Stop consuming {extra}']", extra)
    assert extra not in {queue["name"] for queue in house.inspect().active_queues()[house.node]}


def test_a_workers_limits(house, page):
    """They are set in the task's row, which tells what holds now."""
    page.open(f"{house.url}/workers/{house.node}?tab=limits")
    row = "tr[data-key='examples.nothing']"

    def now(name):
        return page.value(f"{row} input[name={name}]")
    page.fill(f"{row} input[name=rate]", "7/m")
    page.submit(f"{row} form[action$=rate-limit] button", "new rate limit set")
    page.until(lambda: now("rate") == "7/m", "the rate limit")
    page.fill(f"{row} input[name=soft]", "5")
    page.fill(f"{row} input[name=hard]", "9")
    page.submit(f"{row} form[action$=time-limit] button", "time limits set")
    page.until(lambda: (now("soft"), now("hard")) == ("5", "9"), "the time limits")
    page.fill(f"{row} input[name=rate]", "often")
    page.click(f"{row} form[action$=rate-limit] button")
    page.wait_text(".notice.critical", "rejected the command")


def test_tasks_are_stopped_from_their_workers_page(house, page):
    task_id = house.seen(house.send("sleep", 120), "STARTED")
    page.open(f"{house.url}/workers/{house.node}?tab=tasks")
    page.wait_text("main", "Running")
    page.submit(f"[aria-label='Terminate {task_id}']", "asked to terminate")
    house.eventually(lambda: house.result(task_id).state == "REVOKED", "the end of the task")


def test_a_worker_is_shut_down_and_forgotten(house, page):
    name = house.start(f"short-{uuid.uuid4().hex[:6]}")
    page.open(f"{house.url}/workers/{name}")
    page.fill("#shutdown input[name=confirm]", "somebody else")
    page.click("#shutdown button")
    page.wait_text(".notice.critical", "to confirm")
    assert house.processes[name].running
    page.fill("#shutdown input[name=confirm]", name)
    page.submit("#shutdown button", "Sent a shutdown command")
    assert house.processes[name].wait(30) == 0
    page.wait_text("h1", "offline")
    page.submit("button:text-is('Remove this worker')", "Removed")
    page.open(f"{house.url}/workers")
    assert name not in page.text("table.data")


def test_a_worker_that_scales_itself_gets_a_new_range(house, page):
    name = house.start(f"scaled-{uuid.uuid4().hex[:6]}", "--autoscale", "3,1")
    page.open(f"{house.url}/workers/{name}?tab=pool")
    page.fill("#minimum", "2")
    page.fill("#maximum", "5")
    page.submit("button:text-is('Autoscale')", "autoscale now max=5 min=2")
    scaler = house.app.control.inspect([name], timeout=30).stats()[name]["autoscaler"]
    assert (scaler["min"], scaler["max"]) == (2, 5)
    page.fill("#minimum", "9")
    page.fill("#maximum", "2")
    page.submit("button:text-is('Autoscale')", "minimum must not be greater than the maximum")
    page.open(f"{house.url}/workers/{house.node}?tab=pool")
    page.fill("#minimum", "1")
    page.fill("#maximum", "2")
    page.submit("button:text-is('Autoscale')", "Autoscale not enabled")
    house.processes[name].stop()


def test_a_pool_is_restarted(house, page):
    queue = f"isolated-{uuid.uuid4().hex[:6]}"
    name = house.start(queue, worker={"pool_restarts": True, "processes": 1}, tasks={"examples.block": {"pool": "processes"}})
    before = house.result(house.send("block", 0, queue=queue)).get(timeout=20)
    page.open(f"{house.url}/workers/{name}?tab=pool")
    page.fill("#restart input[name=confirm]", house.node)
    page.submit("#restart form button", "to confirm")
    assert house.result(house.send("block", 0, queue=queue)).get(timeout=20) == before
    page.fill("#restart input[name=confirm]", name)
    page.submit("#restart form button", "reload started")
    assert house.result(house.send("block", 0, queue=queue)).get(timeout=20) != before, "another process"
    page.open(f"{house.url}/workers/{house.node}?tab=pool")
    page.fill("#restart input[name=confirm]", house.node)
    page.submit("#restart form button", "Pool restarts not enabled")
    house.processes[name].stop()


def test_many_are_revoked_at_once(house, page):
    word = f"later{uuid.uuid4().hex[:8]}"
    ids = [house.send("echo", f"{word} {n}", countdown=3600) for n in range(4)]
    for task_id in ids:
        house.seen(task_id, "PENDING", "RECEIVED")                  # received: a busy worker has looked when it is due
    page.open(f"{house.url}/tasks?q={word}")
    page.click(f"tbody tr:has(a[href$='{ids[0]}']) input[type=checkbox]")
    page.submit("#revoke-marked button", "Revoked 1 task")

    def revoked():
        return {one for one in house.inspect().revoked().get(house.node, []) if one in ids}
    house.eventually(lambda: revoked() == {ids[0]}, "the one that was marked")
    form = "#all-matching form[action$='tasks-revoke']"
    page.fill(f"{form} input[name=confirm]", "revoke")
    page.submit(f"{form} button", "Revoked 4 tasks")
    house.eventually(lambda: revoked() == set(ids), "all of them")


def test_limits_hold(house, page):
    """What the worker does, not only what it says."""
    url, row = f"{house.url}/workers/{house.node}?tab=limits", "tr[data-key='examples.sleep']"
    page.open(url)
    page.fill(f"{row} input[name=soft]", "0.5")
    page.fill(f"{row} input[name=hard]", "30")
    page.submit(f"{row} form[action$=time-limit] button", "time limits set")
    late = house.seen(house.send("sleep", 20), "FAILURE")
    assert "SoftTimeLimitExceeded" in repr(house.result(late).result)
    page.open(url)
    page.fill(f"{row} input[name=soft]", "")
    page.fill(f"{row} input[name=hard]", "")
    page.submit(f"{row} form[action$=time-limit] button", "time limits set")
    assert house.result(house.send("sleep", 0.8)).get(timeout=20) is not False


def test_workers_that_are_gone_are_forgotten_together(house, page):
    names = [house.start(f"gone-{n}-{uuid.uuid4().hex[:6]}") for n in range(2)]
    for name in names:
        house.processes[name].stop()
    page.open(f"{house.url}/workers")
    page.wait_text(f"tr[data-key='{names[0]}']", "offline")
    page.wait_text(f"tr[data-key='{names[1]}']", "offline")
    page.submit("button:has-text('inactive worker')", "Removed")
    assert {row[0] for row in page.rows("table.data")} >= {house.node}
    assert not {row[0] for row in page.rows("table.data")} & set(names)
