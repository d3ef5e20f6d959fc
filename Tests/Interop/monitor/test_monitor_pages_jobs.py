# ruff: noqa: F811  fixtures are named by what they are
"""On-call actions on the monitor's pages, and the cost of live pages."""
import re
import sys
import uuid
import zlib
from urllib.request import Request, urlopen

import pytest
import zstandard
from support.looking import House
from support.page_fixtures import house, page, place  # noqa: F401
from support.pool import top
from support.reader import Reader

pytestmark = pytest.mark.chard


def test_words_are_found_from_every_page(house: House, page: Reader) -> None:
    task_id = house.seen(house.send("echo", "look for me"), "SUCCESS")
    page.open(f"{house.url}/task/{task_id}")
    assert page.url.endswith(f"/tasks/{task_id}"), "Flower's bookmarks lead there"
    page.fill(".find input", "look for me")
    page.send(".find")
    assert page.url.endswith("/tasks?q=look%20for%20me")
    page.wait_text("td.name", "examples.echo")


def test_what_was_sent_again_is_told(house: House, page: Reader) -> None:
    """Shown on its page with its outcome, and in lists, so that nobody repeats it."""
    word = f"boom{uuid.uuid4().hex[:8]}"
    task_id = house.seen(house.send("fail", word), "FAILURE")
    house.monitor.act("task-retry", id=task_id)
    page.open(f"{house.url}/tasks/{task_id}")
    new = page.text(".note a.mono")
    house.seen(new, "FAILURE")
    page.wait_text(".note", "Retried as")
    page.wait_text(".note .state", "failed")
    page.open(f"{house.url}/tasks?q={word}")
    assert [("retried" in cells[1]) for cells in page.rows("table.data")] == [False, True]


@pytest.mark.parametrize("coding", ["gzip", "zstd"])
def test_live_pages_cost_what_changes(house: House, coding: str) -> None:
    """Fifty rows with one new. Browsers accept zstd over TLS and on loopback, and gzip elsewhere."""
    house.all_seen([house.send("add", number, 1) for number in range(51)], "SUCCESS")
    whole = len(house.monitor.get("/tasks").text)
    request = Request(f"{house.url}/changes/tasks", headers={"Accept-Encoding": coding})
    with urlopen(request, timeout=30) as stream:
        assert stream.headers["Content-Encoding"] == coding
        unpack = zlib.decompressobj(31) if coding == "gzip" else zstandard.ZstdDecompressor().decompressobj()

        def event(name: bytes) -> int:
            """The size of the next update."""
            size = 0
            text = b""
            while b"event: " + name not in text or not text.endswith(b"\n\n"):
                part = stream.read1(1 << 16)
                assert part, "the stream has ended"
                size = size + len(part)
                text = text + unpack.decompress(part)
            return size

        first = event(b"main")
        house.send("add", 51, 1)
        second = event(b"change")
    assert first < whole / 4 and second < whole / 50, (whole, first, second)
    with urlopen(Request(f"{house.url}/tasks", headers={"Accept-Encoding": "gzip"}), timeout=30) as answer:
        packed = answer.read()
        assert answer.headers["Vary"] == "Accept-Encoding"
    assert b"examples.add" in zlib.decompress(packed, 31) and len(packed) < whole / 4


def test_deep_arguments_are_whole(house: House, page: Reader) -> None:
    """Events abbreviate values deeper than three levels as `[...]`. The stored result is complete."""
    queue = f"deep-{uuid.uuid4().hex[:6]}"
    house.start(queue, result_backend={"extended": True})
    value = {"a": [{"b": [{"c": ["deep down", {"password": "hunter2"}]}]}]}
    task_id = house.seen(house.send("echo", value, queue=queue), "SUCCESS")
    page.open(f"{house.url}/tasks/{task_id}")
    shown = page.text("section:has(h2:text-is('Input')) .values")
    assert "deep down" in shown and "hunter2" not in shown


def test_what_a_task_logs_is_on_its_page(house: House, page: Reader) -> None:
    """Grouped by attempt and redacted. No client mistakes a log line for a task state."""
    queue = f"talk-{uuid.uuid4().hex[:6]}"
    says = "import json, sys; tries = json.load(sys.stdin)['retries']\n" \
           "print('try', tries, \"{'password': 'hunter2'}\", file=sys.stderr)\n" \
           "sys.exit(0 if tries else 75)"
    house.start(queue, tasks={"case.talk": {"command": [sys.executable, "-c", says], "retry": {"backoff": ["100ms"]}}})
    task_id = house.app.send_task("case.talk", queue=queue).id
    house.seen(task_id, "SUCCESS")
    page.open(f"{house.url}/tasks/{task_id}")
    log = page.wait_text("section:has(h2:text-is('Log'))", "try 1")
    assert re.search(r"Attempt 1\s.*INFO\s+try 0 .*Attempt 2\s.*INFO\s+try 1", log, re.DOTALL)
    assert "hunter2" not in log and "password" in log
    page.open(f"{house.url}/tasks")
    page.fill("input[name=log]", "try 1 password")
    page.click("button:text-is('Apply filters')")
    assert "log=try" in page.url
    assert f"/tasks/{task_id}" in page.find("table.data td.col-id a")["href"]
    page.open(f"{house.url}/tasks?log=hunter2")
    page.wait_text("main", "No matching tasks")


def test_what_is_logged_in_a_child_process_is_there_too(house: House, page: Reader) -> None:
    queue = f"child-{uuid.uuid4().hex[:6]}"
    house.start(queue, **top("progress"))
    task_id = house.seen(house.send("progress", 2, queue=queue), "SUCCESS")
    page.open(f"{house.url}/tasks/{task_id}")
    page.wait_text("section:has(h2:text-is('Log'))", "all 2 steps are done")
