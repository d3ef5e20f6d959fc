"""The monitor's page of shards in headless Chromium, against what PostgreSQL and Chroma themselves hold."""
import json
import random
import subprocess
import uuid
from pathlib import Path

import pytest
from conftest import CHARD, Command

from support import catalogue
from support.looking import House
from support.page_fixtures import LOOKS, MARKS, _browser, browser, flaws, place  # noqa: F401
from support.store_sections import sections  # noqa: F401
from support.vector_stores import Chroma

pytestmark = MARKS

ROWS, DOCUMENTS = 30, 3


@pytest.fixture(scope="module")
def house(place, services, sections, tmp_path_factory):
    """Beside its other worker it has one with stores, which has kept rows and documents of two tenants."""
    folder = tmp_path_factory.mktemp("looking")
    settings = catalogue.queue(["data.processing.*"], concurrency=4)
    config = catalogue.write(folder / "stores.yaml", {"stores": settings}, **sections)
    Command(place, services.backend, folder)("shards", "migrate", "--config", str(config))
    house = House(folder, place, services.backend, services.management, top=sections)
    house.workers({"stores": settings}, program=[CHARD, "worker"], top=sections)
    number = random.randrange(100_000)
    house.tenants = number, 100_000 + number
    house.collection = f"notes{uuid.uuid4().hex[:8]}"
    rows = [{"agent_id": str(uuid.uuid4()), "data": {"n": n}} for n in range(ROWS)]

    def ask(task, **kwargs):
        return house.app.send_task(f"data.processing.{task}", kwargs=kwargs, queue="stores").get(timeout=60)
    for tenant in house.tenants:
        assert ask("ingest", tenant_id=tenant, rows=rows)["inserted"] == ROWS
        ask("index", tenant_id=tenant, collection=house.collection, documents=[f"text {n}" for n in range(DOCUMENTS)])
    yield house
    house.close()


def sql(url, statement):
    """What PostgreSQL answers: rows of texts."""
    psql = sorted(Path("/usr/lib/postgresql").glob("*/bin/psql"))[-1]
    done = subprocess.run([psql, "-X", "-A", "-t", "-q", "-d", url, "-c", statement], capture_output=True, text=True,
                          check=True, timeout=30)
    return [line.split("|") for line in done.stdout.splitlines()]


@pytest.mark.parametrize("look", LOOKS)
def test_the_page_can_be_read_and_used(house, browser, look):
    found = flaws(browser, house.url, {"shards": "/shards"}, look)
    assert not found, json.dumps(found, indent=1)


def test_rows_are_where_postgresql_has_them(house, sections, browser):
    browser.open(f"{house.url}/")
    browser.click(".menu a:text-is('Shards')")
    browser.wait_text("h1", "Shards")
    shown = {(row[0], row[1]): row for row in browser.rows("section:has(h2:text-is('Tenant table partitions')) table")}
    for server, tenant in zip("ab", house.tenants):
        url = sections["shards"]["servers"][server]["url"]
        partitions = {name for [name] in sql(url, "SELECT relname FROM pg_inherits JOIN pg_class ON oid = inhrelid "
                                                  "WHERE inhparent = 'agent_data'::regclass")}
        assert {name.split(".")[-1] for name, where in shown if where == server} == partitions
        [[place]] = sql(url, "SELECT relname FROM pg_class WHERE oid IN "
                             f"(SELECT tableoid FROM agent_data WHERE tenant_id = {tenant})")
        line, = [row for (name, where), row in shown.items() if where == server and name.endswith(place)]
        first, last = line[2].split("–")
        assert int(first) <= tenant <= int(last)
        card = f"section[data-key='{server}']"
        browser.wait_text(f"{card} .state.good", "reachable")
        assert browser.pairs(f"{card} dl > div")["Partitions"] == str(len(partitions))
        assert "postgres://" in browser.text(card)


def test_vectors_are_where_chroma_has_them(house, services, browser):
    browser.open(f"{house.url}/shards")
    shown = [row for row in browser.rows("section:has(h2:text-is('Vector collections')) table")]
    for store, number in (("one", 1), ("two", 2)):
        truth = Chroma(services.url(f"chroma{number}"), main=True).everything()
        found = {row[0]: int(row[2].replace(",", "")) for row in shown if row[1] == store}
        assert found == {name: len(points) for name, points in truth.items()}
        browser.wait_text(f"section[data-key='{store}'] .state.good", "reachable")
    mine = [row for row in shown if house.collection in row[0]]
    assert sum(int(row[2]) for row in mine) == 2 * DOCUMENTS and all(row[3] == "384" for row in mine)


def test_a_server_that_is_away_is_told_with_its_reason(house, sections, new_monitor, browser):
    servers = sections["shards"]["servers"]
    away = {**sections, "shards": {**sections["shards"], "servers": {
        **servers, "b": {**servers["b"], "url": "postgres://postgres:secret@127.0.0.1:9/chard"}}}}
    one = new_monitor(broker=house.broker, top=away)
    browser.open(one.url.rstrip("/") + "/shards")
    browser.wait_text("section[data-key=b] .state.critical", "unreachable")
    assert "127.0.0.1:9" in browser.text("section[data-key=b]")
    assert "secret" not in browser.text("body")
    browser.wait_text("section[data-key=a] .state.good", "reachable")
