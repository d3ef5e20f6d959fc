"""When `chard` runs Celery's beat, only one sends, the next continues from its last runs, and its end is noticed."""

import json
import os
import signal
from itertools import pairwise

import pytest
from support.ports import own_port
from support.private_redis import PrivateRedis
from support.probes import fetch
from support.proc import descendants, has_ended
from support.process import WorkerProcess
from support.python_apps import PythonApp
from support.waiting import eventually

pytestmark = pytest.mark.chard

#: The receiver makes Chard run Celery's beat.
SOURCE = """
app.conf.beat_schedule = {"bill": {"task": "add", "schedule": 1, "args": [1, 2]}}
app.conf.beat_schedule_filename = os.environ.get("REPLICA", "runs")

@signals.before_task_publish.connect
def record(**_):
    note("sent", os.environ.get("REPLICA"), time.time(), os.getpid())
"""
CRASH = """
from celery.beat import PersistentScheduler

class Broken(PersistentScheduler):
    def tick(self):
        raise RuntimeError("no application context")

app.conf.beat_scheduler = Broken
"""
WAITING = "waiting for its lock"


def start_beat(proj: PythonApp, name: str, *options: str, **variables: str) -> WorkerProcess:
    environment = {**proj.environment, "REPLICA": name, "CHARD_BEAT_LOCK_TTL": "3s", **variables}
    command = [proj.chard, "-A", "proj", "beat", "-l", "INFO", *options]
    proj.workers.append(WorkerProcess(command, proj.folder / f"beat-{len(proj.workers)}.log", environment))
    return proj.workers[-1]


def senders(proj: PythonApp) -> list[str]:
    return [name for name, _, _ in proj.notes("sent")]


def wait_for_runs(proj: PythonApp, name: str, count: int = 2) -> None:
    goal = senders(proj).count(name) + count
    eventually(lambda: senders(proj).count(name) >= goal, 60, what=f"{count} runs of {name}")


def test_the_lock_and_the_last_runs_pass_on(redis_proj: PythonApp) -> None:
    """The app has no result backend, so its broker holds the lock."""
    source = (
        SOURCE
        + """
from datetime import timedelta

yesterday = {"last_run_at": app.now() - timedelta(days=1), "total_run_count": 1}
app.conf.beat_schedule["daily"] = {"task": "pid", "schedule": timedelta(days=1), **yesterday}
"""
    )
    proj = redis_proj.write(source, backend=None)
    first = start_beat(proj, "first")
    wait_for_runs(proj, "first", 3)
    port = own_port()
    second = start_beat(proj, "second", "--pidfile", "beat.pid", CHARD_HEALTH_PORT=str(port))
    second.wait_for_log(WAITING, 60)
    wait_for_runs(proj, "first")
    assert "second" not in senders(proj) and fetch(f"http://127.0.0.1:{port}/ready")[0] == 200
    assert int((proj.folder / "beat.pid").read_text()) == second.pid

    children = descendants(first.pid)
    first.signal(signal.SIGKILL)
    eventually(lambda: children and all(map(has_ended, children)), what="the end of the killed parent's beat")
    wait_for_runs(proj, "second")
    assert "chard_beat_leading 1" in fetch(f"http://127.0.0.1:{port}/metrics")[1].replace("{}", "")
    second.stop()
    assert [beat.log().count("Sending due task daily") for beat in (first, second)] == [1, 0]
    assert all(row["last_run"] for row in json.loads(proj.run("beat", "list", "--json").stdout))


def test_a_frozen_leader_sends_nothing_more_and_can_lead_again(redis_proj: PythonApp) -> None:
    proj = redis_proj.write(SOURCE)
    worker = proj.start("-c", "1", "-B", REPLICA="worker", CHARD_BEAT_LOCK_TTL="3s")
    wait_for_runs(proj, "worker")
    other = start_beat(proj, "other")
    other.wait_for_log(WAITING, 60)

    worker.signal(signal.SIGSTOP)
    try:
        wait_for_runs(proj, "other")
    finally:
        worker.signal(signal.SIGCONT)
    worker.wait_for_log("Lost the leader lock")
    other.stop()
    wait_for_runs(proj, "worker")
    changes = [later for earlier, later in pairwise(senders(proj)) if earlier != later]
    assert changes == ["other", "worker"]

    beat = proj.notes("sent")[-1][2]
    worker.stop()
    assert has_ended(beat) and "has exited" not in worker.log()


