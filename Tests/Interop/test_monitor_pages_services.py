"""The monitor's page of services in headless Chromium, against the word of a real Consul agent and of the workers."""
import json
import re
import socket

import pytest
from conftest import CHARD, clean_environment

from support import consul as consuls
from support.looking import House
from support.page_fixtures import LOOKS, MARKS, _browser, browser, cells, flaws, moves, place  # noqa: F401
from support.process import WorkerProcess

pytestmark = [*MARKS, pytest.mark.skipif(consuls.program() is None, reason="no consul: scripts/install found no mirror")]

INSTANCES = "section:has(h2:text-is('Instances'))"
LEADERS = "section:has(h2:text-is('Leaders'))"
BEAT = {"lock": "consul", "entries": {"tick": {"task": "examples.add", "args": [1, 1], "schedule": "1h"}}}


@pytest.fixture(scope="module")
def agent(tmp_path_factory):
    """An agent of the module's own: `.client`; it may be killed and started again."""
    one, port = consuls.single(tmp_path_factory.mktemp("consul"), check_update_interval="1s")
    one.client = consuls.Consul(f"http://127.0.0.1:{port}")
    consuls.eventually(lambda: one.client.leader, 60, what="Consul")
    yield one
    one.end()


@pytest.fixture(scope="module")
def house(place, services, agent, tmp_path_factory):
    """Beside a worker that does not register there are one that Consul finds well and one that it can't reach, a beat
    that leads, and two servers of strangers."""
    consul = {"url": agent.client.url, "check_interval": "1s", "check_timeout": "1s"}
    top = {"consul": consul, "beat": BEAT}
    house = House(tmp_path_factory.mktemp("looking"), place, services.backend, services.management,
                  {"broker_interval": "300ms", "access": {"unauthenticated_api": True}}, top)
    house.well = house.start("well", consul={**consul, "tags": ["blue"], "meta": {"rack": "7"}})
    # The agent asks there in vain, for nobody listens at that address.
    house.lost = house.start("lost", consul={**consul, "address": "127.0.0.9"})
    beat = WorkerProcess([CHARD, "beat", "--config", str(house.monitor.config), "-b", house.broker, "--result-backend",
                          house.backend], house.monitor.config.parent / "beat.log", clean_environment())
    agent.client.register("postgres", "10.0.0.5", 5432, ["primary"])
    dead = socket.socket()
    dead.bind(("127.0.0.1", 0))
    port = dead.getsockname()[1]
    agent.client.call("PUT", "agent/service/register", {
        "ID": "cache-1", "Name": "cache", "Address": "127.0.0.1", "Port": port, "Tags": ["replica"],
        "Check": {"Name": "port of the cache", "TCP": f"127.0.0.1:{port}", "Interval": "1s", "Timeout": "1s"}})
    yield house
    dead.close()
    beat.stop()
    house.close()


def shown(browser):
    """Instance -> what the page says of it."""
    return {key.partition("/")[2]: row for key, row in cells(browser).items() if "Address" in row}


def wait_for_the_last_finding(house, browser):
    """A new worker has 15 seconds to register, and findings are cached."""
    text = f"{house.node} is running but not registered in Consul."
    house.monitor.eventually("/services", lambda answer: text in answer.text, 60)
    browser.wait_text(".findings", text)


@pytest.fixture
def settled(house, agent, browser):
    """When every check has said something, and the page has it."""
    browser.open(f"{house.url}/services")

    def is_complete():
        rows = shown(browser)
        states = [rows.get(f"chard-worker-{name}", {}).get("State", "").split(" ")[0] for name in (house.well, house.lost)]
        return states == ["passing", "critical"] and "refused" in rows.get("cache-1", {}).get("Checks", "")
    house.eventually(is_complete, "every check's word")
    return browser


@pytest.mark.parametrize("look", LOOKS)
def test_the_page_can_be_read_and_used(house, settled, browser, look):
    found = flaws(browser, house.url, {"services": "/services"}, look)
    assert not found, json.dumps(found, indent=1)


