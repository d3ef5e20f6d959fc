"""Slots and claims are released however a task ends, and only true duplicates are dropped.

A simulation and unit tests cover the rules. These tests cover their wiring to RabbitMQ, Redis and the command line.
"""
import json
import re
import sys
import time
import uuid

import psycopg
import pytest
from celery import chain, chord
from celery.exceptions import TaskRevokedError, WorkerLostError
from conftest import CHARD, EXAMPLE_WORKER
from support import catalogue
from support.broker import Bare
from support.postgres import execute, new_database
from support.probes import fetch
from support.waiting import eventually

pytestmark = pytest.mark.chard

#: Well below the 60 s after which a leaked slot expires by itself.
WAIT = 40
#: Records its argument `n` and returns it. With `hold`, it first waits until the test opens the gate.
COMMAND = """\
import json, os, sys, time
folder, worker, kwargs = sys.argv[1], os.getppid(), json.load(sys.stdin)["kwargs"]
with open(folder + "/runs", "a") as file:
    file.write(json.dumps(kwargs.get("n")) + "\\n")
while kwargs.get("hold") and not os.path.exists(folder + "/open") and os.getppid() == worker:
    time.sleep(0.02)
print(json.dumps({"result": kwargs.get("n")}))
"""


class Site:
    """A virtual host with the queue `q`, command tasks, workers, a Celery client and the command line."""

    def __init__(self, folder, vhost, workers, command, app):
        self.folder = folder
        self.vhost = vhost
        self.workers = workers
        self.command = command
        self.app = app
        self.config = folder / "flow.yaml"
        self.bare = Bare(vhost)

    def configure(self, queues=None, top=None, **rules):
        """Defines a command task for each of `rules`, and the task `plain`, which has no rules."""
        command = [sys.executable, "-IS", "-c", COMMAND, str(self.folder)]
        tasks = {name: {"command": command, **rule} for name, rule in {"plain": {}, **rules}.items()}
        queues = queues or {"q": {"concurrency": 20}}
        catalogue.write(self.config, queues, defaults={"queue": "q"}, tasks=tasks, **(top or {}))
        return self

    def start(self, *options):
        return self.workers(config=self.config, broker=self.vhost, program=[CHARD, "worker"], options=options)

    def chard(self, *words, status=0):
        """Returns standard output, followed by standard error."""
        return "".join(self.command(*words, "--config", self.config, broker=self.vhost, status=status))

    def call(self, task, *words):
        """Sends a task with Chard's own producer, and returns the ID that it prints."""
        return self.chard("call", task, *words).split()[0]

    def flow(self, table):
        return json.loads(self.command("flow", "--json", "--config", self.config, broker=self.vhost)[0])[table]

    def send(self, task, n, *args, hold=False, kwargs=None, **options):
        return self.app.send_task(task, args, {"n": n, "hold": hold, **(kwargs or {})}, **options)

    def sync(self):
        """Returns when the only worker has received all earlier messages of `q`."""
        self.send("plain", None).get(timeout=WAIT)

    def revoke(self, *ids):
        assert self.app.control.revoke(list(ids), reply=True, limit=1, timeout=WAIT)

    def parked(self, queue="q"):
        """The number of tasks in the first holding queue."""
        return self.bare.ready(f"chard.waiting.{queue}.0") or 0

    def runs(self):
        file = self.folder / "runs"
        lines = file.read_text().split("\n")[:-1] if file.exists() else []
        return [n for n in map(json.loads, lines) if n is not None]

    def started(self, count):
        return eventually(lambda: len(runs := self.runs()) >= count and runs, WAIT, what=f"{count} runs")

    def open(self):
        (self.folder / "open").touch()


@pytest.fixture
def site(tmp_path, vhost, worker, chard, make_app):
    app = make_app("q", broker=vhost, broker_transport_options={"confirm_publish": True})
    site = Site(tmp_path, vhost, worker, chard, app)
    yield site
    site.open()
    site.bare.close()


def values(results):
    return [result.get(timeout=WAIT) for result in results]


def dropped(worker, result, count=1):
    worker.wait_for_log(f"[{result.id}] is not run", WAIT, count)


# --- keys -------------------------------------------------------------------------------------------------------------

def test_a_task_without_its_key_runs_and_the_worker_warns_once(site):
    worker = site.configure(draw={"unique": {"key": "order_id"}},
                            index={"debounce": {"key": "document_id", "wait": "1h"}}).start()
    results = [site.send(task, n, n, hold=True) for n, task in enumerate(["draw"] * 3 + ["index"] * 3)]
    site.started(6)
    site.open()
    assert values(results) == list(range(6))
    assert sorted(re.findall(r'WARNING.*has no argument "(\w+)"', worker.log())) == ["document_id", "order_id"]


