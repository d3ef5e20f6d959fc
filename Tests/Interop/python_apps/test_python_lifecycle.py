"""The app's main process under `chard -A`: startup, bootsteps, shutdown, reloads and signals."""

import os
import signal
from datetime import datetime

import pytest
from support.proc import descendants, is_alive
from support.process import WorkerProcess
from support.python_apps import WAIT, ended
from support.services import ROOT
from support.waiting import eventually

pytestmark = [pytest.mark.chard, pytest.mark.any_broker]

POOLS = ["prefork", "solo", "threads", "gevent"]
STEPS = """
import atexit, threading
from celery import bootsteps, exceptions

def step(blueprint, *needs):
    def add(start):
        members = {"start": start, "requires": needs, "__module__": "proj"}
        app.steps[blueprint].add(type(start.__name__, (bootsteps.StartStopStep,), members))
    return add
"""


@pytest.mark.parametrize("pool", POOLS)
@pytest.mark.on_rabbitmq
def test_one_process_runs_startup_before_the_backlog_and_cleanup_after_it(proj, pool):
    proj.write(
        STEPS
        + """
def record(name):
    note("life", name, os.getpid(), threading.current_thread() is threading.main_thread())

for name in "worker_init", "worker_shutting_down", "worker_shutdown":
    getattr(signals, name).connect(lambda which=name, **_: record(which), weak=False)

@step("worker")
def Loading(self, worker):
    record("step")
    main = os.getpid()
    atexit.register(lambda: os.getpid() == main and record("atexit"))

@signals.worker_ready.connect
def ready(**_):
    note("waiting")
    gate()
    signal.signal(signal.SIGUSR2, lambda *_: None)
    record("worker_ready")

@app.task(name="job")
def job():
    note("life", "task", None, None)
"""
    )
    result = proj.send("job")
    worker = proj.start("-P", pool, "-c", "1", wait=False)
    proj.noted("waiting")
    assert (proj.bare.consumers("celery"), proj.bare.ready("celery")) == (0, 1) and " ready." not in worker.log()
    proj.open()
    result.get(timeout=WAIT)
    main = descendants(worker.pid)[0]
    worker.stop()
    life = proj.notes("life")
    order = ["worker_init", "step", "worker_ready", "task", "worker_shutting_down", "worker_shutdown", "atexit"]
    assert [name for name, _, _ in life] == order
    assert {pid for name, pid, _ in life if name != "task"} == {main}
    assert pool == "gevent" or all(is_main for name, _, is_main in life if name != "task")


@pytest.mark.parametrize(
    ("source", "status", "text"),
    [
        ("@step('worker')\ndef Check(*_): raise RuntimeError('not migrated')", 1, "not migrated"),
        ("@step('consumer')\ndef Check(*_): sys.exit(4)", 4, ""),
        ("@signals.worker_ready.connect\ndef check(**_): raise exceptions.WorkerShutdown(3)", 3, ""),
        ("@signals.worker_ready.connect\ndef check(**_): os._exit(5)", 5, "exitcode 5 during startup"),
        ("@signals.celeryd_after_setup.connect\ndef check(**_): sys.exit(3)", 3, "exitcode 3 during startup"),
        ("@signals.worker_init.connect\ndef check(**_): sys.exit('no licence')", 1, "no licence"),
        (
            "@step('consumer', 'celery.worker.consumer:Tasks')\ndef Eager(_, c): c.qos.increment_eventually()",
            1,
            "the bootstep proj.Eager cannot run: consumer.qos.increment_eventually is not available",
        ),
        (
            "@step('worker', 'celery.worker.components:Pool')\ndef Direct(_, w): w.pool.apply_async(print)",
            1,
            "the bootstep proj.Direct cannot run: worker.pool.apply_async is not available",
        ),
    ],
    ids=["step", "consumer step", "worker_ready", "crash", "after_setup", "worker_init", "qos", "pool"],
)
def test_a_failed_startup_ends_the_worker_and_runs_no_task(proj, source, status, text):
    proj.write(STEPS + source).send("add", 1, 2)
    worker = proj.start("-c", "1", wait=False)
    assert worker.wait() == status, worker.tail()
    assert text in worker.log() and "importing the Celery app" not in worker.log()
    assert proj.bare.ready("celery") == 1


@pytest.mark.on_rabbitmq
def test_the_worker_knows_its_neighbours_revoked_tasks_before_it_consumes(proj):
    first = proj.write(backend="rpc://").start("-c", "1", "-Q", "other")
    proj.client.control.revoke("unwanted", reply=True, limit=1, timeout=WAIT)
    proj.send("held", task_id="unwanted")
    command = [proj.chard, "-A", "proj", "worker", "-c", "1", "-l", "INFO", "-n", "second@python"]
    proj.workers.append(second := WorkerProcess(command, proj.folder / "second.log", proj.environment))
    second.wait_ready()
    assert proj.call("add", 1, 2) == 3 and proj.notes("held") == [] and first.running


