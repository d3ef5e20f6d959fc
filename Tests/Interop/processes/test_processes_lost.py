# ruff: noqa: F811
"""A step whose message is lost ends in doubt. One that is only hard to find does not."""
import pytest
import yaml
from support.process_site import QUEUE, Site, site, unique  # noqa: F401
from support.python_apps import PythonApp
from support.waiting import eventually

pytestmark = [pytest.mark.chard, pytest.mark.both_brokers]

TASKS = """
@app.task(name="retrying", bind=True)
def retrying(self):
    note("retrying")
    raise self.retry(countdown=600)

@app.task(name="replaced", bind=True)
def replaced(self):
    raise self.replace(held.si() | add.si(1, 2))

@app.task(name="limited", chard={"concurrency": {"limit": 1}})
def limited():
    gate()

@app.task(name="single", chard={"unique": True})
def single():
    gate()
"""
#: By process, its only step.
WAITING = {
    "running": {"task": "held"},
    "replaced": {"task": "replaced", "queue": "celery"},
    "parked": {"task": "limited", "queue": "celery", "each": "{{input.two}}"},
    "duplicate": {"task": "single", "queue": "celery", "each": "{{input.two}}"},
    "backlog": {"task": "add", "args": [1, 2], "queue": "later"},
    "delayed": {"task": "retrying", "queue": "celery"},
    "parent": {"process": "child"},
}
LOST = {
    "purged": {"task": "add", "args": [1, 2], "queue": "purged", "retries": 1, "backoff": "100ms"},
    "orphan": {"process": "child"},
}


def test_only_lost_steps_end(site: Site, proj: PythonApp) -> None:
    definitions = {name: {"input": {"two": "any"}, "steps": {"s": step}} for name, step in (WAITING | LOST).items()}
    site.publish(child={"steps": {"s": {"wait": {"signal": "never"}}}}, **definitions)
    prefix = proj.write(TASKS).client.conf.result_backend_transport_options.get("global_keyprefix")
    backend = {"url": proj.backend} | ({"key_prefix": prefix} if prefix else {})
    (proj.folder / "driver.yaml").write_text(yaml.safe_dump({
        "broker": {"url": proj.broker}, "result_backend": backend,
        "processes": {"url": site.url}, "worker": {"lease_duration": 1, "lease_check": 0.2},
        "defaults": {"queue": "celery"}, "queues": {"celery": {}}}))
    proj.start("--config", "driver.yaml", "-Q", QUEUE, command=[proj.chard, "worker"], wait=False)
    worker = proj.start("-c", "6", "-P", "threads")

    def start(name: str) -> str:
        process = unique(name)
        proj.send("chard.process.request", "start", process, kwargs={"name": name, "input": {"two": [1, 2]}},
                  queue=QUEUE).get(30)
        return process

    waiting = {name: start(name) for name in WAITING}
    proj.noted("held", 2)
    proj.noted("retrying")
    purged = start("purged")
    orphan = start("orphan")
    eventually(lambda: proj.bare.ready("purged") == 1, what="the step's message")
    assert proj.run("purge", "-f", "-Q", "purged").returncode == 0
    proj.client.control.add_consumer("purged", destination=[worker.name])
    # As if the message that starts the subprocess had been lost.
    eventually(lambda: site.sql("""DELETE FROM chard.processes WHERE parent = (
        SELECT id FROM chard.processes WHERE label = %s) RETURNING id""", orphan), what="the subprocess")

    assert site.ended(purged, 90) == "completed"
    assert site.ended(orphan, 90) == "failed"
    # Only the task may have had an effect.
    for process, kind in (purged, "lapsed"), (orphan, "failed"):
        assert [event["type"] for event in site.events(process) if event["event"] == kind] == ["Lost"]
    # These were started earlier, so they have been through as many searches.
    assert {name: site.status(process) for name, process in waiting.items()} == dict.fromkeys(WAITING, "running")
    assert all(event.get("type") != "Lost" for process in waiting.values() for event in site.events(process))
    proj.open()
    assert [site.ended(waiting[name]) for name in ("running", "replaced", "parked", "duplicate")] == ["completed"] * 4
    site.sql("DELETE FROM chard.processes")