def test_arguments_are_compared_as_json(site):
    worker = site.configure(pair={"unique": True}).start()
    different = [("a,b", "c"), ("a", "b,c"), (None,), ("null",), (1,), ("1",), ({"a": 1, "b": 2},)]
    for args in different:
        site.send("pair", 1, *args, hold=True)
    site.started(len(different))
    dropped(worker, site.send("pair", 1, {"b": 2, "a": 1}, hold=True))


def test_a_swift_worker_rejects_an_unknown_key_at_startup(worker, queue):
    process = worker(queue, top={"tasks": {"agents.visit": {"unique": {"key": "agnet_id"}}}},
                     program=[EXAMPLE_WORKER], wait=False)
    assert process.wait() != 0
    assert 'key "agnet_id" of task agents.visit' in process.log() and 'did you mean "agent_id"' in process.log()


def test_a_python_worker_rejects_an_unknown_key_at_startup(proj):
    process = proj.write().configure(tasks={"held": {"debounce": {"key": "nmae", "wait": "1s"}}}).start(wait=False)
    assert process.wait() != 0
    assert 'key "nmae" of task held' in process.log()


# --- slots ------------------------------------------------------------------------------------------------------------

def test_parked_tasks_that_never_run_pass_the_slot_on(site):
    worker = site.configure(build={"concurrency": 1}).start()
    site.send("build", "first", hold=True)
    site.started(1)
    expired = site.send("build", "expired", expires=1)
    expiry = time.monotonic() + 1
    revoked = [site.send("build", "revoked") for _ in range(3)]
    paused = site.send("build", "paused", kwargs={"customer": 42})
    last = site.send("build", "last")
    # On a slow machine, the task can expire before it is parked.
    eventually(lambda: site.parked() + expired.ready() == 6, WAIT, what="the parked tasks")
    site.revoke(*(result.id for result in revoked))
    pause = site.chard("pause", "--where", "customer=42").split()[0]
    worker.wait_for_log(f"customer=*** (ID {pause})", WAIT)
    eventually(lambda: time.monotonic() > expiry, what="the expiry")
    site.open()
    assert last.get(timeout=WAIT) == "last"
    for result in (expired, *revoked):
        with pytest.raises(TaskRevokedError):
            result.get(timeout=WAIT)
    assert site.runs() == ["first", "last"]
    site.chard("resume", pause)
    assert paused.get(timeout=WAIT) == "paused"


def test_parked_tasks_start_in_order_of_priority(site):
    site.configure({"q": {"concurrency": 4, "max_priority": 9}}, build={"concurrency": 1}).start()
    site.bare.send_task("q", "build", kwargs={"n": "first", "hold": True})
    site.started(1)
    for count, priority in enumerate([0, 0, 5, 9], 1):
        site.bare.send_task("q", "build", kwargs={"n": priority}, priority=priority)
        eventually(lambda count=count: site.parked() == count, WAIT, what="the parked task")
    site.open()
    assert site.started(5) == ["first", 9, 5, 0, 0]


def test_queues_take_turns_at_a_shared_limit(site):
    site.configure({"q": {}, "second": {}}, build={"concurrency": 1}).start()
    site.send("build", "first", hold=True)
    site.started(1)
    for queue in ["q"] * 8 + ["second"] * 2:
        site.send("build", queue, queue=queue)
    eventually(lambda: (site.parked(), site.parked("second")) == (8, 2), WAIT, what="the parked tasks")
    site.open()
    assert site.started(11)[:7].count("second") == 2, site.runs()


def test_a_fixed_task_id_does_not_bypass_the_rules(site):
    worker = site.configure(build={"concurrency": 1}, refresh={"unique": True}).start()
    # All tests share Redis, so the IDs must differ from those of other tests.
    suffix = uuid.uuid4().hex[:8]
    for task in ("build", "refresh"):
        site.send(task, task, hold=True, task_id=f"{task}-{suffix}")
    site.started(2)
    for task in ("build", "refresh") * 2:
        duplicate = site.send(task, task, hold=True, task_id=f"{task}-{suffix}")
    eventually(lambda: site.parked() == 2, WAIT, what="the parked tasks")
    site.sync()
    assert sorted(site.runs()) == ["build", "refresh"]
    site.open()
    dropped(worker, duplicate, count=2)
    assert sorted(site.started(4)) == ["build"] * 3 + ["refresh"]


# --- claims -----------------------------------------------------------------------------------------------------------

