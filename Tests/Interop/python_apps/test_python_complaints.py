"""Long-standing complaints about Celery's worker, each tried under `chard -A`. The numbers are celery/celery issues."""

import contextlib
import os
import signal
from pathlib import Path

import pytest
from support import proc
from support.proc import descendants
from support.python_apps import WAIT, ended
from support.waiting import eventually, stays

pytestmark = pytest.mark.chard


def test_4185_a_frozen_child_does_not_hang_the_worker(proj):
    proj.write().start("-c", "1")
    os.kill(proj.call("pid"), signal.SIGSTOP)
    limited = proj.send("add", 1, 1, time_limit=0.5)
    following = proj.send("add", 2, 2)
    assert type(ended(limited).result).__name__ == "TimeLimitExceeded"
    assert following.get(timeout=WAIT) == 4


def test_4323_a_child_may_take_long_to_start(proj):
    """Celery kills it after four seconds. Time limits count only from when it has the task."""
    proj.write("""
        @signals.worker_process_init.connect
        def slow(**_):
            note("init")
            if is_open("slow"):
                time.sleep(4.5)
    """).start("-c", "1", "--max-tasks-per-child", "1")
    proj.open("slow")
    assert proj.call("add", 1, 1) == 2
    proj.noted("init", 2)
    (proj.folder / "slow.open").unlink()
    assert proj.call("add", 1, 2, time_limit=2) == 3


def test_9082_a_task_that_kills_its_child_is_not_redelivered_for_ever(proj):
    proj.write("""
        @app.task(name="poison", acks_late=True, reject_on_worker_lost=True)
        def poison():
            note("poison")
            os.kill(os.getpid(), signal.SIGKILL)
    """).start("-c", "2")
    neighbour = proj.send("held")
    assert type(ended(proj.send("poison")).result).__name__ == "WorkerLostError"
    assert len(proj.notes("poison")) == 5
    assert proj.bare.take("celery.dead")[0].headers["x-chard-reason"] == "max-deliveries"
    proj.open()
    assert ended(neighbour).state == "SUCCESS" and len(proj.notes("held")) == 1


def test_8119_a_rate_limit_does_not_block_other_tasks(proj):
    source = "@app.task(name='slow', rate_limit='1/m', chard={'rate_limit_scope': 'worker'})\ndef slow(): note('slow')"
    proj.write(source).start("-c", "1")
    for _ in range(20):
        proj.send("slow")
    assert proj.call("add", 1, 2) == 3
    assert len(proj.notes("slow")) <= 1


def test_6760_delayed_tasks_are_not_held_unacknowledged(proj):
    worker = proj.write().start("-c", "1")
    for _ in range(50):
        proj.send("add", 1, 1, countdown=3600)
    eventually(lambda: proj.bare.ready("chard.delay.level.11") == 50)
    assert proj.call("add", 1, 2) == 3
    worker.stop()
    assert proj.bare.ready("celery") == 0


def test_3430_a_long_task_in_the_solo_pool_runs_once(proj):
    proj.write(task_acks_late=True, broker_heartbeat=1).start("-P", "solo")
    result = proj.send("held")
    proj.noted("held")
    stays(lambda: proj.bare.consumers("celery") == 1, 4, every=0.25, what="the connection")
    proj.open()
    result.get(timeout=WAIT)
    assert proj.call("add", 1, 2) == 3 and len(proj.notes("held")) == 1


def test_4525_a_task_may_use_multiprocessing(proj):
    proj.write("""
        import multiprocessing

        @app.task(name="parallel")
        def parallel():
            with multiprocessing.Pool(2) as pool:
                pool.apply_async(time.sleep, [600])
                return pool.map(abs, [-1, -2])
    """).start("-c", "1")
    assert proj.call("parallel") == [1, 2]


def test_6036_a_replacement_inherits_no_connection(proj):
    proj.write("""
        @signals.worker_ready.connect
        def connects(**_):
            app.backend.client.ping()
            note("connected")
    """).start("-c", "2", "--max-tasks-per-child", "1")
    proj.noted("connected")
    for _ in range(4):
        proj.call("pid")
    proj.send("held")
    [[_, child]] = proj.noted("held")
    links = set()
    for path in Path(f"/proc/{child}/fd").iterdir():
        with contextlib.suppress(FileNotFoundError):  # the task may still be closing the file of its note
            links.add(os.readlink(path))
    tcp = {f"socket:[{line.split()[9]}]" for line in Path("/proc/net/tcp").read_text().splitlines()[1:]}
    assert tcp and not tcp & links


def test_6500_two_long_tasks_start_together_on_two_workers(proj):
    proj.write(worker_disable_prefetch=True).start("-c", "1")
    proj.send("held"), proj.send("held")
    proj.noted("held")
    proj.start("-c", "1")
    proj.noted("held", 2)
    proj.open()
    assert [proj.call("add", n, n) for n in range(4)] == [0, 2, 4, 6]


def test_4843_reconnecting_leaks_nothing(proj, proxy):
    """The Python processes have no consumer to rebuild."""
    through = proxy(proj.broker)
    direct = proj.broker
    proj.broker = through.url
    proj.write()
    proj.client.conf.broker_url = direct
    worker = proj.start("-c", "1")

    def resources():
        assert proj.call("add", 1, 2) == 3
        pids = [worker.pid, *descendants(worker.pid)]
        return sum(map(proc.allocated, pids)), sum(len(os.listdir(f"/proc/{pid}/fd")) for pid in pids[1:])

    def reconnect(times):
        for _ in range(times):
            through.cut()
            proj.call("add", 1, 1)

    reconnect(2)
    memory, descriptors = resources()
    reconnect(int(os.environ.get("CHARD_TEST_RECONNECTIONS", "8")))
    after = resources()
    assert after[0] < memory + (4 << 20) and after[1] == descriptors
