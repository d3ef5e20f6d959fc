"""The chart with a Python app: installed on each broker, and upgraded under load. Each test has its own release."""

import itertools
import subprocess
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from threading import Event
from typing import Any

import pytest
from celery.result import AsyncResult
from kubernetes_under_test import Cluster, Release, cluster, merged, name_of  # noqa: F401
from support.services import ROOT
from support.waiting import eventually

pytestmark = [pytest.mark.chard, pytest.mark.faults, pytest.mark.limit(1500)]
PREVIOUS = "c477afd"
WAIT = 240
NUMBERS = itertools.count(1)
VALUES = {
    "defaults": {"image": {"repository": "shop"}, "app": "shop"},
    "workers": {"default": {"queues": ["shop"], "concurrency": 2}},
    "monitor": {"enabled": True},
}


@pytest.fixture
def shop(cluster: Cluster) -> Iterator[Release]:  # noqa: F811
    tag = cluster.import_chard()
    cluster.import_shop(tag)
    with cluster.network(), Release(cluster, f"test-upgrade-{next(NUMBERS)}", tag) as release:
        release.values = merged(release.values, VALUES)
        yield release


def pods(release: Release, *components: str) -> set[str]:
    return {name_of(pod) for component in components for pod in release.pods(component)}


def upgrade_under_load(release: Release, changes: dict[str, Any]) -> int:
    """Every worker must be replaced, and every task must run exactly once. Returns the number of tasks."""
    old = pods(release, "worker-default")
    done = Event()
    results: list[AsyncResult] = []
    with release.client() as app, ThreadPoolExecutor(1) as pool:

        def send() -> None:
            while not done.wait(0.2):
                number = len(results)
                seconds = 3 if number % 10 == 0 else 0.1
                countdown = 5 if number % 10 == 5 else None
                results.append(app.send_task("shop.count", (number, seconds), queue="shop", countdown=countdown))

        def wait_for_tasks(count: int) -> None:
            eventually(lambda: sender.done() or len(results) >= count, WAIT, what=f"{count} sent tasks")

        sender = pool.submit(send)
        try:
            wait_for_tasks(20)
            release.upgrade(changes)
            eventually(lambda: not old & pods(release, "worker-default"), WAIT, 1, what="the end of the old workers")
            wait_for_tasks(len(results) + 20)
        finally:
            done.set()
        sender.result()
        for result in results:
            result.get(timeout=WAIT)
        assert app.backend.client.hgetall("runs") == {b"%d" % number: b"1" for number in range(len(results))}
    return len(results)


@pytest.mark.parametrize("broker", ["rabbitmq", "redis"])
def test_a_python_app_is_installed_and_upgraded(shop: Release, broker: str, tell: Any) -> None:
    shop.upgrade({"trial": {"broker": broker}})
    assert bool(pods(shop, "rabbitmq")) == (broker == "rabbitmq")
    assert '"pong"' in shop.test()
    tell(f"{upgrade_under_load(shop, {'defaults': {'env': {'VERSION': 'two'}}})} tasks")


def test_an_upgrade_from_the_previous_chart_loses_no_task(shop: Release, tmp_path: Path, tell: Any) -> None:
    """Both charts run today's Chard. The previous release had no Redis broker."""
    files = subprocess.run(["git", "archive", PREVIOUS, "deploy/helm/chard"], cwd=ROOT, capture_output=True)
    assert not files.returncode, f"this checkout does not have commit {PREVIOUS}: run git fetch --unshallow"
    subprocess.run(["tar", "-x", "-C", tmp_path], input=files.stdout, check=True)
    shop.upgrade({}, chart=tmp_path / "deploy/helm/chard")

    def kept() -> tuple[set[str], str]:
        return pods(shop, "rabbitmq", "redis", "postgres"), shop.secret("chard-monitor", "password")

    before = kept()
    tell(f"{upgrade_under_load(shop, {'defaults': {'env': {'VERSION': 'two'}}})} tasks")
    assert kept() == before
    assert '"pong"' in shop.test()
