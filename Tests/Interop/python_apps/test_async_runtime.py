"""`apps/async_shop/suite.py` under each worker and in tests, and what only Chard's pool of async tasks promises."""

import re
import signal
import subprocess

import pytest
import redis
from billiard.exceptions import SoftTimeLimitExceeded, TimeLimitExceeded
from conftest import clean_environment
from psycopg.conninfo import conninfo_to_dict
from support.proc import descendants, is_alive
from support.python_apps import WAIT, ended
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


def test_a_lifespan_that_fails_to_open_fails_only_async_tasks_and_only_until_it_opens(proj):
    worker = proj.write("""
        from chard_worker import lifespan

        @lifespan
        async def database():
            if not is_open():
                raise OSError("the database is down")
            yield "connected"

        @app.task(name="query")
        async def query():
            return database.value

        @app.task(name="blocks", chard={"async": False})
        async def blocks():
            try:
                note("blocks")
                time.sleep(600)
            except SoftTimeLimitExceeded:
                return database.value
    """).start("-c", "1")
    worker.wait_for_log("a lifespan has failed to open: OSError('the database is down')")
    assert isinstance(ended(proj.send("query")).result, OSError) and proj.call("add", 1, 2) == 3
    proj.open()
    assert proj.call("query") == "connected"
    blocking = proj.send("blocks")
    proj.noted("blocks")
    blocking.revoke(terminate=True, signal="SIGUSR1")
    eventually(lambda: proj.client.backend.get_task_meta(blocking.id, cache=False)["result"] == "connected")


DJANGO = """
import django
from asgiref.sync import sync_to_async
from django.conf import settings
from django.db import connection, transaction

settings.configure(DATABASES={{"default": {database!r}}})
django.setup()

@sync_to_async
def sql(*statements):
    with transaction.atomic(), connection.cursor() as cursor:
        for one in statements:
            cursor.execute(one)
            time.sleep(0.01)
        return cursor.description and cursor.fetchone()[0]

@app.task(name="sql")
async def run(*statements, holds=None):
    value = await sql(*statements)
    note("queried", holds)
    while holds and not is_open(holds):
        await asyncio.sleep(0.02)
    return value

@app.task(name="occupy")
async def occupy():
    await sync_to_async(lambda: (connection.cursor(), note("occupied"), gate()))()

class Atomic(Task):
    def __call__(self, *args):
        with transaction.atomic():
            return super().__call__(*args)

@app.task(name="atomic", base=Atomic)
async def atomic(statement, fails):
    await sql(statement)
    assert not fails
"""


def test_concurrent_transactions_work_on_sqlite_and_so_does_one_around_the_task(proj):
    database = {"ENGINE": "django.db.backends.sqlite3", "NAME": str(proj.folder / "shop.db")}
    proj.write(DJANGO.format(database=database)).start("-c", "1", CHARD_PYTHON=PYTHON)
    proj.call("sql", "CREATE TABLE orders (id)")
    results = [proj.send("sql", "SELECT count(*) FROM orders", "INSERT INTO orders VALUES (1)") for _ in range(20)]
    assert [ended(one).state for one in results] == ["SUCCESS"] * 20
    states = [ended(proj.send("atomic", "INSERT INTO orders VALUES (2)", fails)).state for fails in (False, True)]
    assert states == ["SUCCESS", "FAILURE"] and proj.call("sql", "SELECT count(*) FROM orders") == 21
    proj.send("occupy")
    proj.noted("occupied")
    waiting = proj.send("sql", "SELECT 1", time_limit=2)
    stays(lambda: waiting.state == "PENDING", 2.5)
    proj.open()
    assert waiting.get(WAIT) == 1, "waiting for another task's call uses no time"


def test_only_a_changed_session_keeps_its_connection_and_waiting_for_one_uses_no_time(proj, services):
    login = conninfo_to_dict(services.url("postgres1"))
    database = {"ENGINE": "django.db.backends.postgresql", "NAME": login.pop("dbname"), "OPTIONS": login}
    proj.write(DJANGO.format(database=database), chard_async_connections=1).start("-c", "1", CHARD_PYTHON=PYTHON)
    proj.send("sql", "SELECT count(*) FROM pg_class", kwargs={"holds": "gate"})
    proj.noted("queried")
    proj.send("sql", "SELECT set_config('search_path', 'a', false)", kwargs={"holds": "session"})
    proj.noted("queried", 2)
    waiting = proj.send("sql", "SHOW search_path", time_limit=2)
    stays(lambda: waiting.state == "PENDING", 2.5)
    proj.open("session")
    assert "public" in waiting.get(WAIT)
    # As if the task with the connection were waiting for the other one.
    proj.send("sql", "SET search_path TO a", kwargs={"holds": "gate"})
    proj.noted("queried", 4)
    assert proj.call("sql", "SELECT 1") == 1