def test_the_claim_of_a_queued_task_is_listed_released_and_purged(site):
    site.configure(refresh={"unique": True}).chard("topology", "apply")
    first = site.call("refresh")
    assert site.call("refresh") == first
    assert [(claim["task"], claim["id"], claim["state"]) for claim in site.flow("claims")] == [
        ("refresh", first, "waiting")]
    assert "Released 1 claim." in site.chard("flow", "release", first)
    assert "holds no claim" in site.chard("flow", "release", first, status=1)
    second = site.call("refresh")
    assert second != first
    assert "Purged 2 messages" in site.chard("purge", "-f")
    assert site.flow("claims") == []
    # The queue fills again, so an empty queue is not what frees the claim.
    site.call("plain")
    assert site.call("refresh") not in (first, second)


def test_releasing_the_claim_of_a_running_task_lets_a_duplicate_run(site):
    site.configure(refresh={"unique": True}).start()
    first = site.send("refresh", 1, hold=True)
    site.started(1)
    assert re.search(rf"refresh .* {first.id} +running", site.chard("flow"))
    site.chard("flow", "release", "refresh")
    second = site.send("refresh", 1, hold=True)
    site.started(2)
    site.open()
    assert values([first, second]) == [1, 1]


@pytest.mark.parametrize("producer", ["celery", "chard"])
def test_a_revoked_countdown_frees_its_claim(site, redis, producer):
    site.configure(refresh={"unique": {"key": 0}}).start()
    words = ("refresh", "--args", "[7]", "--kwargs", '{"n": "new"}')
    delayed = site.call(*words, "--countdown", "3600")
    assert [claim["id"] for claim in site.flow("claims")] == [delayed]
    [key] = redis.keys(f"*{site.vhost.rpartition('/')[2]}*unique:*")
    eventually(lambda: float(redis.hget(key, "delay")) > 0, WAIT, what="the worker to delay the task")
    assert site.call(*words) == delayed
    site.revoke(delayed)
    if producer == "celery":
        assert site.send("refresh", "new", 7).get(timeout=WAIT) == "new"
    else:
        eventually(lambda: site.call(*words) != delayed, WAIT, what="a new task ID")
    assert site.started(1) == ["new"]


@pytest.mark.faults
def test_a_duplicate_is_notified_when_an_at_most_once_task_dies_with_its_worker(site):
    lease = {"worker": {"lease_duration": "3s", "lease_check": "200ms"}}
    worker = site.configure(top=lease, refresh={"unique": True, "delivery": "at_most_once"}).start()
    site.send("refresh", 1, hold=True)
    site.started(1)
    duplicate = site.send("refresh", 1, hold=True)
    dropped(worker, duplicate)
    # The worker may not have acknowledged the duplicate yet, and a redelivered duplicate can run.
    site.sync()
    worker.kill()
    site.start()
    with pytest.raises(WorkerLostError, match="stopped responding while it ran the task"):
        duplicate.get(timeout=60)
    site.open()
    assert site.send("refresh", 1, hold=True).get(timeout=WAIT) == 1
    assert site.runs() == [1, 1]


# --- duplicates -------------------------------------------------------------------------------------------------------

def test_duplicates_in_a_backlog_run_once(site):
    site.configure({"q": {"concurrency": 1, "prefetch": 64}},
                   refresh={"unique": True}, draw={"unique": {"while": "waiting"}}).start()
    site.send("plain", "busy", hold=True)
    site.started(1)
    tasks = ["refresh"] * 10 + ["draw"] * 10
    results = [site.send(task, task) for task in tasks]
    inspect = site.app.control.inspect(limit=1, timeout=WAIT)
    eventually(lambda: sum(map(len, inspect.reserved().values())) == 20, WAIT, what="the prefetched tasks")
    site.open()
    assert values(results) == tasks
    assert site.runs() == ["busy", "refresh", "draw"]


def test_a_duplicate_gets_the_result_of_a_task_with_ignore_result(site):
    worker = site.configure(refresh={"unique": True}).start()
    site.send("refresh", 1, hold=True, ignore_result=True)
    site.started(1)
    duplicate = site.send("refresh", 1, hold=True)
    dropped(worker, duplicate)
    site.open()
    assert duplicate.get(timeout=WAIT) == 1
    assert site.runs() == [1]


def test_requeued_dead_letters_that_are_duplicates_all_get_the_new_result(site):
    worker = site.configure().start()
    ids = [site.send("refresh", 1, hold=True).id for _ in range(3)]

    def states():
        return {site.app.backend.get_task_meta(one, cache=False)["status"] for one in ids}

    eventually(lambda: site.bare.ready("q.dead") == 3 and states() == {"FAILURE"}, WAIT, what="the dead letters")
    worker.stop()
    worker = site.configure(refresh={"unique": True}).start()
    site.chard("dead", "requeue", "-Q", "q", "-f")
    worker.wait_for_log("is not run", WAIT, count=2)
    site.open()
    eventually(lambda: states() == {"SUCCESS"}, WAIT, what="the new results")
    assert site.runs() == [1]


