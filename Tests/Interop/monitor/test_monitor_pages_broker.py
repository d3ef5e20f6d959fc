"""The monitor's pages of queues, broker and schedules, against RabbitMQ's, Redis's and the workers' own word."""
import json
import uuid
from datetime import datetime

import pytest

from support import sites
from support.looking import QUEUE
from support.page_fixtures import page  # noqa: F401
from support.sites import DEAD, IDLE

pytestmark = pytest.mark.chard


@pytest.fixture(scope="module")
def house(services, tmp_path_factory):
    with sites.with_queues(services, tmp_path_factory.mktemp("site")) as made:
        yield made


@pytest.fixture(scope="module")
def truth(house, management):
    """truth(queue): what RabbitMQ's management API says of it now."""
    vhost = house.broker.rsplit("/", 1)[1]
    return lambda queue: management.counted_queue(vhost, queue)


def row(page, queue, *columns):
    """What the queue's row on the page says in those columns."""
    columns = columns or ("State", "Queued", "Consumers")
    found = page.reload().cells()[queue]
    return {name: found[name] for name in columns}


# --- what they say ----------------------------------------------------------------------------------------------------

def test_queues_are_what_the_broker_says(house, page, truth):
    house.eventually(lambda: truth(IDLE)["messages_ready"] == 3 and truth(QUEUE)["messages_unacknowledged"] >= 1,
                     "the broker's next statistics")
    page.open(f"{house.url}/queues")
    for queue, state in ((IDLE, "no consumer"), (QUEUE, "consumed")):
        def agrees():
            said = truth(queue)
            return row(page, queue) == {
                "State": state, "Queued": str(said["messages_ready"]), "Consumers": str(said["consumers"])}
        house.eventually(agrees, f"{queue} as the broker says")
    house.eventually(lambda: row(page, IDLE, "Oldest message")["Oldest message"].endswith(("s", "min")),
                     "the oldest message's age, which follows from the statistics")
    assert "2 dead letters" in page.text(f"tr[data-key={QUEUE}]")
    assert set(page.cells()) == {IDLE, QUEUE}
    page.click("a:has-text('internal queue')")
    page.wait_text("table.data", f"{house.node}.celery.pidbox")
    assert page.rows("table.data") != [] and DEAD in page.text("table.data")


def test_a_queues_page_is_what_broker_and_workers_say(house, page, truth):
    page.open(f"{house.url}/queues/{QUEUE}")
    def agrees():
        said = truth(QUEUE)
        wanted = f"1 consumer · {said['messages_ready']} ready · {said['messages_unacknowledged']} unacknowledged"
        return wanted in page.reload().text(".lead")
    house.eventually(agrees, "the broker's figures")
    said = truth(QUEUE)
    assert house.node in page.wait_text("section:has(h2:text-is('Consumers'))", "the workers report the same")
    assert house.inspect().active_queues()[house.node][0]["name"] == QUEUE
    facts = page.pairs("section:has(h2:text-is('Details')) dl > div")
    assert facts["Type"] == said["type"] and facts["Durable"] == ("yes" if said["durable"] else "no")
    arguments = page.pairs("section:has(h2:text-is('Arguments')) dl > div")
    assert arguments == {name: str(value) for name, value in said["arguments"].items()}
    assert page.text(f".tools a[href$='/dead-letters/{DEAD}']") == "2 dead letters"
    page.click("a:text-is('View tasks')")
    assert f"queue={QUEUE}" in page.url
    house.send("add", 1, 1)
    page.wait_text("tbody", "examples.add")


def test_a_queues_charts_have_what_happened(house, page, truth):
    for n in range(20):
        house.send("add", n, n)
    page.open(f"{house.url}/queues/{IDLE}?range=15m")

    def most(chart, series):
        data = json.loads(page.reload().all("canvas[data-chart]")[chart]["data-chart"])
        values = next(one["values"] for one in data["series"] if one["name"] == series)
        return max((value for value in values if value is not None), default=0)
    house.eventually(lambda: most(0, "ready") == truth(IDLE)["messages_ready"], "the depth in the chart")
    page.open(f"{house.url}/queues/{QUEUE}?range=15m")
    house.eventually(lambda: most(1, "in") > 0 and most(1, "out") > 0, "rates in the chart")
    page.click(".segments a:text-is('6h')")
    assert "range=6h" in page.url
    assert page.text(".segments [aria-current]") == "6h"


