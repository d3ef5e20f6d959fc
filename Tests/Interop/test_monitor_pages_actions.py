"""What people do with tasks and workers on the monitor's pages, in headless Chromium, against the worker's own word."""
import json
import re
import uuid

import pytest

from support.looking import QUEUE
from support.page_fixtures import MARKS, _browser, browser, house, place, submit  # noqa: F401

pytestmark = MARKS


def test_retry_shows_what_it_sends_and_sends_it(house, browser):
    task_id = house.send("echo", {"it's": ["a", 1, None, True, 2.5]})
    house.seen(task_id, "SUCCESS")
    browser.open(f"{house.url}/tasks/{task_id}")
    browser.click("#retry > summary")
    preview = browser.text("#retry form")
    assert f"examples.echo will be sent with a new ID to {QUEUE}" in preview and "it's" in preview
    assert "Check these arguments" in preview
    new = submit(browser, "#retry button", "was retried as").rstrip(".").split()[-1]
    assert new != task_id and house.result(new).get(timeout=20) == {"it's": ["a", 1, None, True, 2.5]}


@pytest.mark.parametrize("argument, reason", [("x" * 3000, "truncated"), ("a\\b", "backslash")])
def test_retry_never_guesses(house, browser, argument, reason):
    task_id = house.seen(house.send("echo", argument), "SUCCESS")
    browser.open(f"{house.url}/tasks/{task_id}")
    assert reason in browser.wait_text(".note", "Cannot retry the task")
    assert browser.evaluate("document.querySelector('#retry')") is None


def test_secrets_are_not_shown_nor_sent_again(house, browser):
    task_id = house.seen(house.send("echo", {"password": "hunter2"}), "SUCCESS")
    browser.open(f"{house.url}/tasks/{task_id}")
    assert "hunter2" not in browser.text("body")
    assert "result_extended" in browser.wait_text(".note", "redacted")


def test_a_secret_is_removed_from_the_exception(house, browser):
    sent = house.app.send_task("examples.fail_with", kwargs={"value": {"password": "hunter3"}, "message": "no hunter3"})
    browser.open(f"{house.url}/tasks/{house.seen(sent.id, 'FAILURE')}")
    browser.wait_text("main", "no ***")
    for path in (f"/tasks/{sent.id}", "/failures", "/"):
        assert "hunter3" not in house.monitor.get(path).text


def test_masked_arguments_are_not_retried(house, browser):
    sent = house.app.send_task("examples.fail", ["real"], argsrepr="('other',)")
    browser.open(f"{house.url}/tasks/{house.seen(sent.id, 'FAILURE')}")
    browser.wait_text("main", "its sender masked the arguments")


def test_stopping_tasks(house, browser):
    running = house.seen(house.send("sleep", 120), "STARTED")
    browser.open(f"{house.url}/tasks/{running}")
    browser.click("#stop > summary")
    submit(browser, "#stop button:text-is('Terminate')", "asked to terminate")
    house.eventually(lambda: house.result(running).state == "REVOKED", "the end of the task in Redis")
    browser.wait_text("h1", "revoked")
    abortable = house.seen(house.send("abortable", 60), "STARTED")
    browser.open(f"{house.url}/tasks/{abortable}")
    browser.click("#stop > summary")
    submit(browser, "#stop button:text-is('Abort')", "Requested an abort")
    house.eventually(lambda: house.result(abortable).ready() or house.result(abortable).state == "ABORTED", "the wish")
    later = house.send("add", 1, 1, countdown=3600)
    house.seen(later, "PENDING", "RECEIVED")
    browser.open(f"{house.url}/tasks/{later}")
    browser.click("#stop > summary")
    submit(browser, "#stop button:text-is('Revoke')", "Revoked")
    house.eventually(lambda: later in house.inspect().revoked()[house.node], "the id among those revoked")


def test_many_at_once(house, browser):
    word = f"bulk{uuid.uuid4().hex[:8]}"
    ids = [house.seen(house.send("echo", f"{word} {n}"), "SUCCESS") for n in range(3)]
    browser.open(f"{house.url}/tasks?q={word}")
    browser.click("[data-all]")
    browser.click("#retry-marked > summary")
    browser.wait_text("#retry-marked", "3 × examples.echo")
    submit(browser, "#retry-marked button", "3 tasks were retried")
    assert all(task_id[:8] in house.monitor.get("/audit").text for task_id in ids), "which they were"
    def states():
        return re.findall(r'data-label="State"><span class="state (\w+)"', house.monitor.get(f"/tasks?q={word}").text)

    house.eventually(lambda: states() == ["succeeded"] * 6, "six tasks")
    browser.open(f"{house.url}/tasks?q={word}")
    browser.click("#all-matching > summary")
    browser.fill("#all-matching form[action$='tasks-retry'] input[name=confirm]", "retry")
    # Three of the six were sent again above, and are so only when somebody wants it.
    submit(browser, "#all-matching form[action$='tasks-retry'] button", "3 tasks were retried. 3 skipped")
    house.eventually(lambda: states() == ["succeeded"] * 9, "nine tasks")
    newest = house.monitor.get("/audit").text.partition("</table>")[0].split("<tr data-key")[1]
    told = re.findall(r"[0-9a-f]{8}-[0-9a-f-]{27}", newest.rpartition("</summary>")[2])
    assert len(told) == 3 and not set(ids) & set(told), "which they were"
    house.monitor.eventually(f"/tasks/{ids[0]}", lambda answer: "under way" not in answer.text)
    browser.open(f"{house.url}/tasks?id={ids[0]}")
    browser.click("#all-matching > summary")
    browser.fill("#all-matching form[action$='tasks-retry'] input[name=confirm]", "retry")
    browser.click("#all-matching input[name=repeated]")
    submit(browser, "#all-matching form[action$='tasks-retry'] button", "1 task was retried")
    refused = house.monitor.act("tasks-retry", "/tasks", 400, scope="all", query=f"q={word}", confirm="yes")
    assert "Type retry" in json.dumps(refused)


