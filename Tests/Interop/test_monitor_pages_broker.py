"""The monitor's pages of queues, broker and schedules in headless Chromium, against RabbitMQ's, Redis's and the
workers' own word."""
import json
import uuid
from datetime import datetime

import pytest
from conftest import CHARD, clean_environment

from support.looking import QUEUE
from support.page_fixtures import (  # noqa: F401
    LOOK_CASES, MARKS, _browser, browser, cells, flaws, house, moves, place, submit)
from support.process import WorkerProcess

pytestmark = MARKS

IDLE, DEAD = "nobody-reads", f"{QUEUE}.dead"
BEAT = f"looking-{uuid.uuid4().hex[:8]}:"
HOUSE = {"settings": {"broker_interval": "300ms"}, "top": {"beat": {"key_prefix": BEAT, "entries": {
    "tick": {"task": "examples.add", "args": [1, 1], "schedule": 1.0, "queue": QUEUE},
    "weekly-report": {"task": "reports.weekly", "schedule": {"crontab": "0 4 * * mon"}, "timezone": "Europe/Berlin"},
    "asleep": {"task": "reports.never", "schedule": "1h", "enabled": False}}}}}


@pytest.fixture(scope="module")
def truth(house, management):
    """truth(queue): what RabbitMQ's management API says of it now."""
    vhost = house.broker.rsplit("/", 1)[1]
    return lambda queue: management.queue(vhost, queue)


@pytest.fixture(scope="module")
def beat(house):
    """A beat that sends the entries of HOUSE."""
    folder = house.monitor.config.parent
    process = WorkerProcess([CHARD, "beat", "--config", str(house.monitor.config), "-b", house.broker,
                             "--result-backend", house.backend], folder / "beat.log", clean_environment())
    house.eventually(lambda: house.redis.hget(f"{BEAT}last", "tick"), "a run of tick")
    yield process
    process.stop()
    for key in house.redis.scan_iter(f"{BEAT}*"):
        house.redis.delete(key)


@pytest.fixture(scope="module")
def filled(house):
    """Messages of every fate: three wait where nobody reads, one runs, two are dead letters."""
    house.bare.declare(IDLE)
    for n in range(3):
        house.send("add", n, n, queue=IDLE)
    running = house.seen(house.send("sleep", 3600), "STARTED")
    for n in range(2):
        house.bare.send_task(QUEUE, "never.heard", [n])
    house.eventually(lambda: house.bare.ready(DEAD) == 2, "the dead letters")
    house.monitor.eventually("/queues", lambda answer: IDLE in answer.text and f"/dead-letters/{DEAD}" in answer.text)
    yield running
    house.app.control.revoke(running, terminate=True)


def row(browser, queue, *columns):
    """What the queue's row on the page says in those columns."""
    columns = columns or ("State", "Queued", "Consumers")
    found = cells(browser)[queue]
    return {name: found[name] for name in columns}


# --- how they look ----------------------------------------------------------------------------------------------------

@pytest.mark.parametrize("look", LOOK_CASES)
def test_every_page_can_be_read_and_used(house, filled, beat, browser, look):
    found = flaws(browser, house.url, {
        "queues": "/queues", "queues-all": "/queues?all=1", "queue": f"/queues/{QUEUE}", "queue-idle": f"/queues/{IDLE}",
        "queue-15m": f"/queues/{QUEUE}?range=15m", "broker": "/broker",
        "schedules": "/schedules"}, look)
    assert not found, json.dumps(found, indent=1)


def test_tables_fit_a_small_screen_of_a_desk(house, filled, browser):
    for path in ("/queues", f"/queues/{QUEUE}", "/broker", "/schedules", "/workers", "/"):
        browser.open(house.url + path)
        cut = browser.evaluate("[...document.querySelectorAll('.scroll')].map(one => one.scrollWidth - one.clientWidth)")
        assert not any(cut), f"{path}: {cut}"


def test_what_changes_moves_nothing(house, filled, beat, browser):
    # The worker's first report adds a row to the list of consumers.
    house.monitor.eventually(f"/queues/{QUEUE}", lambda answer: "the workers report the same" in answer.text)
    for path in ("/queues", f"/queues/{QUEUE}"):
        moved = moves(browser, house.url + path, lambda: [house.send("add", n, n) for n in range(5)], updates=1)
        assert not moved, f"{path}: {moved}"


