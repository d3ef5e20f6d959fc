"""The monitor's pages of alerts and of the audit, with real conditions on a real broker; and what those see who may
change nothing."""
import json
import subprocess
import urllib.parse
import uuid

import pytest
from conftest import CHARD, clean_environment

from support import sites
from support.looking import QUEUE
from support.page_fixtures import page  # noqa: F401

pytestmark = pytest.mark.chard


@pytest.fixture(scope="module")
def house(services, tmp_path_factory):
    with sites.with_alerts(services, tmp_path_factory.mktemp("site")) as made:
        yield made


@pytest.fixture
def operator(house, page):
    sites.log_in(page, house.url, "oscar")
    return page


@pytest.fixture
def viewer(house, page):
    sites.log_in(page, house.url, "eve")
    return page


@pytest.fixture
def firing(house):
    """The names of two queues that nobody consumes. Theirs are the only alerts."""
    house.eventually(lambda: not alerts(house), "the end of earlier alerts")
    queues = [f"unread-{uuid.uuid4().hex[:6]}" for _ in range(2)]
    sites.fire_alerts(house, *queues)
    yield queues
    house.bare.delete(*queues)


def fired(told, subject):
    notices = [json.loads(body) for _, _, body, _ in told.asked("/hook")]
    return [one for notice in notices for one in notice["firing"] if one["subject"] == subject]


def alerts(house):
    return {one["subject"]: one for one in house.monitor.json("/api/v1/alerts")["alerts"]}


FIRING, SILENCES = "section:has(h2:text-is('Firing')) table", "section:has(h2:text-is('Silences')) table"


# --- alerts -----------------------------------------------------------------------------------------------------------

def test_what_fires_is_shown_and_told(house, firing, operator):
    idle, quiet = firing
    operator.open(f"{house.url}/alerts")
    operator.wait_text(".verdict.critical h2", "2 alerts firing")
    assert {tuple(row[:2]) for row in operator.rows(FIRING)} == {("no-consumer", "critical")}
    keys = {row["data-key"].split(" ")[1] for row in operator.all(f"{FIRING} tr[data-key]")}
    assert keys == {idle, quiet} == set(alerts(house))
    assert alerts(house)[idle]["text"] in operator.text(f"tr[data-key='no-consumer {idle}']")
    assert operator.text(".menu .badge").endswith("2")
    line = operator.text("tr[data-key='no-consumer']")
    assert "firing" in line and idle in line
    house.eventually(lambda: fired(house.webhook, idle), "what the webhook is told")
    operator.wait_text("tr[data-key=webhook] .state.good", "working")
    operator.wait_text("tr[data-key=slack] .state.critical", "failing")
    assert "very-secret" not in operator.text("body")


def test_an_alert_is_acknowledged_and_silenced(house, firing, operator):
    idle, quiet = firing
    operator.open(f"{house.url}/alerts")
    operator.submit(f"[aria-label='Acknowledge no-consumer {idle}']", "acknowledged")
    operator.wait_text(".verdict h2", "1 acknowledged")
    assert operator.text(".menu .badge").endswith("1")
    menu = f"details:has([aria-label='Silence no-consumer {quiet}'])"
    operator.choose(f"{menu} select", "1440")
    operator.fill(f"{menu} input[name=reason]", "<b>the move</b>")
    operator.submit(f"{menu} button", "silenced for 1 d")
    assert [row[:2] + row[3:5] for row in operator.rows(SILENCES)] == [["no-consumer", quiet, "oscar", "<b>the move</b>"]]
    operator.submit("details:has([aria-label='Silence error-rate ']) button", "silenced for 1 h")
    assert len(operator.rows(SILENCES)) == 2
    for rule, subject in (("no-consumer", quiet), ("error-rate", "")):
        operator.submit(f"[aria-label='End the silence of {rule} {subject}']", "no longer silenced")
    assert not operator.all("[aria-label^='End the silence']")


