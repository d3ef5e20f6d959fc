"""The monitor's main pages in headless Chromium: how they look and what they say.

What they show is compared with Redis and with what the worker says to Python's Celery.
"""
import json
import time
import uuid

import pytest
from celery import chain, chord, group
from celery.contrib.abortable import AbortableAsyncResult

from support.event_sender import EventSender, received
from support.looking import QUEUE, SLOTS
from support.page_fixtures import (  # noqa: F401
    LOOKS, MARKS, _browser, browser, flaws, house, moves, place, shoot, submit)

pytestmark = MARKS


@pytest.fixture(scope="module")
def tasks(house):
    """Tasks of every kind, as the monitor knows them: kind -> id."""
    made = {"succeeded": house.send("add", 19, 23), "failed": house.send("fail", "the disk is full"),
            "retried": house.send("retry", 1, 0.1), "waiting": house.send("add", 1, 1, queue="nobody-reads"),
            "running": house.send("sleep", 3600)}
    flow = chain(house.signature("add", 1, 2), group(house.signature("add", n) for n in range(8)),
                 house.signature("echo"))
    last = flow.apply_async()
    made["workflow"] = root = last.parent.parent.id if last.parent.parent else last.parent.id
    last.get(timeout=30)
    for kind, state in (("succeeded", "SUCCESS"), ("failed", "FAILURE"), ("retried", "SUCCESS"),
                        ("waiting", "PENDING"), ("running", "STARTED"), ("workflow", "SUCCESS")):
        house.seen(made[kind], state)
    house.all_seen([task.id for task in (*last.parent.results, last)], "SUCCESS")
    made["root"] = root
    yield made
    house.app.control.revoke(made["running"], terminate=True)


@pytest.fixture(scope="module")
def pages(house, tasks):
    worker = f"/workers/{house.node.replace('@', '%40')}"
    return {
        "overview": "/", "overview-15m": "/?range=15m", "workers": "/workers", "workers-none": "/workers?q=nobody",
        "worker": worker, **{f"worker-{tab}": f"{worker}?tab={tab}"
                             for tab in ("pool", "queues", "tasks", "limits", "configuration", "system")},
        "limits": "/limits", "failures": "/failures", "tasks": "/tasks", "tasks-columns": "/tasks?cols=name&cols=state&cols=args&cols=exception&cols=retries",
        "tasks-none": "/tasks?name=no.such.*", "task-succeeded": f"/tasks/{tasks['succeeded']}",
        "task-failed": f"/tasks/{tasks['failed']}", "task-retried": f"/tasks/{tasks['retried']}",
        "task-waiting": f"/tasks/{tasks['waiting']}", "task-running": f"/tasks/{tasks['running']}",
        "workflows": "/workflows", "workflow": f"/workflows/{tasks['root']}",
    }


# --- how they look ----------------------------------------------------------------------------------------------------

@pytest.mark.parametrize("look", LOOKS)
def test_every_page_can_be_read_and_used(house, pages, browser, look):
    found = flaws(browser, house.url, pages, look)
    assert not found, json.dumps(found, indent=1)


def test_a_phone_shows_the_first_task_and_has_a_menu(house, tasks, browser):
    browser.look(**LOOKS["phone"])
    browser.open(house.url + "/tasks")
    assert browser.evaluate("document.querySelector('table.data tbody tr').getBoundingClientRect().bottom") < 600
    browser.click(".drawer-button")
    browser.click(".menu a:text-is('Workers')")
    browser.wait_text("h1", "Workers")


def test_charts_fit_a_new_monitor_and_write_durations_in_whole_units(house, tasks, browser):
    browser.open(house.url + "/?range=24h")
    browser.wait_for("Object.values(window.Chart?.instances ?? {}).length == 3")
    latency = "Chart.getChart(document.querySelectorAll('canvas')[1])"
    assert browser.evaluate(f"Date.now() / 1000 - {latency}.data.labels[0]") < 3600
    assert browser.evaluate(f"{latency}.config.options.scales.y.ticks.callback(100)") == "1 min 40 s"