@pytest.mark.parametrize("width", [1280, 1440, 1920])
def test_a_queues_figures_can_grow_without_moving_the_page(house, filled, browser, width):
    browser.look(width=width)
    browser.open(f"{house.url}/queues/{QUEUE}")
    short, long = browser.evaluate("""() => [
        'classic · 0 consumers · 0 ready',
        'quorum · 120 consumers · 1,250,000 ready · 7,680 unacknowledged · in 12,500/s · out 12,500/s · oldest 59 min',
    ].map(text => {
        document.querySelector('.lead').lastChild.nodeValue = text;
        return ['.head .tools', '.by-state'].map(part => document.querySelector(part).getBoundingClientRect().toJSON());
    })""")
    assert short == long


def test_queues_are_reached_by_the_keyboard(house, filled, browser):
    browser.open(f"{house.url}/broker")
    browser.press("g")
    browser.press("q")
    browser.wait_url("**/queues")
    browser.press("j")
    here = browser.evaluate("document.activeElement.getAttribute('href')")
    assert here.startswith("/queues/")
    browser.press("Enter")
    browser.wait_url(f"**{here}")
    browser.evaluate("document.querySelector('#purge > summary').focus()")
    browser.press("Enter")
    browser.press("Tab")
    assert browser.evaluate("document.activeElement.name") == "confirm"
    browser.press("Escape")
    assert browser.evaluate("document.activeElement.tagName") == "SUMMARY"
    assert not browser.evaluate("document.querySelector('#purge').open")


# --- what they say ----------------------------------------------------------------------------------------------------

def test_queues_are_what_the_broker_says(house, filled, browser, truth):
    browser.open(f"{house.url}/queues")
    for queue, state in ((IDLE, "no consumer"), (QUEUE, "consumed")):
        def agrees():
            said = truth(queue)
            return row(browser, queue) == {
                "State": state, "Queued": str(said["messages_ready"]), "Consumers": str(said["consumers"])}
        house.eventually(agrees, f"{queue} as the broker says")
    assert truth(IDLE)["messages_ready"] == 3 and truth(QUEUE)["messages_unacknowledged"] >= 1
    assert row(browser, IDLE, "Oldest message")["Oldest message"].endswith(("s", "min")), "as what was taken since tells"
    assert "2 dead letters" in browser.text(f"tr[data-key={QUEUE}]")
    assert set(cells(browser)) == {IDLE, QUEUE}
    browser.click("a:has-text('internal queue')")
    browser.wait_text("table.data", f"{house.node}.celery.pidbox")
    assert browser.rows("table.data") != [] and DEAD in browser.text("table.data")


def test_a_queues_page_is_what_broker_and_workers_say(house, filled, browser, truth):
    browser.open(f"{house.url}/queues/{QUEUE}")
    def agrees():
        said = truth(QUEUE)
        wanted = f"1 consumer · {said['messages_ready']} ready · {said['messages_unacknowledged']} unacknowledged"
        return wanted in browser.text(".lead")
    house.eventually(agrees, "the broker's figures")
    said = truth(QUEUE)
    assert house.node in browser.wait_text("section:has(h2:text-is('Consumers'))", "the workers report the same")
    assert house.inspect().active_queues()[house.node][0]["name"] == QUEUE
    facts = browser.pairs("section:has(h2:text-is('Details')) dl > div")
    assert facts["Type"] == said["type"] and facts["Durable"] == ("yes" if said["durable"] else "no")
    arguments = browser.pairs("section:has(h2:text-is('Arguments')) dl > div")
    assert arguments == {name: str(value) for name, value in said["arguments"].items()}
    assert browser.text(f".tools a[href$='/dead-letters/{DEAD}']") == "2 dead letters"
    browser.click("a:text-is('View tasks')")
    browser.wait_url(f"**queue={QUEUE}**")
    browser.wait_text("tbody", "examples.add")


def test_a_queues_charts_have_what_happened(house, filled, browser, truth):
    for n in range(20):
        house.send("add", n, n)
    browser.open(f"{house.url}/queues/{IDLE}?range=15m")

    def most(chart, series):
        data = browser.evaluate(f"JSON.parse(document.querySelectorAll('canvas[data-chart]')[{chart}].dataset.chart)")
        values = next(one["values"] for one in data["series"] if one["name"] == series)
        return max((value for value in values if value is not None), default=0)
    browser.wait_for("window.Chart?.getChart(document.querySelector('canvas[data-chart]')) !== undefined")
    house.eventually(lambda: most(0, "ready") == truth(IDLE)["messages_ready"], "the depth in the chart")
    browser.open(f"{house.url}/queues/{QUEUE}?range=15m")
    house.eventually(lambda: most(1, "in") > 0 and most(1, "out") > 0, "rates in the chart")
    browser.click(".segments a:text-is('6h')")
    browser.wait_url("**range=6h**")
    assert browser.evaluate("document.querySelector('.segments [aria-current]').textContent") == "6h"


