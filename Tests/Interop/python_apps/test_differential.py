"""Celery's worker is the oracle: an app must see the same under `chard -A`, except as in docs/start/differences.md.

apps/probe records the calls, and support/differential has the scenarios, the comparison and the allowed differences.
"""

import os
import re
import sys
from concurrent.futures import ThreadPoolExecutor
from itertools import product

import pytest
from conftest import CHARD, clean_environment
from support.differential import allowed
from support.differential.comparison import differences
from support.differential.run import Run
from support.differential.scenarios import ON_REDIS, SCENARIOS
from support.repeats import CeleryFailure
from support.services import ROOT

pytestmark = pytest.mark.chard

#: The workers' interpreter for each version of Celery. `make test-versions` names others with the newest Celery.
PYTHONS = {"5.3": str(ROOT / ".run" / "celery-5.3-venv" / "bin" / "python"), "5.7": sys.executable}
if "CHARD_TEST_PYTHON" in os.environ:
    PYTHONS = {"5.7": os.environ["CHARD_TEST_PYTHON"]}
#: Has Sentry and OpenTelemetry, with the newest Celery.
ADD_ONS_PYTHON = str(ROOT / ".run" / "apps-venv" / "bin" / "python")
CASES = [case for name, (_, *axes) in SCENARIOS.items() for case in product([name], *axes, ["rabbitmq"])]
CASES += [(name, pool, "5.7", "redis") for name, pool in ON_REDIS]


@pytest.fixture(scope="module")
def rabbitmq(services):
    with services.virtual_host("differential") as url:
        yield url


@pytest.fixture
def runs(request, tmp_path, new_redis, scenario, pool, celery, broker):
    def servers():
        """The URLs of the broker and the backend. All workers of one Redis would share its `unacked`."""
        if broker == "redis":
            return [new_redis().url] * 2
        return request.getfixturevalue("rabbitmq"), request.getfixturevalue("backend_url")

    python = ADD_ONS_PYTHON if scenario == "add_ons" else PYTHONS[celery]
    environment = {**clean_environment(), "CHARD_PYTHON": python, "C_FORCE_ROOT": "1"}
    # The script, because HUP cannot restart `python -m celery`.
    commands = {"celery": [python, os.path.join(os.path.dirname(python), "celery")], "chard": [CHARD]}
    both = [Run(kind, commands[kind], pool, tmp_path / kind, *servers(), environment) for kind in commands]
    yield both
    for run in both:
        run.close()


@pytest.mark.parametrize(("scenario", "pool", "celery", "broker"), [case for case in CASES if case[2] in PYTHONS])
def test_the_app_sees_what_it_sees_under_celery(runs, scenario, pool, celery, broker, tmp_path):
    with ThreadPoolExecutor() as threads:
        plays = [threads.submit(SCENARIOS[scenario][0], run) for run in runs]
    # Chard first, so that a failure of the control cannot hide one of Chard.
    for run, play in reversed(list(zip(runs, plays, strict=True))):
        if error := play.exception():
            log = run.worker.tail(20) if run.worker else ""
            failure = CeleryFailure if run.kind == "celery" else AssertionError
            raise failure(f"the scenario failed under {run.kind}; see {run.folder}\n{log}") from error
    assert [run.celery_version() for run in runs] == [celery, celery]
    if problems := allowed.check(differences(*runs), scenario, pool, celery, broker):
        legend = f"From Celery {celery} to Chard; - is only in Celery, + only in Chard. Records and logs: {tmp_path}"
        pytest.fail("\n".join([legend, *problems]), pytrace=False)


def test_the_manual_has_exactly_the_allowed_differences():
    page = (ROOT / "docs/start/differences.md").read_text("utf-8")
    rows = [[cell.strip() for cell in line.split("|")[1:-1]] for line in re.findall(r"^\| .*", page, re.M)[1:]]
    assert [row[0] for row in rows] == list(allowed.ROWS)
    assert all(len(row) == 4 and all(row) for row in rows)


def test_every_allowed_difference_is_looked_for():
    for row, entries in allowed.ROWS.items():
        assert entries, row
        for entry in entries:
            assert entry.subjects and entry.patterns and set(entry.scenarios) <= set(SCENARIOS), row
            assert set(CASES) & entry.cases(), row