def test_an_alert_is_over_when_its_cause_is(house, firing, operator):
    idle, quiet = firing
    operator.open(f"{house.url}/alerts")
    operator.wait_text(FIRING, idle)
    house.bare.delete(idle, quiet)
    operator.wait_text(".verdict.good h2", "No alerts firing")
    assert idle in operator.wait_text("section:has(h2:text-is('Resolved'))", quiet)
    operator.submit("button:text-is('Send a test')", "sending a test notification by webhook")


# --- audit ------------------------------------------------------------------------------------------------------------

def test_the_audit_has_who_did_what(house, operator):
    task_id = house.seen(house.send("sleep", 60), "STARTED")
    operator.open(f"{house.url}/tasks/{task_id}")
    operator.submit("#stop button:text-is('Terminate')", "asked to terminate")
    operator.open(f"{house.url}/audit")
    row = next(row for row in operator.rows("table.data") if row[3] == "task-revoke")
    assert row[1] == "oscar" and row[2].startswith("127.0.0.1") and task_id in row[4]
    said = house.monitor.json("/api/v1/audit")["entries"]
    assert [(one["who"], one["action"]) for one in said][:5] == [tuple(row[1:4:2]) for row in operator.rows("table.data")][:5]
    house.monitor.act("queue-purge", "/audit", 404, queue="no-such", confirm="no-such")
    operator.click("input[name=failed]")
    operator.click("button:text-is('Show')")
    assert "failed=1" in operator.url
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


def nothing_is_offered(page, url, pages):
    for path in pages:
        page.open(url + path)
        assert page.text("h1"), path
        offered = page.all("main form[method=post] :is(button, input:not([type=hidden]))")
        assert not offered, f"{path} offers {offered}"


def forge(page, paths):
    """The statuses of posts with the token of a page that this person has."""
    fields = {"csrf": page.value("input[name=csrf]"), "queue": QUEUE, "confirm": QUEUE, "worker": "x"}
    return {path: page.client.post(path, fields, None).status for path in paths}


def test_a_viewer_is_offered_nothing_and_refused_everything(house, viewer):
    house.bare.send_task(QUEUE, "never.heard")
    house.eventually(lambda: house.bare.ready(f"{QUEUE}.dead"), "a dead letter")
    house.monitor.eventually("/dead-letters", lambda answer: "never.heard" in answer.text)
    task_id = house.seen(house.send("sleep", 60), "STARTED")
    nothing_is_offered(viewer, house.url, all_pages(house, task_id))
    viewer.open(f"{house.url}/audit")
    assert set(forge(viewer, actions(house.monitor)).values()) == {403}
    assert house.inspect().ping() and house.bare.ready(f"{QUEUE}.dead") == 1
    viewer.open(f"{house.url}/dead-letters/{QUEUE}.dead")
    viewer.click("td.name a.mono")
    viewer.wait_text("h1", "never.heard")
    assert "Body, as" not in viewer.text("main"), "bytes may hold secrets"
    viewer.click("button:text-is('Log out')")
    viewer.wait_text("h1", "Log in")
    house.app.control.revoke(task_id, terminate=True)
    house.bare.delete(f"{QUEUE}.dead")


def test_read_only_offers_nothing_to_anybody(house, new_monitor, page):
    one = new_monitor({"broker_interval": "300ms"}, broker=house.broker, options=["--read-only"])
    one.eventually("/workers", lambda answer: house.node in answer.text, what="the worker")
    url = one.url.rstrip("/")
    task_id = house.seen(house.send("add", 1, 1), "SUCCESS")
    one.eventually(f"/tasks/{task_id}", lambda answer: answer.status == 200)
    nothing_is_offered(page, url, [path for path in all_pages(house, task_id) if "looked.dead" not in path])
    assert "read-only" in page.text(".version")
    page.open(f"{url}/audit")
    assert set(forge(page, actions(one)).values()) == {403}
    page.open(f"{url}/audit")
    page.wait_text("table.data", "the monitor is read-only")