def test_the_broker_is_what_its_api_says(house, browser, management):
    browser.open(f"{house.url}/broker")
    overview, nodes = management.call("GET", "/overview"), management.call("GET", "/nodes")
    facts = browser.pairs("section:has(h2:text-is('Details')) dl > div")
    assert (facts["RabbitMQ"], facts["Cluster"]) == (overview["rabbitmq_version"], overview["cluster_name"])
    assert facts["Erlang"] == overview["erlang_version"]
    assert "guest:guest" not in browser.text("body")
    rows = browser.rows("table.data")
    assert [one[0] for one in rows] == [node["name"] for node in nodes]
    assert rows[0][1] == "running" and rows[0][-1] == "none"
    assert browser.pairs(".figure")["Nodes"] == f"{len(nodes)} / {len(nodes)}"
    house.eventually(lambda: browser.pairs(".figure")["Connections"] == str(
        management.call("GET", "/overview")["object_totals"]["connections"]), "the number of connections")


def test_schedules_are_what_redis_remembers(house, beat, browser):
    browser.open(f"{house.url}/schedules")
    browser.wait_text(".lead .state.good", "is the active beat")
    assert house.redis.get(f"{BEAT}lock").split(" ", 1)[1].split(",")[0] in browser.text(".lead .state")
    browser.wait_text("tr[data-key=tick]", "on time")

    def settled():
        found = {one[0]: one for one in browser.rows("table.data")}
        return found if found["tick"][3] == "on time" else None
    rows = house.eventually(settled, "the periodic task on time")
    assert set(rows) == {"tick", "weekly-report", "asleep"}
    assert rows["weekly-report"][2:4] == ["every Monday at 04:00", "on time"]
    assert rows["asleep"][2:5] == ["every hour", "disabled", "never"] and rows["tick"][2:4] == ["every second", "on time"]
    ran = "document.querySelector('tr[data-key=tick] td[data-label=\"Last run\"] time').dateTime"
    first = browser.evaluate(ran)
    moved = moves(browser, f"{house.url}/schedules", lambda: None, updates=1)
    assert not moved, moved
    house.eventually(lambda: browser.evaluate(ran) > first, "a later last run")
    shown, stored = browser.evaluate(ran), int(house.redis.hget(f"{BEAT}last", "tick").split()[0]) / 1e6
    assert 0 <= stored - datetime.fromisoformat(shown).timestamp() < 10
    browser.click("tr[data-key=tick] td[data-label='Task'] a")
    browser.wait_url("**name=examples.add**")


def test_a_schedule_is_paused_resumed_and_run_now(house, beat, browser):
    browser.open(f"{house.url}/schedules")
    submit(browser, "button[aria-label='Pause weekly-report']", "weekly-report is paused")
    browser.wait_text("tr[data-key=weekly-report]", "paused: by")
    assert house.redis.hget(f"{BEAT}paused", "weekly-report").startswith("- ")
    submit(browser, "button[aria-label='Resume weekly-report']", "will run at its next scheduled time")
    browser.wait_for("""document.querySelector("button[aria-label='Pause weekly-report']") !== null""")
    said = submit(browser, "button[aria-label='Run tick now']", "tick was sent as")
    house.seen(said.rstrip(".").split()[-1], "SUCCESS")
    # One that queues.yaml has switched off has nothing to pause.
    assert browser.evaluate("[...document.querySelectorAll('tr[data-key=asleep] button')].map(one => one.textContent)") == ["Run now"]
    last = house.eventually(lambda: browser.evaluate(
        "document.querySelector('tr[data-key=tick] td[data-label=\"Last run\"] a')?.getAttribute('href')"), "its last task")
    house.seen(last.rpartition("/")[2], "SUCCESS")
    browser.open(house.url + last)
    browser.wait_text("h1", "examples.add")