def test_pages_are_useful_without_scripts(house, tasks, pages, browser):
    browser.look(scripts=False)
    for name, path in pages.items():
        browser.open(house.url + path)
        assert browser.text("h1"), name
        shoot(browser, f"{name}-noscript")
    browser.open(house.url + "/")
    assert "succeeded" in browser.text("figure.chart table"), "a chart's figures as a table"
    task_id = house.seen(house.send("add", 5, 6), "SUCCESS")
    browser.open(f"{house.url}/tasks/{task_id}")
    browser.click("#retry > summary")
    said = submit(browser, "#retry button", "was retried as")
    assert house.result(said.rstrip(".").split()[-1]).get(timeout=20) == 11


def test_what_changes_moves_nothing(house, tasks, browser):
    # A new problem may move the page, and the broker reports this one a few seconds late.
    house.monitor.eventually("/", lambda answer: "but no consumer" in answer.text)
    for path in ("/", "/workers", f"/workers/{house.node}", f"/tasks/{tasks['running']}"):
        moved = moves(browser, house.url + path, lambda: [house.send("add", n, n) for n in range(5)])
        assert not moved, f"{path}: {moved}"


def test_the_theme_is_chosen_and_remembered(house, browser):
    def ground():
        return browser.evaluate("getComputedStyle(document.body).backgroundColor")
    browser.open(house.url + "/workers")
    light = ground()
    browser.click("[data-theme-toggle]")
    assert ground() == light
    browser.click("[data-theme-toggle]")
    dark = ground()
    assert dark != light
    browser.open(house.url + "/tasks")
    assert ground() == dark and "dark" in browser.text("[data-theme-toggle]")


def test_the_height_of_rows_is_chosen_and_remembered(house, tasks, browser):
    def height():
        return browser.evaluate("document.querySelector('table.data tbody tr').offsetHeight")
    browser.open(house.url + "/tasks")
    low = height()
    browser.click("[data-rows-toggle]")
    high = height()
    assert high > low + 5 and "high" in browser.text("[data-rows-toggle]")
    browser.open(house.url + "/tasks")
    assert height() == high
    browser.click("[data-rows-toggle]")
    assert height() == low


def test_the_keyboard_is_enough(house, tasks, browser):
    browser.open(house.url + "/tasks")
    browser.press("Tab")
    assert browser.evaluate("document.activeElement.className") == "skip"
    browser.press("Enter")
    assert browser.evaluate("document.activeElement.id") == "main"
    browser.press("/")
    assert browser.evaluate("document.activeElement.name") == "q"
    browser.fill("input[name=q]", "disk")
    browser.press("Enter")
    browser.wait_url("**q=disk**")
    browser.wait_text("tbody", "examples.fail")
    browser.wait_for("document.querySelector('.live').dataset.state === 'live'")
    browser.press("j")
    here = browser.evaluate("document.activeElement.getAttribute('href')")
    assert here.startswith("/tasks/")
    browser.press("Enter")
    browser.wait_url(f"**{here}")
    browser.press("Shift+?")
    browser.wait_text("dialog", "next and previous row")
    assert "g w" in " ".join(browser.text("dialog").split())
    browser.press("Escape")
    browser.press("g")
    browser.press("w")
    browser.wait_url("**/workers")


# --- what they say ----------------------------------------------------------------------------------------------------

def test_the_overview_says_what_is_wrong_and_where(house, tasks, browser):
    browser.open(house.url + "/")
    browser.wait_text(".verdict.critical", "nobody-reads")
    figures = browser.pairs(".figure")
    assert figures["Workers online"] == "1"
    assert float(figures["Failures"].split()[0]) > 0
    failing = {row[0]: row for row in browser.rows("section:has(h2:text-is('Failing and slow tasks')) table")}
    assert failing["examples.fail"][2] != "0"
    causes = browser.rows("section:has(h2:text-is('Failures by cause')) table")
    assert any(row[0] == "examples.fail" and "the disk is full" in row[1] for row in causes)


def test_the_overview_says_when_all_is_well(vhost, new_monitor, worker, browser):
    one = new_monitor({"broker_interval": "500ms"}, broker=vhost)
    browser.open(one.url)
    browser.wait_text(".verdict.warning h1", "No workers seen")
    worker("quiet", broker=vhost, options=["-E"])
    browser.wait_text(".verdict.good h1", "No problems")
    browser.wait_text(".verdict", "1 worker online")


