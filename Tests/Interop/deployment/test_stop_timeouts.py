"""The packaged units and Compose files neither kill an app's running tasks nor forget its queued ones."""

import re
from typing import Any

import yaml
from support.services import ROOT

#: The default of `worker.grace_period` with `-A`.
GRACE_HOURS = 30 * 24


def services(path: str) -> Any:
    return yaml.safe_load((ROOT / path).read_text())["services"]


def outlasts_the_worker(service: dict[str, Any]) -> bool:
    return int(service["stop_grace_period"].removesuffix("h")) > GRACE_HOURS


def test_systemd_waits_for_the_worker() -> None:
    unit = (ROOT / "deploy/package/units/chard-worker@.service").read_text()
    assert re.findall(r"^Timeout\w*Sec=(.*)", unit, re.M) == ["infinity"]


def test_compose_waits_for_the_worker_and_keeps_its_queue() -> None:
    example = services("Examples/python_app/compose.yaml")
    assert outlasts_the_worker(example["worker"])
    assert "--appendonly yes" in example["redis"]["command"] and example["redis"]["volumes"] == ["redis:/data"]


def test_the_stack_waits_for_an_apps_workers() -> None:
    workers = [service for name, service in services("deploy/own-workers.yml").items() if name.startswith("worker-")]
    assert workers and all(map(outlasts_the_worker, workers))
    assert re.search(r"^ENV .*CHARD_WORKER_GRACE_PERIOD=30d", (ROOT / "deploy/README.md").read_text(), re.M)
