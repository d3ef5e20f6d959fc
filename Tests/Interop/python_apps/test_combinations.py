"""Features, senders, endings, accidents, pools, neighbours and brokers in combination. See Tests/README.md."""

import contextlib

import pytest
from conftest import CHARD, clean_environment
from support.combinations import plan, rules
from support.combinations.site import Site
from support.python_apps import PythonApp

pytestmark = [pytest.mark.chard, pytest.mark.limit(600)]


@pytest.fixture
def check(request, run, tmp_path, services, management):
    """A Redis broker is another server than the result backend, so that each can fail alone."""
    redis_broker = request.getfixturevalue("redis_broker") if run.broker == "on-redis" else None
    broker = redis_broker.url if redis_broker else services.broker
    proj = PythonApp(tmp_path, broker, services.backend, CHARD, clean_environment())
    request.node.workers = proj.workers
    request.addfinalizer(proj.close)

    def check(run, repeat, **options):
        try:
            site = Site(run, proj, services, management, redis_broker=redis_broker, **options)
            with contextlib.closing(site):
                ledger = site.perform()
            if problems := rules.report(run, ledger):
                pytest.fail(problems, pytrace=False)
        except BaseException:
            print(f"run {run.name}", *run.cases, sep="\n  ")
            print(f"The ledger and the logs are in {proj.folder}. To repeat this run: {repeat}")
            raise

    return check


@pytest.mark.parametrize("run", plan.fixed_runs(), ids=lambda run: run.name)
def test_a_fixed_run_keeps_the_promises(run, check):
    check(run, f"scripts/test interop Tests/Interop/python_apps/test_combinations.py -k {run.name}")


@pytest.mark.combinations
@pytest.mark.parametrize("run", plan.all_runs(), ids=lambda run: run.name)
def test_every_run_keeps_the_promises(run, check, alone):
    check(run, f"make test-combinations RUNS={run.name}", restarts_broker=True)
