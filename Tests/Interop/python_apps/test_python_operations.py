"""Starting, reloading and stopping `chard -A`, and the other commands with `-A`."""

import json
import os
import signal
import urllib.request

import pytest
from support.ports import own_port
from support.probes import fetch
from support.proc import descendants, is_alive
from support.process import WorkerProcess
from support.python_apps import WAIT, ended
from support.waiting import eventually

pytestmark = pytest.mark.chard

VERSIONED = """
@app.task(name="version")
def version(wait=False):
    if wait:
        note("waits")
        gate()
    return {!r}
"""


def status(port, path):
    try:
        return fetch(f"http://127.0.0.1:{port}{path}", WAIT)[0]
    except OSError:
        return None


def test_hup_reloads_the_code_without_losing_a_task(proj):
    worker = proj.write(VERSIONED.format("old")).configure(worker={"overlap_reloads": True}).start("-c", "2")
    before = descendants(worker.pid)
    running = proj.send("version", True)
    proj.noted("waits")
    proj.write("this is not Python")
    worker.signal(signal.SIGHUP)
    worker.wait_for_log("keeps running the old code")
    assert "NameError" in worker.log() and proj.call("version") == "old"
    proj.write(VERSIONED.format("new"))
    worker.signal(signal.SIGHUP)
    during = [proj.send("version") for _ in range(50)]
    worker.wait_for_log("reloaded the app")
    assert proj.call("version") == "new"
    proj.open()
    assert running.get(timeout=WAIT) == "old"
    assert {result.get(timeout=WAIT) for result in during} <= {"old", "new"}
    eventually(lambda: not any(map(is_alive, before)), what="the old processes to exit")


def test_hup_restarts_the_worker_for_a_new_task_but_not_for_a_wrong_option(proj):
    worker = proj.write().start("-c", "1", CHARD_WORKER_OVERLAP_RELOADS="true")
    proj.write("@app.task(name='new', chard={'uniqe': True})\ndef new(): return 1")
    worker.signal(signal.SIGHUP)
    worker.wait_for_log("keeps running the old code")
    assert 'did you mean "unique"' in worker.log()
    proj.write("@app.task(name='new')\ndef new(): return 1")
    worker.signal(signal.SIGHUP)
    worker.wait_for_log("restarting when the running tasks have finished")
    worker.wait_for_log(" ready.", count=2)
    assert proj.call("new") == 1


@pytest.mark.parametrize(
    "source, options, expected",
    [
        ("import not_installed", [], ["Traceback", "proj.py", "No module named 'not_installed'"]),
        ("app.conf.broker_url = 'memory://key:secret@localhost'", [], ["error: ", "RabbitMQ"]),
        ("@app.task(name='b', Strategy='os:getcwd')\ndef b(): pass", [], ["error: the task b has a custom Strategy"]),
        ("", ["--python", "/no/such/python"], ["error: starting /no/such/python", "--python"]),
        (
            "app.conf.result_backend = None\n@app.task(chard={'unique': True})\ndef u(): pass",
            [],
            ["proj.u", "need Redis"],
        ),
    ],
)
def test_what_cannot_run_is_named_at_startup(proj, source, options, expected):
    done = proj.write(source).run("worker", *options)
    assert done.returncode == 1
    assert [text for text in expected if text not in done.stderr] == [], done.stderr
    assert "secret" not in done.stderr


@pytest.mark.parametrize(
    ("options", "expected"),
    [
        (["-P", "eventlet"], "error: the eventlet pool is not supported"),
        (["--detach", "--umask", "rw"], "error: --umask must be a number"),
        (["--concurency", "2"], "error: No such option"),
        (["-l", "LOUD"], "error: Invalid value"),
    ],
)
def test_a_wrong_option_is_a_usage_error(proj, options, expected):
    done = proj.write().run("worker", *options)
    assert done.returncode == 64 and expected in done.stderr and "import" not in done.stderr, done.stderr


def test_queues_yaml_may_not_name_another_broker(proj):
    done = proj.write().configure(broker={"url": proj.broker + "-other"}).run("worker")
    assert done.returncode == 1 and "points to a different broker" in done.stderr


def test_a_url_from_a_secret_file_outranks_the_app_and_queues_yaml(proj):
    (proj.folder / "secret").write_text(proj.broker + "\n")
    proj.write("app.conf.broker_url += '-app'").configure(broker={"url": proj.broker + "-file"})
    proj.start("-c", "1", CELERY_BROKER_URL_FILE="secret")
    assert (proj.s("add", 1, 2) | proj.s("add", 3)).delay().get(timeout=WAIT) == 6


def test_chards_built_in_tasks_need_a_queues_yaml(proj):
    worker = proj.write().start("-c", "1")
    assert proj.client.control.inspect(limit=1, timeout=WAIT).registered() == {worker.name: ["add", "held", "pid"]}