@pytest.mark.on_rabbitmq
def test_consumer_steps_get_a_connection_and_start_again_after_a_reconnection(proj, proxy):
    broker = proxy(proj.broker)
    proj.write(
        STEPS
        + f"""
from kombu import Consumer, Queue
app.conf.broker_url = {broker.url!r}

class Inbox(bootsteps.ConsumerStep):
    def get_consumers(self, channel):
        note("steps", "start")
        return [Consumer(channel, [Queue("inbox")], callbacks=[lambda body, _: note("got", body)], no_ack=True)]
app.steps["consumer"].add(Inbox)

signals.worker_ready.connect(lambda **_: note("ready"), weak=False)
"""
    ).start("-c", "1")
    proj.bare.publish("inbox", b"first")
    assert proj.noted("got") == [["first"]]
    broker.cut()
    proj.noted("steps", 2)
    eventually(lambda: proj.bare.publish("inbox", b"second") or ["second"] in proj.notes("got"))
    assert proj.call("add", 1, 2) == 3 and proj.notes("ready") == [[]]
    proj.workers[0].stop()


def test_inspecting_the_app_never_stops_it(proj):
    proj.write("""
        import django.db

        class Odd:
            def __call__(self, x):
                return x
            def __getattr__(self, name):
                raise RuntimeError("needs a request context")

        class Wrapped(Task):
            name = "odd"
            __header__ = staticmethod(lambda *_: None)
        Wrapped.run = Odd()
        app.register_task(Wrapped())
    """).start("-c", "1", CHARD_PYTHON=str(ROOT / ".run/apps-venv/bin/python"))
    assert proj.call("odd", 7) == 7


def test_a_task_may_have_annotations_that_only_type_checkers_can_resolve(proj):
    """Python 3.14 evaluates them when they are read."""
    proj.write("""
        Name = "Missing" if sys.version_info < (3, 14) else None
        exec(f"def total(key, amounts: {Name!r} if Name else Missing = ()): return sum(amounts)")
        app.task(name="total", chard={"concurrency": {"limit": 1, "key": "key"}})(total)
    """).start("-c", "1")
    assert proj.call("total", "a", [1, 2]) == 3


CLEANUP = """
from concurrent.futures import ThreadPoolExecutor
uploads = ThreadPoolExecutor(1)

@signals.worker_shutdown.connect
def upload(**_):
    note("uploading")
    gate("receiver")
    uploads.submit(lambda: (gate("thread"), note("uploaded")))
"""


def test_a_warm_shutdown_waits_for_receivers_and_threads(proj):
    worker = proj.write(CLEANUP).start("-P", "threads", "-c", "1")
    worker.signal(signal.SIGTERM)
    worker.wait_for_log("still waiting for the app's bootsteps and shutdown receivers")
    proj.open("receiver"), proj.open("thread")
    assert worker.wait() == 0
    assert proj.notes("uploaded")


@pytest.mark.parametrize("pool", POOLS)
def test_the_apps_files_are_closed_at_exit(proj, pool):
    """Python closes them only if nothing, such as an idle thread, still refers to the app."""
    asynchronous = "async " * (pool != "gevent")
    worker = proj.write(f"""
        journal = open("journal", "a")
        signals.worker_shutdown.connect(lambda **_: journal.write("complete"), weak=False)

        @app.task(name="other")
        {asynchronous}def other():
            return 1
    """).start("-P", pool, "-c", "1")
    assert (proj.call("add", 1, 2), proj.call("other")) == (3, 1)
    worker.stop()
    assert (proj.folder / "journal").read_text() == "complete"


def test_cleanup_that_outlasts_the_grace_period_is_logged(proj):
    worker = proj.write(CLEANUP).configure(worker={"grace_period": "1s"}).start("-c", "1")
    proj.open("receiver")
    worker.stop()
    assert "cutting off the app's threads and exit handlers" in worker.log()


@pytest.mark.parametrize(("number", "how", "status"), [("SIGINT", "Warm", 1), ("SIGQUIT", "Cold", 1)])
def test_a_signal_to_both_processes_counts_once(proj, number, how, status):
    worker = proj.write("""
        @signals.worker_shutting_down.connect
        def stopping(sig, how, exitcode, **_):
            note("stopping", sig, how, exitcode)

        @signals.worker_shutdown.connect
        def stopped(**_):
            gate()
    """).start("-c", "1")
    main = descendants(worker.pid)[0]
    os.kill(main, getattr(signal, number))
    worker.signal(getattr(signal, number))
    proj.noted("stopping")
    proj.open()
    assert worker.wait() == status and "exiting immediately" not in worker.log()
    assert proj.notes("stopping") == [[number, how, status]]


