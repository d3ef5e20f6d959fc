"""Generated histories of fleets, in which Chard must never do worse than Celery's worker. See Tests/README.md."""

import contextlib
import os
import shutil

import pytest
from conftest import CHARD, clean_environment
from support.fleet import outcome, runner
from support.fleet.history import BROKERS
from support.services import ROOT

pytestmark = pytest.mark.chard


@pytest.fixture
def check(request, tell):
    def check(pairs, folder, progress=lambda one: None):
        needs_rabbitmq = any(broker == "rabbitmq" for _, broker in pairs)
        services = request.getfixturevalue("services") if needs_rabbitmq else None
        outcomes = []
        with contextlib.closing(runner.Runner(folder, CHARD, clean_environment(), services)) as histories:
            for one in histories.run_all(pairs):
                outcomes.append(one)
                progress(one)
        for line in outcome.summary(outcomes):
            tell(line)
        tell("CPU seconds: " + ", ".join(f"{name} {seconds:.0f}" for name, seconds in sorted(histories.cpu.items())))
        if reports := [one.report() for one in outcomes if one.confirmed_rules]:
            pytest.fail("\n\n".join(reports), pytrace=False)

    return check


@pytest.mark.limit(2 * runner.LIMIT + 60)
def test_chard_is_never_worse_than_celery_in_the_fixed_histories(check, tmp_path):
    check(runner.FIXED, tmp_path)


@pytest.mark.fleet
@pytest.mark.limit(4 * 3600)
def test_chard_is_never_worse_than_celery_in_many_histories(check, capsys):
    seeds = runner.parse_seeds(os.environ.get("CHARD_TEST_FLEET_SEEDS") or "1-50")
    brokers = os.environ.get("CHARD_TEST_FLEET_BROKER", "").split() or BROKERS
    assert set(brokers) <= set(BROKERS), f"BROKER must be {' or '.join(BROKERS)}"
    folder = ROOT / ".run" / "fleet-results" / "histories"
    shutil.rmtree(folder, ignore_errors=True)

    def progress(one):
        with capsys.disabled():
            print(one, flush=True)

    check([(seed, broker) for seed in seeds for broker in brokers], folder, progress)