def test_the_leader_sends_through_an_outage_of_its_lock(proj: PythonApp, redis_broker: PrivateRedis) -> None:
    proj.write(SOURCE, backend=redis_broker.url, task_ignore_result=True)
    leader = start_beat(proj, "leader")
    wait_for_runs(proj, "leader")
    standby = start_beat(proj, "standby")
    standby.wait_for_log(WAITING, 60)

    redis_broker.kill()
    wait_for_runs(proj, "leader", 5)
    redis_broker.start()
    wait_for_runs(proj, "leader", 6)
    assert set(senders(proj)) == {"leader"} and leader.log().count("beat: Starting") == 1


def test_without_redis_it_runs_and_gets_its_signals(proj: PythonApp) -> None:
    proj.write(SOURCE + "signal.signal(signal.SIGUSR1, lambda *_: os._exit(7))", backend=None)
    beat = start_beat(proj, "alone")
    wait_for_runs(proj, "alone", 1)
    beat.signal(signal.SIGUSR1)
    assert beat.wait() == 7


def test_only_a_redis_in_the_settings_chooses_chards_beat(redis_proj: PythonApp) -> None:
    """The Helm chart and the systemd unit always pass a settings file."""
    proj = redis_proj.write('app.conf.beat_schedule = {"bill": {"task": "pid", "schedule": 1}}', backend=None)
    for settings in {"tasks": {"pid": {"concurrency": 1}}}, {"result_backend": {"url": proj.broker}}:
        beat = start_beat(proj.configure(**settings), "alone")
        beat.wait_for_log("Sending due task", 60)
        beat.stop()
        assert ("Celery's own beat" in beat.log()) == ("tasks" in settings)


def test_it_runs_without_a_lock_that_redis_denies(redis_proj: PythonApp, redis_broker: PrivateRedis) -> None:
    redis_broker.client.execute_command("ACL", "SETUSER", "default", "resetkeys", "~celery*", "~_kombu*", "~unacked*")
    beat = start_beat(redis_proj.write(SOURCE), "alone")
    wait_for_runs(redis_proj, "alone", 1)
    assert "runs without a lock" in beat.log()


def test_a_crash_ends_beat_and_fails_a_workers_probes(redis_proj: PythonApp) -> None:
    proj = redis_proj.write(SOURCE + CRASH)
    beat = start_beat(proj, "crashing")
    assert beat.wait() == 1 and "no application context" in beat.log()

    port = own_port()
    worker = proj.start("-c", "1", "-B", CHARD_HEALTH_PORT=str(port))
    worker.wait_for_log("Celery's beat has exited with exitcode 1")
    status, text = fetch(f"http://127.0.0.1:{port}/live")
    assert status == 503 and "sends no periodic tasks" in text
    assert proj.call("add", 1, 2) == 3


def test_a_new_main_process_brings_a_new_beat(redis_proj: PythonApp) -> None:
    proj = redis_proj.write(SOURCE + 'note("main", os.getpid())')
    port = own_port()
    proj.start("-c", "1", "-B", REPLICA="worker", CHARD_HEALTH_PORT=str(port))
    first = proj.noted("sent")[0][2]
    os.kill(proj.notes("main")[0][0], signal.SIGKILL)
    eventually(lambda: proj.notes("sent")[-1][2] != first, 60, what="a run of the new beat")
    assert has_ended(first) and fetch(f"http://127.0.0.1:{port}/live")[0] == 200


@pytest.mark.parametrize("pool", ["prefork", "solo"])
def test_a_reload_replaces_a_workers_beat(redis_proj: PythonApp, pool: str) -> None:
    proj = redis_proj.write(SOURCE)
    worker = proj.start("-c", "1", "-P", pool, "-B", REPLICA="worker")
    first = proj.noted("sent")[0][2]
    worker.signal(signal.SIGHUP)
    eventually(lambda: proj.notes("sent")[-1][2] != first, 60, what="a run of the new beat")
    assert has_ended(first) and "has exited" not in worker.log()
