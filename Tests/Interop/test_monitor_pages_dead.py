"""The monitor's pages of dead letters in headless Chromium, against what is in RabbitMQ's queues, byte by byte."""
import json
import uuid

import pytest

from support.dead_letters import dead_letter, ids_in
from support.looking import QUEUE
from support.page_fixtures import (  # noqa: F401
    LOOK_CASES, MARKS, _browser, browser, flaws, house, moves, place, submit)

pytestmark = MARKS

DEAD = f"{QUEUE}.dead"
HOUSE = {"settings": {"broker_interval": "300ms"}}
BROKEN = b"\x00\xffnot json"
PARTS = {"groups": "section:has(h2:text-is('By cause')) table", "letters": "section:has(h2:text-matches('^Messages')) table"}


@pytest.fixture(scope="module")
def letters(house):
    """What a real worker could not run: three of one unknown task, a broken body, one that rejected itself."""
    bare = house.bare
    for n in range(3):
        bare.send_task(QUEUE, "never.heard", [n], {"password": "hush", "plain": f"text {n}"}, f"unknown-{n}")
    bare.publish(QUEUE, BROKEN, {"task": "a.b", "id": "broken"}, content_type="application/json", content_encoding="utf-8")
    house.send("reject", task_id="rejected")
    house.eventually(lambda: bare.ready(DEAD) == 5, "five dead letters")
    house.monitor.eventually("/dead-letters", lambda answer: "5 messages" in answer.text)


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


def link(browser, text):
    """The path of the letter of that task's id, on a queue's page."""
    return browser.evaluate(f"[...document.querySelectorAll('a')].find(one => one.textContent === '{text}').pathname")


# --- how they look ----------------------------------------------------------------------------------------------------

@pytest.mark.parametrize("look", LOOK_CASES)
def test_every_page_can_be_read_and_used(house, letters, browser, look):
    browser.open(f"{house.url}/dead-letters/{DEAD}")
    found = flaws(browser, house.url, {
        "dead-letters": "/dead-letters", "dead-queue": f"/dead-letters/{DEAD}", "dead-letter": link(browser, "unknown-0"),
        "dead-letter-broken": link(browser, "broken"), "dead-letter-rejected": link(browser, "rejected")}, look)
    assert not found, json.dumps(found, indent=1)


def test_what_changes_moves_nothing(house, letters, graveyard, browser):
    queue, dead, _ = graveyard(2)
    for path in ("/dead-letters", f"/dead-letters/{dead}"):
        moved = moves(browser, house.url + path, lambda: dead_letter(house.bare, queue, 9), updates=1)
        assert not moved, f"{path}: {moved}"


# --- what they say ----------------------------------------------------------------------------------------------------

def test_letters_are_grouped_by_their_cause(house, letters, browser):
    browser.open(f"{house.url}/dead-letters")
    browser.wait_for("document.querySelector('.figure dd').innerText === '5'")
    assert house.bare.ready(DEAD) == 5
    rows = {cells[0]: cells for cells in browser.rows(f"section[data-key='{DEAD}'] table")}
    assert rows["never.heard"][1] == "unknown-task" and rows["never.heard"][3] == "3"
    assert "never.heard" in rows["never.heard"][2], "the reason that the worker gave"
    browser.click("a:text-is('never.heard')")
    browser.wait_url("**group=**")
    assert {cells[0] for cells in browser.rows(PARTS["letters"])} == {"unknown-0", "unknown-1", "unknown-2"}
    assert "this group (3)" in browser.text(".tools")
    browser.click("a:text-is('Show all groups')")
    browser.wait_text(".tools", "Requeue all 5")
    assert len(browser.rows(PARTS["letters"])) == 5 and len(browser.rows(PARTS["groups"])) == 3


def test_a_letter_shows_its_real_bytes(house, letters, browser):
    browser.open(f"{house.url}/dead-letters/{DEAD}")
    browser.click("a:text-is('unknown-1')")
    browser.wait_text("h1", "never.heard")
    facts = browser.pairs("section:has(h2:text-is('Details')) dl > div")
    assert facts["Task ID"] == "unknown-1" and facts["Source queue"] == QUEUE and facts["Worker"] == house.node
    pairs = browser.pairs("section:has(h2:text-is('Arguments')) dl > div")
    assert pairs == {"arg 1": "1", "password": "***", "plain": "text 1"}
    body = json.dumps([[1], {"password": "hush", "plain": "text 1"}, None])
    assert browser.text("section:has(h2:text-matches('^Body')) pre") == body
    fetch = "async () => [...new Uint8Array(await (await fetch(document.querySelector('a[download]').href)).arrayBuffer())]"
    assert bytes(browser.evaluate(fetch)) == body.encode()
    browser.open(f"{house.url}/dead-letters/{DEAD}")
    browser.click("a:text-is('broken')")
    browser.wait_text(".note.warning", "Cannot decode the arguments")
    assert "00 ff 6e 6f 74" in browser.text("section:has(h2:text-matches('^Body')) pre")
    assert bytes(browser.evaluate(fetch)) == BROKEN
    assert "You cannot edit this message" in browser.text("main")
    assert house.bare.ready(DEAD) == 5, "looking takes nothing away"


