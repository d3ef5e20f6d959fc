# ruff: noqa: F811  fixtures are named by what they are
"""An incident, and whether the Overview tells at once what it is, in headless Chromium."""
from __future__ import annotations

import time
import uuid

from support.browser import Browser
from support.event_sender import EventSender, received
from support.looking import QUEUE, WAIT, House
from support.page_fixtures import MARKS, _browser, browser, house, place  # noqa: F401
from support.services import Services

pytestmark = MARKS

HOUSE = {"settings": {"broker_interval": "300ms", "access": {"unauthenticated_api": True}, "alerts": {
    "interval": "300ms", "rules": {"no-consumer": {"for": 0}, "worker-lost": {"for": 0}, "error-rate": {"for": 0}}}}}
FINDINGS = "[...document.querySelectorAll('.verdict > .findings > li')].map(one => one.innerText)"


def heartbeat(worker: str, version: str, pid: int) -> dict[str, object]:
    return {"type": "worker-heartbeat", "hostname": worker, "timestamp": time.time(), "pid": pid, "clock": 1,
            "freq": 3600, "utcoffset": 0, "active": 0, "processed": 1, "loadavg": [0, 0, 0], "sw_ident": "shop",
            "sw_ver": version, "sw_sys": "Linux"}


def test_an_incident_is_a_few_lines(house: House, browser: Browser, services: Services) -> None:
    """One thing after the other breaks, and the first line names the newest cause; below it are four at most."""
    # The broker closes all channels: workers and monitor are back before anybody could do something about it.
    vhost = house.broker.rsplit("/", 1)[1]
    services("eval", "[exit(P, kill) || P <- rabbit_channel:list_local(), "
                     f"(catch rabbit_channel:info(P, [vhost])) == [{{vhost, <<\"{vhost}\">>}}]].")
    house.eventually(lambda: house.result(house.send("add", 1, 1)).get(timeout=WAIT) == 2, "a worker that works")
    gone = [house.start(QUEUE) for _ in range(2)]
    browser.open(house.url)
    browser.wait_text(".verdict.good h1", "No problems")
    # The monitor may have missed the first task while it reconnected, and a chart without data has no marks.
    house.seen(house.send("add", 1, 1), "SUCCESS")

    queues = [f"{name}-{uuid.uuid4().hex[:6]}" for name in ("crm", "mail", "shop")]
    for queue in queues:
        house.bare.declare(queue)
        for _ in range(2):
            house.bare.publish(queue, b"{}")
    waiting = browser.wait_text(".verdict.critical h1", "have 6 messages but no consumer")
    assert all(queue in waiting for queue in queues)
    # What is newest goes by the alerts. That of a queue may come after the page's line, and that of a worker whose
    # heartbeat was late once stays for half a minute.
    house.monitor.eventually("/api/v1/alerts",
                             lambda answer: {one["subject"] for one in answer.json["alerts"]} == set(queues), 2 * WAIT,
                             "an alert for each queue and no other")

    for name in gone:
        house.processes[name].kill()
    for name in gone:                                     # each is missed at its own time
        browser.wait_text(".verdict h1", name)
    lost = browser.wait_text(".verdict h1", "stopped sending heartbeats")
    assert all(name in lost for name in gone)

    # A new version cannot do one kind of task.
    with EventSender(house.broker) as sender:
        sender.send(heartbeat("web@shop", "2.4.1", 1))
        sender.send(heartbeat("web@shop", "2.5.0", 2))
        for _ in range(5):
            task = received(str(uuid.uuid4()), name="shop.charge_card", hostname="web@shop")
            sender.send([task, {**task, "type": "task-failed", "exception": "KeyError('iban')",
                                "timestamp": time.time()}])
    browser.wait_text(".verdict h1", "Task shop.charge_card fails every time")
    browser.wait_text(".changes li", "web@shop restarted with shop 2.5.0 Linux, before shop 2.4.1 Linux")
    browser.wait_text("tr[data-key='shop.charge_card KeyError']", "KeyError('iban')")

    lines = browser.evaluate(FINDINGS)
    assert len(lines) <= 4 and all("critical" in line for line in lines[:2]), lines
    assert "stopped sending heartbeats" in lines[0] and "no consumer" in lines[1]
    # Figures and charts are in the first 900 pixels all the same.
    assert browser.evaluate("document.querySelector('.chart canvas').getBoundingClientRect().top") < 900

    # What happened just before is a mark on each chart.
    fell = browser.wait_text(".changes li", "stopped responding")
    assert any(name in fell for name in gone)
    marks = "Object.values(Chart.instances).map(chart => chart.options.plugins.marks.lines.length)"
    browser.wait_for(f"{marks}.every(count => count > 0)")

    # What somebody knows of is neither counted nor among the first.
    for queue in queues:
        house.monitor.act("alert-silence", "/alerts", rule="no-consumer", subject=queue, minutes="60")
    browser.wait_text("#silenced-findings summary", "3 silenced")
    assert not any("no consumer" in line for line in browser.evaluate(FINDINGS))
    browser.click("#silenced-findings summary")
    browser.wait_text("#silenced-findings li", "Silenced until")
