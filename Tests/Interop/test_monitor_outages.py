"""One row of the table in support/outages.py, with limits for a busy machine. Tests/Cluster runs all of them."""
import pytest
from support.outages import System, check
from support.reader import Reader

pytestmark = [pytest.mark.chard, pytest.mark.faults]


@pytest.fixture(scope="module")
def system(services, management, tmp_path_factory):
    made = System(services, management, tmp_path_factory.mktemp("outages"), whole=False)
    yield made
    made.close()


def test_the_overview_names_a_frozen_redis(system):
    check(system, Reader(), "redis frozen", headline_seconds=60, page_seconds=5)
