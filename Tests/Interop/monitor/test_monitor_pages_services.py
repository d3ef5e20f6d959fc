"""The monitor's page of services, against the word of a real Consul agent and of the workers."""
import re

import pytest

from support import consul as consuls
from support import sites

pytestmark = [pytest.mark.chard,
              pytest.mark.skipif(consuls.program() is None, reason="no consul: scripts/install found no mirror")]

INSTANCES = "section:has(h2:text-is('Instances'))"
LEADERS = "section:has(h2:text-is('Leaders'))"


@pytest.fixture(scope="module")
def house(services, tmp_path_factory):
    with sites.with_consul(services, tmp_path_factory.mktemp("site")) as made:
        yield made


@pytest.fixture
def agent(house):
    return house.agent


@pytest.fixture
def page(house):
    return sites.settled_services(house)


def test_instances_are_what_consul_says(house, agent, page):
    page.wait_text(LEADERS, "pid")
    rows = sites.instances(page)
    names = [name for name in agent.client.call("GET", "catalog/services")]
    assert page.pairs(".figure")["Services"] == str(len(names))
    for name in names:
        heading = page.text(f"{INSTANCES} tbody[data-key='{name}'] tr.group")
        all_, passing = agent.client.services(name), agent.client.passing(name)
        assert heading == f"{name} " + (f"{len(all_)} healthy" if len(all_) == len(passing)
                                        else f"{len(passing)} of {len(all_)} healthy")
        for found in all_:
            service = found["Service"]
            place = f"{service['Address'] or found['Node']['Address']}:{service['Port']}"
            assert rows[service["ID"]]["Address"] == f"{place} on {found['Node']['Node']}"
    mine = rows[f"chard-worker-{house.well}"]
    assert "alive" in mine["Worker events"] and "blue" in mine["Tags"] and house.well in mine["name"]
    check = agent.client.call("GET", "health/checks/chard-worker")
    output = next(one["Output"] for one in check if house.well in one["ServiceID"])
    assert output.split(": ")[1][:6] in page.text(f"tr[data-key$='{house.well}'] details.more")


def test_where_consul_and_the_workers_disagree_it_says_so(house, page):
    page.wait_text(".findings", f"{house.lost} is running, but its Consul health check is critical.")
    assert "refused" in page.text(".findings")
    # A new worker has 15 seconds to register, and findings are cached.
    page.until(lambda: f"{house.node} is running but not registered in Consul." in page.text(".findings"),
               "the unregistered worker", 60)
    page.open(f"{house.url}/")
    page.wait_text(".verdict", f"{house.lost} is running, but its Consul health check is critical")


def test_who_leads_is_who_holds_the_lock(house, agent, page):
    page.wait_text(LEADERS, "pid")
    (key, row), = [(key, row) for key, row in page.cells().items() if "Leader" in row]
    key = key.removeprefix("beat ")
    value, session = agent.client.get(key)
    assert session and row["name"] == "beat" and row["Leader"].startswith(value.split(" ", 1)[1])
    assert re.search(r"since \d\d:\d\d:\d\d", row["Leader"]) and row["Lock"] == f"Consul {key}"
    server = page.cells()[agent.client.leader]
    assert (server["State"], server["Role"]) == ("reachable", "leader")


def test_the_api_has_the_same_and_metrics_too(house, agent, page):
    page.wait_text(LEADERS, "pid")
    found = house.monitor.json("/api/v1/services")
    services = {one["name"]: one for one in found["services"]}
    assert set(services) == set(agent.client.call("GET", "catalog/services"))
    assert services["cache"]["healthy"] == 0 and services["cache"]["instances"][0]["status"] == "critical"
    assert found["leaders"][0]["name"] == "beat" and found["leaders"][0]["holder"]
    assert [one["address"] for one in found["servers"]] == agent.client.call("GET", "status/peers")
    assert 'chard_consul_service_instances{service="cache",state="unhealthy"} 1' in house.monitor.get("/metrics").text


def test_while_consul_is_away_its_last_word_stays(house, agent, page):
    agent.end()
    try:
        said = page.wait_text(".note.warning", "Consul is unavailable.")
        assert "its last response" in said and "can't be reached" in said
        assert f"chard-worker-{house.well}" in sites.instances(page)
    finally:
        agent.start()
    page.until(lambda: "Consul is unavailable" not in page.text("main"), "Consul again")