def test_the_previous_task_runs_when_the_last_of_a_burst_is_revoked(site):
    site.configure(index={"debounce": {"key": 0, "wait": "3s"}})
    # The worker handles these concurrently, so they reach Redis in any order.
    results = [site.send("index", n, "document") for n in range(1, 21)]
    earliest_start = time.monotonic() + 3
    site.start()
    site.sync()
    site.revoke(results[-1].id)
    # On a very slow machine, the last task can start before it is revoked.
    allowed = [[19]] if time.monotonic() < earliest_start else [[19], [20]]
    shared = values(results[:-1])
    assert site.runs() in allowed and shared == site.runs() * 19


# --- workflows --------------------------------------------------------------------------------------------------------

RULES = {"store": {"unique": {"key": "customer"}}, "report": {"debounce": {"key": "customer", "wait": "1h"}}}


def start_workflows(app):
    """Starts two chains and two chords that end with each task of RULES. Each has its index as its result."""
    def step():
        return app.signature("plain")

    results = []
    for task in [*RULES] * 2:
        for join in (lambda last: chain(step(), last), lambda last: chord([step(), step()], last)):
            last = app.signature(task, kwargs={"n": len(results), "customer": 7, "hold": True}, immutable=True)
            results.append(join(last).apply_async())
    return results


def test_the_last_command_task_of_a_workflow_is_never_dropped(site):
    site.configure(**RULES).start()
    results = start_workflows(site.app)
    site.started(8)
    site.open()
    assert values(results) == list(range(8))


def test_the_last_python_task_of_a_workflow_is_never_dropped(proj):
    proj.configure(tasks=RULES).write("""
        @app.task(name="plain")
        def plain():
            pass

        def last(n, customer, hold):
            note("run", n)
            gate()
            return n

        app.task(name="store")(last)
        app.task(name="report")(last)
    """).start("-P", "threads", "-c", "12")
    results = start_workflows(proj.client)
    proj.noted("run", 8)
    proj.open()
    assert values(results) == list(range(8))


def test_an_errback_does_not_turn_off_deduplication(site):
    worker = site.configure(refresh={"unique": True}).start()
    errback = site.app.signature("plain")
    original = site.send("refresh", 1, hold=True, link_error=errback)
    site.started(1)
    duplicate = site.send("refresh", 1, hold=True, link_error=errback)
    dropped(worker, duplicate)
    site.open()
    assert values([original, duplicate]) == [1, 1] and site.runs() == [1]


# --- the command line -------------------------------------------------------------------------------------------------

def test_purge_deletes_parked_tasks(site):
    site.configure(build={"concurrency": 1}).start()
    site.send("build", "first", hold=True)
    site.started(1)
    for _ in range(5):
        site.send("build", "purged")
    eventually(lambda: site.parked() == 5, WAIT, what="the parked tasks")
    assert "Purged 5 messages" in site.chard("purge", "-f")
    site.open()
    assert site.send("build", "last").get(timeout=WAIT) == "last"
    assert site.runs() == ["first", "last"]


@pytest.mark.parametrize("queue", ["q", "unlisted"])
def test_the_tasks_that_a_pause_holds_are_counted_and_dropped(site, queue):
    pause = site.configure().chard("pause", "--where", "bulk=True").split()[0]
    site.start("-Q", queue).wait_for_log(f"bulk=*** (ID {pause})", WAIT)
    for _ in range(5):
        site.send("plain", "dropped", kwargs={"bulk": True}, queue=queue)
    eventually(lambda: site.parked(queue) == 5, WAIT, what="the parked tasks")
    held = [{"pause": pause, "waiting": "5", "queue": queue}]
    eventually(lambda: site.flow("held") == held, WAIT, what="the number of held tasks")
    assert "add -f" in site.chard("flow", "drop", pause, status=1)
    assert "Dropped 5 tasks." in site.chard("flow", "drop", pause, "-f")
    assert site.flow("held") == []
    site.send("plain", "kept", kwargs={"bulk": True}, queue=queue)
    eventually(lambda: site.parked(queue) == 1, WAIT, what="the pause to stay")
    site.chard("resume", pause)
    assert site.started(1) == ["kept"]


