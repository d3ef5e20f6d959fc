"""`apps/async_shop/suite.py` under each worker and in tests, and what only Chard's pool of async tasks promises."""

import re
import subprocess

import pytest
import redis
from billiard.exceptions import SoftTimeLimitExceeded, TimeLimitExceeded
from conftest import clean_environment
from support.proc import is_alive
from support.python_apps import WAIT, descendants, ended
from support.services import ROOT
from support.waiting import eventually, stays

pytestmark = [pytest.mark.chard, pytest.mark.any_broker]
PYTHON = str(ROOT / ".run/async-venv/bin/python")
SHOP = ROOT / "Tests/Interop/apps/async_shop"
PATH = f"{ROOT / 'python'}:{SHOP}"


def run_pytest(folder, *words, **variables):
    command = [PYTHON, "-m", "pytest", "-q", "-p", "no:cacheprovider", "-p", "chard_worker.testing.plugin", *words]
    variables = {**clean_environment(), "PYTHONPATH": PATH, **variables}
    done = subprocess.run(command, cwd=folder, env=variables, capture_output=True, text=True, timeout=200)
    assert done.returncode == 0 and "never awaited" not in done.stdout, done.stdout + done.stderr
    return int(re.search(r"(\d+) passed", done.stdout)[1])


@pytest.mark.parametrize("runner", ["chard", "chard threads", "chard gevent", "celery", "fixture", "eager"])
def test_the_same_suite_passes_wherever_the_tasks_run(redis_proj, services, runner):
    program, _, pool = runner.partition(" ")
    variables = {"SHOP_REDIS": redis_proj.broker, "SHOP_POSTGRES": services.url("postgres1"), "PYTHONPATH": PATH}
    commands = {"chard": [redis_proj.chard], "celery": [PYTHON, "-m", "celery"]}
    if program in commands:
        command = [*commands[program], "-A", "async_shop", "worker", "--without-gossip", "-P", pool or "prefork"]
        redis_proj.start("-c", "1", command=command, CHARD_PYTHON=PYTHON, **variables)
    words = "--noconftest", "-c", "/dev/null", SHOP / "suite.py"
    assert run_pytest(redis_proj.folder, *words, SHOP_RUNNER=runner, **variables) == 14 + (runner == "fixture")
    for worker in redis_proj.workers:
        worker.process.terminate()
        assert worker.wait() == 0 and "never awaited" not in worker.log()
    with redis.Redis.from_url(redis_proj.broker) as store:
        opened, closed = store.lrange("opened", 0, -1), store.lrange("closed", 0, -1)
    assert sorted(opened) == sorted(closed) != []
    assert runner == "fixture" or len(opened) == len(set(opened)), "once in each process, or in each test"


def test_the_fastapi_app_of_the_manual_passes_its_test(tmp_path):
    page = (ROOT / "docs/guides/async.md").read_text()
    for text, name in re.findall(r"^```python\n(# (\S+)\n.*?)^```", page, re.M | re.S):
        (tmp_path / name).write_text(text)
    assert run_pytest(tmp_path) == 2


LEAVES_WORK = """
import subprocess

def write(name):
    note("began", name, os.getpid())
    gate(name)

async def forever():
    try:
        await asyncio.Event().wait()
    finally:
        note("subtask ended")

@app.task(name="export", chard={"concurrency": 1})
async def export(name):
    note("program", subprocess.Popen(["sleep", "600"]).pid)
    subtask = asyncio.create_task(forever())
    await asyncio.to_thread(write, name)

@app.task(name="neighbour")
async def neighbour(name):
    note("neighbour", os.getpid())
    while not is_open(name):
        await asyncio.sleep(0.02)
    return os.getpid()
"""


def test_a_slot_stays_taken_until_the_work_of_a_stopped_task_has_ended(proj):
    proj.write(LEAVES_WORK).start("-c", "1")
    proj.open("open")
    ways = {"time_limit": TimeLimitExceeded, "soft_time_limit": SoftTimeLimitExceeded, "terminate": None}
    results = [proj.send("export", name, **({name: 3} if error else {})) for name, error in ways.items()]
    for count in range(1, 4):
        name, child = proj.noted("began", count)[-1]
        result = results[list(ways).index(name)]
        if name == "terminate":
            result.revoke(terminate=True)
        assert ended(result).state == "REVOKED" or isinstance(result.result, ways[name])
        proj.noted("subtask ended", count)
        eventually(lambda: not any(is_alive(pid) for (pid,) in proj.notes("program")))
        assert proj.call("neighbour", "open") == child, "the child takes other tasks meanwhile"
        stays(lambda count=count: len(proj.notes("began")) == count, 0.5)
        proj.open(name)


def test_a_child_with_a_thread_that_never_ends_is_replaced_after_its_other_tasks(proj):
    worker = proj.write(LEAVES_WORK).start("-c", "1")
    neighbour, hanging = proj.send("neighbour", "gate"), proj.send("export", "never")
    [[child]] = proj.noted("neighbour")
    proj.noted("began")
    hanging.revoke(terminate=True)
    following = proj.send("export", "gate")
    worker.wait_for_log("its child is replaced when its other tasks have finished")
    assert len(proj.notes("began")) == 1
    proj.open()
    assert neighbour.get(WAIT) == child and ended(following).state == "SUCCESS"
    assert proj.notes("began")[1][1] != child and not is_alive(child)


def test_recycled_children_do_not_pile_up_behind_long_tasks(proj):
    worker = proj.write(LEAVES_WORK).start("-c", "1", "--max-tasks-per-child", "1")
    proj.open("open")
    long = []
    for count in range(1, 6):
        long.append(proj.send("neighbour", "gate"))
        proj.noted("neighbour", 2 * count - 1)
        proj.call("neighbour", "open")
    children = {pid for (pid,) in proj.notes("neighbour")}
    assert len(children) == 2 and children <= set(descendants(worker.process.pid))
    proj.open()
    assert {one.get(WAIT) for one in long} == children and proj.call("neighbour", "open") not in children
