"""The monitor's pages where there is nothing yet, or nobody answers: they say what to do."""
import json

import pytest

from support import sites
from support.page_fixtures import page  # noqa: F401
from support.ports import own_port

pytestmark = pytest.mark.chard

#: What the pages that ask a server say before anything was done. EmptyPagesTests has the others.
ADVICE = {
    "/": "chard worker -E", "/queues": "chard topology apply", "/dead-letters": "A message is dead-lettered if",
    "/schedules": "beat.entries", "/flow": "No tasks are paused", "/sessions": "No worker holds sessions",
    "/doubts": "No step is in doubt",
}


@pytest.fixture(scope="module")
def house(services, tmp_path_factory):
    with sites.empty(services, tmp_path_factory.mktemp("site")) as made:
        yield made


def test_empty_pages_say_what_to_do(house, page):
    silent = {}
    for path, advice in ADVICE.items():
        page.open(house.url + path)
        if advice not in page.text("main"):
            silent[path] = page.text("main")
    assert not silent, json.dumps(silent, indent=1)


def test_unconfigured_pages_are_not_in_the_menu(house, page):
    def menu(path):
        page.open(house.url + path)
        return {link["href"] for link in page.all(".menu a")}
    assert not menu("/") & {"/processes", "/approvals", "/services", "/autoscaler", "/shards"}
    assert "/services" in menu("/services")


def test_what_is_not_there_is_told(house, page):
    for path, words in (("/tasks/no-such-task", "no-such-task"), ("/workers/nobody@nowhere", "nobody@nowhere"),
                        ("/workflows/no-such-root", "no-such-root"), ("/queues/none", "none"),
                        ("/dead-letters/none.dead", "none.dead"), ("/no/such/page", "page does not exist")):
        page.open(house.url + path, 404)
        assert words in page.text("main"), f"{path}: {page.text('main')}"
        assert len(page.all(".menu a")) >= 10, path


def test_without_the_management_api_pages_say_so(house, new_monitor, page):
    one = new_monitor({"broker_interval": "300ms"}, broker=house.broker,
                      management=f"http://guest:guest@127.0.0.1:{own_port()}")
    one.eventually("/queues", lambda answer: "is unavailable" in answer.text, what="the reason")
    for path in ("/", "/queues", "/broker", "/dead-letters"):
        page.open(one.url.rstrip("/") + path)
        said = page.wait_text("main", "management API is unavailable")
        assert "Connection refused" in said and "management.url (CHARD_MANAGEMENT_URL)" in said, f"{path}: {said}"


def test_without_redis_pages_say_so(house, new_monitor, page):
    address = f"127.0.0.1:{own_port()}"
    beat = {"entries": {"tick": {"task": "some.tick", "schedule": "1h"}}}
    one = new_monitor({"broker_interval": "300ms"}, broker=house.broker, backend=f"redis://{address}/0",
                      top={"beat": beat})
    page.open(one.url.rstrip("/") + "/schedules", 200, 503)
    said = page.wait_text("main", address)
    assert "Redis" in said
    for path in ("/", "/tasks", "/workers", "/alerts"):
        page.open(one.url.rstrip("/") + path, 200, 503)
        assert page.text("h1"), path
