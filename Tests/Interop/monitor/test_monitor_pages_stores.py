"""The monitor's page of shards, against what PostgreSQL and Chroma themselves hold."""

import pytest

from support import sites
from support.page_fixtures import page  # noqa: F401
from support.ports import own_port
from support.postgres import psql
from support.sites import DOCUMENTS
from support.store_sections import sections  # noqa: F401
from support.vector_stores import Chroma

pytestmark = pytest.mark.chard


@pytest.fixture(scope="module")
def house(services, sections, tmp_path_factory):
    with sites.with_stores(services, tmp_path_factory.mktemp("site"), sections) as made:
        yield made


def sql(url, statement):
    """What PostgreSQL answers: rows of texts."""
    return [line.split("|") for line in psql(url, statement).splitlines()]


def test_rows_are_where_postgresql_has_them(house, sections, page):
    page.open(f"{house.url}/")
    page.click(".menu a:text-is('Shards')")
    page.wait_text("h1", "Shards")
    shown = {(row[0], row[1]): row for row in page.rows("section:has(h2:text-is('Tenant table partitions')) table")}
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
        page.wait_text(f"{card} .state.good", "reachable")
        assert page.pairs(f"{card} dl > div")["Partitions"] == str(len(partitions))
        assert "postgres://" in page.text(card)


def test_vectors_are_where_chroma_has_them(house, services, page):
    page.open(f"{house.url}/shards")
    shown = [row for row in page.rows("section:has(h2:text-is('Vector collections')) table")]
    for store, number in (("one", 1), ("two", 2)):
        truth = Chroma(services.url(f"chroma{number}"), main=True).everything()
        found = {row[0]: int(row[2].replace(",", "")) for row in shown if row[1] == store}
        assert found == {name: len(points) for name, points in truth.items()}
        page.wait_text(f"section[data-key='{store}'] .state.good", "reachable")
    mine = [row for row in shown if house.collection in row[0]]
    assert sum(int(row[2]) for row in mine) == 2 * DOCUMENTS and all(row[3] == "384" for row in mine)


def test_a_server_that_is_away_is_told_with_its_reason(house, sections, new_monitor, page):
    servers, address = sections["shards"]["servers"], f"127.0.0.1:{own_port()}"
    away = {**sections, "shards": {**sections["shards"], "servers": {
        **servers, "b": {**servers["b"], "url": f"postgres://postgres:secret@{address}/chard"}}}}
    one = new_monitor(broker=house.broker, top=away)
    page.open(one.url.rstrip("/") + "/shards")
    page.wait_text("section[data-key=b] .state.critical", "unreachable")
    assert address in page.text("section[data-key=b]")
    assert "secret" not in page.text("body")
    page.wait_text("section[data-key=a] .state.good", "reachable")