def test_the_broker_is_what_its_api_says(house, page, management):
    page.open(f"{house.url}/broker")
    overview, nodes = management.call("GET", "/overview"), management.call("GET", "/nodes")
    facts = page.pairs("section:has(h2:text-is('Details')) dl > div")
    assert (facts["RabbitMQ"], facts["Cluster"]) == (overview["rabbitmq_version"], overview["cluster_name"])
    assert facts["Erlang"] == overview["erlang_version"]
    assert "guest:guest" not in page.text("body")
    rows = page.rows("table.data")
    assert [one[0] for one in rows] == [node["name"] for node in nodes]
    assert rows[0][1] == "running" and rows[0][-1] == "none"
    assert page.pairs(".figure")["Nodes"] == f"{len(nodes)} / {len(nodes)}"
    house.eventually(lambda: page.reload().pairs(".figure")["Connections"] == str(
        management.call("GET", "/overview")["object_totals"]["connections"]), "the number of connections")


def test_schedules_are_what_redis_remembers(house, page):
    page.open(f"{house.url}/schedules")
    page.wait_text(".lead .state.good", "is the active beat")
    assert house.redis.get(f"{house.beat}lock").split(" ", 1)[1].split(",")[0] in page.text(".lead .state")
    page.wait_text("tr[data-key=tick]", "on time")

    def settled():
        found = {one[0]: one for one in page.rows("table.data")}
        return found if found["tick"][3] == "on time" else None
    rows = page.until(settled, "the periodic task on time")
    assert set(rows) == {"tick", "weekly-report", "asleep"}
    assert rows["weekly-report"][2:4] == ["every Monday at 04:00", "on time"]
    assert rows["asleep"][2:5] == ["every hour", "disabled", "never"] and rows["tick"][2:4] == ["every second", "on time"]

    def ran():
        return page.find("tr[data-key=tick] td[data-label='Last run'] time")["datetime"]
    first = ran()
    page.until(lambda: ran() > first, "a later last run")
    shown, stored = ran(), int(house.redis.hget(f"{house.beat}last", "tick").split()[0]) / 1e6
    assert 0 <= stored - datetime.fromisoformat(shown).timestamp() < 10
    page.click("tr[data-key=tick] td[data-label='Task'] a")
    assert page.url.endswith("/task-names/examples.add")


def test_a_schedule_is_paused_resumed_and_run_now(house, page):
    page.open(f"{house.url}/schedules")
    page.submit("button[aria-label='Pause weekly-report']", "weekly-report is paused")
    page.wait_text("tr[data-key=weekly-report]", "paused: by")
    assert house.redis.hget(f"{house.beat}paused", "weekly-report").startswith("- ")
    page.submit("button[aria-label='Resume weekly-report']", "will run at its next scheduled time")
    page.wait_text("button[aria-label='Pause weekly-report']", "Pause")
    said = page.submit("button[aria-label='Run tick now']", "tick was sent as")
    house.seen(said.rstrip(".").split()[-1], "SUCCESS")
    # One that queues.yaml has switched off has nothing to pause.
    assert page.texts("tr[data-key=asleep] button") == ["Run now"]
    last = page.find("tr[data-key=tick] td[data-label='Last run'] a")["href"]
    house.seen(last.rpartition("/")[2], "SUCCESS")
    page.open(house.url + last)
    page.wait_text("h1", "examples.add")


