"""Chard's own features for Python tasks."""

import hashlib
import os
import signal
import sys
import uuid

import pytest
from conftest import EXAMPLE_WORKER
from support.python_apps import WAIT, ended
from support.waiting import eventually, stays

pytestmark = pytest.mark.chard

KEYED = """
@app.task(name="keyed", chard=OPTIONS)
def keyed(customer, detail=None, region="eu"):
    note("keyed", customer)
    gate()
    return customer
"""


def keyed(options):
    return f"OPTIONS = {options!r}\n{KEYED}"


def test_a_concurrency_key_is_found_however_it_was_passed(proj):
    proj.write(keyed({"concurrency": {"limit": 1, "key": "customer"}})).start("-c", "4")
    results = [proj.send("keyed", "a"), proj.send("keyed", kwargs={"customer": "a"}), proj.send("keyed", "b")]
    assert sorted(proj.noted("keyed", 2)) == [["a"], ["b"]]
    stays(lambda: len(proj.notes("keyed")) == 2, 0.3)
    proj.open()
    assert [result.get(timeout=WAIT) for result in results] == ["a", "a", "b"]


@pytest.mark.parametrize("kind", ["json", "pickle", "file backend"])
def test_duplicates_share_one_run_and_different_tasks_do_not(proj, backend_url, kind):
    conf = {"task_serializer": "pickle", "accept_content": ["pickle", "json"]} if kind == "pickle" else {}
    if kind == "file backend":
        (proj.folder / "results").mkdir()
        conf = {"backend": f"file://{proj.folder}/results"}
        proj.configure(result_backend={"url": backend_url, "key_prefix": proj.folder.name + proj.broker[-10:]})
    worker = proj.write(keyed({"unique": True}), **conf).start("-c", "4")
    detail = 1j if kind == "pickle" else [1]
    first = proj.send("keyed", "a", detail)
    proj.noted("keyed")
    twin = proj.send("keyed", kwargs={"region": "eu", "detail": detail, "customer": "a"})
    other = proj.send("keyed", "a", detail * 2)
    worker.wait_for_log(f"[{twin.id}] is not run")
    proj.noted("keyed", 2)
    proj.open()
    assert [result.get(timeout=WAIT) for result in (first, twin, other)] == ["a"] * 3
    assert len(proj.notes("keyed")) == 2


def test_a_claim_is_released_when_the_child_is_killed(proj):
    proj.write(keyed({"unique": True, "concurrency": 1})).start("-c", "2")
    assert ended(proj.send("keyed", "a", time_limit=0.2)).state == "FAILURE"
    proj.open()
    eventually(lambda: ended(proj.send("keyed", "a")).state == "SUCCESS", 10)


def test_queues_yaml_adds_debounce_by_pattern(proj):
    proj.configure(tasks={"key*": {"debounce": {"key": "customer", "wait": "500ms"}}}).open()
    proj.write(keyed({}))
    results = [proj.send("keyed", "a", number) for number in range(4)]
    proj.start("-c", "2")
    assert [result.get(timeout=WAIT) for result in results] == ["a"] * 4
    assert len(proj.notes("keyed")) == 1


def test_a_pause_holds_tasks_by_argument(proj):
    proj.write(keyed({})).open()
    pause = proj.run("pause", "--where", "customer=a")
    assert pause.returncode == 0, pause.stderr
    proj.start("-c", "1")
    paused = proj.send("keyed", "a")
    assert proj.call("keyed", "b") == "b"
    assert proj.notes("keyed") == [["b"]]
    assert proj.run("resume", pause.stdout.split()[0]).returncode == 0
    assert paused.get(timeout=WAIT) == "a"