def test_workers_are_what_they_say_themselves(house, tasks, browser):
    browser.open(house.url + "/workers")
    browser.wait_text(f"tr[data-key='{house.node}']", f"1 / {SLOTS}")
    stats = house.inspect().stats()[house.node]
    row = next(row for row in browser.rows("table.data") if row[0] == house.node)
    assert row[1] == "online" and row[2].startswith(f"1 / {stats['pool']['max-concurrency']}")
    total = sum(stats["total"].values())
    house.eventually(lambda: int(next(row for row in browser.rows("table.data") if row[0] == house.node)[4]
                                 .replace(",", "")) >= total, "as many tasks as the worker has begun")
    browser.click("a.sort:has-text('Failed')")
    browser.wait_url("**sort=failed**")
    assert browser.evaluate("document.querySelector('th[aria-sort]').textContent.trim()") == "Failed"


def test_a_tasks_page_is_what_redis_has(house, tasks, browser, redis):
    browser.open(f"{house.url}/tasks/{tasks['failed']}")
    stored = json.loads(redis.get(f"celery-task-meta-{tasks['failed']}"))
    assert browser.text("h1").split() == ["examples.fail", "failed"]
    assert "the disk is full" in browser.text("pre[aria-label=Exception]")
    assert "ValueError" in browser.text("pre[aria-label=Traceback]")
    names = browser.evaluate("[...document.querySelectorAll('.timeline b')].map(one => one.textContent)")
    assert names == ["sent", "received", "started", "failed"]
    facts = browser.pairs(".run-facts > div, section:has(h2:text-is('Details')) dl > div")
    assert (facts["Worker"], facts["Queue"], facts["Result backend"]) == (house.node, QUEUE, "matches the events")
    redis.set(f"celery-task-meta-{tasks['failed']}", json.dumps({**stored, "status": "SUCCESS", "result": 1}))
    browser.open(f"{house.url}/tasks/{tasks['failed']}")
    browser.wait_text(".note.warning", "Events report FAILURE, but the result backend has SUCCESS")
    assert browser.text("section:has(h2:text-is('Stored result')) .state") == "SUCCESS"
    redis.set(f"celery-task-meta-{tasks['failed']}", json.dumps(stored))


def test_attempts_and_whereabouts(house, tasks, browser):
    browser.open(f"{house.url}/tasks/{tasks['retried']}")
    assert [row[1] for row in browser.rows("table.run")] == ["retried", "succeeded"]
    bars = browser.evaluate("[...document.querySelectorAll('[data-key=attempt-2] .run-bar')].map(one => one.classList[1])")
    assert bars == ["is-waiting", "is-succeeded"]
    browser.open(f"{house.url}/tasks/{tasks['waiting']}")
    browser.wait_text("section:has(h2:text-is('Where is it?'))", "nobody-reads")


def test_searches_have_addresses_and_counts(house, browser):
    word = f"needle{uuid.uuid4().hex[:8]}"
    ids = [house.send("echo", f"{word} {n}") for n in range(3)]
    bad = house.send("fail", f"{word} broke")
    for task_id in ids:
        house.seen(task_id, "SUCCESS")
    house.seen(bad, "FAILURE")
    browser.open(f"{house.url}/tasks")
    browser.fill("main input[name=q]", word)
    browser.click("button:text-is('Search')")
    browser.wait_url(f"**q={word}**")
    assert len(browser.rows("table.data")) == 4
    assert browser.text(".chip:has-text('Succeeded') b") == "3" and browser.text(".chip:has-text('Failed') b") == "1"
    browser.click(".chip:has-text('Failed')")
    browser.wait_url("**state=failed**")
    assert [row[1] for row in browser.rows("table.data")] == ["examples.fail"]
    browser.open(f"{house.url}/tasks?id={bad[:13]}&cols=name&cols=exception")
    assert [row[1:] for row in browser.rows("table.data")] == [["examples.fail", f"ValueError('{word} broke')"]]