def test_a_schedule_is_made_changed_and_deleted(house, page):
    page.open(f"{house.url}/schedules")
    page.fill("#new-schedule input[name=entry]", "report/daily")
    page.fill("#new-schedule textarea", "schedule: 1s")
    page.click("#new-schedule button.primary")
    page.wait_text(".notice.critical", "needs the name of a task")
    page.fill("#new-schedule input[name=entry]", "report/daily")
    page.fill("#new-schedule textarea", f"{{task: examples.add, schedule: 1s, queue: {QUEUE}, kwargs: {{x: 1, y: 2, password: hunter2}}}}")
    page.submit("#new-schedule button.primary", "Saved report/daily: every second")
    page.click("tr[data-key='report/daily'] td.name a")
    assert page.url.endswith("/schedules/report%2Fdaily")
    page.wait_text("table.data", "FAILURE")                                    # the task takes no password
    assert "hunter2" not in page.text("main") and "password" in page.text("main")
    assert "hunter2" not in page.value("#set textarea")
    page.fill("#set textarea", "schedule: 2h")
    page.submit("#set button.primary", "every 2 h")
    assert house.redis.hget(f"{house.beat}entries", "report/daily").count("hunter2") == 1, "arguments stay"
    page.submit("#delete button.danger", "report/daily is deleted")
    assert page.url.endswith("/schedules")
    assert not house.redis.hexists(f"{house.beat}entries", "report/daily")


def test_a_queue_that_is_not_there_is_told_with_the_navigation(house, page):
    page.open(f"{house.url}/queues/no-such-queue", 404)
    assert "The first worker or producer that uses it will create it" in page.wait_text("main", "no queue no-such-queue")
    assert "read-only" not in page.text("header.side")
    page.click(".menu a:text-is('Queues')")
    assert page.url.endswith("/queues")


# --- what they do -----------------------------------------------------------------------------------------------------

def test_a_queue_is_paused_and_resumed(house, page, truth):
    queue = f"paused-{uuid.uuid4().hex[:6]}"
    house.app.control.add_consumer(queue, destination=[house.node], reply=True, timeout=30)

    def consumed():
        return queue in {one["name"] for one in house.inspect().active_queues()[house.node]}
    assert consumed()
    house.monitor.eventually(f"/queues/{queue}", lambda answer: answer.status == 200 and ">consumed<" in answer.text)
    page.open(f"{house.url}/queues/{queue}")
    page.submit("main button:text-is('Pause queue')", "paused on 1 worker")
    page.wait_text(".lead .state", "paused")
    assert not consumed()
    held = house.send("add", 20, 22, queue=queue)
    house.eventually(lambda: house.bare.ready(queue) == 1, "the message")
    page.until(lambda: page.text(".figure a[href*='state=paused']") == "1", "one paused task")
    house.eventually(lambda: (truth(queue)["consumers"], truth(queue)["messages_ready"]) == (0, 1), "the broker's word")
    assert "will consume it when resumed" in page.text(".note.warning")
    page.open(f"{house.url}/queues")
    assert row(page, queue, "State") == {"State": "paused"}
    page.open(f"{house.url}/queues/{queue}")
    page.submit("main button:text-is('Resume queue')", "resumed on 1 worker")
    assert house.result(held).get(timeout=20) == 42 and consumed()
    page.wait_text(".lead .state.good", "consumed")
    house.app.control.cancel_consumer(queue, destination=[house.node], reply=True, timeout=30)
    house.bare.delete(queue)


def test_purging_wants_the_name(house, page, truth):
    queue = f"purged-{uuid.uuid4().hex[:6]}"
    house.bare.declare(queue)
    for n in range(3):
        house.send("add", n, n, queue=queue)
    house.monitor.eventually(f"/queues/{queue}", lambda answer: "currently 3" in answer.text)
    page.open(f"{house.url}/queues/{queue}")
    assert "currently 3" in page.text("#purge form")
    page.fill("#purge input[name=confirm]", "something else")
    page.submit("#purge form button", "type the queue's name")
    assert house.bare.ready(queue) == 3
    page.fill("#purge input[name=confirm]", queue)
    page.submit("#purge form button", f"Purged 3 messages from queue {queue}")
    assert house.bare.ready(queue) == 0
    house.eventually(lambda: truth(queue)["messages_ready"] == 0, "an empty queue in the management API")
    page.wait_text("#purge form", "currently 0")
    house.bare.delete(queue)
