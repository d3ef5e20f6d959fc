"""`once`, checkpoints and sessions together in Python tasks, and how an operator resolves a step in doubt."""

import json
import os
import signal
import uuid

import pytest
from conftest import CHARD, clean_environment
from support.monitor import Monitor
from support.python_apps import WAIT, ended
from support.reader import Reader
from support.waiting import eventually, stays

pytestmark = [pytest.mark.chard, pytest.mark.any_broker]

CHARGE = """
from chard_worker import once, once_async

@app.task(name="charge", bind=True)
def charge(self, order, scope="client"):
    def pay():
        note("charged", order)
        if not is_open():
            raise TimeoutError("hunter2")
        return f"receipt of {self.request.get('tenant_id')}"
    return once(order, pay, doubt_on=TimeoutError, lifetime=600, scope=scope)

@app.task(name="wait")
async def wait(order):
    async def pay():
        note("charged", order)
        while not is_open():
            await asyncio.sleep(0.02)
        return await asyncio.to_thread(str, order)
    note("waiting")
    return await once_async(order, pay)
"""


def failure(result):
    return type(ended(result).result).__name__


@pytest.mark.parametrize("protocol", [1, 2])
@pytest.mark.on_rabbitmq
def test_a_step_belongs_to_its_name_and_its_tenant(proj, protocol):
    proj.write(CHARGE, task_protocol=protocol).open()
    proj.start("-c", "1")
    for order, tenant in (7, "a"), (8, "a"), (7, "b"), (7, "a"):
        assert proj.call("charge", order, headers={"tenant_id": tenant}) == f"receipt of {tenant}"
    assert [proj.call("charge", 9, "global", headers={"tenant_id": one}) for one in "ab"] == ["receipt of a"] * 2
    assert proj.notes("charged") == [[7], [8], [7], [9]]


@pytest.mark.parametrize("kind", ["coroutine", "thread"])
def test_a_step_that_outlives_its_failed_neighbour_is_not_repeated_by_the_retry(proj, kind):
    proj.write("""
        import contextvars, threading
        from chard_worker import once, once_async

        def pay():
            note("paying")
            gate()
            return "receipt"

        def check():
            note("checked")

        def mail(task):
            while not os.path.exists(FOLDER + "/notes"):
                time.sleep(0.01)
            if not task.request.retries:
                note("failing")
                raise ConnectionError()

        @app.task(name="coroutine", bind=True, autoretry_for=[ConnectionError], default_retry_delay=0)
        async def in_coroutine(self):
            paying = once_async("pay", lambda: asyncio.to_thread(pay), in_doubt=check)
            return (await asyncio.gather(paying, asyncio.to_thread(mail, self)))[0]

        @app.task(name="thread", bind=True, autoretry_for=[ConnectionError], default_retry_delay=0)
        def in_thread(self):
            if not self.request.retries:
                threading.Thread(target=contextvars.copy_context().run, args=(once, "pay", pay)).start()
            mail(self)
            return once("pay", pay, in_doubt=check)
    """).start("-c", "2")
    result = proj.send(kind)
    proj.noted("failing")
    stays(lambda: not proj.notes("checked"), 1, what="a step that is not in doubt")
    proj.open()
    assert (result.get(timeout=WAIT), proj.notes("paying"), proj.notes("checked")) == ("receipt", [[]], [])


def test_more_async_tasks_wait_for_a_step_than_asyncio_has_threads(proj):
    proj.write(CHARGE).start("-c", "1")
    results = [proj.send("wait", 7) for _ in range(40)]
    proj.noted("waiting", 40)
    proj.open()
    assert [result.get(timeout=WAIT) for result in results] == ["7"] * 40
    assert proj.notes("charged") == [[7]]


