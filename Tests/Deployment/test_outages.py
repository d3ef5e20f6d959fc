"""Breaks each dependency in each way. The Overview must name it within 30 s, and no page may take over a second."""
import pytest
from support.outages import OUTAGES, System, check
from support.page_fixtures import MARKS

pytestmark = [*MARKS, pytest.mark.faults]


@pytest.fixture(scope="module")
def system(services, management, tmp_path_factory):
    made = System(services, management, tmp_path_factory.mktemp("outages"), whole=True)
    yield made
    made.close()


@pytest.mark.parametrize("name", OUTAGES)
def test_the_overview_names_the_cause(system, alone, chromium, tell, name):
    tell(check(system, chromium, name, headline_seconds=30, page_seconds=1))
