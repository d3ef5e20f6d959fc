"""`chard autoscale` without an engine: what it says of itself, and that Flower and its worker do not mind its events.

On a real engine: Tests/Deployment/test_autoscaler.py.
"""
import json
import re

import pytest
import yaml

from conftest import CHARD, clean_environment
from support.event_monitor import EventMonitor
from support.flower_fixtures import QUEUE, _node, flower, new_node, node, place  # noqa: F401
from support.probes import fetch
from support.process import WorkerProcess
from support.waiting import eventually

pytestmark = pytest.mark.chard
ANSWERING = re.compile(r"serving health checks at (http://\S+)/health")


@pytest.fixture
def autoscaler(request, tmp_path, place, backend_url, services):  # noqa: F811
    config = tmp_path / "queues.yaml"
    config.write_text(yaml.safe_dump({
        "broker": {"url": place}, "result_backend": {"url": backend_url}, "management": {"url": services.management},
        "health": {"port": 0},
        "autoscale": {"docker": f"unix://{tmp_path}/none.sock", "interval": "1s", "key_prefix": f"{tmp_path.name}:",
                      "services": {"w": {"queues": [QUEUE]}}},
    }))
    process = WorkerProcess([CHARD, "autoscale", "--config", str(config), "-l", "info"], tmp_path / "log", clean_environment())
    request.node.workers = [process]
    yield process
    process.stop()


def ask(process, path):
    """(status, body) of its health server."""
    return fetch(process.wait_for_log(ANSWERING)[0][1] + path)


def test_it_says_that_the_engine_is_away_and_disturbs_no_monitor(autoscaler, flower, node, place, make_app):  # noqa: F811
    autoscaler.wait_for_log("can't be reached")
    status, body = eventually(lambda: (found := ask(autoscaler, "/health"))[0] == 503 and found, 60)
    report = json.loads(body)
    assert status == 503 and report["kind"] == "autoscaler" and "none.sock" in report["checks"]["docker"]
    assert report["checks"]["lock"] == "ok" and ask(autoscaler, "/live")[0] == 200
    assert "\nchard_autoscaler_leading 1\n" in ask(autoscaler, "/metrics")[1]

    listener = EventMonitor(make_app(broker=place))
    eventually(lambda: listener.all("autoscaler-status"), 30, what="its events")
    listener.close()
    # Flower has had the same one before those of this task.
    flower.wait_state(flower.send("examples.add", 1, 2), "SUCCESS")
    rows = flower.get("/workers", json=1)["data"]
    assert [row["hostname"] for row in rows if row["status"]] == [node.name]


def test_it_needs_services(tmp_path):
    process = WorkerProcess([CHARD, "autoscale"], tmp_path / "log", clean_environment())
    assert process.wait() == 1 and "add autoscale.services to queues.yaml" in process.log()
