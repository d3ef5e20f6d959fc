"""The monitor's pages of tasks, workers and workflows, compared with Redis and with the worker's replies to Celery."""
import json
import uuid

import pytest
from celery import chain, chord
from celery.contrib.abortable import AbortableAsyncResult

from support import sites
from support.looking import QUEUE, SLOTS
from support.page_fixtures import page  # noqa: F401

pytestmark = pytest.mark.chard


@pytest.fixture(scope="module")
def house(services, tmp_path_factory):
    with sites.with_tasks(services, tmp_path_factory.mktemp("site")) as made:
        yield made


@pytest.fixture
def tasks(house):
    return house.tasks


def test_the_overview_says_what_is_wrong_and_where(house, tasks, page):
    page.open(house.url + "/")
    page.wait_text(".verdict.critical", "nobody-reads")


def test_the_overview_says_when_all_is_well(vhost, new_monitor, worker, page):
    one = new_monitor({"broker_interval": "500ms"}, broker=vhost)
    page.open(one.url)
    page.wait_text(".verdict.warning h1", "No workers seen")
    worker("quiet", broker=vhost, options=["-E"])
    page.wait_text(".verdict.good h1", "No problems")
    page.wait_text(".verdict", "1 worker online")


def test_workers_are_what_they_say_themselves(house, tasks, page):
    # The list asks workers for their slots only every 30 s. A worker's own page asks at once.
    page.open(f"{house.url}/workers/{house.node}")
    page.open(house.url + "/workers")
    page.wait_text(f"tr[data-key='{house.node}']", f"1 / {SLOTS}")
    stats = house.inspect().stats()[house.node]
    row = next(row for row in page.rows("table.data") if row[0] == house.node)
    assert row[1] == "online" and row[2].startswith(f"1 / {stats['pool']['max-concurrency']}")
    total = sum(stats["total"].values())
    page.until(lambda: int(page.cells()[house.node]["Processed"].replace(",", "")) >= total,
               "as many tasks as the worker has begun")


def test_a_tasks_page_is_what_redis_has(house, tasks, page):
    page.open(f"{house.url}/tasks/{tasks['failed']}")
    stored = json.loads(house.redis.get(f"celery-task-meta-{tasks['failed']}"))
    assert page.text("h1").split() == ["examples.fail", "failed"]
    assert "the disk is full" in page.text("pre[aria-label=Exception]")
    assert "ValueError" in page.text("pre[aria-label=Traceback]")
    assert page.texts(".timeline b") == ["sent", "received", "started", "failed"]
    facts = page.pairs(".run-facts > div, section:has(h2:text-is('Details')) dl > div")
    assert (facts["Worker"], facts["Queue"]) == (house.node, QUEUE)
    assert not {"Result backend", "Clock", "Exchange", "Routing key", "Retries"} & set(facts)
    house.redis.set(f"celery-task-meta-{tasks['failed']}", json.dumps({**stored, "status": "SUCCESS", "result": 1}))
    page.open(f"{house.url}/tasks/{tasks['failed']}")
    page.wait_text(".note.warning", "Events report FAILURE, but the result backend has SUCCESS")
    assert page.text("section:has(h2:text-is('Stored result')) .state") == "SUCCESS"
    house.redis.set(f"celery-task-meta-{tasks['failed']}", json.dumps(stored))


def test_attempts_and_whereabouts(house, tasks, page):
    page.open(f"{house.url}/tasks/{tasks['retried']}")
    assert [row[1] for row in page.rows("table.run")] == ["retried", "succeeded"]
    page.open(f"{house.url}/tasks/{tasks['waiting']}")
    page.wait_text("section:has(h2:text-is('Where is it?'))", "nobody-reads")


def test_a_workflow_is_a_graph(house, tasks, page):
    page.open(f"{house.url}/workflows")
    page.wait_text(f"tr[data-key='{tasks['root']}']", "done")
    page.click(f"tr[data-key='{tasks['root']}'] a")
    page.wait_text("h1", "done")
    nodes = [node["aria-label"] for node in page.all(".graph a")]
    assert "examples.echo, succeeded" in nodes and any("8 succeeded" in one for one in nodes), nodes
    assert len(page.all(".graph .edge")) == 2 and len(page.all(".graph .group-box")) == 1
    page.click("a:text-is('Show all 8 tasks')")
    assert "of=group" in page.url
    assert [row[1] for row in page.rows("table.run")] == ["succeeded"] * 8
    page.click("table.run .run-pick")
    page.wait_text("#selection", house.node)
    page.click("#selection a[href^='/tasks/']")
    page.click(".run-facts a[href^='/workflows/']")
    page.wait_text("h1", "chord of 8")


def test_a_workflow_changes_while_one_looks(house, page):
    held = house.signature("abortable", 120).set(immutable=True, task_id=str(uuid.uuid4()))
    flow = chord([held, house.signature("add", 1)], house.signature("echo"))
    parent = chain(house.signature("add", 1, 2), flow).apply_async()
    root = parent.parent.parent.id
    house.monitor.eventually(f"/workflows/{root}", lambda answer: "examples.abortable, running" in answer.text,
                             what="the running member")
    page.open(f"{house.url}/workflows/{root}")
    page.wait_text("h1", "running")
    AbortableAsyncResult(held.id, app=house.app).abort()
    page.wait_text("h1", "done")
    page.wait_text(".graph a[aria-label='examples.echo, succeeded']", "")
