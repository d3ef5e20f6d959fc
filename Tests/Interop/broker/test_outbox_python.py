"""`chard_worker.outbox` with real Django and SQLAlchemy. The scenarios are in apps/outbox_shop/client.py."""

import subprocess
from pathlib import Path

import pytest
from conftest import CHARD, clean_environment
from support.outbox import Outbox
from support.ports import own_port
from support.services import ROOT

PYTHON = ROOT / ".run" / "apps-venv" / "bin" / "python"
CLIENT = Path(__file__).parents[1] / "apps" / "outbox_shop" / "client.py"
APP = """
from datetime import datetime, timezone
from kombu import Exchange, Queue

app.conf.task_queues = [
    Queue("celery"), Queue("mail", Exchange("shop", type="topic"), routing_key="mail.#", max_priority=5)
]
app.conf.task_routes = {"describe": {"queue": "mail", "routing_key": "mail.eu"}}

@signals.before_task_publish.connect
def add_header(headers, **_):
    headers["signal"] = True

@app.task(name="total")
def total(numbers):
    return sum(numbers)

@app.task(name="record")
def record(value):
    note("record", value)

@app.task(name="fail")
def fail():
    raise ValueError

@app.task(name="describe", bind=True)
def describe(self, value):
    request, delivery = self.request, self.request.delivery_info
    return {"value": repr(value), "tenant": request.tenant, "signal": request.signal, "priority": delivery["priority"],
            "route": [delivery["exchange"], delivery["routing_key"]], "started": datetime.now(timezone.utc).isoformat()}
"""

pytestmark = [pytest.mark.chard, pytest.mark.skipif(not PYTHON.exists(), reason="needs scripts/install tests")]


@pytest.fixture
def outbox(services, proj, tmp_path):
    environment = {**clean_environment(), "CELERY_BROKER_URL": proj.broker}
    made = Outbox(services.store("postgres1"), CHARD, tmp_path, environment)
    made.install()
    yield made
    made.close()


def run_client(outbox, *scenarios, **variables):
    environment = {**outbox.environment, "PYTHONPATH": f"{outbox.folder}:{ROOT / 'python'}", **variables}
    done = subprocess.run([PYTHON, CLIENT, *scenarios], env=environment, capture_output=True, text=True, timeout=240)
    assert done.returncode == 0, "\n".join([done.stderr, *(relay.tail() for relay in outbox.relays)])


def test_signatures_are_sent_with_their_transaction(proj, outbox):
    outbox.relay()
    proj.write(APP, accept_content=["json", "pickle"], task_send_sent_event=True).start("-c", "2")
    run_client(outbox, "with_django", "with_sqlalchemy")
    outbox.drain()
    assert sorted(map(str, proj.noted("record", 2))) == ["['errback']", "[21]"]
    assert outbox.column("SELECT reason FROM chard.outbox_refused") == []


def test_the_relay_declares_the_apps_queues_and_isolates_rejected_messages(proj, outbox, management):
    proj.write(APP, backend=None)
    run_client(outbox, "with_bad_neighbours", CELERY_BROKER_URL=f"amqp://127.0.0.1:{own_port()}//")
    # A relay of 0.1.0 does this to a row from Python.
    outbox.connection.execute(
        """WITH gone AS (DELETE FROM chard.outbox WHERE name = 'describe' RETURNING *)
           INSERT INTO chard.outbox_refused SELECT *, 'PostgreSQL: column 3 is NULL' FROM gone"""
    )
    outbox.relay()
    outbox.drain()
    refused = dict(outbox.connection.execute("SELECT name, reason FROM chard.outbox_refused"))
    assert refused.keys() == {"record", "total"}
    assert "user_id" in refused["record"] and "not routed" in refused["total"]
    assert proj.bare.take("mail")[0].headers["id"] == "first"
    assert management.queue(proj.broker.rsplit("/", 1)[1], "mail")["arguments"]["x-max-priority"] == 5
    arrived = [proj.bare.take("plain")[0].headers for _ in range(proj.bare.ready("plain"))]
    assert {headers["id"] for headers in arrived} == {f"good-{number}" for number in range(60)}
    assert all(headers["x-chard-again"] for headers in arrived)
