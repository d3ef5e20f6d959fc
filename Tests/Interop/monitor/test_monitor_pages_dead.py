"""The monitor's pages of dead letters, against what is in RabbitMQ's queues, byte by byte."""
import json
import uuid

import pytest

from support.dead_letters import dead_letter, ids_in
from support.looking import QUEUE
from support.page_fixtures import house, page, place  # noqa: F401
from support.sites import BROKEN_BODY, DEAD, add_dead_letters

pytestmark = pytest.mark.chard

HOUSE = {"settings": {"broker_interval": "300ms"}}
PARTS = {"groups": "section:has(h2:text-is('By cause')) table", "letters": "section:has(h2:has-text('Messages')) table"}


@pytest.fixture(scope="module")
def letters(house):
    add_dead_letters(house)


@pytest.fixture
def graveyard(house):
    """graveyard(count) -> (queue, its queue of dead letters, their ids): nobody consumes it."""
    made = []

    def make(count, **more):
        queue = f"buried-{uuid.uuid4().hex[:6]}"
        made.append(queue)
        house.bare.declare(queue)
        house.bare.declare(f"{queue}.dead")
        ids = [dead_letter(house.bare, queue, n, **more) for n in range(count)]
        house.monitor.eventually("/dead-letters", lambda answer: queue in answer.text)
        return queue, f"{queue}.dead", ids

    yield make
    for queue in made:
        house.bare.delete(queue, f"{queue}.dead")


# --- what they say ----------------------------------------------------------------------------------------------------

def test_letters_are_grouped_by_their_cause(house, letters, page):
    page.open(f"{house.url}/dead-letters")
    page.until(lambda: page.text(".figure dd") == "5", "five dead letters")
    assert house.bare.ready(DEAD) == 5
    rows = {cells[0]: cells for cells in page.rows(f"section[data-key='{DEAD}'] table")}
    assert rows["never.heard"][1] == "unknown-task" and rows["never.heard"][3] == "3"
    assert "never.heard" in rows["never.heard"][2], "the reason that the worker gave"
    page.click("a:text-is('never.heard')")
    assert "group=" in page.url
    assert {cells[0] for cells in page.rows(PARTS["letters"])} == {"unknown-0", "unknown-1", "unknown-2"}
    assert "this group (3)" in page.text(".tools")
    page.click("a:text-is('Show all groups')")
    page.wait_text(".tools", "Requeue all 5")
    assert len(page.rows(PARTS["letters"])) == 5 and len(page.rows(PARTS["groups"])) == 3


def test_a_letter_shows_its_real_bytes(house, letters, page):
    page.open(f"{house.url}/dead-letters/{DEAD}")
    page.click("a:text-is('unknown-1')")
    page.wait_text("h1", "never.heard")
    facts = page.pairs("section:has(h2:text-is('Details')) dl > div")
    assert facts["Task ID"] == "unknown-1" and facts["Source queue"] == QUEUE and facts["Worker"] == house.node
    pairs = page.pairs("section:has(h2:text-is('Arguments')) dl > div")
    assert pairs == {"arg 1": "1", "password": "***", "plain": "text 1"}
    body = json.dumps([[1], {"password": "hush", "plain": "text 1"}, None])
    assert page.text("section:has(h2:has-text('Body')) pre") == body
    assert page.client.get(page.find("a[download]")["href"]).body == body.encode()
    page.open(f"{house.url}/dead-letters/{DEAD}")
    page.click("a:text-is('broken')")
    page.wait_text(".note.warning", "Cannot decode the arguments")
    assert "00 ff 6e 6f 74" in page.text("section:has(h2:has-text('Body')) pre")
    assert page.client.get(page.find("a[download]")["href"]).body == BROKEN_BODY
    assert "You cannot edit this message" in page.text("main")
    assert house.bare.ready(DEAD) == 5, "looking takes nothing away"


# --- what they do -----------------------------------------------------------------------------------------------------

def test_one_is_requeued(house, graveyard, page):
    queue, dead, ids = graveyard(3)
    page.open(f"{house.url}/dead-letters/{dead}")
    page.submit(f"[aria-label='Requeue {ids[1]}']", f"1 message requeued to {queue}")
    assert ids_in(house.bare, queue) == [ids[1]]
    assert house.bare.ready(dead) == 2
    page.wait_text(".lead", "2 messages")
    page.click(f"a:text-is('{ids[2]}')")
    page.submit(f"button:text-is('Requeue to {queue}')", f"1 message requeued to {queue}")
    assert ids_in(house.bare, queue) == [ids[2]] and ids_in(house.bare, dead) == [ids[0]]


def test_one_is_mended_and_runs(house, page):
    """The worker itself says that the edited message was right."""
    task_id = str(uuid.uuid4())
    house.bare.send_task(QUEUE, "examples.ad", [20, 2], {}, task_id)
    house.monitor.eventually(f"/dead-letters/{DEAD}", lambda answer: task_id in answer.text)
    page.open(f"{house.url}/dead-letters/{DEAD}")
    page.click(f"a:text-is('{task_id}')")
    headers = json.loads(page.value("textarea[name=headers]"))
    assert headers["task"] == "examples.ad" and headers["id"] == task_id
    page.fill("textarea[name=headers]", json.dumps({**headers, "task": "examples.add"}))
    page.fill("textarea[name=body]", '{"a": 1}')
    page.submit("#edit button", "the body must be [arguments")
    page.fill("textarea[name=headers]", json.dumps({**headers, "task": "examples.add"}))
    page.fill("textarea[name=body]", "[[20, 22], {}, null]")
    page.submit("#edit button", f"requeued to {QUEUE}")
    assert house.result(task_id).get(timeout=20) == 42


def test_all_are_requeued_at_a_rate(house, graveyard, page):
    queue, dead, ids = graveyard(60)
    page.open(f"{house.url}/dead-letters/{dead}")
    page.fill("input[name=rate]", "6")                  # slow enough to be seen under way on a busy machine
    page.submit("button:text-is('Requeue all 60')", "In progress")
    page.wait_text("#jobs", "running")
    page.until(lambda: any(int(bar["value"]) > 5 for bar in page.all("#jobs progress")), "progress")
    assert 0 < house.bare.ready(queue) < 60
    page.wait_text("#jobs", f"60 messages requeued to {queue}")
    page.wait_text("#jobs .state.good", "done")
    assert ids_in(house.bare, queue) == ids and house.bare.ready(dead) == 0
    page.wait_text("main", "No dead letters")


def test_dropping_wants_the_name(house, graveyard, page):
    queue, dead, ids = graveyard(4)
    page.open(f"{house.url}/dead-letters/{dead}")
    page.fill("#drop input[name=confirm]", queue)
    page.submit("#drop form button", "no messages were dropped")
    assert house.bare.ready(dead) == 4
    page.click(f"a:text-is('{ids[0]}')")
    page.fill("#drop input[name=confirm]", dead)
    page.submit("#drop form button", "1 message dropped")
    assert house.bare.ready(dead) == 3
    page.open(f"{house.url}/dead-letters/{dead}")
    page.fill("#drop input[name=confirm]", dead)
    page.submit("#drop form button", "3 messages dropped")
    assert house.bare.ready(dead) == 0 and house.bare.ready(queue) == 0
