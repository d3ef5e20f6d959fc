"""`--reload` overlaps the old and the new code only if the app cannot notice."""

import json
import textwrap

import pytest
from chard_worker._protocol import channel, loader
from chard_worker._protocol.channel import Role
from support.loading import Loaded
from test_main_process import start_pool, start_role

THREAD = "import threading; threading.Timer(3600, print).start()"
LISTENER = "import socket; server = socket.create_server(('127.0.0.1', 0))"
#: Whatever runs this must not run in a second copy.
TRAP = "def trap(*_, **__): open('trapped', 'w')\n"


@pytest.mark.parametrize(
    ("source", "reason"),
    [
        ("signals.celeryd_init.connect(trap)", "a receiver of celeryd_init"),
        ("signals.worker_init.connect(trap)", "a receiver of worker_init"),
        ("signals.worker_shutdown.connect(trap)", "a receiver of worker_shutdown"),
        ("app.steps['consumer'].add(type('Step', (bootsteps.Step,), {'__init__': trap}))", "bootsteps"),
        ("import atexit; atexit.register(trap)", "the exit handler trap"),
        (THREAD, "the thread Thread-"),
        (LISTENER, "listens on a socket"),
        ("import socket; server = socket.socket(1, socket.SOCK_DGRAM); server.bind('events')", "listens on a socket"),
        ("import subprocess; tunnel = subprocess.Popen(['cat'], stdin=subprocess.PIPE)", "starts a process"),
        ("from shutil import rmtree; rmtree('scratch', ignore_errors=True)", "deletes files"),
        ("import fcntl; fcntl.flock(lock := open('only-one', 'w'), fcntl.LOCK_EX)", "only-one"),
    ],
)
def test_a_second_copy_stops_before_the_apps_startup_code(tmp_path, source, reason):
    second = Loaded(tmp_path, "worker --reload", "import atexit; atexit._clear()\n" + TRAP + source, mode="reload")
    assert reason in second.manifest["restart"]
    assert second.finish() == 0 and not (tmp_path / "trapped").exists()


def test_a_second_copy_that_fails_exits_at_once_without_its_exit_handlers(tmp_path):
    source = f"{TRAP}{THREAD}\nimport atexit; atexit.register(trap)\nraise SystemExit(3)"
    second = Loaded(tmp_path, "worker", source, mode="reload")
    assert second.finish() == 3 and not (tmp_path / "trapped").exists()


def inspect_running(tmp_path, source, command="worker --reload"):
    # pytest's own handlers and devices are inherited.
    main = Loaded(tmp_path, command, "import atexit; atexit._clear()\n" + textwrap.dedent(source), mode="run")
    start_pool(main)
    helper, _ = start_role(main, 1, Role.HELPER)
    for kind in loader.POOL_STARTED, loader.CONNECTED:
        main.order(kind)
    helper.send(channel.REQUEST, value=["inspect_for_reload", {}, None])
    reply = json.loads(helper.report().value.result)
    assert main.finish() == 0
    return reply["obstacle"], reply["allows_second_import"]


@pytest.mark.parametrize(
    ("source", "expected"),
    [
        ("signals.worker_process_init.connect(lambda **_: None, weak=False)", (None, True)),
        (TRAP + "signals.worker_ready.connect(trap)", ("the app has a receiver of worker_ready", True)),
        (LISTENER, ("the app listens on a socket", False)),
    ],
)
def test_the_running_app_says_what_a_reload_may_do(tmp_path, source, expected):
    assert inspect_running(tmp_path, source) == expected


@pytest.mark.parametrize(("options", "obstacle"), [("", None), ("--statedb state", "the worker uses --statedb")])
def test_without_reload_only_the_workers_own_files_prevent_an_overlap(tmp_path, options, obstacle):
    source = TRAP + "signals.worker_ready.connect(trap)\n" + LISTENER
    assert inspect_running(tmp_path, source, f"worker {options}") == (obstacle, True)
