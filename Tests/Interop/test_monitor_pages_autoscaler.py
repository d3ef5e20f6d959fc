"""The monitor's page of the autoscaler in headless Chromium, by events over the real broker."""
import json
import math
import time

import pytest

from support.autoscalers import NAME, decision, service, status
from support.event_sender import EventSender
from support.page_fixtures import LOOKS, MARKS, _browser, browser, cells, flaws, house, moves, place  # noqa: F401

pytestmark = MARKS

HOUSE = {"settings": {"access": {"unauthenticated_api": True}}}
INFERENCE, TRAINING, REFUSED = "chard_worker-inference", "chard_worker-training", "the engine refused: no such service"
SERVICES = "section:has(h2:text-is('Services'))"
DECISIONS = "section:has(h2:text-matches('^Decisions'))"


@pytest.fixture(scope="module")
def sender(house):
    """An hour of an autoscaler's life, and one that stands by."""
    with EventSender(house.broker, house.monitor) as events:
        now = time.time()
        for second in range(3500, 0, -30):
            replicas = 3 + round(3 * math.sin(second / 500) ** 2)
            events.send(status(service(INFERENCE, replicas, 3, 6, metrics={"queue_length": 80 * abs(math.sin(second / 500))}),
                               service(TRAINING, 1, 0, 2), timestamp=now - second))
        events.send(decision(INFERENCE, 3, 6, timestamp=now - 900))
        events.send(decision(TRAINING, 1, 2, timestamp=now - 300, applied=False, error=REFUSED, rule="cpu",
                             reason="CPU is at 88 %, more than 80 %"))
        events.send(decision(INFERENCE, 6, 5, timestamp=now - 60, applied=False, rule="queue_length",
                             reason="12 messages wait, fewer than 50, but it was changed 3 min ago"))
        events.send(status(hostname="autoscaler@two", leader=False))
        events.send(last())
        house.monitor.eventually("/autoscaler", lambda answer: "at max" in answer.text and REFUSED in answer.text)
        yield events


def last(**more):
    """Its newest word: one service is at its maximum, another grows."""
    return status(
        service(INFERENCE, 6, 3, 6, running=5, cooldown=42, reason="240 messages wait, more than 200; it may have no more",
                metrics={"queue_length": 240, "cpu": 71.0, "memory": 64.2, "oldest_message": 3.2, "arrival_rate": 18.2}),
        service(TRAINING, 1, 0, 2, wanted=2), **more)


@pytest.mark.parametrize("look", LOOKS)
def test_the_page_can_be_read_and_used(house, sender, browser, look):
    sender.send(last())
    found = flaws(browser, house.url, {"autoscaler": "/autoscaler"}, look)
    assert not found, json.dumps(found, indent=1)


def test_it_says_what_the_autoscaler_said(house, sender, browser):
    for event in (status(hostname="autoscaler@two", leader=False), last()):
        sender.send(event)
    house.monitor.eventually("/", lambda answer: 'href="/autoscaler"' in answer.text, what="the entry in the menu")
    browser.open(f"{house.url}/")
    browser.click(".menu a:text-is('Autoscaler')")
    assert NAME in browser.wait_text(".lead", "The leader is")
    figures = browser.pairs(".figure")
    assert figures["Replicas"] == "7" and figures["At maximum"] == "1" and figures["Failed"] == "1"
    rows = cells(browser)
    assert (rows[NAME]["State"], rows["autoscaler@two"]["State"]) == ("leader", "standby")
    assert rows[INFERENCE]["Replicas"] == "6 5 running" and rows[TRAINING]["Replicas"] == "1 2 desired"
    assert "at max" in rows[INFERENCE]["Range"] and rows[INFERENCE]["Cooldown"] == "42 s left"
    assert rows[INFERENCE]["Now"] == "waiting 240 oldest 3.2 s arriving 18.2/s CPU 71 % memory 64 %"
    rule = rows[f"rules of {INFERENCE}"]
    assert rule["Scale up when"] == "waiting > 200 or oldest > 100 ms or CPU > 80 % or memory > 80 %"
    assert (rule["Scale down when"], rule["Cooldown"]) == ("waiting < 50 and CPU < 30 %", "1 min up, 5 min down")
    decisions = browser.rows(f"{DECISIONS} table")
    assert [(row[0], row[2], row[3]) for row in decisions] == [
        (INFERENCE, "6 → 5", "refused"), (TRAINING, "1 → 2", "failed"), (INFERENCE, "3 → 6", "done")]
    assert REFUSED in decisions[1][5]
    browser.click(f"{SERVICES} a:text-is('{TRAINING}')")
    browser.wait_text(DECISIONS, f"Decisions for {TRAINING}")
    assert [row[0] for row in browser.rows(f"{DECISIONS} table")] == [TRAINING]


def test_replicas_over_time_are_drawn(house, sender, browser):
    browser.open(f"{house.url}/autoscaler")
    browser.wait_for("window.Chart?.getChart(document.querySelector('canvas[data-chart]')) !== undefined")
    chart = json.loads(browser.evaluate("document.querySelector('canvas[data-chart]').dataset.chart"))
    assert [one["name"] for one in chart["series"]] == [INFERENCE, TRAINING]
    values = [value for value in chart["series"][0]["values"] if value is not None]
    assert len(values) > 50 and min(values) == 3 and max(values) == 6


def test_it_is_live_and_nothing_moves(house, sender, browser):
    sender.send(last())
    changed = last()
    changed["services"][0].update(replicas=4, running=3)
    moved = moves(browser, f"{house.url}/autoscaler", lambda: sender.send(changed), updates=1)
    assert not moved, moved
    browser.wait_for("document.querySelector('.figure dd').innerText === '5'")


def test_the_api_has_the_same_and_metrics_too(house, sender):
    sender.send(last())
    found = house.eventually(lambda: (one := house.monitor.json("/api/v1/autoscaler"))["autoscalers"][0]["services"][0][
        "replicas"] == 6 and one, "the last status")
    assert [one["name"] for one in found["autoscalers"]] == [NAME, "autoscaler@two"]
    assert found["autoscalers"][0]["is_alive"] and found["autoscalers"][0]["services"][0]["metrics"]["cpu"] == 71
    assert [one["to"] for one in found["decisions"]] == [5, 2, 6] and found["decisions"][1]["error"] == REFUSED
    one = house.monitor.json("/api/v1/autoscaler", service=TRAINING, limit=1)["decisions"]
    assert [decision["service"] for decision in one] == [TRAINING]
    metrics = house.monitor.get("/metrics").text
    assert "chard_autoscaler_up 1" in metrics
    assert f'chard_service_replicas{{service="{INFERENCE}",kind="maximum"}} 6' in metrics


def test_another_monitor_on_the_same_history_knows_it_too(house, sender, new_monitor, browser):
    one = new_monitor({"history": house.monitor.settings["history"]}, broker=house.broker)
    browser.open(one.url.rstrip("/") + "/autoscaler")
    assert REFUSED in browser.wait_text(DECISIONS, INFERENCE)
