"""`apps/async_shop/suite.py` under each worker and in tests, and what only Chard's pool of async tasks promises."""

import contextlib
import re
import signal
import sqlite3
import subprocess

import psycopg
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
        opened = store.lrange("opened", 0, -1)
        closed = store.lrange("closed", 0, -1)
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
from django.db.backends.signals import connection_created
from django.db.migrations.recorder import MigrationRecorder

settings.configure(DATABASES={{"default": {database!r}}})
django.setup()
connection_created.connect(lambda **_: note("connected"), weak=False)

@sync_to_async
def sql(*statements):
    with transaction.atomic(), connection.cursor() as cursor:
        for one in statements:
            cursor.execute(one)
            time.sleep(0.01)
        return cursor.description and cursor.fetchone()[0]

@app.task(name="sql")
async def run(*statements, holds=None):
    value = await (sql(*statements) if statements else MigrationRecorder.Migration.objects.acount())
    note("queried", holds)
    while holds and not is_open(holds):
        await asyncio.sleep(0.02)
    return value

@app.task(name="occupy")
async def occupy():
    await sync_to_async(lambda: (connection.cursor(), note("occupied"), gate()))()

@sync_to_async
def write(number, holds):
    with transaction.atomic():
        connection.cursor().execute("INSERT INTO orders VALUES (%s)", [number])
        note("writing", number)
        gate(holds)
        connection.cursor().execute("INSERT INTO orders VALUES (%s)", [number])

@app.task(name="order")
async def order():
    try:
        await write(1, "order")
    finally:
        note("cleaning")
        await write(2, "cleanup")

class Atomic(Task):
    def __call__(self, *args):
        with transaction.atomic():
            return super().__call__(*args)

@app.task(name="atomic", base=Atomic)
async def atomic(statement, fails):
    await sql(statement)
    assert not fails
"""


def sqlite(proj):
    return {"ENGINE": "django.db.backends.sqlite3", "NAME": str(proj.folder / "shop.db")}


def postgres(services):
    login = conninfo_to_dict(services.url("postgres1"))
    return {"ENGINE": "django.db.backends.postgresql", "NAME": login.pop("dbname"), "OPTIONS": login}


def start_on_sqlite(proj, pool):
    proj.write(DJANGO.format(database=sqlite(proj)))
    worker = proj.start("-P", pool, "-c", "20" if pool == "gevent" else "1", CHARD_PYTHON=PYTHON)
    proj.call("sql", "CREATE TABLE orders (id)")
    return worker


def orders(proj):
    with contextlib.closing(sqlite3.connect(proj.folder / "shop.db", timeout=WAIT)) as database:
        return [number for (number,) in database.execute("SELECT id FROM orders")]


@pytest.mark.parametrize("pool", ["prefork", "gevent"])
def test_concurrent_transactions_work_on_sqlite_and_so_does_one_around_the_task(proj, pool):
    start_on_sqlite(proj, pool)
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


@pytest.mark.parametrize("pool", ["prefork", "threads", "gevent"])
def test_a_terminated_tasks_transaction_and_its_long_cleanup_keep_their_writes(proj, pool):
    start_on_sqlite(proj, pool)
    stopped = proj.send("order")
    proj.noted("writing")
    stopped.revoke(terminate=True)
    proj.noted("cleaning")
    # Beyond the 10 s after which a child is replaced.
    stays(lambda: orders(proj) == [], 12)
    proj.open("order")
    proj.open("cleanup")
    eventually(lambda: orders(proj) == [1, 1, 2, 2])


@pytest.mark.parametrize("pool", ["prefork", "gevent"])
def test_a_terminated_tasks_call_that_never_ends_does_not_keep_sqlites_thread(proj, pool):
    start_on_sqlite(proj, pool)
    stopped = proj.send("occupy")
    proj.noted("occupied")
    waiting = proj.send("sql", "SELECT 1")
    stays(lambda: waiting.state == "PENDING", 0.5)
    stopped.revoke(terminate=True)
    assert waiting.get(WAIT) == 1


@pytest.mark.parametrize("engine", ["sqlite", "postgres", "postgres in a slot"])
def test_a_connection_serves_as_many_tasks_as_celery_db_reuse_max(proj, services, engine):
    source = DJANGO.format(database=sqlite(proj) if engine == "sqlite" else postgres(services))
    if "slot" in engine:
        source = source.replace('name="sql"', 'name="sql", chard={"async": False}')
    proj.write(f"{source}\napp.conf.CELERY_DB_REUSE_MAX = 3").start("-c", "1", CHARD_PYTHON=PYTHON)
    assert [proj.call("sql", "SELECT 1") for _ in range(7)] == [1] * 7
    assert len(proj.notes("connected")) == 3


POOLED = """
import django
from django.db.migrations.recorder import MigrationRecorder
from django.db import connection