def test_a_schedule_is_made_changed_and_deleted(house, beat, browser):
    browser.open(f"{house.url}/schedules")
    browser.click("#new-schedule > summary")
    browser.fill("#new-schedule input[name=entry]", "report/daily")
    browser.fill("#new-schedule textarea", "schedule: 1s")
    browser.click("#new-schedule button.primary")
    browser.wait_text(".notice.critical", "needs the name of a task")
    browser.click("#new-schedule > summary")
    browser.fill("#new-schedule input[name=entry]", "report/daily")
    browser.fill("#new-schedule textarea", f"{{task: examples.add, schedule: 1s, queue: {QUEUE}, kwargs: {{x: 1, y: 2, password: hunter2}}}}")
    submit(browser, "#new-schedule button.primary", "Saved report/daily: every second")
    browser.click("tr[data-key='report/daily'] td.name a")
    browser.wait_url("**/schedules/report%2Fdaily")
    browser.wait_text("table.data", "FAILURE")                                    # the task takes no password
    assert "hunter2" not in browser.text("main") and "password" in browser.text("main")
    browser.click("#set > summary")
    assert "hunter2" not in browser.evaluate("document.querySelector('#set textarea').value")
    browser.fill("#set textarea", "schedule: 2h")
    submit(browser, "#set button.primary", "every 2 h")
    assert house.redis.hget(f"{BEAT}entries", "report/daily").count("hunter2") == 1, "arguments stay"
    browser.click("#delete > summary")
    submit(browser, "#delete button.danger", "report/daily is deleted")
    browser.wait_url("**/schedules")
    assert not house.redis.hexists(f"{BEAT}entries", "report/daily")


def test_a_queue_that_is_not_there_is_told_with_the_navigation(house, browser):
    browser.open(f"{house.url}/queues/no-such-queue")
    assert "The first worker or producer that uses it will create it" in browser.wait_text("main", "no queue no-such-queue")
    assert "404" in browser.problems()[0]
    assert "read-only" not in browser.text("header.side")
    browser.click(".menu a:text-is('Queues')")
    browser.wait_url("**/queues")


# --- what they do -----------------------------------------------------------------------------------------------------

def test_a_queue_is_paused_and_resumed(house, browser, truth):
    queue = f"paused-{uuid.uuid4().hex[:6]}"
    house.app.control.add_consumer(queue, destination=[house.node], reply=True)

    def consumed():
        return queue in {one["name"] for one in house.inspect().active_queues()[house.node]}
    assert consumed()
    house.monitor.eventually(f"/queues/{queue}", lambda answer: answer.status == 200 and ">consumed<" in answer.text)
    browser.open(f"{house.url}/queues/{queue}")
    submit(browser, "main button:text-is('Pause queue')", "paused on 1 worker")
    browser.wait_text(".lead .state", "paused")
    assert not consumed()
    held = house.send("add", 20, 22, queue=queue)
    house.eventually(lambda: house.bare.ready(queue) == 1, "the message")
    browser.wait_for("document.querySelector('.figure a[href*=\"state=paused\"]').innerText === '1'")
    house.eventually(lambda: (truth(queue)["consumers"], truth(queue)["messages_ready"]) == (0, 1), "the broker's word")
    assert "will consume it when resumed" in browser.text(".note.warning")
    browser.open(f"{house.url}/queues")
    assert row(browser, queue, "State") == {"State": "paused"}
    browser.open(f"{house.url}/queues/{queue}")
    submit(browser, "main button:text-is('Resume queue')", "resumed on 1 worker")
    assert house.result(held).get(timeout=20) == 42 and consumed()
    browser.wait_text(".lead .state.good", "consumed")


def test_purging_wants_the_name(house, filled, browser, truth):
    browser.open(f"{house.url}/queues/{IDLE}")
    browser.click("#purge > summary")
    assert "currently 3" in browser.text("#purge form")
    browser.fill("#purge input[name=confirm]", "something else")
    submit(browser, "#purge form button", "type the queue's name")
    assert house.bare.ready(IDLE) == 3
    browser.click("#purge > summary")
    browser.fill("#purge input[name=confirm]", IDLE)
    submit(browser, "#purge form button", f"Purged 3 messages from queue {IDLE}")
    assert house.bare.ready(IDLE) == 0
    house.eventually(lambda: truth(IDLE)["messages_ready"] == 0, "an empty queue in the management API")
    browser.wait_for("document.querySelector('#purge form').textContent.includes('currently 0')")
