"""The pools of `chard -A`, and `async def` tasks."""

import pytest
from billiard.exceptions import SoftTimeLimitExceeded, TimeLimitExceeded
from support.proc import is_alive
from support.python_apps import WAIT, ended
from support.waiting import eventually, stays

pytestmark = [pytest.mark.chard, pytest.mark.any_broker]

SYNC = """
IMPORTED_IN = os.getpid()

@app.task(name="where", bind=True)
def where(self, number):
    note("began")
    gate()
    return number, self.request.id, os.getpid() == IMPORTED_IN

@app.task(name="spin")
def spin():
    note("spins")
    try:
        gate("never")
    finally:
        note("unwound")
"""
ASYNC = """
from celery import current_task

@app.task(name="together", bind=True)
async def together(self, number):
    note("began")
    while not is_open():
        await asyncio.sleep(0.05)
    async def inner():
        return self.request.id
    return number, await asyncio.create_task(inner()), await asyncio.to_thread(lambda: current_task.request.id)

@app.task(name="forever")
async def forever():
    note("waits")
    try:
        await asyncio.Event().wait()
    except asyncio.CancelledError:
        note("cancelled")
        raise

@app.task(name="flaky", bind=True, autoretry_for=(OSError,), retry_kwargs={"countdown": 0})
async def flaky(self):
    await asyncio.sleep(0)
    if self.request.retries < 2:
        raise OSError()
    return self.request.retries
"""


def limited(proj, name, note, **limit):
    """The exception of a task that ran into its limit. On a busy machine, a limit can pass before the task's note."""

    def attempt():
        before = len(proj.notes(note))
        error = ended(proj.send(name, **limit)).result
        return len(proj.notes(note)) > before and type(error)

    return eventually(attempt, what=f"a start of {name} within its limit")


@pytest.mark.parametrize("pool, slots", [("solo", 1), ("threads", 5), ("gevent", 40)])
def test_pools_without_children_run_in_the_process_that_imported_the_app(proj, pool, slots):
    proj.write(SYNC).start("-P", pool, "-c", "40" if pool == "gevent" else "5")
    results = [proj.send("where", number) for number in range(slots + 2)]
    proj.noted("began", slots)
    stays(lambda: len(proj.notes("began")) == slots, 0.2)
    proj.open()
    assert [result.get(timeout=WAIT) for result in results] == [[n, r.id, True] for n, r in enumerate(results)]
    assert limited(proj, "spin", "spins", soft_time_limit=0.2) is SoftTimeLimitExceeded
    assert limited(proj, "spin", "spins", time_limit=0.2) is TimeLimitExceeded
    spinning = proj.send("spin")
    proj.noted("spins", 3)
    spinning.revoke(terminate=True)
    assert ended(spinning).state == "REVOKED"
    # The solo pool's hard limit kills the process.
    proj.noted("unwound", 2 if pool == "solo" else 3)
    assert proj.call("add", 1, 2) == 3


def test_an_app_can_patch_and_choose_gevent_itself(proj):
    proj.write(
        """
        @app.task(name="block")
        def block():
            note("blocks")
            while not is_open():
                gevent.monkey.get_original("time", "sleep")(0.01)
        """,
        worker_pool="gevent",
    )
    source = proj.folder / "proj.py"
    source.write_text("import gevent.monkey; gevent.monkey.patch_all()\n" + source.read_text())
    proj.start("-c", "3")
    held = proj.send("held", "other")
    assert proj.call("add", 1, 2) == 3 and proj.noted("held")
    # Time limits do not count the wait behind a task that does not yield.
    proj.send("block")
    proj.noted("blocks")
    limited = proj.send("add", 1, 2, time_limit=2)
    stays(lambda: limited.state == "PENDING", 2.5)
    proj.open(), proj.open("other")
    assert ended(held).state == ended(limited).state == "SUCCESS"


