# ruff: noqa: F811  fixtures are named by what they are
"""What somebody on call does on the monitor's pages, in as few clicks as it takes, in headless Chromium."""
import re
import sys
import uuid
import zlib
from datetime import datetime, timedelta
from urllib.request import Request, urlopen
from zoneinfo import ZoneInfo

import pytest
import zstandard
from support.browser import Browser
from support.looking import House
from support.page_fixtures import MARKS, _browser, browser, house, place  # noqa: F401
from support.pool import top

pytestmark = MARKS


def test_words_are_found_from_every_page(house: House, browser: Browser) -> None:
    task_id = house.seen(house.send("echo", "look for me"), "SUCCESS")
    browser.open(f"{house.url}/task/{task_id}")
    assert browser.url.endswith(f"/tasks/{task_id}"), "Flower's bookmarks lead there"
    browser.press("/")
    browser.fill(".find input", "look for me")
    browser.press("Enter")
    browser.wait_url("**/tasks?q=look%20for%20me")
    browser.wait_text("td.name", "examples.echo")


def test_what_was_sent_again_is_told(house: House, browser: Browser) -> None:
    """On its page, with what became of it, and in lists: so nobody does it once more."""
    word = f"boom{uuid.uuid4().hex[:8]}"
    task_id = house.seen(house.send("fail", word), "FAILURE")
    house.monitor.act("task-retry", id=task_id)
    browser.open(f"{house.url}/tasks/{task_id}")
    new = browser.text(".note a.mono")
    house.seen(new, "FAILURE")
    browser.wait_text(".note", "Retried as")
    browser.wait_text(".note .state", "failed")
    browser.open(f"{house.url}/tasks?q={word}")
    assert [("retried" in cells[1]) for cells in browser.rows("table.data")] == [False, True]


def test_times_are_the_readers(house: House, browser: Browser) -> None:
    task_id = house.seen(house.send("add", 1, 2), "SUCCESS")
    browser.look(zone="Australia/Adelaide")
    browser.open(f"{house.url}/tasks/{task_id}")
    browser.wait_text("[data-clock-toggle]", "Australia/Adelaide")
    times = "[...document.querySelectorAll('.timeline time')].map(one => [one.dateTime, one.textContent])"
    told = browser.evaluate(times)
    for machine, text in told:
        there = datetime.fromisoformat(machine).astimezone(ZoneInfo("Australia/Adelaide"))
        assert text.endswith(f"{there:%H:%M:%S}.{there.microsecond // 1000:03}")
    browser.click("[data-clock-toggle]")
    browser.wait_text("[data-clock-toggle]", "UTC")
    assert browser.evaluate("document.querySelector('.timeline time').textContent") in told[0][0].replace("T", " ")


def test_a_search_by_time_is_by_the_readers_clock(house: House, browser: Browser) -> None:
    task_id = house.seen(house.send("add", 3, 4), "SUCCESS")
    browser.look(zone="Australia/Adelaide")
    browser.open(house.url)
    browser.wait_text("[data-clock-toggle]", "Australia/Adelaide")
    browser.open(f"{house.url}/tasks")
    browser.click("#more-fields > summary")
    # A browser leaves out seconds that are 0.
    now, hour = datetime.now(ZoneInfo("Australia/Adelaide")).replace(second=30), timedelta(hours=1)
    browser.fill("input[name=from]", f"{now - hour:%Y-%m-%dT%H:%M:%S}")
    browser.fill("input[name=to]", f"{now + hour:%Y-%m-%dT%H:%M:%S}")
    browser.click("button:text-is('Apply filters')")
    browser.wait_url("**from=**")
    browser.wait_text("td", task_id[:8])
    assert browser.evaluate("document.querySelector('input[name=from]').value") == f"{now - hour:%Y-%m-%dT%H:%M:%S}"


def test_columns_are_remembered(house: House, browser: Browser) -> None:
    house.seen(house.send("add", 1, 2), "SUCCESS")
    browser.open(f"{house.url}/tasks")
    browser.click("#columns > summary")
    for name in ("id", "runtime", "worker", "queue", "received"):
        browser.click(f"#columns input[value={name}]")
    browser.click("#columns button")
    browser.wait_url("**cols=**")
    for click in (".menu a:text-is('Queues')", ".menu a:text-is('Tasks')"):
        browser.click(click)
    browser.wait_url("**/tasks?**")
    heads = "[...document.querySelectorAll('table.data thead th')].map(one => one.innerText.trim()).filter(Boolean)"
    assert browser.evaluate(heads) == ["Task", "State", "Arguments"]


