"""Search by argument, the CSV export and the send form, with a Python app under `chard -A proj monitor`."""

import csv
import io
import subprocess
import sys
from pathlib import Path

import pytest
from conftest import CHARD
from support.monitor import LISTENING, Client
from support.process import WorkerProcess
from support.reader import Reader
from support.waiting import eventually

pytestmark = pytest.mark.chard
CELERY = [sys.executable, "-m", "celery", "-A", "proj", "worker"]
PACKAGE = str(Path(__file__).parents[3] / "python")
APP = """
from chard_worker import encryption
encryption.setup(app, FOLDER + "/keys")

@app.task(name="charge", chard={"concurrency": {"limit": 2, "key": "customer_id"}})
def charge(customer_id: int, memo="", password=None):
    note("charge", customer_id, memo, password, charge.request.hostname)
    raise ValueError(memo)
"""


def test_tasks_are_sent_found_exported_and_retried(redis_proj, redis_broker):
    proj = redis_proj
    keys = redis_proj.folder / "keys"
    keys.write_bytes(subprocess.check_output(["openssl", "rand", "-base64", "32"]))
    keys.chmod(0o600)
    proj.write(APP, task_routes={"charge": {"queue": "billing"}}, result_extended=True)
    history = proj.folder / "monitor.sqlite"
    other = {"url": redis_broker.url.rsplit("/", 1)[0] + "/7"}
    settings = {"history": str(history), "page_timeout": "10s", "broker_interval": "300ms", "brokers": {"eu": other}}
    proj.configure(monitor=settings)
    environment = {**proj.environment, "FLOWER_UNAUTHENTICATED_API": "true"}
    process = WorkerProcess([CHARD, "-A", "proj", "monitor", "--port", "0"], proj.folder / "monitor.log", environment)
    proj.workers.append(process)
    celery = proj.start("-Q", "plain", "-P", "solo", "-E", command=CELERY, wait=False, PYTHONPATH=PACKAGE)
    proj.start("-Q", "billing", "-c", "3", "-E")
    monitor = Client(process.wait_for_log(LISTENING, 60)[0][1])
    page = Reader()
    monitor.wait_for_events()
    celery.wait_ready()
    monitor.get("/brokers/eu/queues")

    # An error keeps what was typed, and the task follows the app's route.
    page.open(f"{monitor.url}/send?name=charge")
    page.find("[name='arg.memo']")
    typed = [("csrf", monitor.csrf()), ("name", "charge"), ("arg.memo", "=Zoë's memo")]
    page.open("/actions/task-send", 400, form=typed)
    assert "Enter a value for customer_id" in page.text("[role=alert]")
    page.open("/actions/task-send", 400, form=[*typed, ("arg.customer_id", "five")])
    assert "customer_id must be a whole number" in page.text("[role=alert]")
    page.fill("[name='arg.customer_id']", "5")
    page.fill("[name='arg.password']", "hunter22")
    page.submit("#send button.primary", "Sent charge as")
    first = page.url.rpartition("/tasks/")[2]
    assert proj.noted("charge")[0][:3] == [5, "=Zoë's memo", "hunter22"]

    # A double click sends once, here to the Celery worker.
    call = {"csrf": monitor.csrf(), "name": "charge", "args": '[5, "by position"]', "queue": "plain"}
    second, again = (monitor.post("/actions/task-send", call, 303).headers["location"] for _ in range(2))
    assert second == again
    second = second.rpartition("/")[2]
    assert proj.noted("charge", 2)[1][3].startswith("w2-")
    monitor.post("/actions/task-send", {**call, "args": "[55]"}, 303)
    audit = monitor.get("/audit").text
    assert "task-send" in audit and "by position" in audit and "hunter22" not in audit

    def found(text, **more):
        return {task["uuid"] for task in monitor.json("/api/v1/tasks", text=text, **more)["tasks"]}

    eventually(lambda: len(found("ValueError", state="FAILURE")) == 3, what="three failures")
    assert found("customer_id=5") == {first, second}
    assert found("customer_id=5 memo='by position'") == {second}
    assert "redacted" in monitor.json("/api/v1/tasks", 400, text="password=hunter22")["error"]

    export = monitor.get("/tasks.csv", q="customer_id=5").body.decode("utf-8-sig")
    rows = {row["id"]: row for row in csv.DictReader(io.StringIO(export, newline=""))}
    assert set(rows) == {first, second} and "Zoë" in rows[first]["kwargs"] and "hunter22" not in export
    assert monitor.get("/tasks.csv", text="customer_id=5").body.decode("utf-8-sig") == export
    monitor.get("/tasks.csv", 400, search="customer_id=5")
    stored = b"".join(path.read_bytes() for path in proj.folder.glob("monitor.sqlite*"))
    assert b"by position" not in stored and b"hunter22" not in stored

    page.open(f"{monitor.url}/tasks?q=customer_id%3D55")
    assert page.find("td.name a")["href"] == "/task-names/charge"
    page.fill("#all-matching [name=confirm]", "retry")
    page.submit("#all-matching button.primary", "1 task was retried")
    assert [fact[0] for fact in proj.noted("charge", 4)] == [5, 5, 55, 55]
    retried = monitor.post(f"/api/v1/tasks/{second}/retry", {"queue": "billing"}).json
    assert retried["id"] in retried["message"] and proj.noted("charge", 5)[4][:2] == [5, "by position"]
    monitor.post(f"/api/v1/tasks/{first}/retry", {})
    assert proj.noted("charge", 6)[5][:3] == [5, "=Zoë's memo", "hunter22"]

    page.open(f"{monitor.url}/flow")
    page.wait_text("#declared", "concurrency 2 per customer_id")
    assert not page.all(".menu a[href='/sessions']")
    page.open(f"{monitor.url}/queues/billing")
    page.wait_text("dl.facts", "Concurrency per worker 3")
