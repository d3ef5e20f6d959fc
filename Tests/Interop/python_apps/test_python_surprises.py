"""What a first trial of `chard -A` from outside found."""

import os
import pwd
import re
import shutil
import signal
from datetime import UTC, datetime, timedelta
from pathlib import Path
from zoneinfo import ZoneInfo

import pytest
from support.proc import descendants
from support.python_apps import WAIT, ended
from support.services import ROOT
from support.waiting import eventually

pytestmark = [pytest.mark.chard, pytest.mark.any_broker]


@pytest.mark.on_rabbitmq
def test_a_delayed_task_keeps_its_route_and_gains_no_headers(proj):
    proj.write("""
        from kombu import Exchange, Queue
        app.conf.task_queues = [Queue("top", Exchange("tx", "topic"), "a.#")]

        @app.task(name="look", bind=True)
        def look(self):
            info = self.request.delivery_info
            return info["exchange"], info["routing_key"], self.request.headers
    """).start("-c", "1")
    assert proj.call("look", exchange="tx", routing_key="a.b", countdown=3) == ["tx", "a.b", None]


@pytest.mark.on_rabbitmq
def test_worker_ready_may_add_a_queue_on_a_topic_exchange(proj):
    proj.write("""
        app.conf.task_routes = {"other": {"queue": "routed"}}

        @signals.worker_ready.connect
        def ready(sender, **_):
            note("queues", [queue.name for queue in sender.task_consumer.queues])
            sender.add_task_queue("late", "dx", "topic", "x.*")
    """).start("-c", "1")
    assert proj.noted("queues") == [[["celery"]]]
    eventually(lambda: proj.bare.consumers("late"))
    assert proj.call("add", 1, 2, exchange="dx", routing_key="x.y") == 3


@pytest.mark.on_rabbitmq
def test_inspect_shows_the_apps_settings_and_only_its_children(proj):
    worker = proj.write(timezone="Asia/Tokyo").start("-c", "1")
    inspect = proj.client.control.inspect(limit=1, timeout=WAIT)
    assert inspect.conf()[worker.name]["timezone"] == "Asia/Tokyo"
    assert inspect.stats()[worker.name]["pool"]["processes"] == [proj.call("pid")]


def test_spawn_base_exceptions_and_decorated_coroutines(proj):
    proj.write("""
        import functools, multiprocessing

        @app.task(name="spawns")
        def spawns():
            with multiprocessing.get_context("spawn").Pool(1) as pool:
                return pool.map(abs, [-1])

        @app.task(name="cancelled")
        def cancelled():
            raise asyncio.CancelledError()

        def decorated(function):
            return functools.wraps(function)(lambda *args: function(*args))

        @app.task(name="wrapped", bind=True)
        @decorated
        async def wrapped(self):
            return self.request.id

        @app.task(name="exits")
        async def exits():
            async def inner():
                sys.exit(1)
            await asyncio.gather(inner())

        @app.task(name="neighbour")
        async def neighbour():
            note("neighbour")
            while not is_open():
                await asyncio.sleep(0.02)
    """).start("-c", "1")
    child = proj.call("pid")
    assert proj.call("spawns") == [1]
    assert type(ended(proj.send("cancelled")).result).__name__ == "CancelledError"
    assert proj.call("wrapped", task_id="w") == "w" and proj.call("pid") == child
    neighbour = proj.send("neighbour")
    proj.noted("neighbour")
    assert ended(proj.send("exits")).state == "FAILURE"
    proj.open()
    assert ended(neighbour).state == "SUCCESS"


def test_a_child_whose_event_loop_stays_blocked_is_killed(proj):
    proj.write("""
        @app.task(name="blocks", time_limit=0.3)
        async def blocks():
            note("blocks")
            time.sleep(600)

        @app.task(name="quick", acks_late=True, reject_on_worker_lost=True)
        async def quick(waits):
            note("quick")
            while waits and not is_open():
                await asyncio.sleep(0.02)
            return "done"
    """).start("-c", "1")
    neighbour = proj.send("quick", True)
    proj.noted("quick")
    assert ended(proj.send("blocks")).state == "FAILURE"
    proj.open()
    assert [result.get(timeout=60) for result in (proj.send("quick", False), neighbour)] == ["done"] * 2


def test_the_apps_log_handlers_hear_of_unknown_tasks_once(proj):
    worker = proj.write("""
        import logging

        class Noting(logging.Handler):
            def emit(self, record):
                note("logged", record.getMessage())

        @signals.after_setup_logger.connect
        def attach(logger, **_):
            logger.addHandler(Noting(logging.ERROR))
    """).start("-c", "1")
    ended(proj.send("nobody.knows"))
    assert "unregistered task of type 'nobody.knows'" in proj.noted("logged")[0][0]
    assert worker.log().count("Received unregistered task") == 1


def test_the_workers_own_lines_follow_a_rotated_log_file(proj):
    log = proj.folder / "w.log"
    worker = proj.write().start("-c", "1", "--logfile", "w.log", wait=False)
    eventually(lambda: log.exists() and " ready." in log.read_text())
    log.rename(proj.folder / "w.log.1")
    eventually(log.exists)
    worker.stop()
    assert "Warm shutdown" in log.read_text()


def test_the_workers_own_lines_have_the_time_zone_that_the_app_sets(proj):
    """Django sets TZ in this way."""
    worker = proj.write("""
        import os, time
        os.environ["TZ"] = "Pacific/Chatham"
        time.tzset()
    """).start("-c", "1")
    worker.stop()
    stamp = re.search(r"^\[([\d: -]+),\d+: .*Warm shutdown", worker.log(), re.M)[1]
    logged = datetime.fromisoformat(stamp).replace(tzinfo=ZoneInfo("Pacific/Chatham"))
    # The offset of every other zone differs by at least 15 minutes.
    assert abs(datetime.now(UTC) - logged) < timedelta(minutes=10)


def test_hup_starts_the_new_program_after_pip_has_replaced_it(proj):
    """pip renames the old folder, installs the new one, and deletes the old."""
    folder = proj.folder / "installed"

    def install():
        folder.mkdir()
        shutil.copy(proj.chard, folder / "chard")
        (folder / "python").symlink_to(ROOT / "python")

    install()
    worker = proj.write().start("-c", "1", command=[str(folder / "chard"), "-A", "proj", "worker"])
    old = folder.rename(proj.folder / "~nstalled")
    install()
    shutil.rmtree(old)
    worker.signal(signal.SIGHUP)
    worker.wait_for_log(" ready.", count=2)
    assert os.readlink(f"/proc/{worker.pid}/exe") == str(folder / "chard")
    assert proj.call("add", 1, 2) == 3


def test_signals_during_a_slow_import(proj):
    worker = proj.write("note('importing'); gate()").start(wait=False)
    proj.noted("importing")
    worker.signal(signal.SIGHUP)
    worker.stop()


@pytest.mark.skipif(os.getuid() != 0, reason="only root can switch to another user")
def test_uid_applies_to_every_process(proj):
    # The children import a few more modules after the switch.
    for folder in (proj.folder, *proj.folder.parents[:2]):
        folder.chmod(folder.stat().st_mode | 0o055)
    worker = proj.write().start("-c", "1", "--uid", "nobody")
    assert proj.call("add", 1, 2) == 3
    nobody = str(pwd.getpwnam("nobody").pw_uid)
    for pid in worker.pid, *descendants(worker.pid):
        ids = next(line for line in Path(f"/proc/{pid}/status").read_text().splitlines() if line.startswith("Uid:"))
        assert ids.split()[1:] == [nobody] * 4