def test_a_mistake_leaves_the_form_as_it_was(house: House, browser: Browser) -> None:
    browser.open(f"{house.url}/tasks?name=shop.*&runtime=long&from=yesterday")
    assert "yesterday" in browser.wait_text(".empty", "from must be a time")
    assert browser.evaluate("document.querySelector('input[name=name]').value") == "shop.*"


@pytest.mark.parametrize("coding", ["gzip", "zstd"])
def test_live_pages_cost_what_changes(house: House, coding: str) -> None:
    """Fifty rows, of which one is new: browsers take zstd over TLS and at loopback, elsewhere gzip."""
    house.all_seen([house.send("add", number, 1) for number in range(51)], "SUCCESS")
    whole = len(house.monitor.get("/tasks").text)
    request = Request(f"{house.url}/changes/tasks", headers={"Accept-Encoding": coding})
    with urlopen(request, timeout=30) as stream:
        assert stream.headers["Content-Encoding"] == coding
        unpack = zlib.decompressobj(31) if coding == "gzip" else zstandard.ZstdDecompressor().decompressobj()

        def event(name: bytes) -> int:
            """The bytes that the next one takes."""
            size, text = 0, b""
            while b"event: " + name not in text or not text.endswith(b"\n\n"):
                part = stream.read1(1 << 16)
                assert part, "the stream has ended"
                size, text = size + len(part), text + unpack.decompress(part)
            return size

        first = event(b"main")
        house.send("add", 51, 1)
        second = event(b"change")
    assert first < whole / 4 and second < whole / 50, (whole, first, second)
    with urlopen(Request(f"{house.url}/tasks", headers={"Accept-Encoding": "gzip"}), timeout=30) as answer:
        packed = answer.read()
        assert answer.headers["Vary"] == "Accept-Encoding"
    assert b"examples.add" in zlib.decompress(packed, 31) and len(packed) < whole / 4


def test_deep_arguments_are_whole(house: House, browser: Browser) -> None:
    """Events tell `[...]` of what lies deeper than three; the stored result has all of it."""
    queue = f"deep-{uuid.uuid4().hex[:6]}"
    house.start(queue, result_backend={"extended": True})
    value = {"a": [{"b": [{"c": ["deep down", {"password": "hunter2"}]}]}]}
    task_id = house.seen(house.send("echo", value, queue=queue), "SUCCESS")
    browser.open(f"{house.url}/tasks/{task_id}")
    told = browser.text("section:has(h2:text-is('Input')) .values")
    assert "deep down" in told and "hunter2" not in told


def test_what_a_task_logs_is_on_its_page(house: House, browser: Browser) -> None:
    """Try by try; without what is hidden elsewhere; and no client takes a line for a state of the task."""
    queue = f"talk-{uuid.uuid4().hex[:6]}"
    says = "import json, sys; tries = json.load(sys.stdin)['retries']\n" \
           "print('try', tries, \"{'password': 'hunter2'}\", file=sys.stderr)\n" \
           "sys.exit(0 if tries else 75)"
    house.start(queue, tasks={"case.talk": {"command": [sys.executable, "-c", says], "retry": {"backoff": ["100ms"]}}})
    task_id = house.app.send_task("case.talk", queue=queue).id
    house.seen(task_id, "SUCCESS")
    browser.open(f"{house.url}/tasks/{task_id}")
    log = browser.wait_text("section:has(h2:text-is('Log'))", "try 1")
    assert re.search(r"Attempt 1\s.*INFO\s+try 0 .*Attempt 2\s.*INFO\s+try 1", log, re.DOTALL)
    assert "hunter2" not in log and "password" in log
    browser.open(f"{house.url}/tasks")
    browser.click("#more-fields > summary")
    browser.fill("input[name=log]", "try 1 password")
    browser.click("button:text-is('Apply filters')")
    browser.wait_url("**log=try**")
    assert f"/tasks/{task_id}" in browser.evaluate("document.querySelector('table.data td.name a').href")
    browser.open(f"{house.url}/tasks?log=hunter2")
    browser.wait_text("main", "No matching tasks")


def test_what_is_logged_in_a_child_process_is_there_too(house: House, browser: Browser) -> None:
    queue = f"child-{uuid.uuid4().hex[:6]}"
    house.start(queue, **top("progress"))
    task_id = house.seen(house.send("progress", 2, queue=queue), "SUCCESS")
    browser.open(f"{house.url}/tasks/{task_id}")
    browser.wait_text("section:has(h2:text-is('Log'))", "all 2 steps are done")