def test_the_apps_own_term_handler_is_called(proj):
    proj.write("""
        @signals.worker_ready.connect
        def ready(**_):
            before = signal.signal(signal.SIGTERM, lambda *given: (note("term"), before(*given)))
    """).start("-c", "1").stop()
    assert proj.notes("term") == [[]]


@pytest.mark.parametrize(("pool", "target"), [("prefork", "getppid"), ("solo", "getpid")])
def test_a_task_stops_the_worker_with_term(proj, pool, target):
    worker = proj.write(f"""
        @app.task(name="retire")
        def retire():
            os.kill(os.{target}(), signal.SIGTERM)
            return "sent"
    """).start("-P", pool, "-c", "1")
    assert proj.call("retire") == "sent" and worker.wait() == 0


def test_usr1_to_a_child_is_a_soft_time_limit(proj):
    proj.write().start("-c", "1")
    result = proj.send("held")
    os.kill(proj.noted("held")[0][1], signal.SIGUSR1)
    assert type(ended(result).result).__name__ == "SoftTimeLimitExceeded"


@pytest.mark.parametrize("pool", ["prefork", "threads"])
def test_a_tasks_subprocess_dies_with_the_worker(proj, pool):
    worker = proj.write("""
        import subprocess

        @app.task(name="convert")
        def convert(waits):
            tool = subprocess.Popen(["sleep", "120"])
            note("tool", tool.pid)
            waits and tool.wait()
    """).start("-P", pool, "-c", "1", "--max-tasks-per-child", "1")
    proj.call("convert", False)
    proj.send("convert", True)
    tools = [pid for [pid] in proj.noted("tool", 2)]
    assert all(map(is_alive, tools))
    worker.kill()
    eventually(lambda: not any(map(is_alive, tools)))


def test_a_killed_task_takes_only_its_own_subprocesses_with_it(proj):
    proj.write("""
        import subprocess

        @app.task(name="convert")
        def convert(waits):
            tool = subprocess.Popen(["sleep", "120"])
            note("tool", tool.pid)
            tool.wait() if waits else time.sleep(0.2)
    """).start("-c", "1")
    proj.call("convert", False)
    killed = proj.send("convert", True)
    [earlier], [own] = proj.noted("tool", 2)
    killed.revoke(terminate=True, signal="SIGKILL")
    eventually(lambda: not is_alive(own))
    assert proj.call("add", 1, 2) == 3 and is_alive(earlier)
    os.kill(earlier, signal.SIGKILL)


BLOCKING = """
from celery.worker.control import control_command

@control_command()
def block(state):
    note("blocked")
    gate("unblock")
    note("unblocked")
"""


def test_a_child_is_killed_and_its_exit_noticed_while_the_main_process_is_blocked(proj):
    worker = proj.write(BLOCKING).start("-c", "2")
    stopped = proj.send("held", "never")
    proj.send("held", "never")
    children = [pid for _, pid in proj.noted("held", 2)]
    proj.client.control.broadcast("block")
    proj.noted("blocked")
    stopped.revoke(terminate=True, signal="SIGKILL")
    [left] = eventually(lambda: len(alive := list(filter(is_alive, children))) == 1 and alive)
    os.kill(left, signal.SIGUSR2)
    worker.wait_for_log(f"pid:{left} exited with 'signal 12 (SIGUSR2)'")
    proj.open("unblock")
    assert ended(stopped).state == "REVOKED" and proj.call("add", 1, 2) == 3


@pytest.mark.limit(240)
def test_code_that_blocks_the_main_process_is_reported_but_not_stopped(proj):
    worker = proj.write(BLOCKING).start("-c", "1")
    main = descendants(worker.pid)[0]
    proj.client.control.broadcast("block")
    worker.wait_for_log("has blocked its main process for 6", timeout=100)
    worker.wait_for_log(" in block\n")
    assert proj.call("add", 1, 2) == 3
    proj.open("unblock")
    proj.noted("unblocked")
    assert proj.client.control.inspect(limit=1, timeout=WAIT).conf() and is_alive(main)


