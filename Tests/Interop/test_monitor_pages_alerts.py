"""The monitor's pages of alerts and of the audit, in headless Chromium, with real conditions on a real broker; and what
those see who may change nothing."""
import json
import subprocess
import urllib.parse

import pytest
from conftest import CHARD, clean_environment

from support.http_server import Endpoint
from support.looking import QUEUE, House
from support.page_fixtures import (  # noqa: F401
    LOOK_CASES, MARKS, _browser, browser, flaws, moves, place, submit)

pytestmark = MARKS

IDLE, QUIET = "nobody-reads", "nobody-reads-either"
USERS = {"eve": {"password": "viewer-password"}, "oscar": {"password": "operator-password", "role": "operator"}}


@pytest.fixture(scope="module")
def told():
    """Where the monitor's webhook posts to."""
    server = Endpoint()
    server.on("/hook", (200, {}))
    yield server
    server.close()


@pytest.fixture(scope="module")
def house(place, services, told, tmp_path_factory):
    """Its monitor has a webhook that works and a Slack that does not answer, and asks who one is."""
    alerts = {"interval": "200ms", "resolve_after": "300ms", "webhook": {"url": f"{told.url}/hook"},
              "slack": {"url": "http://127.0.0.1:9/services/T0/B0/very-secret"},
              "rules": {"no-consumer": {"for": 0}, "dead-letters": {"for": 0}, "error-rate": {"for": "1h"}}}
    access = {"users": USERS, "login_rate": 10000}
    house = House(tmp_path_factory.mktemp("looking"), place, services.backend, services.management,
                  {"broker_interval": "300ms", "alerts": alerts, "access": access},
                  basic=("oscar", "operator-password"))
    yield house
    house.close()


def log_in(browser, house, name):
    browser.open(f"{house.url}/alerts")
    browser.fill("input[name=name]", name)
    browser.fill("input[name=password]", USERS[name]["password"])
    browser.press("Enter")
    browser.wait_text(".side:has(.who)", name)  # on a phone, the name is in the closed menu


@pytest.fixture
def operator(house, browser):
    log_in(browser, house, "oscar")
    return browser


@pytest.fixture
def viewer(house, browser):
    log_in(browser, house, "eve")
    return browser


@pytest.fixture(scope="module")
def firing(house):
    """Two queues that nobody consumes: two alerts."""
    for queue in (IDLE, QUIET):
        house.bare.declare(queue)
        house.bare.publish(queue, b"{}")
    house.monitor.eventually("/alerts", lambda answer: f'no-consumer {QUIET}"' in answer.text and IDLE in answer.text)


def fired(told, subject):
    notices = [json.loads(body) for _, _, body, _ in told.asked("/hook")]
    return [one for notice in notices for one in notice["firing"] if one["subject"] == subject]


def alerts(house):
    return {one["subject"]: one for one in house.monitor.json("/api/v1/alerts")["alerts"]}


FIRING, SILENCES = "section:has(h2:text-is('Firing')) table", "section:has(h2:text-is('Silences')) table"


# --- alerts -----------------------------------------------------------------------------------------------------------

def test_what_fires_is_shown_and_told(house, firing, told, operator):
    operator.open(f"{house.url}/alerts")
    operator.wait_text(".verdict.critical h2", "2 alerts firing")
    assert {tuple(row[:2]) for row in operator.rows(FIRING)} == {("no-consumer", "critical")}
    keys = "[...document.querySelectorAll('tr[data-key^=\"no-consumer \"]')].map(one => one.dataset.key.split(' ')[1])"
    assert set(operator.evaluate(keys)) == {IDLE, QUIET} == set(alerts(house))
    assert alerts(house)[IDLE]["text"] in operator.text(f"tr[data-key='no-consumer {IDLE}']")
    assert operator.text(".menu .badge").endswith("2")
    operator.click("#rules > summary")
    line = operator.text("tr[data-key='no-consumer']")
    assert "firing" in line and IDLE in line
    house.eventually(lambda: fired(told, IDLE), "what the webhook is told")
    operator.wait_text("tr[data-key=webhook] .state.good", "working")
    operator.wait_text("tr[data-key=slack] .state.critical", "failing")
    assert "very-secret" not in operator.text("body")


