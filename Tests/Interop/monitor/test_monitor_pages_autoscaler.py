"""What an autoscaler reports over the real broker reaches the monitor's page, API and metrics.

AutoscalerPageTests has the page's texts.
"""
import pytest

from support.autoscaler_history import INFERENCE, REFUSED, TRAINING, last, report_an_hour
from support.autoscalers import NAME
from support.event_sender import EventSender
from support.page_fixtures import house, page, place  # noqa: F401

pytestmark = pytest.mark.chard

DECISIONS = "section:has(h2:text-is('Decisions'))"


@pytest.fixture(scope="module")
def sender(house):
    with EventSender(house.broker, house.monitor) as events:
        report_an_hour(events, house.monitor)
        yield events


def test_the_menu_leads_to_what_the_autoscaler_said(house, sender, page):
    sender.send(last())
    page.open(f"{house.url}/")
    page.click(".menu a:text-is('Autoscaler')")
    assert NAME in page.wait_text(".lead", "The leader is")
    assert page.pairs(".figure")["Replicas"] == "7"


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


def test_another_monitor_on_the_same_history_knows_it_too(house, sender, new_monitor, page):
    one = new_monitor({"history": house.monitor.settings["history"]}, broker=house.broker)
    page.open(one.url.rstrip("/") + "/autoscaler")
    assert REFUSED in page.wait_text(DECISIONS, INFERENCE)