def test_a_workers_pool_and_queues(house, browser):
    def pool():
        return house.inspect().stats()[house.node]["pool"]["max-concurrency"]
    page = f"{house.url}/workers/{house.node}"
    before = pool()
    browser.open(f"{page}?tab=pool")
    browser.fill("#grow", "2")
    submit(browser, "button:text-is('Grow')", "pool will grow")
    assert pool() == before + 2
    browser.fill("#shrink", "2")
    submit(browser, "button:text-is('Shrink')", "pool will shrink")
    assert pool() == before
    browser.open(f"{page}?tab=queues")
    extra = f"extra-{uuid.uuid4().hex[:6]}"
    browser.fill("input[name=queue]", extra)
    submit(browser, "button:text-is('Add consumer')", extra)
    assert extra in {queue["name"] for queue in house.inspect().active_queues()[house.node]}
    browser.wait_text("table.data", extra)
    submit(browser, f"[aria-label='Stop consuming {extra}']", extra)
    assert extra not in {queue["name"] for queue in house.inspect().active_queues()[house.node]}


def test_a_workers_limits(house, browser):
    """They are set in the task's row, which tells what holds now."""
    browser.open(f"{house.url}/workers/{house.node}?tab=limits")
    row = "tr[data-key='examples.nothing']"

    def now(name):
        return f"document.querySelector(\"{row} input[name={name}]\").value"
    browser.fill(f"{row} input[name=rate]", "7/m")
    submit(browser, f"{row} form[action$=rate-limit] button", "new rate limit set")
    browser.wait_for(f"{now('rate')} === '7/m'")
    browser.fill(f"{row} input[name=soft]", "5")
    browser.fill(f"{row} input[name=hard]", "9")
    submit(browser, f"{row} form[action$=time-limit] button", "time limits set")
    browser.wait_for(f"{now('soft')} == 5 && {now('hard')} == 9")
    browser.fill(f"{row} input[name=rate]", "often")
    browser.click(f"{row} form[action$=rate-limit] button")
    browser.wait_text(".notice.critical", "rejected the command")


def test_tasks_are_stopped_from_their_workers_page(house, browser):
    task_id = house.seen(house.send("sleep", 120), "STARTED")
    browser.open(f"{house.url}/workers/{house.node}?tab=tasks")
    browser.wait_text("main", "Running")
    submit(browser, f"[aria-label='Terminate {task_id}']", "asked to terminate")
    house.eventually(lambda: house.result(task_id).state == "REVOKED", "the end of the task")


def test_a_worker_is_shut_down_and_forgotten(house, browser):
    name = house.start(f"short-{uuid.uuid4().hex[:6]}")
    browser.open(f"{house.url}/workers/{name}")
    browser.click("#shutdown > summary")
    browser.fill("#shutdown input[name=confirm]", "somebody else")
    browser.click("#shutdown button")
    browser.wait_text(".notice.critical", "to confirm")
    assert house.processes[name].running
    browser.click("#shutdown > summary")
    browser.fill("#shutdown input[name=confirm]", name)
    submit(browser, "#shutdown button", "Sent a shutdown command")
    assert house.processes[name].wait(30) == 0
    browser.wait_text("h1", "offline")
    submit(browser, "button:text-is('Remove this worker')", "Removed")
    browser.open(f"{house.url}/workers")
    assert name not in browser.text("table.data")


def test_a_worker_that_scales_itself_gets_a_new_range(house, browser):
    name = house.start(f"scaled-{uuid.uuid4().hex[:6]}", "--autoscale", "3,1")
    browser.open(f"{house.url}/workers/{name}?tab=pool")
    browser.fill("#minimum", "2")
    browser.fill("#maximum", "5")
    submit(browser, "button:text-is('Autoscale')", "autoscale now max=5 min=2")
    scaler = house.app.control.inspect([name], timeout=30).stats()[name]["autoscaler"]
    assert (scaler["min"], scaler["max"]) == (2, 5)
    browser.fill("#minimum", "9")
    browser.fill("#maximum", "2")
    submit(browser, "button:text-is('Autoscale')", "minimum must not be greater than the maximum")
    browser.open(f"{house.url}/workers/{house.node}?tab=pool")
    browser.fill("#minimum", "1")
    browser.fill("#maximum", "2")
    submit(browser, "button:text-is('Autoscale')", "Autoscale not enabled")
    house.processes[name].stop()