@pytest.mark.parametrize("pool, late", [("prefork", False), ("prefork", True), ("threads", False)])
@pytest.mark.on_rabbitmq
def test_async_tasks_run_together_each_with_its_own_request(proj, pool, late):
    proj.write(ASYNC, task_acks_late=late).start("-P", pool, "-c", "1", "--async-concurrency", "30")
    results = [proj.send("together", number) for number in range(30)]
    proj.noted("began", 30)
    assert proj.call("add", 1, 2) == 3, "they hold no slot"
    results.append(proj.send("together", 30))
    stays(lambda: len(proj.notes("began")) == 30, 0.3)
    proj.open()
    assert [result.get(timeout=WAIT) for result in results] == [[n, r.id, r.id] for n, r in enumerate(results)]
    assert proj.call("flaky") == 2


@pytest.mark.parametrize("has_greenlet", [True, False])
def test_async_tasks_are_cancelled_by_limits_and_revocation(proj, has_greenlet):
    (proj.folder / "hide").mkdir()
    (proj.folder / "hide" / "sitecustomize.py").write_text("import sys; sys.modules['greenlet'] = None")
    worker = proj.write(ASYNC).start("-c", "1", **({} if has_greenlet else {"PYTHONPATH": "hide"}))
    assert ("install greenlet" in worker.log()) != has_greenlet
    neighbour = proj.send("together", 0)
    revoked = proj.send("forever")
    proj.noted("waits")
    assert limited(proj, "forever", "waits", soft_time_limit=0.3) is SoftTimeLimitExceeded
    assert limited(proj, "forever", "waits", time_limit=0.3) is TimeLimitExceeded
    revoked.revoke(terminate=True)
    assert ended(revoked).state == "REVOKED"
    proj.noted("cancelled", 3)
    proj.open()
    assert ended(neighbour).state == "SUCCESS"


def test_a_warm_shutdown_waits_for_async_tasks(proj):
    worker = proj.write(ASYNC).start("-c", "1")
    result = proj.send("together", 0)
    proj.noted("began")
    worker.process.terminate()
    worker.wait_for_log("waiting for 1 running tasks")
    proj.open()
    assert worker.wait() == 0 and result.state == "SUCCESS"


def test_an_app_that_runs_its_coroutines_itself_keeps_doing_so(proj):
    proj.write("""
        class RunsItself(Task):
            def __call__(self, *args):
                return asyncio.run(self.run(*args))

        class Wraps(Task):
            def __call__(self, *args):
                return ["wrapped", self.run(*args)]

        @app.task(name="own", base=RunsItself)
        async def own(x):
            return x

        @app.task(name="opted", base=Wraps, chard={"async": True})
        async def opted(x):
            return x

        @app.task(name="inline")
        def inline():
            return asyncio.run(plain(3))

        @app.task(name="plain")
        async def plain(x):
            return x
    """).start("-c", "1", "-P", "threads")
    assert [proj.call("own", 1), proj.call("opted", 2), proj.call("inline")] == [1, ["wrapped", 2], 3]


def test_children_are_recycled_by_count_and_by_memory(proj):
    proj.write("""
        kept = []
        @app.task(name="grow")
        def grow():
            kept.append(b"x" * (300 << 20))
            return os.getpid()

        @signals.worker_process_shutdown.connect
        def bye(pid, **_):
            note("bye", pid)
    """).start("-c", "1", "--max-tasks-per-child", "3", "--max-memory-per-child", "250000")
    pids = [proj.call("pid") for _ in range(7)]
    assert [pids.count(pid) for pid in dict.fromkeys(pids)] == [3, 3, 1]
    assert proj.call("grow") == pids[-1] != proj.call("pid")
    assert sorted(proj.noted("bye", 3)) == sorted([pid] for pid in set(pids))


@pytest.mark.on_rabbitmq
def test_the_pool_grows_and_shrinks_by_remote_control(proj):
    worker = proj.write().start("-c", "1")
    proj.client.control.pool_grow(2, reply=True, limit=1, timeout=WAIT)
    results = [proj.send("held") for _ in range(3)]
    pids = {pid for _, pid in proj.noted("held", 3)}
    stats = proj.client.control.inspect(limit=1, timeout=WAIT).stats()[worker.name]["pool"]
    assert stats["max-concurrency"] == 3 and pids <= set(stats["processes"])
    proj.client.control.pool_shrink(2, reply=True, limit=1, timeout=WAIT)
    proj.open()
    assert {result.get(timeout=WAIT) for result in results} == pids
    eventually(lambda: sum(map(is_alive, pids)) == 1)
