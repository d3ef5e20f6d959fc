# ruff: noqa: F811  fixtures are named by what they are
"""What somebody on call has to do, from the start page, and how many clicks it may take; in headless Chromium."""
from __future__ import annotations

import json
import re
import time
import uuid
from collections.abc import Iterator
from contextlib import contextmanager

from support.browser import Browser
from support.event_sender import EventSender, received
from support.looking import QUEUE, House
from support.page_fixtures import MARKS, _browser, browser, house, place  # noqa: F401

pytestmark = MARKS


class Hand:
    """Counts clicks. Typing is none, but to go into a field is one, unless the page has done that."""

    def __init__(self, browser: Browser) -> None:
        self.browser, self.clicks = browser, 0

    def click(self, selector: str) -> None:
        self.clicks += 1
        self.browser.click(selector)

    def type(self, selector: str, text: str) -> None:
        if not self.browser.evaluate(f"document.activeElement?.matches({json.dumps(selector)}) ?? false"):
            self.click(selector)
        self.browser.fill(selector, text)


@contextmanager
def job(house: House, browser: Browser, goal: int) -> Iterator[Hand]:
    """Something that is to be done from the start page with so many clicks at most."""
    browser.open(house.url)
    hand = Hand(browser)
    yield hand
    assert hand.clicks <= goal, f"{hand.clicks} clicks, {goal} are enough"


def failed(task_id: str, at: float, exception: str) -> list[dict[str, object]]:
    task = {**received(task_id, name="examples.fail", args="('old',)", queue=QUEUE), "timestamp": at}
    return [task, {**task, "type": "task-failed", "exception": exception, "timestamp": at + 1,
                   "traceback": 'Traceback:\n  File "/app/shop.py", line 7, in pay\n'}]


def test_a_task_is_opened_by_its_id(house: House, browser: Browser) -> None:
    """By all of it, and by its beginning; and one that waits for its time tells why it has not run."""
    task_id = house.seen(house.send("add", 1, 2, countdown=3600), "RECEIVED")
    for text in (task_id, task_id[:13]):
        with job(house, browser, 1) as hand:
            hand.type(".find input", text)
            browser.press("Enter")
            browser.wait_url(f"**/tasks/{task_id}")
            browser.wait_text("section:has(h2:text-is('Where is it?'))", "for its ETA")
            browser.wait_text("section:has(h2:text-is('Where is it?'))", "in 59 min")


def test_why_a_task_failed_a_while_ago(house: House, browser: Browser) -> None:
    """A click on the chart, where there are failures, leads to those of that time, each with its exception."""
    # The chart starts at the oldest data.
    oldest = str(uuid.uuid4())
    with EventSender(house.broker) as sender:
        sender.send(failed(oldest, time.time() - 3500, "KeyError('oldest')"))
    house.all_seen([oldest], "FAILURE")
    with job(house, browser, 2) as hand:
        middle = ("(() => { const chart = Chart.getChart(document.querySelector('.chart canvas')); "
                  "return chart.data.labels[Math.round(chart.scales.x.getValueForPixel(chart.width / 2))]; })()")
        browser.wait_for("Object.values(window.Chart?.instances ?? {}).length > 0")
        at = browser.evaluate(middle)
        assert time.time() - at > 1200
        data = "Chart.getChart(document.querySelector('.chart canvas')).data"
        # The chart moves on with the clock: by the time of the click a later interval may be in its middle.
        ids = {begin: str(uuid.uuid4())
               for begin in browser.evaluate(f"{data}.labels.filter(begin => begin >= {at}).slice(0, 3)")}
        with EventSender(house.broker) as sender:
            for begin, task_id in ids.items():
                sender.send(failed(task_id, begin + 5, "KeyError('iban')"))
        house.all_seen(list(ids.values()), "FAILURE")
        browser.wait_for(f"{list(ids)}.every(begin => {data}.datasets[1].data[{data}.labels.indexOf(begin)] > 0)")
        browser.evaluate(f"addEventListener('click', () => sessionStorage.clicked = {middle}, {{once: true}})")
        hand.click(".chart canvas")
        browser.wait_url("**state=FAILURE&from=**")
        browser.wait_text("tbody", "KeyError('iban')")
        clicked = browser.evaluate("Number(sessionStorage.clicked)")
        assert browser.evaluate("Number(new URLSearchParams(location.search).get('from'))") == clicked
        hand.click(f"tbody a[href$='{ids[clicked]}']")
        browser.wait_text("pre[aria-label=Traceback]", "/app/shop.py")


