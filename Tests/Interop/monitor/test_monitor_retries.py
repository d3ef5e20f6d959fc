"""Retry sends a failed task's own message, and runs it once together with `chard dead requeue`."""

import pytest
from celery import chain, chord
from support.incidents import Overview
from support.python_apps import ended
from support.waiting import eventually

pytestmark = pytest.mark.chard

SOURCE = """
@app.task(name="charge", bind=True)
def charge(self, card):
    if not is_open("bank"):
        raise ConnectionError
    request = self.request
    note("charged", card, request.retries, request.eta, request.expires, request.group, request.get("tenant_id"))
    return 1

@app.task(name="ship")
def ship(count):
    note("shipped", count)

@app.task(name="refuse")
def refuse(label):
    if not is_open("bank"):
        raise Reject("closed", requeue=False)
    note("ran", label)
"""


def watch(proj):
    proj.environment["FLOWER_UNAUTHENTICATED_API"] = "true"
    return Overview(proj)


def state(overview, task_id):
    return next((one["state"] for one in overview.get("/api/v1/tasks").json["tasks"] if one["uuid"] == task_id), None)


def retry(overview, task_id, status=200):
    eventually(lambda: state(overview, task_id) in ("FAILURE", "REJECTED", "SUCCESS"), what="the task's end")
    eventually(lambda: "celery" in overview.get("/api/v1/queues").text, what="the queue")
    return overview.post(f"/api/v1/tasks/{task_id}/retry", status=status, data={})


@pytest.mark.both_brokers
def test_a_retry_has_the_original_body_and_continues_its_chain(proj):
    proj.write(SOURCE, accept_content=["json", "pickle"])
    overview = watch(proj)
    proj.start("-c", "1", "-E")
    options = {"argsrepr": "('5678',)", "headers": {"tenant_id": 7}, "retries": 2, "countdown": 0.1, "expires": 600}
    first = proj.s("charge", {"1234-5678"}).set(serializer="pickle", compression="gzip", **options)
    steps = chain(first, proj.s("ship"), app=proj.client).delay()
    whole = chord([proj.s("charge", "part")], proj.s("ship"), app=proj.client).delay()
    assert ended(steps).failed() and ended(whole).failed()
    proj.open("bank")

    assert retry(overview, steps.parent.id).json["id"] != steps.parent.id
    assert proj.noted("charged") == [["{'1234-5678'}", 0, None, None, None, 7]]
    eventually(lambda: proj.client.AsyncResult(steps.id).successful(), what="the rest of the chain")
    eventually(lambda: "retry has succeeded" in retry(overview, steps.parent.id, 400).text, what="the refusal")

    part = retry(overview, whole.parent[0].id).json["id"]
    assert ended(proj.client.AsyncResult(part)).result == 1
    assert proj.call("add", 1, 1) == 2
    assert proj.notes("shipped") == [[1]] and proj.client.AsyncResult(whole.id).failed()


@pytest.mark.any_broker
def test_the_button_and_the_command_run_a_task_once(proj):
    proj.write(SOURCE, task_acks_late=True)
    overview = watch(proj)
    worker = proj.start("-c", "1", "-E")
    retried, requeued = (proj.send("refuse", label).id for label in ("retried", "requeued"))
    eventually(lambda: proj.bare.ready("celery.dead") == 2, what="the dead letters")
    worker.stop()
    proj.open("bank")

    retry(overview, retried)
    done = proj.run("dead", "requeue", "-f")
    assert "already retried" in done.stdout + done.stderr and proj.bare.ready("celery.dead") == 1
    assert "under way" in retry(overview, requeued, 400).text

    proj.start("-c", "1", "-E")
    eventually(lambda: state(overview, requeued) == "SUCCESS", what="the success")
    eventually(lambda: "succeeded since" in retry(overview, requeued, 400).text, what="the refusal")
    assert proj.call("add", 1, 1) == 2
    assert sorted(proj.notes("ran")) == [["requeued"], ["retried"]]


@pytest.mark.any_broker
@pytest.mark.faults
def test_a_lost_task_without_a_result_is_retried_from_its_dead_letter(proj):
    proj.write(SOURCE, task_ignore_result=True)
    overview = watch(proj)
    proj.configure(worker={"lease_duration": "2s", "lease_check": "200ms"})
    victim = proj.start("-c", "1", "-E")
    lost = proj.send("held", "door", argsrepr="('hidden',)").id
    proj.noted("held")
    victim.kill_all()
    proj.open("door")
    proj.start("-c", "1", "-E")

    retry(overview, lost)
    assert [name for name, _ in proj.noted("held", 2)] == ["door", "door"]
    assert "already retried" in proj.run("dead", "requeue", "-f").stderr