def test_a_pool_is_restarted(house, browser):
    queue = f"isolated-{uuid.uuid4().hex[:6]}"
    name = house.start(queue, worker={"pool_restarts": True, "processes": 1}, tasks={"examples.block": {"pool": "processes"}})
    before = house.result(house.send("block", 0, queue=queue)).get(timeout=20)
    browser.open(f"{house.url}/workers/{name}?tab=pool")
    browser.click("#restart > summary")
    browser.fill("#restart input[name=confirm]", house.node)
    submit(browser, "#restart form button", "to confirm")
    assert house.result(house.send("block", 0, queue=queue)).get(timeout=20) == before
    browser.click("#restart > summary")
    browser.fill("#restart input[name=confirm]", name)
    submit(browser, "#restart form button", "reload started")
    assert house.result(house.send("block", 0, queue=queue)).get(timeout=20) != before, "another process"
    browser.open(f"{house.url}/workers/{house.node}?tab=pool")
    browser.click("#restart > summary")
    browser.fill("#restart input[name=confirm]", house.node)
    submit(browser, "#restart form button", "Pool restarts not enabled")
    house.processes[name].stop()


def test_many_are_revoked_at_once(house, browser):
    word = f"later{uuid.uuid4().hex[:8]}"
    ids = [house.send("echo", f"{word} {n}", countdown=3600) for n in range(4)]
    for task_id in ids:
        house.seen(task_id, "PENDING", "RECEIVED")                  # received: a busy worker has looked when it is due
    browser.open(f"{house.url}/tasks?q={word}")
    browser.click(f"tbody tr:has(a[href$='{ids[0]}']) input[type=checkbox]")
    browser.click("#revoke-marked > summary")
    submit(browser, "#revoke-marked button", "Revoked 1 task")

    def revoked():
        return {one for one in house.inspect().revoked().get(house.node, []) if one in ids}
    house.eventually(lambda: revoked() == {ids[0]}, "the one that was marked")
    browser.click("#all-matching > summary")
    form = "#all-matching form[action$='tasks-revoke']"
    browser.fill(f"{form} input[name=confirm]", "revoke")
    submit(browser, f"{form} button", "Revoked 4 tasks")
    house.eventually(lambda: revoked() == set(ids), "all of them")


def test_the_field_that_somebody_types_in_keeps_the_focus(house, browser):
    """An action puts the focus into its first field a moment after it opened."""
    browser.open(f"{house.url}/tasks")
    focused = browser.evaluate("""async () => {
        const details = document.querySelector("#all-matching");
        const opened = () => new Promise((done) => details.addEventListener("toggle", () => setTimeout(done), { once: true }));
        const names = [];
        for (const action of [null, "tasks-revoke"]) {
            const open = opened();
            details.open = true;
            if (action) details.querySelector(`form[action$="${action}"] input[name=confirm]`).focus();
            await open;
            names.push(document.activeElement.form.action.split("/").at(-1));
            const closed = opened();
            details.open = false;
            await closed;
        }
        return names;
    }""")
    assert focused == ["tasks-retry", "tasks-revoke"]


def test_limits_hold(house, browser):
    """What the worker does, not only what it says."""
    page, row = f"{house.url}/workers/{house.node}?tab=limits", "tr[data-key='examples.sleep']"
    browser.open(page)
    browser.fill(f"{row} input[name=soft]", "0.5")
    browser.fill(f"{row} input[name=hard]", "30")
    submit(browser, f"{row} form[action$=time-limit] button", "time limits set")
    late = house.seen(house.send("sleep", 20), "FAILURE")
    assert "SoftTimeLimitExceeded" in repr(house.result(late).result)
    browser.open(page)
    browser.fill(f"{row} input[name=soft]", "")
    browser.fill(f"{row} input[name=hard]", "")
    submit(browser, f"{row} form[action$=time-limit] button", "time limits set")
    assert house.result(house.send("sleep", 0.8)).get(timeout=20) is not False


def test_workers_that_are_gone_are_forgotten_together(house, browser):
    names = [house.start(f"gone-{n}-{uuid.uuid4().hex[:6]}") for n in range(2)]
    for name in names:
        house.processes[name].stop()
    browser.open(f"{house.url}/workers")
    browser.wait_text(f"tr[data-key='{names[0]}']", "offline")
    browser.wait_text(f"tr[data-key='{names[1]}']", "offline")
    submit(browser, "button:has-text('inactive worker')", "Removed")
    assert {row[0] for row in browser.rows("table.data")} >= {house.node}
    assert not {row[0] for row in browser.rows("table.data")} & set(names)