def test_misspelt_names_get_a_hint(site):
    site.configure({"q": {}, "orders": {}}).chard("topology", "apply")
    assert 'did you mean "plain"?' in site.chard("pause", "--task", "plian")
    assert 'did you mean "plain"?' in site.chard("flow", "set", "plian", "concurrency: 1")
    assert 'did you mean "orders"?' in site.chard("pause", "--queue", "ordres")
    assert "warning" not in site.chard("pause", "--task", "pla*", "--queue", "orders")


# --- shutdowns and background loops -----------------------------------------------------------------------------------

def test_graceful_shutdowns_do_not_count_against_max_deliveries(site):
    site.configure({"q": {"max_deliveries": 2}}, top={"worker": {"grace_period": 0}})
    result = site.send("plain", 1, hold=True)
    for count in (1, 2, 3):
        worker = site.start()
        site.started(count)
        worker.stop()
    site.open()
    site.start()
    assert result.get(timeout=WAIT) == 1
    assert not site.bare.ready("q.dead")


@pytest.fixture
def database(services, worker):
    """A new database: its owner's name and URL. The owner is not a superuser, so permissions apply."""
    admin = services.store("postgres1")
    name = f"timers_{uuid.uuid4().hex[:8]}"
    execute(admin, f"CREATE ROLE {name} LOGIN")
    with new_database(admin, f"OWNER {name}") as url:
        yield name, re.sub("//.*@", f"//{name}@", url)
        worker.end()
    execute(admin, f"DROP ROLE {name}")


def test_the_log_and_health_report_a_permission_that_timers_lack(vhost, worker, database):
    owner, url = database
    process = worker("q", broker=vhost, program=[CHARD, "worker"], top={"health": {"port": 0}},
                     env={"CHARD_PROCESSES_URL": url})
    port = process.wait_for_log(re.compile(r"http://.*:(\d+)/health"))[0][1]

    def health():
        return fetch(f"http://127.0.0.1:{port}/health", WAIT)

    with psycopg.connect(url, autocommit=True) as connection:
        eventually(lambda: connection.execute("SELECT to_regclass('chard.processes')").fetchone()[0], WAIT,
                   what="the schema")
        eventually(lambda: health()[0] == 200, WAIT, what="a healthy worker")
        # An error is logged once, by the first loop that gets it. So the other loops keep their columns.
        with connection.transaction():
            connection.execute(f"REVOKE UPDATE ON chard.processes FROM {owner}")
            connection.execute(f"GRANT UPDATE (poll_at, keys) ON chard.processes TO {owner}")
    process.wait_for_log(re.compile(r"ERROR.*running the timers of durable processes: .*permission denied"), WAIT)
    eventually(lambda: health()[0] == 503, WAIT, what="a failing health check")
    assert "permission denied for table processes" in health()[1]


# --- busy workers, lost bursts and dead letters -----------------------------------------------------------------------

def test_a_busy_worker_leaves_a_free_slot_to_another(site):
    site.configure(limited={"concurrency": 1})
    site.start("-c", "1")
    site.send("plain", "hog", hold=True)
    site.started(1)
    site.start()
    # The first few may be prefetched by the busy worker, like any other message.
    sent = [site.send("limited", n) for n in range(24)]
    eventually(lambda: len(site.runs()) >= 12 and not site.parked(), WAIT, what="the parked tasks")
    site.open()
    assert values(sent) == list(range(24))


def test_a_burst_survives_the_loss_of_its_last_two_tasks(site):
    site.configure(index={"debounce": "3s"}).start()

    def burst():
        """On a stalled machine, the burst can end before its tasks are revoked or have expired."""
        began = time.monotonic()
        first, revoked, last = (site.send("index", n) for n in range(3))
        site.send("index", 3, expires=1)
        site.revoke(revoked.id, last.id)
        is_in_time = time.monotonic() - began < 3
        first.get(timeout=WAIT, propagate=False)
        return is_in_time and first

    assert eventually(burst, WAIT, what="a revocation during the burst").get() == 0


def test_a_requeued_dead_letter_starts_from_zero(site):
    site.configure(queues={"q": {"max_deliveries": 2}}, top={"worker": {"grace_period": 0}})
    result = site.send("plain", 1, hold=True)
    for count in (1, 2):
        worker = site.start()
        site.started(count)
        worker.kill()
    worker = site.start()
    eventually(lambda: site.bare.ready("q.dead"), WAIT, what="the dead letter")
    site.chard("dead", "requeue", "-f")
    site.started(3)
    worker.stop()
    site.start()
    site.started(4)
    site.open()
    state = result.backend.get_task_meta
    eventually(lambda: state(result.id, cache=False)["status"] == "SUCCESS", WAIT, what="success")
