"""The main process obeys the Swift process: it starts a pool, reports its children, and runs Celery's shutdown."""

import json
import os
import signal

import pytest
from chard_worker._protocol import channel, loader
from chard_worker._protocol.channel import Role
from support.frames import READY, Peer
from support.loading import Loaded
from support.tasks import deliver

FORKED = 0xF1
EXITED = 0xF2
PEAK = 0xF3
RECORDING = """
    def note(text):
        with open("notes", "a") as file:
            print(text, file=file)

    for name in "worker_ready", "worker_shutdown", "worker_process_init", "worker_process_shutdown":
        getattr(signals, name).connect(lambda name=name, **_: note(name), weak=False)

    class Step(bootsteps.StartStopStep):
        def start(self, consumer):
            note("start")

        def stop(self, consumer):
            note("stop")

    app.steps["consumer"].add(Step)
"""


def start_role(main, number, role):
    """Returns the role's socket, and its process ID."""
    peer = Peer()
    main.order(loader.FORK, number, role, [peer.descriptor])
    os.close(peer.descriptor)
    kind, reported, pid = main.notice()
    assert (kind, reported) == (FORKED, number)
    if role is not Role.CALLS:
        assert peer.report().kind == READY
    return peer, pid


def answer_until(calls, name):
    while True:
        call = calls.report()
        calls.send(channel.REPLY, call.job, value=[])
        if call.value["name"] == name:
            return


def start_pool(main):
    """With a closed socket for calls, which then get no reply."""
    start_role(main, 0, Role.CALLS)[0].socket.close()
    main.order(loader.START)


@pytest.mark.parametrize("pool", ["prefork", "solo", "threads"])
def test_a_pool_runs_a_task_and_the_process_ends_with_the_socket(app, tmp_path, pool):
    main = Loaded(tmp_path, f"worker -P {pool}", mode="run")
    delivery = deliver(app.signature("add", [1]))
    start_pool(main)
    child, pid = start_role(main, 1, Role.TASKS)
    assert (pid == main.pid) is (pool != "prefork")
    child.send(channel.RUN, 5, channel.EVENTS, delivery.fields, delivery.body)
    assert child.report()[1:] == (5, channel.End(channel.SUCCEEDED, text="3"))
    child.socket.close()
    if pool == "prefork":
        assert main.notice() == (EXITED, 1, 0)
    assert main.finish() == 0


def test_threads_run_tasks_when_gevent_has_patched_only_sockets(app, tmp_path):
    source = "from gevent import monkey; monkey.patch_all(thread=False, select=False)"
    main = Loaded(tmp_path, "worker -P threads", source, mode="run")
    delivery = deliver(app.signature("add", [1]))
    start_pool(main)
    child, _ = start_role(main, 1, Role.TASKS)
    for job in range(3):
        child.send(channel.RUN, job, channel.EVENTS, delivery.fields, delivery.body)
        assert child.report()[1:] == (job, channel.End(channel.SUCCEEDED, text="3"))
    child.socket.close()
    assert main.finish() == 0


def test_a_task_can_start_a_session_and_its_app_can_reap_children(app, tmp_path):
    source = """
        from os import getpid, getsid, setsid

        @app.task(name="detach")
        def detach():
            setsid()
            return getsid(0) == getpid()

        @signals.worker_before_create_process.connect
        def reap(**_):
            import signal
            signal.signal(signal.SIGCHLD, signal.SIG_IGN)
    """
    main = Loaded(tmp_path, "worker", source, mode="run")
    delivery = deliver(app.signature("detach"))
    start_pool(main)
    child, _ = start_role(main, 1, Role.TASKS)
    child.send(channel.RUN, 5, channel.EVENTS, delivery.fields, delivery.body)
    assert child.report().value.text == "True"
    child.socket.close()
    assert main.notice()[:2] == (EXITED, 1) and main.finish() == 0


def test_a_killed_child_is_reported_and_the_main_process_still_serves(tmp_path):
    main = Loaded(tmp_path, "worker", mode="run")
    start_pool(main)
    helper, _ = start_role(main, 1, Role.HELPER)
    _child, pid = start_role(main, 2, Role.TASKS)
    os.kill(pid, signal.SIGKILL)
    kind, number, kibibytes = main.notice()
    assert (kind, number) == (PEAK, 2) and 5_000 < kibibytes < 500_000
    assert main.notice() == (EXITED, 2, -signal.SIGKILL)
    helper.send(channel.REQUEST, value=["final_state", {"task": "add", "task_id": "a"}, None])
    assert json.loads(helper.report().value.result) is None
    assert main.finish() == 0


def test_consumer_steps_restart_after_a_reconnection_but_worker_ready_is_sent_once(tmp_path):
    main = Loaded(tmp_path, "worker -P solo", RECORDING, mode="run")
    calls, _ = start_role(main, 1, Role.CALLS)
    for kind in loader.START, loader.POOL_STARTED, loader.CONNECTED:
        main.order(kind)
    answer_until(calls, "ready")
    for kind in loader.DISCONNECTED, loader.CONNECTED:
        main.order(kind)
    answer_until(calls, "ready")
    calls.socket.close()
    assert main.finish() == 0
    notes = [one for one in (tmp_path / "notes").read_text().split() if "process" not in one]
    assert notes[:4] == ["start", "worker_ready", "stop", "start"] and notes[-2:] == ["stop", "worker_shutdown"]


@pytest.mark.parametrize(
    ("statement", "status", "text"),
    [("raise SystemExit(9)", 9, ""), ("1 / 0", 1, "ZeroDivisionError"), ("worker.pool.apply_async()", 1, "proj.Step")],
)
def test_a_failed_bootstep_ends_the_worker_with_the_documented_status(tmp_path, statement, status, text):
    source = f"""
        class Step(bootsteps.StartStopStep):
            def start(self, worker):
                {statement}

        app.steps["worker"].add(Step)
    """
    main = Loaded(tmp_path, "worker -P solo --logfile log", source, mode="run")
    calls, _ = start_role(main, 1, Role.CALLS)
    for kind in loader.START, loader.POOL_STARTED, loader.POOL_STOPPED, loader.CONNECTED:
        main.order(kind)
    answer_until(calls, "stopped")
    assert main.finish() == status and text in (tmp_path / "log").read_text()