@pytest.mark.parametrize("how", ["child killed", "worker stopped"])
def test_a_leased_task_resumes_from_its_checkpoint(proj, how):
    proj.write("""
        from chard_worker import checkpoint, last_checkpoint

        @app.task(name="long", chard={"leased": True})
        def long():
            start = last_checkpoint({"at": 0})["at"]
            checkpoint({"at": start + 1})
            note("at", start, os.getpid())
            if start == 0:
                gate("never")
            return start
    """)
    worker = proj.start("-c", "1")
    result = proj.send("long")
    [[_, child]] = proj.noted("at")
    if how == "child killed":
        os.kill(child, signal.SIGKILL)
    else:
        worker.stop()
        proj.start("-c", "1")
    assert result.get(timeout=WAIT) == 1


@pytest.mark.parametrize("pool", ["prefork", "threads"])
def test_once_remembers_a_step_and_knows_when_it_is_in_doubt(proj, pool):
    proj.write("""
        from decimal import Decimal
        from chard_worker import once, once_async

        @app.task(name="charge")
        def charge(step, how, can_check=False):
            def work():
                note("work", step)
                if how == "raise": raise KeyError(step)
                if how == "hang": gate("never")
                return {"amount": Decimal("9.50")}
            return str(once(step, work, in_doubt=(lambda: {"amount": "found"}) if can_check else None)["amount"])

        @app.task(name="async_charge")
        async def async_charge(step):
            async def work():
                note("work", step)
                return {"amount": 1}
            return str((await once_async(step, work))["amount"])
    """).start("-c", "2", "-P", pool)
    assert type(ended(proj.send("charge", "a", "raise")).result) is KeyError
    assert [proj.call("charge", "a", "return"), proj.call("charge", "a", "raise")] == ["9.50"] * 2
    assert [proj.call("async_charge", step) for step in "abb"] == ["9.50", "1", "1"]

    def interrupted():
        """On a busy machine, the limit can pass before the step has begun."""
        step = uuid.uuid4().hex
        ended(proj.send("charge", step, "hang", time_limit=0.5))
        return [step] in proj.notes("work") and step

    step = eventually(interrupted, what="a step that is interrupted")
    assert type(ended(proj.send("charge", step, "return")).result).__name__ == "InDoubt"
    assert proj.call("charge", step, "return", True) == "found"
    assert proj.notes("work") == [["a"], ["a"], ["b"], [step]]


def test_a_partition_keeps_the_order_of_async_tasks_too(proj):
    proj.configure(partitions={"count": 2})
    proj.write("""
        @app.task(name="visit", bind=True)
        async def visit(self, number, agent_id):
            await asyncio.sleep(0.03 * (number % 3))
            note("visit", number)
            if number == 9 and not self.request.retries:
                raise self.retry(countdown=3)
    """).start("-c", "4")
    queue = f"ai.tasks.{int(hashlib.md5(b'x').hexdigest(), 16) % 2}"
    eventually(lambda: proj.bare.consumers(queue))
    for number in range(10):
        proj.bare.send_task(queue, "visit", [number], {"agent_id": "x"})
    assert proj.noted("visit", 11) == [[number] for number in [*range(10), 9]]


def test_python_swift_and_command_tasks_run_side_by_side(proj):
    script = "import json, sys; json.dump({'result': json.load(sys.stdin)['args'][0] * 10}, sys.stdout)"
    proj.configure(tasks={"tenfold": {"command": [sys.executable, "-c", script]}})
    proj.write("""
        @app.task(name="examples.add")
        def stub(x, y):
            raise NotImplementedError("ported to Swift")

        @app.task(name="errback")
        def errback(request, error, traceback):
            note("errback", request.id, isinstance(error, Exception))
    """).start("-c", "2", command=[EXAMPLE_WORKER, "-A", "proj"])
    workflow = proj.s("add", 1, 2) | proj.s("examples.add", 4) | proj.s("tenfold") | proj.s("add", 1)
    assert workflow.delay().get(timeout=WAIT) == 71
    failed = proj.send("examples.fail", link_error=proj.s("errback"))
    assert proj.noted("errback") == [[failed.id, True]]