def test_an_alert_is_acknowledged_and_silenced(house, firing, operator):
    operator.open(f"{house.url}/alerts")
    submit(operator, f"[aria-label='Acknowledge no-consumer {IDLE}']", "acknowledged")
    operator.wait_text(".verdict h2", "1 acknowledged")
    assert operator.text(".menu .badge").endswith("1")
    menu = f"details:has([aria-label='Silence no-consumer {QUIET}'])"
    operator.click(f"{menu} summary")
    operator.choose(f"{menu} select", "1440")
    operator.fill(f"{menu} input[name=reason]", "<b>the move</b>")
    submit(operator, f"{menu} button", "silenced for 1 d")
    assert [row[:2] + row[3:5] for row in operator.rows(SILENCES)] == [["no-consumer", QUIET, "oscar", "<b>the move</b>"]]
    operator.click("#rules > summary")
    operator.click("[aria-label='Silence error-rate ']")
    submit(operator, "details:has([aria-label='Silence error-rate ']) button", "silenced for 1 h")
    assert len(operator.rows(SILENCES)) == 2
    for rule, subject in (("no-consumer", QUIET), ("error-rate", "")):
        submit(operator, f"[aria-label='End the silence of {rule} {subject}']", "no longer silenced")
    assert "End the silence" not in operator.evaluate("document.body.innerHTML")


@pytest.mark.parametrize("look", LOOK_CASES)
def test_every_page_can_be_read_and_used(house, firing, browser, look):
    found = flaws(browser, house.url, {"login": "/login"}, look)
    for who in USERS:
        found |= flaws(browser, house.url, {
            f"alerts-{who}": "/alerts", f"audit-{who}": "/audit", f"audit-failed-{who}": "/audit?failed=1",
            f"audit-none-{who}": "/audit?who=nobody"}, look, lambda: log_in(browser, house, who))
    assert not found, json.dumps(found, indent=1)


def test_what_changes_moves_nothing(house, firing, operator):
    def more():
        house.bare.publish(IDLE, b"{}")
        house.monitor.act("alert-silence", rule="redis-lag", minutes="10")
    moved = moves(operator, f"{house.url}/audit", more, updates=1)
    assert not moved, moved
    moved = moves(operator, f"{house.url}/alerts", lambda: house.bare.publish(IDLE, b"{}"), updates=1)
    assert not moved, moved


def test_an_alert_is_over_when_its_cause_is(house, firing, told, operator):
    operator.open(f"{house.url}/alerts")
    operator.wait_text(FIRING, IDLE)
    house.bare.delete(IDLE, QUIET)
    operator.wait_text(".verdict.good h2", "No alerts firing")
    assert IDLE in operator.wait_text("section:has(h2:text-is('Resolved'))", QUIET)
    submit(operator, "button:text-is('Send a test')", "sending a test notification by webhook")


# --- audit ------------------------------------------------------------------------------------------------------------

def test_the_audit_has_who_did_what(house, operator):
    task_id = house.seen(house.send("sleep", 60), "STARTED")
    operator.open(f"{house.url}/tasks/{task_id}")
    operator.click("#stop > summary")
    submit(operator, "#stop button:text-is('Terminate')", "asked to terminate")
    operator.open(f"{house.url}/audit")
    row = next(row for row in operator.rows("table.data") if row[3] == "task-revoke")
    assert row[1] == "oscar" and row[2].startswith("127.0.0.1") and task_id in row[4]
    said = house.monitor.json("/api/v1/audit")["entries"]
    assert [(one["who"], one["action"]) for one in said][:5] == [tuple(row[1:4:2]) for row in operator.rows("table.data")][:5]
    house.monitor.act("queue-purge", "/audit", 404, queue="no-such", confirm="no-such")
    operator.click("input[name=failed]")
    operator.click("button:text-is('Show')")
    operator.wait_url("**failed=1**")
    rows = operator.rows("table.data")
    assert rows and all("denied or failed" in row[5] for row in rows)
    assert any(row[3] == "queue-purge" and "the broker has no such queue" in row[5] for row in rows)
    operator.click("a:text-is('Clear')")
    operator.wait_text("table.data", "task-revoke")


