"""Breaks each dependency in each way. The Overview must name it within 30 s, and no page may wait for it."""
import pytest
from support.outages import OUTAGES, System, check, slow_pages
from support.reader import Reader

pytestmark = [pytest.mark.chard, pytest.mark.faults]

#: The row with a button is a browser journey.
ROWS = [name for name, outage in OUTAGES.items() if not outage.button]
OF_THE_BROKER = ["broker killed", "broker frozen", "broker disk full"]
FROZEN_SERVERS = ["broker", "redis", "processes", "outbox", "shard", "vectors", "models"]


@pytest.fixture(scope="module")
def system(services, management, tmp_path_factory):
    made = System(services, management, tmp_path_factory.mktemp("outages"), whole=True)
    yield made
    made.close()


@pytest.mark.parametrize("name", [name for name in ROWS if name not in OF_THE_BROKER])
def test_the_overview_names_the_cause(system, tell, name):
    tell(check(system, Reader(), name, headline_seconds=30, page_seconds=5))


@pytest.mark.parametrize("name", OF_THE_BROKER)
def test_the_overview_names_the_broker(system, alone, tell, name):
    tell(check(system, Reader(), name, headline_seconds=30, page_seconds=5))


@pytest.mark.heavy
@pytest.mark.parametrize("server", FROZEN_SERVERS)
def test_no_page_takes_over_a_second_while_a_server_is_frozen(system, alone, server):
    pages = system.pages()
    system.monitor.eventually("/", lambda answer: "No problems" in answer.text, 90)
    with OUTAGES[f"{server} frozen"].fault(system):
        assert not slow_pages(system.monitor, pages, 1)