@pytest.mark.on_rabbitmq
def test_hup_follows_celerys_order(proj):
    source = """
        note("life", "import", {0!r})
        for name in "worker_init", "worker_shutdown", "task_postrun":
            getattr(signals, name).connect(lambda name=name, **_: note("life", name, {0!r}), weak=False)
    """
    worker = proj.write(source.format("old")).start("-c", "2")
    old = descendants(worker.pid)
    running = proj.send("held")
    proj.noted("held")
    proj.write(source.format("new"))
    worker.signal(signal.SIGHUP)
    worker.wait_for_log("restarting when the running tasks have finished")
    worker.wait_for_log("waiting for 1 running tasks")
    assert proj.client.control.inspect(limit=1, timeout=WAIT).active() and not proj.client.control.ping(timeout=0.5)
    proj.open()
    assert running.get(timeout=WAIT) in old and proj.call("add", 1, 2) == 3
    before = [["import", "old"], ["worker_init", "old"], ["task_postrun", "old"], ["worker_shutdown", "old"]]
    assert proj.noted("life", 7) == [*before, ["import", "new"], ["worker_init", "new"], ["task_postrun", "new"]]
    assert not any(map(is_alive, old))


def test_hup_imports_an_app_without_startup_code_only_after_its_tasks(proj):
    worker = proj.write("note('import')").start("-c", "2")
    running = proj.send("held")
    proj.noted("held")
    worker.signal(signal.SIGHUP)
    worker.wait_for_log("waiting for 1 running tasks")
    assert len(proj.notes("import")) == 1
    proj.open()
    running.get(timeout=WAIT)
    worker.wait_for_log(" ready.", count=2)
    assert len(proj.notes("import")) == 2 and proj.call("add", 1, 2) == 3


def test_a_child_is_replaced_only_after_its_exit_and_knows_a_task_of_a_bootstep(proj):
    proj.write("""
        from celery import bootsteps
        from celery.worker.components import Pool

        class Plugin(bootsteps.StartStopStep):
            def start(self, worker):
                @app.task(name="plugged")
                def ends_its_child():
                    os.kill(os.getpid(), signal.SIGTERM)
                    gate("never")

        Pool.requires = (*Pool.requires, Plugin)
        signals.worker_process_init.connect(lambda **_: note("life", "init"), weak=False)

        @signals.worker_process_shutdown.connect
        def release(**_):
            time.sleep(0.3)
            note("life", "shutdown")
    """).start("-c", "1")
    assert type(ended(proj.send("plugged")).result).__name__ == "WorkerLostError"
    assert proj.call("add", 1, 2) == 3 and proj.notes("life") == [["init"], ["shutdown"], ["init"]]


def test_a_task_that_handles_its_signal_decides_when_it_ends(proj):
    worker = proj.write("""
        @app.task(name="saves")
        def saves(name):
            signal.signal(signal.SIGTERM, lambda *_: note("handled", name))
            note("began", name)
            gate(name)
            return "saved"
    """).start("-c", "4")
    slow = proj.send("saves", "slow")
    limited = proj.send("saves", "a", time_limit=8)
    killed = proj.send("saves", "b")
    proj.noted("began", 3)
    proj.client.control.revoke([slow.id, limited.id, killed.id], terminate=True)
    proj.noted("handled", 3)
    killed.revoke(terminate=True, signal="SIGKILL")
    worker.wait_for_log(f"{slow.id}] is still running 10 s after it was stopped")
    eventually(lambda: active_ids(proj) == [slow.id])
    cancelled = proj.send("saves", "cold")
    proj.noted("began", 4)
    worker.signal(signal.SIGQUIT)
    worker.wait_for_log("waiting for 2 tasks to handle the signal")
    proj.open("slow"), proj.open("cold")
    worker.wait()
    stored = [proj.client.backend.get_task_meta(one.id, cache=False) for one in (slow, limited, killed, cancelled)]
    assert [one["status"] for one in stored] == ["SUCCESS", "REVOKED", "REVOKED", "SUCCESS"]


def active_ids(proj):
    [tasks] = proj.client.control.inspect(limit=1, timeout=WAIT).active().values()
    return [task["id"] for task in tasks]


def test_a_new_child_does_not_use_the_main_processs_backend_client(proj):
    proj.write("""
        @signals.worker_ready.connect
        def ready(**_):
            app.backend.client.of_main = True

        @app.task(name="shares")
        def shares():
            return hasattr(app.backend.client, "of_main")
    """).start("-c", "1", "--max-tasks-per-child", "1")
    assert [proj.call("shares") for _ in range(2)] == [False, False]


@pytest.mark.on_rabbitmq
def test_a_datetime_in_a_header_is_naive(proj):
    proj.write("""
        @app.task(name="look", bind=True)
        def look(self):
            return self.request.headers["at"].isoformat(), self.request.headers["all"][0].isoformat()
    """).start("-c", "1")
    moment = datetime(2030, 1, 2, 3, 4, 5)
    assert proj.call("look", headers={"at": moment, "all": [moment]}) == [moment.isoformat()] * 2
