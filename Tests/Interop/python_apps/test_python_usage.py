"""What a worker reports about its Python app: each run's usage, killed children, its memory and its version."""

import contextlib
import os
import re
import signal
import time
from pathlib import Path

import pytest
from billiard.exceptions import WorkerLostError
from support.event_monitor import EventMonitor
from support.memory_cgroup import memory_cgroup
from support.proc import descendants
from support.python_apps import WAIT, ended
from support.waiting import eventually

pytestmark = [pytest.mark.chard, pytest.mark.any_broker]

MIB = 1 << 20
APP = """
ballast, kept = b"x" * (40 << 20), []

@app.task(name="use")
def use(seconds=0, peak=0, leak=0, fails=False):
    end = time.thread_time() + seconds
    while time.thread_time() < end:
        pass
    len(b"x" * (peak << 20))
    kept.append(b"x" * (leak << 20))
    if fails:
        raise KeyError("k")

@app.task(name="hang", time_limit=0.2)
def hang():
    gate()

@app.task(name="suicide")
def suicide():
    os.kill(os.getpid(), signal.SIGKILL)

@app.task(name="devour")
def devour():
    while len(kept) < 100:
        kept.append(b"x" * (10 << 20))

@app.task(name="devour_once", acks_late=True, reject_on_worker_lost=True)
def devour_once():
    if not is_open("devoured"):
        open(FOLDER + "/devoured.open", "w").close()
        devour()
"""


@pytest.fixture
def events(proj):
    proj.write(APP)
    with contextlib.closing(EventMonitor(proj.client)) as monitor:
        yield monitor


@pytest.fixture
def memory_group():
    with memory_cgroup(200 * MIB) as group:
        yield group


def last(events, result, kind="task-succeeded"):
    return next(event for event in events.wait(result.id, kind) if event["type"] == kind)


def stats(proj, worker):
    return proj.client.control.inspect([worker.name], timeout=WAIT).stats()[worker.name]["chard"]


def test_runs_and_the_worker_are_measured(proj, events):
    worker = proj.start("-c", "3", "-E")
    leak = last(events, proj.send("use", 0.05, 0, 5))
    assert 0.05 <= leak["cpu_time"] < 1 and 4 * MIB < leak["memory_growth"] < 8 * MIB
    assert leak["child"] in descendants(worker.pid) and leak["memory"] > 45 * MIB
    spike = last(events, proj.send("use", 0, 60, 0, True), "task-failed")
    assert spike["memory_peak"] - spike["memory"] > 50 * MIB and spike["memory_growth"] < 3 * MIB
    calm = last(events, proj.send("use"))
    assert calm["memory_peak"] - calm["memory"] < 3 * MIB

    pages = sum(int(Path(f"/proc/{pid}/statm").read_text().split()[1]) for pid in descendants(worker.pid))
    # The children share the ballast with the main process.
    assert 60 * MIB < stats(proj, worker)["memory"] < pages * os.sysconf("SC_PAGESIZE") - 40 * MIB

    stamped = {"sentry-task-enqueued-time": time.time() - 100}
    assert 100 <= last(events, proj.send("add", 1, 2, headers=stamped), "task-started")["queue_time"] < 100 + WAIT
    assert last(events, proj.send("add", 1, 2, headers=stamped, countdown=0.1), "task-started")["queue_time"] < WAIT
    assert "queue_time" not in last(events, proj.send("add", 1, 2), "task-started")

    assert last(events, proj.send("hang"), "task-failed")["memory"] > 40 * MIB
    # Celery's own model of the fleet, which Flower uses too.
    assert events.state.tasks[leak["uuid"]].state == "SUCCESS" and events.state.workers[worker.name].app == "proj"


def test_the_version_follows_a_reload(proj, events):
    worker = proj.start("-c", "1", CHARD_WORKER_OVERLAP_RELOADS="true")
    first = stats(proj, worker)["app_version"]
    assert re.fullmatch("[0-9a-f]{8}", first) and f"app version {first}" in worker.log()
    proj.write(APP + "app.conf.chard_app_version = 'second'")
    os.kill(worker.pid, signal.SIGHUP)
    worker.wait_for_log("running tasks finish with the old code; app version second")

    def reported():
        return [(event["app"], event["app_version"]) for event in events.workers(worker)]

    eventually(lambda: reported()[-1:] == [("proj", "second")], what="a heartbeat with the new version")
    assert reported()[0] == ("proj", first)


def test_only_the_kernels_kill_is_blamed_on_memory(memory_group, proj, events):
    worker = proj.start("-E", command=[*memory_group.enter, proj.chard, "-A", "proj", "worker"])
    assert "concurrency 1 (prefork)" in worker.log()
    assert os.cpu_count() == 1 or "because the container's memory limit is 200 MiB" in worker.log()
    worker.wait_for_log("the memory guard is off for the limit of 200 MiB, because the kernel kills only the largest")
    devour = ended(proj.send("devour"))
    assert type(devour.result) is WorkerLostError
    assert re.fullmatch(
        r"Worker exited prematurely: signal 9 \(SIGKILL\) Job: \d+\. "
        r"The kernel killed the process because memory ran out; it had used \d{3} MiB\.",
        str(devour.result),
    )
    failed = last(events, devour, "task-failed")
    assert failed["out_of_memory"] is True and failed["memory"] > 100 * MIB
    worker.wait_for_log(f"pid:{failed['child']} exited with 'signal 9 (SIGKILL)'. The kernel killed the process")

    suicide = ended(proj.send("suicide"))
    assert re.search(r"Job: \d+\. The process had used up to \d+ MiB of memory\.$", str(suicide.result))
    assert "out_of_memory" not in last(events, suicide, "task-failed")

    again = proj.send("devour_once")
    rejected = last(events, again, "task-rejected")
    assert rejected["requeue"] and rejected["out_of_memory"] and rejected["memory"] > 100 * MIB
    assert "out_of_memory" not in last(events, again)


def test_a_pool_that_was_sized_to_its_container_grows(memory_group, proj):
    proj.write("""
        import celery.worker.worker
        os.cpu_count = celery.worker.worker.cpu_count = lambda: 2
    """)
    worker = proj.start(command=[*memory_group.enter, proj.chard, "-A", "proj", "worker"])
    assert "concurrency is 1 instead of 2" in worker.log()
    proj.send("held")
    assert proj.call("add", 1, 2) == 3
    worker.wait_for_log("raising the concurrency to 2")
