"""A few rows of the table in support/outages.py, with limits for a busy machine. Tests/Cluster runs all of them."""
import pytest
from support.outages import System, check
from support.page_fixtures import MARKS

pytestmark = [*MARKS, pytest.mark.faults]


@pytest.fixture(scope="module")
def system(services, management, chromium, tmp_path_factory):
    made = System(services, management, tmp_path_factory.mktemp("outages"), whole=False)
    yield made
    chromium.look()                                       # closes the window
    made.close()


@pytest.mark.parametrize("name", ["redis frozen", "tasks paused"])
def test_the_overview_names_the_cause(system, alone, chromium, name):
    check(system, chromium, name, headline_seconds=60, page_seconds=5)