django.setup()

@app.task(name="count")
async def count():
    await asyncio.sleep(0.05)
    return await MigrationRecorder.Migration.objects.acount() >= 0

if os.environ["RECEIVER"]:
    signals.task_postrun.connect(lambda **_: connection.cursor().close(), weak=False)
"""


@pytest.mark.parametrize("receiver", ["", "uses the ORM"])
def test_no_task_closes_the_connection_pool_of_django_under_the_others(proj, services, receiver):
    settings = postgres(services)
    settings["OPTIONS"]["pool"] = {"min_size": 1, "max_size": 10}
    (proj.folder / "settings.py").write_text(f"DATABASES = {{'default': {settings!r}}}")
    with psycopg.connect(services.url("postgres1")) as database:
        database.execute("CREATE TABLE IF NOT EXISTS django_migrations (id int)")
    proj.write(POOLED).start("-c", "1", CHARD_PYTHON=PYTHON, DJANGO_SETTINGS_MODULE="settings", RECEIVER=receiver)
    results = [proj.send("count") for _ in range(50)]
    assert all(one.get(WAIT) for one in results)


def test_waiting_tasks_reuse_connections_and_a_broken_one_is_replaced(proj, services):
    source = DJANGO.format(database=postgres(services)) + "app.conf.CELERY_DB_REUSE_MAX = 1000"
    proj.write(source, chard_async_connections=2).start("-c", "1", CHARD_PYTHON=PYTHON)
    results = [proj.send("sql", "SELECT pg_backend_pid()") for _ in range(30)]
    sessions = {one.get(WAIT) for one in results}
    assert len(sessions) <= 2
    with psycopg.connect(services.url("postgres1")) as database:
        for session in sessions:
            database.execute("SELECT pg_terminate_backend(%s, 30000)", [session])
    assert proj.call("sql", "SELECT pg_backend_pid()") not in sessions


def test_only_a_task_with_its_own_sql_keeps_its_connection_and_waiting_for_one_uses_no_time(proj, services):
    proj.write(DJANGO.format(database=postgres(services)), chard_async_connections=1)
    worker = proj.start("-c", "1", CHARD_PYTHON=PYTHON)
    with psycopg.connect(services.url("postgres1")) as database:
        database.execute("CREATE TABLE IF NOT EXISTS django_migrations (id int)")
    proj.send("sql", kwargs={"holds": "gate"})
    proj.noted("queried")
    proj.send("sql", "SELECT set_config('search_path', 'a', false)", kwargs={"holds": "session"})
    proj.noted("queried", 2)
    assert "another one is opened" not in worker.log()
    waiting = proj.send("sql", "SHOW search_path", time_limit=2)
    stays(lambda: waiting.state == "PENDING", 2.5)
    proj.open("session")
    assert "public" in waiting.get(WAIT)
    # As if the task with the connection were waiting for the other one.
    proj.send("sql", "SET search_path TO a", kwargs={"holds": "gate"})
    proj.noted("queried", 4)
    assert proj.call("sql", "SELECT 1") == 1


def test_a_task_has_the_tenant_that_a_receiver_has_chosen(proj, services):
    database = {**postgres(services), "ENGINE": "django_tenants.postgresql_backend"}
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
    note("written", name)

async def follow(name):
    while not is_open(name + " subtask"):
        await asyncio.sleep(0.02)

@app.task(name="export", chard={"concurrency": 1})
async def export(name):
    note("program", subprocess.Popen(["sleep", "600"]).pid)
    subtask = asyncio.create_task(follow(name))
    await asyncio.to_thread(write, name)

async def upload(name):
    try:
        await asyncio.to_thread(write, name)
    finally:
        note("cancelled", name)

in_slot = app.task(name="in_slot", chard={"async": False})(upload)
in_loop = app.task(name="in_loop")(upload)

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
    ways = {"time_limit": TimeLimitExceeded, "terminate": None}
    results = [proj.send("export", name, **({name: 3} if error else {})) for name, error in ways.items()]
    following = proj.send("export", "last")
    proj.open("last")
    for count in range(1, 3):
        name, child = proj.noted("began", count)[-1]
        result = results[list(ways).index(name)]
        if name == "terminate":
            result.revoke(terminate=True)
        assert ended(result).state == "REVOKED" or isinstance(result.result, ways[name])
        eventually(lambda: not any(is_alive(pid) for (pid,) in proj.notes("program")))
        assert proj.call("neighbour", "open") == child, "the child takes other tasks meanwhile"
        for work in name, f"{name} subtask":
            stays(lambda count=count: len(proj.notes("began")) == count, 0.3)
            proj.open(work)
    assert ended(following).state == "SUCCESS"


def test_a_child_with_a_thread_that_never_ends_is_replaced_after_its_other_tasks(proj):
    worker = proj.write(LEAVES_WORK).start("-c", "1")
    neighbour = proj.send("neighbour", "gate")
    hanging = proj.send("export", "never")
    [[child]] = proj.noted("neighbour")
    proj.noted("began")
    hanging.revoke(terminate=True)
    following = proj.send("export", "gate")
    worker.wait_for_log("its child is replaced when its other tasks have finished")
    assert len(proj.notes("began")) == 1
    proj.open()
    assert neighbour.get(WAIT) == child and ended(following).state == "SUCCESS"
    assert proj.notes("began")[1][1] != child and not is_alive(child)


def exceed_soft_limit(proj, task, **options):
    """Returns the result of a task whose thread is still running, and its process."""
    result = proj.send(task, task, soft_time_limit=2, **options)
    eventually(lambda: [task] in proj.notes("cancelled"))
    return result, eventually(lambda: dict(proj.notes("began")).get(task))


@pytest.mark.parametrize(
    ("pool", "task"), [("prefork", "in_loop"), ("prefork", "in_slot"), ("threads", "in_loop"), ("gevent", "in_loop")]
)
def test_a_warm_shutdown_waits_for_a_thread_that_has_outlasted_a_soft_limit(proj, pool, task):
    worker = proj.write(LEAVES_WORK).start("-c", "1", "-P", pool)
    result, _ = exceed_soft_limit(proj, task)
    worker.process.terminate()
    worker.wait_for_log("waiting for 1 running tasks")
    stays(lambda: worker.running and result.state == "PENDING", 1)
    proj.open(task)
    assert worker.wait() == 0 and proj.notes("written") == [[task]]
    assert isinstance(ended(result).result, SoftTimeLimitExceeded)


def test_a_soft_limit_alone_does_not_end_a_thread(proj):
    proj.write(LEAVES_WORK).start("-c", "1")
    proj.open("open")
    in_loop, child = exceed_soft_limit(proj, "in_loop")
    in_slot, _ = exceed_soft_limit(proj, "in_slot")
    following = proj.send("add", 1, 2)
    # Beyond the 10 s after which the child of a stopped task is replaced.
    stays(lambda: {one.state for one in (in_loop, in_slot, following)} == {"PENDING"}, 11)
    in_slot.revoke(terminate=True)
    assert following.get(WAIT) == 3, "a termination frees the slot"
    assert proj.call("neighbour", "open") == child
    proj.open("in_loop")
    assert isinstance(ended(in_loop).result, SoftTimeLimitExceeded)


@pytest.mark.parametrize("task", ["in_loop", "in_slot"])
def test_a_cold_shutdown_ends_a_thread_that_has_outlasted_a_soft_limit(proj, task):
    worker = proj.write(LEAVES_WORK).start("-c", "1")
    _, child = exceed_soft_limit(proj, task)
    worker.process.send_signal(signal.SIGQUIT)
    worker.wait()
    eventually(lambda: not is_alive(child))


def test_a_hard_limit_ends_a_thread_that_has_outlasted_a_soft_limit(proj):
    proj.write(LEAVES_WORK).start("-c", "1")
    tasks = [exceed_soft_limit(proj, task, time_limit=8) for task in ("in_loop", "in_slot")]
    assert all(isinstance(ended(result).result, TimeLimitExceeded) for result, _ in tasks)
    eventually(lambda: not any(is_alive(child) for _, child in tasks), timeout=60, what="the end of both children")
    assert proj.call("add", 1, 2) == 3


def test_a_recycled_child_stays_for_a_thread_that_has_outlasted_a_soft_limit(proj):
    proj.write(LEAVES_WORK).start("-c", "1", "--max-tasks-per-child", "1")
    proj.open("open")
    _, child = exceed_soft_limit(proj, "in_loop")
    eventually(lambda: proj.call("neighbour", "open") != child, what="the next child")
    stays(lambda: is_alive(child), 1)
    proj.open("in_loop")
    eventually(lambda: not is_alive(child), what="the end of the recycled child")


@pytest.mark.parametrize("pool", ["threads", "gevent"])
def test_a_subtask_is_cancelled_in_the_end_if_its_process_cannot_be_replaced(proj, pool):
    proj.write(LEAVES_WORK).start("-P", pool)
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