def test_instances_are_what_consul_says(house, agent, settled, browser):
    rows = shown(browser)
    names = [name for name in agent.client.call("GET", "catalog/services")]
    assert browser.pairs(".figure")["Services"] == str(len(names))
    for name in names:
        heading = browser.text(f"{INSTANCES} tbody[data-key='{name}'] tr.group")
        all_, passing = agent.client.services(name), agent.client.passing(name)
        assert heading == f"{name} " + (f"{len(all_)} healthy" if len(all_) == len(passing)
                                        else f"{len(passing)} of {len(all_)} healthy")
        for found in all_:
            service = found["Service"]
            place = f"{service['Address'] or found['Node']['Address']}:{service['Port']}"
            assert rows[service["ID"]]["Address"] == f"{place} on {found['Node']['Node']}"
    mine = rows[f"chard-worker-{house.well}"]
    assert "alive" in mine["Worker events"] and "blue" in mine["Tags"] and house.well in mine["name"]
    browser.click(f"tr[data-key$='{house.well}'] details.more > summary")
    check = agent.client.call("GET", "health/checks/chard-worker")
    output = next(one["Output"] for one in check if house.well in one["ServiceID"])
    assert output.split(": ")[1][:6] in browser.text(f"tr[data-key$='{house.well}'] details.more")


def test_where_consul_and_the_workers_disagree_it_says_so(house, settled, browser):
    browser.wait_text(".findings", f"{house.lost} is running, but its Consul health check is critical.")
    browser.wait_text(".findings", "refused")                   # before its first check Consul knows no reason
    wait_for_the_last_finding(house, browser)
    browser.open(f"{house.url}/")
    browser.wait_text(".verdict", f"{house.lost} is running, but its Consul health check is critical")


def test_who_leads_is_who_holds_the_lock(house, agent, settled, browser):
    browser.wait_text(LEADERS, "pid")
    (key, row), = [(key, row) for key, row in cells(browser).items() if "Leader" in row]
    key = key.removeprefix("beat ")
    value, session = agent.client.get(key)
    assert session and row["name"] == "beat" and row["Leader"].startswith(value.split(" ", 1)[1])
    assert re.search(r"since \d\d:\d\d:\d\d", row["Leader"]) and row["Lock"] == f"Consul {key}"
    server = cells(browser)[agent.client.leader]
    assert (server["State"], server["Role"]) == ("reachable", "leader")


def test_the_api_has_the_same_and_metrics_too(house, agent, settled):
    found = house.monitor.json("/api/v1/services")
    services = {one["name"]: one for one in found["services"]}
    assert set(services) == set(agent.client.call("GET", "catalog/services"))
    assert services["cache"]["healthy"] == 0 and services["cache"]["instances"][0]["status"] == "critical"
    assert found["leaders"][0]["name"] == "beat" and found["leaders"][0]["holder"]
    assert [one["address"] for one in found["servers"]] == agent.client.call("GET", "status/peers")
    assert 'chard_consul_service_instances{service="cache",state="unhealthy"} 1' in house.monitor.get("/metrics").text


def test_it_is_live_and_nothing_moves(house, agent, settled, browser):
    wait_for_the_last_finding(house, browser)
    moved = moves(browser, f"{house.url}/services", lambda: agent.client.register("postgres", "10.0.0.5", 5433), updates=2)
    assert not moved, moved
    browser.wait_text(INSTANCES, "10.0.0.5:5433")


def test_while_consul_is_away_its_last_word_stays(house, agent, settled, browser):
    agent.end()
    try:
        said = browser.wait_text(".note.warning", "Consul is unavailable.")
        assert "its last response" in said and "can't be reached" in said
        assert f"chard-worker-{house.well}" in shown(browser)
    finally:
        agent.start()
    house.eventually(lambda: "Consul is unavailable" not in browser.text("main"), "Consul again")