def test_celerys_options_are_honoured_or_named(proj):
    proj.write("""
        from click import Option
        app.user_options["worker"].add(Option(["--flavour"]))
        app.conf.task_routes = {"routed": {"queue": "elsewhere"}}

        @signals.celeryd_init.connect
        def started(options, **_):
            note("flavour", options["flavour"])
    """)
    (proj.folder / "extra.py").write_text("from proj import app\n@app.task(name='extra')\ndef extra(): return 1")
    options = "-c1 -Q a,b,c -X c -I extra --flavour mint --umask 7 -O fair --pidfile %n.pid --logfile w.log".split()
    worker = proj.start(*options, wait=False)
    log = proj.folder / "w.log"
    eventually(lambda: log.exists() and " ready." in log.read_text())
    assert proj.call("extra", queue="b") == 1
    assert proj.notes("flavour") == [["mint"]]
    assert [proj.bare.consumers(queue) for queue in ("a", "c", "celery", "elsewhere")] == [1, None, None, None]
    assert "--umask has no effect" in log.read_text() and "Task extra[" in log.read_text()
    [pidfile] = proj.folder.glob("w1-*.pid")
    assert int(pidfile.read_text()) == worker.pid
    worker.stop()
    assert not pidfile.exists()


def test_ready_depends_on_live_children_and_a_dead_main_process_is_replaced(proj):
    port = own_port()
    proj.configure(health={"port": port}).write("""
        @signals.worker_process_init.connect
        def slow(**_):
            gate("init")
    """)
    worker = proj.start("-c", "1", wait=False)
    eventually(lambda: status(port, "/ready") == 503)
    proj.open("init")
    eventually(lambda: status(port, "/ready") == 200)
    (proj.folder / "init.open").unlink()
    running = proj.send("held")
    proj.noted("held")
    os.kill(descendants(worker.pid)[0], signal.SIGKILL)
    eventually(lambda: status(port, "/ready") == 503)
    waiting = proj.send("add", 1, 2)
    assert type(ended(running).result).__name__ == "WorkerLostError"
    proj.open("init")
    assert waiting.get(timeout=WAIT) == 3 and status(port, "/ready") == 200
    metrics = urllib.request.urlopen(f"http://127.0.0.1:{port}/metrics").read().decode()
    assert 'chard_worker_python_children_ended_total{reason="lost"} 1\n' in metrics


def test_every_process_dies_with_the_worker(proj):
    worker = proj.write().start("-c", "2")
    proj.send("held")
    proj.noted("held")
    processes = descendants(worker.pid)
    assert len(processes) == 3, "the main process and two children"
    worker.kill()
    eventually(lambda: not any(map(is_alive, processes)))


def test_term_to_every_process_is_a_warm_shutdown(proj):
    """As systemd and `pkill` send it."""
    worker = proj.write().start("-c", "1")
    running = proj.send("held")
    waiting = proj.send("add", 1, 2)
    proj.noted("held")
    for pid in worker.pid, *descendants(worker.pid):
        os.kill(pid, signal.SIGTERM)
    worker.wait_for_log("waiting for 1 running tasks")
    proj.open()
    assert worker.wait() == 0
    assert (running.state, waiting.state, proj.bare.ready("celery")) == ("SUCCESS", "PENDING", 1)


@pytest.mark.parametrize("late", [False, True])
def test_a_cold_shutdown_requeues_or_fails_even_a_task_that_ignores_it(proj, late):
    worker = proj.write(
        """
        @app.task(name="deaf")
        def deaf():
            signal.pthread_sigmask(signal.SIG_BLOCK, signal.valid_signals())
            note("deaf")
            gate("never")
        """,
        task_acks_late=late,
    ).start("-c", "2")
    results = proj.send("held", "never"), proj.send("deaf")
    proj.noted("held"), proj.noted("deaf")
    worker.signal(signal.SIGQUIT)
    worker.wait()
    assert [result.state for result in results] == ["PENDING" if late else "FAILURE"] * 2
    eventually(lambda: proj.bare.ready("celery") == 2 * late)


def test_other_commands_take_the_apps_settings(proj):
    worker = proj.write("print('noise')", task_routes={"add": {"queue": "sums"}}).start("-c", "1", "-Q", "sums")
    assert proj.run("call", "add", "--args", "[1, 2]", "--wait").stdout == "3\n"
    registered = proj.run("inspect", "registered", "--json", "-d", worker.name, "-t", "30")
    assert "add" in json.loads(registered.stdout)[worker.name]
    check = proj.run("check")
    assert check.returncode == 0 and "sums" in check.stdout, check.stdout + check.stderr
    port = own_port()
    command = [proj.chard, "-A", "proj", "monitor", "--port", str(port)]
    environment = {**proj.environment, "FLOWER_UNAUTHENTICATED_API": "true"}
    proj.workers.append(WorkerProcess(command, proj.folder / "monitor.log", environment))
    url = f"http://127.0.0.1:{port}/api/workers?refresh=1"
    eventually(lambda: status(port, "/api/workers") == 200 and worker.name in json.load(urllib.request.urlopen(url)))


@pytest.mark.parametrize("embedded", [False, True])
@pytest.mark.parametrize("scheduler", [None, "celery.beat:Scheduler"])
def test_beat_sends_the_apps_schedule(proj, embedded, scheduler):
    proj.write("""
        @app.task(name="tick")
        def tick(word):
            note("tick", word)
        app.conf.beat_schedule = {"often": {"task": "tick", "schedule": 1.0, "args": ["x"]}}
    """)
    options = ["--scheduler", scheduler] if scheduler else []
    beat = proj.start("-c", "1", *(["-B", *options] if embedded else []))
    if not embedded:
        beat = WorkerProcess([proj.chard, "-A", "proj", "beat", *options], proj.folder / "beat.log", proj.environment)
        proj.workers.append(beat)
    assert proj.noted("tick")[0] == ["x"]
    assert ("Celery's own beat" in beat.log()) == bool(scheduler)