# --- who may change nothing -------------------------------------------------------------------------------------------

def all_pages(house, task_id):
    node = urllib.parse.quote(house.node)
    tabs = ("pool", "queues", "tasks", "limits")
    return ["/", "/queues", f"/queues/{QUEUE}", "/workers", f"/workers/{node}",
            *[f"/workers/{node}?tab={tab}" for tab in tabs], "/tasks", f"/tasks/{task_id}", "/dead-letters",
            f"/dead-letters/{QUEUE}.dead", "/alerts", "/audit", "/broker", "/schedules", "/workflows"]


def actions(monitor):
    done = subprocess.run([CHARD, "monitor", "routes", "--config", str(monitor.config)], capture_output=True, text=True,
                          env=clean_environment(), timeout=60, check=True, cwd=monitor.config.parent)
    found = [line.split(" ")[1] for line in done.stdout.splitlines() if line.startswith("POST /actions/")]
    assert len(found) >= 25
    return found


def nothing_is_offered(browser, url, pages):
    for path in pages:
        browser.open(url + path)
        assert browser.text("h1"), path
        offered = browser.evaluate("[...document.querySelectorAll('main form[method=post] :is(button, input:not([type=hidden]))')]"
                                   ".map(one => one.outerHTML)")
        assert not offered, f"{path} offers {offered}"


def forge(browser, paths):
    """The statuses of posts with the token of a page that this person has."""
    return browser.evaluate("""async () => {
        const token = document.querySelector('input[name=csrf]')?.value ?? 'none';
        const statuses = {};
        for (const path of %s) {
            const body = new URLSearchParams({csrf: token, queue: 'looked', confirm: 'looked', worker: 'x'});
            statuses[path] = (await fetch(path, {method: 'POST', body})).status;
        }
        return statuses;
    }""" % json.dumps(paths))


def test_a_viewer_is_offered_nothing_and_refused_everything(house, viewer):
    house.bare.send_task(QUEUE, "never.heard")
    house.eventually(lambda: house.bare.ready(f"{QUEUE}.dead"), "a dead letter")
    house.monitor.eventually("/dead-letters", lambda answer: "never.heard" in answer.text)
    task_id = house.seen(house.send("sleep", 60), "STARTED")
    nothing_is_offered(viewer, house.url, all_pages(house, task_id))
    viewer.open(f"{house.url}/audit")
    assert viewer.evaluate("document.querySelector('input[name=csrf]') !== null"), "the token counts for logging out"
    assert set(forge(viewer, actions(house.monitor)).values()) == {403}
    viewer.problems()
    assert house.inspect().ping() and house.bare.ready(f"{QUEUE}.dead") == 1
    viewer.open(f"{house.url}/dead-letters/{QUEUE}.dead")
    viewer.click("td.name a.mono")
    viewer.wait_text("h1", "never.heard")
    assert "Body, as" not in viewer.text("main"), "bytes may hold secrets"
    viewer.click("button:text-is('Log out')")
    viewer.wait_text("h1", "Log in")
    house.app.control.revoke(task_id, terminate=True)
    house.bare.delete(f"{QUEUE}.dead")


def test_read_only_offers_nothing_to_anybody(house, new_monitor, browser):
    one = new_monitor({"broker_interval": "300ms"}, broker=house.broker, options=["--read-only"])
    one.eventually("/workers", lambda answer: house.node in answer.text, what="the worker")
    url = one.url.rstrip("/")
    task_id = house.seen(house.send("add", 1, 1), "SUCCESS")
    one.eventually(f"/tasks/{task_id}", lambda answer: answer.status == 200)
    nothing_is_offered(browser, url, [path for path in all_pages(house, task_id) if "looked.dead" not in path])
    assert "read-only" in browser.text(".version")
    assert set(forge(browser, actions(one)).values()) == {403}
    browser.problems()
    browser.open(f"{url}/audit")
    browser.wait_text("table.data", "the monitor is read-only")