# --- what they do -----------------------------------------------------------------------------------------------------

def test_one_is_requeued(house, graveyard, browser):
    queue, dead, ids = graveyard(3)
    browser.open(f"{house.url}/dead-letters/{dead}")
    submit(browser, f"[aria-label='Requeue {ids[1]}']", f"1 message requeued to {queue}")
    assert ids_in(house.bare, queue) == [ids[1]]
    assert house.bare.ready(dead) == 2
    browser.wait_text(".lead", "2 messages")
    browser.click(f"a:text-is('{ids[2]}')")
    submit(browser, f"button:text-is('Requeue to {queue}')", f"1 message requeued to {queue}")
    assert ids_in(house.bare, queue) == [ids[2]] and ids_in(house.bare, dead) == [ids[0]]


def test_one_is_mended_and_runs(house, browser):
    """The worker itself says that the edited message was right."""
    task_id = str(uuid.uuid4())
    house.bare.send_task(QUEUE, "examples.ad", [20, 2], {}, task_id)
    house.monitor.eventually(f"/dead-letters/{DEAD}", lambda answer: task_id in answer.text)
    browser.open(f"{house.url}/dead-letters/{DEAD}")
    browser.click(f"a:text-is('{task_id}')")
    browser.click("#edit-form > summary")
    headers = json.loads(browser.evaluate("document.querySelector('textarea[name=headers]').value"))
    assert headers["task"] == "examples.ad" and headers["id"] == task_id
    browser.fill("textarea[name=headers]", json.dumps({**headers, "task": "examples.add"}))
    browser.fill("textarea[name=body]", "[[20, 22], {}")
    browser.click("#edit button")
    assert browser.evaluate("document.querySelector('textarea[name=body]').validationMessage").startswith("Invalid JSON")
    browser.fill("textarea[name=body]", '{"a": 1}')
    submit(browser, "#edit button", "the body must be [arguments")
    browser.click("#edit-form > summary")
    browser.fill("textarea[name=headers]", json.dumps({**headers, "task": "examples.add"}))
    browser.fill("textarea[name=body]", "[[20, 22], {}, null]")
    submit(browser, "#edit button", f"requeued to {QUEUE}")
    assert house.result(task_id).get(timeout=20) == 42


def test_all_are_requeued_at_a_rate(house, graveyard, browser):
    queue, dead, ids = graveyard(60)
    browser.open(f"{house.url}/dead-letters/{dead}")
    browser.fill("input[name=rate]", "6")                  # slow enough to be seen under way on a busy machine
    submit(browser, "button:text-is('Requeue all 60')", "In progress")
    browser.wait_text("#jobs", "running")
    browser.wait_for("document.querySelector('#jobs progress')?.value > 5")
    assert 0 < house.bare.ready(queue) < 60
    browser.wait_text("#jobs", f"60 messages requeued to {queue}")
    browser.wait_text("#jobs .state.good", "done")
    assert ids_in(house.bare, queue) == ids and house.bare.ready(dead) == 0
    browser.wait_text("main", "No dead letters")


def test_dropping_wants_the_name(house, graveyard, browser):
    queue, dead, ids = graveyard(4)
    browser.open(f"{house.url}/dead-letters/{dead}")
    browser.click("#drop > summary")
    browser.fill("#drop input[name=confirm]", queue)
    submit(browser, "#drop form button", "no messages were dropped")
    assert house.bare.ready(dead) == 4
    browser.click(f"a:text-is('{ids[0]}')")
    browser.click("#drop > summary")
    browser.fill("#drop input[name=confirm]", dead)
    submit(browser, "#drop form button", "1 message dropped")
    assert house.bare.ready(dead) == 3
    browser.open(f"{house.url}/dead-letters/{dead}")
    browser.click("#drop > summary")
    browser.fill("#drop input[name=confirm]", dead)
    submit(browser, "#drop form button", "3 messages dropped")
    assert house.bare.ready(dead) == 0 and house.bare.ready(queue) == 0