def test_a_resumed_task_makes_each_session_write_once(proj):
    proj.write("""
        from chard_worker import checkpoint, last_checkpoint, once
        from chard_worker.state import current_session

        @app.task(name="export", chard={"leased": True})
        def export(session_id):
            def add(item):
                current_session().update(lambda items: items + [item], default=[])
                if item in ("after", 2) and not is_open(str(item)):
                    note("stopped", item, os.getpid())
                    gate("never")

            once(session_id, lambda: add("inside"))
            add("after")
            for page in range(last_checkpoint(0), 5):
                add(page)
                checkpoint(page + 1)
            return current_session().read(fresh=True).value
    """).start("-c", "1")
    result = proj.send("export", uuid.uuid4().hex)
    for count in 1, 2:
        item, child = proj.noted("stopped", count)[-1]
        proj.open(item)
        os.kill(child, signal.SIGKILL)
    assert result.get(timeout=WAIT) == ["inside", "after", 0, 1, 2, 3, 4]


def test_a_command_lists_and_resolves_steps_in_doubt(proj):
    proj.write(CHARGE).start("-c", "1")

    def send(tenant):
        return proj.send("charge", "order-7", headers={"tenant_id": tenant})

    first = send("a")
    assert [failure(one) for one in (first, send("b"), send("a"))] == ["TimeoutError", "TimeoutError", "InDoubt"]
    listed = proj.run("once", "list", "--json").stdout
    a, b = json.loads(listed)
    assert (a["step"], a["tenant"], a["task"], a["task id"]) == ("order-7", "a", "charge", first.id)
    assert "TimeoutError" in a["reason"] and "hunter2" not in listed
    assert "pass its ID" in proj.run("once", "resolve", "order-7", "--not-done").stderr
    assert "must be JSON" in proj.run("once", "resolve", a["id"], "--done", "receipt").stderr
    assert proj.run("once", "resolve", a["id"], "--done", '"found"').returncode == 0
    assert proj.run("once", "resolve", a["id"], "--not-done").returncode == 1
    assert proj.run("once", "resolve", b["step"], "--not-done").returncode == 0
    proj.open()
    assert [send(tenant).get(timeout=WAIT) for tenant in "ab"] == ["found", "receipt of b"]
    assert len(proj.notes("charged")) == 3 and "No step" in proj.run("once").stdout


@pytest.mark.on_rabbitmq
def test_the_monitor_resolves_a_step_and_its_retry_keeps_the_tenant(proj, services):
    proj.write(CHARGE, result_backend_transport_options={})
    monitor = Monitor(CHARD, proj.folder / "monitor", clean_environment(), proj.broker, proj.backend,
                      services.management, settings={"broker_interval": "300ms"})
    try:
        proj.start("-c", "1", "-E")
        order = f"<b>{uuid.uuid4().hex}"
        failed = proj.send("charge", order, headers={"tenant_id": 7, "chard_client": "shop"})
        assert failure(failed) == "TimeoutError"
        assert failure(proj.send("charge", "password=hunter2")) == "TimeoutError"
        monitor.eventually("/", lambda page: "2 steps of once are in doubt" in page.text, WAIT)
        text = monitor.get("/doubts").text
        assert f"&lt;{order[1:].replace('>', '&gt;')}" in text and "<dd>shop</dd>" in text and "hunter2" not in text
        step, other = (one["id"] for one in json.loads(proj.run("once", "list", "--json").stdout))
        assert "JSON" in monitor.act("once-resolve", status=400, id=step, outcome="done", result="found")["error"]
        page = Reader()
        page.open(f"{monitor.url}/doubts")
        page.fill(f"#done-{step} input[name=result]", '"secret receipt"')
        page.submit(f"#done-{step} button", "Resolved the step")
        page.submit(f"#not-done-{other} button", "Resolved the step")
        monitor.act("once-resolve", status=404, id=step, outcome="not-done")
        audit = monitor.get("/audit").text
        assert "(tenant 7, client shop)" in audit and "secret receipt" not in audit and "hunter2" not in audit
        assert "in doubt" not in monitor.get("/").text

        monitor.eventually(f"/tasks/{failed.id}", lambda page: "TimeoutError" in page.text, WAIT)
        page.open(f"{monitor.url}/tasks/{failed.id}")
        page.submit("form[action$='/task-retry'] button", "")
        eventually(lambda: "secret receipt" in proj.workers[0].log(), WAIT, what="the retry's result")
        assert len(proj.notes("charged")) == 2
    finally:
        monitor.stop()