def test_a_task_has_the_tenant_that_a_receiver_has_chosen(proj, services):
    login = conninfo_to_dict(services.url("postgres1"))
    database = {"ENGINE": "django_tenants.postgresql_backend", "NAME": login.pop("dbname"), "OPTIONS": login}
    source = DJANGO.format(database=database).replace("DATABASES", "INSTALLED_APPS=APPS, DATABASES")
    receiver = "signals.task_prerun.connect(lambda task_id, **_: connection.set_schema(task_id), weak=False)"
    proj.write(f"APPS = ['django.contrib.contenttypes']\n{source}\n{receiver}").start("-c", "1", CHARD_PYTHON=PYTHON)
    results = [proj.send("sql", "SHOW search_path", task_id=f"tenant{number}") for number in range(8)]
    assert [one.get(WAIT) for one in results] == [f"{one.id}, public" for one in results]


LEAVES_WORK = """
import subprocess

def write(name):
    note("began", name, os.getpid())
    gate(name)

async def follow(name):
    while not is_open(name + " subtask"):
        await asyncio.sleep(0.02)

@app.task(name="export", chard={"concurrency": 1})
async def export(name):
    if name != "soft_time_limit":
        note("program", subprocess.Popen(["sleep", "600"]).pid)
    subtask = asyncio.create_task(follow(name))
    await asyncio.to_thread(write, name)

@app.task(name="in_slot", chard={"async": False})
async def in_slot():
    await asyncio.to_thread(write, "slot")

@app.task(name="in_loop")
async def in_loop(name):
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
        eventually(lambda: not any(is_alive(pid) for (pid,) in proj.notes("program")))
        assert proj.call("neighbour", "open") == child, "the child takes other tasks meanwhile"
        # After a soft limit, a subtask may go on.
        for work in [name] if name == "soft_time_limit" else [name, f"{name} subtask"]:
            stays(lambda count=count: len(proj.notes("began")) == count, 0.3)
            proj.open(work)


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


def test_a_soft_limit_alone_does_not_end_a_thread(proj):
    worker = proj.write(LEAVES_WORK).start("-c", "1")
    proj.open("open")
    assert isinstance(ended(proj.send("export", "soft_time_limit", soft_time_limit=2)).result, SoftTimeLimitExceeded)
    # It waits for the same 10 s.
    in_slot = proj.send("in_slot", soft_time_limit=2)
    worker.wait_for_log("it keeps its slot until its threads end")
    assert isinstance(ended(in_slot).result, SoftTimeLimitExceeded), "its outcome does not wait for its thread"
    following = proj.send("add", 1, 2)
    stays(lambda: following.state == "PENDING", 0.5)
    in_slot.revoke(terminate=True)
    assert following.get(WAIT) == 3, "a termination frees the slot"
    assert proj.call("neighbour", "open") == proj.noted("began")[0][1]
    proj.open("soft_time_limit")


def test_a_cold_shutdown_ends_a_thread_that_has_outlasted_a_soft_limit(proj):
    worker = proj.write(LEAVES_WORK, task_acks_late=True).start("-c", "1")
    ended(proj.send("in_slot", soft_time_limit=2))
    worker.process.send_signal(signal.SIGQUIT)
    worker.wait()
    assert "redeliver" not in worker.log()


def test_a_hard_limit_ends_a_thread_that_has_outlasted_a_soft_limit(proj):
    proj.write(LEAVES_WORK).start("-c", "1")
    # A child of async tasks does not stay for such a thread if another task has reached its hard limit.
    proj.send("in_loop", "spared", soft_time_limit=2, time_limit=600)
    proj.send("in_loop", "stopped", time_limit=5)
    proj.noted("began", 2)
    in_slot = proj.send("in_slot", soft_time_limit=2, time_limit=24)
    children = {pid for _, pid in proj.noted("began", 3)}
    ended(in_slot)
    eventually(lambda: not any(map(is_alive, children)), timeout=60, what="the end of both children")
    assert proj.call("add", 1, 2) == 3
    assert "SoftTimeLimitExceeded" in repr(proj.client.backend.get_task_meta(in_slot.id, cache=False)["result"])


def test_a_recycled_child_stays_for_a_thread_within_its_hard_limit(proj):
    proj.write(LEAVES_WORK).start("-c", "1", "--max-tasks-per-child", "1")
    proj.open("open")
    ended(proj.send("export", "soft_time_limit", soft_time_limit=2, time_limit=600))
    child = proj.noted("began")[0][1]
    eventually(lambda: proj.call("neighbour", "open") != child, what="the next child")
    stays(lambda: is_alive(child), 1)
    proj.open("soft_time_limit")
    eventually(lambda: not is_alive(child), what="the end of the recycled child")


def test_a_subtask_is_cancelled_in_the_end_if_its_process_cannot_be_replaced(proj):
    proj.write(LEAVES_WORK).start("-P", "threads")
    stopped = proj.send("export", "first")
    proj.noted("began")
    stopped.revoke(terminate=True)
    assert ended(stopped).state == "REVOKED"
    proj.open("first"), proj.open()
    assert ended(proj.send("export", "gate")).state == "SUCCESS"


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