def test_reading_an_older_page_is_not_disturbed(house, browser):
    house.all_seen([house.send("add", n, n) for n in range(60)], "SUCCESS")
    last = house.seen(house.send("add", 0, 0), "SUCCESS")
    browser.open(f"{house.url}/tasks?name=examples.add")
    browser.wait_text("tbody", last[:8])
    browser.click("a:text-is('Older')")
    browser.wait_text(".pager", "page 2")
    before = browser.rows("table.data")
    browser.wait_for("document.querySelector('.live').dataset.state === 'live'")
    new = house.seen(house.send("add", 1, 0), "SUCCESS")
    assert browser.rows("table.data") == before
    browser.click("a:text-is('Newer')")
    browser.wait_text("tbody", new[:8])


def test_what_one_does_survives_what_is_new(house, browser):
    browser.open(f"{house.url}/tasks?name=examples.add")
    browser.wait_for("document.querySelector('.live').dataset.state === 'live'")
    browser.evaluate("() => { window.updates = 0; document.addEventListener('chard:updated', () => window.updates++) }")
    browser.click("tbody input[type=checkbox]")
    marked = browser.evaluate("document.querySelector('tbody input:checked').value")
    browser.click("#retry-marked > summary")
    browser.fill("input[name=q]", "half typed")
    house.send("add", 3, 3)
    browser.wait_for("window.updates >= 1")
    assert browser.evaluate("document.querySelector('tbody input:checked').value") == marked
    assert browser.evaluate("document.activeElement.value") == "half typed"
    assert browser.evaluate("document.querySelector('#retry-marked').open")
    browser.click("[data-pause]")
    assert "paused" in browser.text(".live output")
    browser.click("[data-pause]")
    browser.wait_for("document.querySelector('.live').dataset.state !== 'paused'")


def test_a_running_task_ends_while_one_looks(house, browser):
    with EventSender(house.broker) as sender:
        task_id, at = str(uuid.uuid4()), time.time()
        event = {**received(task_id, name="examples.sleep"), "timestamp": at}
        sender.send([event, {**event, "type": "task-started"}])
        browser.open(f"{house.url}/tasks/{house.seen(task_id, 'STARTED')}")
        browser.wait_for("document.querySelector('h1').innerText.includes('running')")
        sender.send({**event, "type": "task-succeeded", "timestamp": time.time(), "result": "4", "runtime": time.time() - at})
    browser.wait_for("document.querySelector('h1').innerText.includes('succeeded')")
    browser.wait_text(".timeline", "succeeded")


def test_a_workflow_is_a_graph(house, tasks, browser):
    browser.open(f"{house.url}/workflows")
    browser.wait_text(f"tr[data-key='{tasks['root']}']", "done")
    browser.click(f"tr[data-key='{tasks['root']}'] a")
    browser.wait_text("h1", "done")
    nodes = browser.evaluate("[...document.querySelectorAll('.graph a')].map(one => one.getAttribute('aria-label'))")
    assert "examples.echo, succeeded" in nodes and any("8 succeeded" in one for one in nodes), nodes
    assert browser.evaluate("document.querySelectorAll('.graph .edge').length") == 2
    assert browser.evaluate("document.querySelectorAll('.graph .group-box').length") == 1
    browser.click("a:text-is('Show all 8 tasks')")
    browser.wait_url("**of=group**")
    assert [row[1] for row in browser.rows("table.run")] == ["succeeded"] * 8
    browser.click("table.run .run-pick")
    browser.wait_text("#selection", house.node)
    browser.click("#selection a[href^='/tasks/']")
    browser.click(".run-facts a[href^='/workflows/']")
    browser.wait_text("h1", "chord of 8")


def test_a_workflow_changes_while_one_looks(house, browser):
    held = house.signature("abortable", 120).set(immutable=True, task_id=str(uuid.uuid4()))
    flow = chord([held, house.signature("add", 1)], house.signature("echo"))
    parent = chain(house.signature("add", 1, 2), flow).apply_async()
    root = parent.parent.parent.id
    house.monitor.eventually(f"/workflows/{root}", lambda answer: "examples.abortable, running" in answer.text,
                             what="the running member")
    browser.open(f"{house.url}/workflows/{root}")
    browser.wait_for("document.querySelector('h1').innerText.includes('running')")
    AbortableAsyncResult(held.id, app=house.app).abort()
    browser.wait_for("document.querySelector('h1').innerText.includes('done')")
    browser.wait_for("document.querySelector('.graph a[aria-label=\"examples.echo, succeeded\"]') !== null")
