"""The monitor's pages in headless Chromium where there is nothing yet, or nobody answers: they say what to do."""
import json
from types import SimpleNamespace

import pytest
from conftest import CHARD, clean_environment

from support.monitor import Monitor
from support.page_fixtures import LOOK_CASES, MARKS, _browser, browser, flaws, place, shoot  # noqa: F401

pytestmark = MARKS

#: What each page says before anything was done.
ADVICE = {
    "/": "chard worker -E", "/queues": "chard topology apply", "/workers": "Start one with chard worker -E",
    "/tasks": "Start workers with -E", "/workflows": "chain",
    "/processes": "processes.url",
    "/dead-letters": "A message is dead-lettered if",
    "/schedules": "beat.entries", "/flow": "No tasks are paused", "/alerts": "Set webhook, slack or email", "/audit": "will appear here",
    "/sessions": "No worker holds sessions", "/shards": "shards.servers", "/services": "consul.url", "/autoscaler": "run chard autoscale",
}


@pytest.fixture(scope="module")
def house(place, services, tmp_path_factory):
    """A monitor in an empty vhost, with nothing configured: `.monitor`, `.url`."""
    monitor = Monitor(CHARD, tmp_path_factory.mktemp("empty"), clean_environment(), place, services.backend,
                      services.management, {"broker_interval": "300ms", "alerts": {"enabled": True}}, {"lonely": {}},
                      top={"beat": {"key_prefix": place.rsplit("/", 1)[1]}})  # other tests leave schedules in Redis
    yield SimpleNamespace(monitor=monitor, url=monitor.url.rstrip("/"), broker=place)
    monitor.stop()


@pytest.mark.parametrize("look", LOOK_CASES)
def test_empty_pages_can_be_read(house, browser, look):
    names = {f"empty{path.replace('/', '-')}": path for path in [*ADVICE, "/broker", "/dependencies"]}
    found = flaws(browser, house.url, names, look)
    assert not found, json.dumps(found, indent=1)


def test_empty_pages_say_what_to_do(house, browser):
    silent = {}
    for path, advice in ADVICE.items():
        browser.open(house.url + path)
        if advice not in " ".join(browser.text("main").split()):
            silent[path] = browser.text("main")
    assert not silent, json.dumps(silent, indent=1)


def test_unconfigured_pages_are_not_in_the_menu(house, browser):
    def menu(path):
        browser.open(house.url + path)
        return set(browser.evaluate("[...document.querySelectorAll('.menu a')].map(link => link.pathname)"))
    assert not menu("/") & {"/processes", "/approvals", "/services", "/autoscaler", "/shards"}
    assert "/services" in menu("/services")


def test_what_is_not_there_is_told(house, browser):
    for path, words in (("/tasks/no-such-task", "no-such-task"), ("/workers/nobody@nowhere", "nobody@nowhere"),
                        ("/workflows/no-such-root", "no-such-root"), ("/queues/none", "none"),
                        ("/dead-letters/none.dead", "none.dead"), ("/no/such/page", "page does not exist")):
        browser.open(house.url + path)
        assert words in browser.text("main"), f"{path}: {browser.text('main')}"
        assert len(browser.evaluate("[...document.querySelectorAll('.menu a')]")) >= 10, path
        shoot(browser, f"missing{path.replace('/', '-')}")
    browser.problems()


def test_without_the_management_api_pages_say_so(house, new_monitor, browser):
    one = new_monitor({"broker_interval": "300ms"}, broker=house.broker, management="http://guest:guest@127.0.0.1:9")
    one.eventually("/queues", lambda answer: "is unavailable" in answer.text, what="the reason")
    for path in ("/", "/queues", "/broker", "/dead-letters"):
        browser.open(one.url.rstrip("/") + path)
        said = browser.wait_text("main", "management API is unavailable")
        assert "Connection refused" in said and "management.url (CHARD_MANAGEMENT_URL)" in said, f"{path}: {said}"
        shoot(browser, f"no-management{path.replace('/', '-')}")


def test_without_redis_pages_say_so(house, new_monitor, browser):
    beat = {"entries": {"tick": {"task": "some.tick", "schedule": "1h"}}}
    one = new_monitor({"broker_interval": "300ms"}, broker=house.broker, backend="redis://127.0.0.1:9/0",
                      top={"beat": beat})
    browser.open(one.url.rstrip("/") + "/schedules")
    said = browser.wait_text("main", "127.0.0.1:9")
    shoot(browser, "no-redis-schedules")
    assert "Redis" in said
    for path in ("/", "/tasks", "/workers", "/alerts"):
        browser.open(one.url.rstrip("/") + path)
        assert browser.text("h1"), path
        shoot(browser, f"no-redis{path.replace('/', '-')}")
    assert [line for line in browser.problems() if not ("503" in line or "ERR_ABORTED" in line)] == []