def test_failures_are_sent_again(house: House, browser: Browser) -> None:
    """Those of one cause; then fifty, of which one sees what was sent again before."""
    word = f"boom{uuid.uuid4().hex[:8]}"
    ids = [house.send("fail", word) for _ in range(50)]
    house.all_seen(ids, "FAILURE")
    house.monitor.act("task-retry", id=ids[-1])
    row = "tr[data-key='examples.fail ValueError']"
    with job(house, browser, 3) as hand:
        hand.click(".figure a[href$='state=FAILURE']")
        browser.wait_url("**state=FAILURE")
        again = browser.wait_text("tr:has([data-again])", "retried")
        assert "examples.fail" in again and word in browser.text("tbody")
        hand.click("#all-matching > summary")
        browser.wait_text("#all-matching", "× examples.fail")
        hand.type("#all-matching [name=confirm]", "retry")
        hand.click("#all-matching button.primary")
        said = browser.wait_text(".notice", "retried")
        assert re.search(r"\d\d tasks were retried\. 1 skipped: Already retried", said), said
    with job(house, browser, 2) as hand:
        browser.wait_text(row, "ValueError")
        hand.click(f"{row} summary")
        hand.click(f"{row} button.primary")
        browser.wait_text(".notice", "retried")


def test_who_is_slow_and_at_what(house: House, browser: Browser) -> None:
    with EventSender(house.broker) as sender:
        for name, seconds in (("fast@one", 1.0), ("fast@two", 1.0), ("slow@three", 6.0)):
            now = time.time()
            sender.send({"type": "worker-heartbeat", "hostname": name, "timestamp": now, "pid": 1, "clock": 1,
                         "freq": 2, "utcoffset": 0, "active": 0, "processed": 12, "loadavg": [0, 0, 0],
                         "sw_ident": "x", "sw_ver": "1", "sw_sys": "y"})
            for _ in range(12):
                task = {**received(str(uuid.uuid4()), name="shop.resize"), "hostname": name, "timestamp": now - 30}
                sender.send([task, {**task, "type": "task-succeeded", "result": "1", "runtime": seconds,
                                    "timestamp": now}])
    with job(house, browser, 1) as hand:
        hand.click(".menu a:text-is('Workers')")
        browser.wait_text("tr[data-key='slow@three']", "6 × slower than others at shop.resize")


def test_limits_are_set(house: House, browser: Browser) -> None:
    """At one worker, and at all."""
    other = house.start(QUEUE)

    def limits(name: str) -> str:
        return " ".join(house.app.control.inspect([name], timeout=30).registered()[name])
    field = "tr[data-key='examples.nothing'] input[name=rate]"
    with job(house, browser, 3) as hand:
        hand.click(".menu a:text-is('Workers')")
        hand.click(f"[aria-label='Limits of {other}']")
        hand.type(field, "7/m")
        browser.press("Enter")
        browser.wait_text(".notice", "new rate limit set")
    assert "examples.nothing [rate_limit=7/m]" in limits(other) and "7/m" not in limits(house.node)
    with job(house, browser, 3) as hand:
        hand.click(".menu a:text-is('Workers')")
        hand.click("a:text-is('All limits')")
        browser.wait_text("tr[data-key='examples.nothing']", "on 1 of 2 workers")
        hand.type(field, "9/m")
        browser.press("Enter")
        browser.wait_text(".notice", "Applied on 2 workers")
    assert all("examples.nothing [rate_limit=9/m]" in limits(name) for name in (house.node, other))
    house.processes[other].stop()
    # What changed before something broke stands on the start page, and is a mark on each of its charts.
    with job(house, browser, 0):
        browser.wait_text(".changes li", f"{other} stopped")
        browser.wait_text(".changes li", "examples.nothing to 9/m")
        marks = "Object.values(Chart.instances).map(one => one.options.plugins.marks.lines.length)"
        browser.wait_for("Object.values(window.Chart?.instances ?? {}).length > 0")
        assert all(browser.evaluate(marks))
