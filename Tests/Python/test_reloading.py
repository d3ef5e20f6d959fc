"""The second copy of an app in a reload that overlaps, and what the first reports before a reload."""

import json
import socket
from pathlib import Path

import pytest
from chard_worker._protocol import channel, loader
from chard_worker._protocol.channel import Role
from support.loading import Loaded
from test_main_process import start_pool, start_role

THREAD = "import threading; threading.Timer(3600, print).start()"
#: Whatever runs this must not run in a second copy.
TRAP = "def trap(*_, **__): open('trapped', 'w')\n"


@pytest.mark.parametrize("use", ["listen()", "signals.worker_init.connect(listen)"])
def test_a_second_copy_asks_for_a_restart_if_its_port_is_taken(tmp_path: Path, use: str) -> None:
    with socket.create_server(("127.0.0.1", 0)) as old:
        listen = f"import socket\ndef listen(**_): socket.create_server({old.getsockname()})\n"
        second = Loaded(tmp_path, "worker", f"{TRAP}import atexit; atexit.register(trap)\n{listen}{use}", mode="reload")
        assert "is in use" in second.manifest["restart"]
    assert second.finish() == 0 and not (tmp_path / "trapped").exists()


def test_a_second_copy_that_fails_exits_at_once_without_its_exit_handlers(tmp_path):
    source = f"{TRAP}{THREAD}\nimport atexit; atexit.register(trap)\nraise SystemExit(3)"
    second = Loaded(tmp_path, "worker", source, mode="reload")
    assert second.finish() == 3 and not (tmp_path / "trapped").exists()


@pytest.mark.parametrize(
    ("options", "source", "obstacle"),
    [
        ("", TRAP + "signals.worker_ready.connect(trap)", None),
        ("--statedb state", "", "the worker uses --statedb"),
    ],
)
def test_only_the_workers_own_files_prevent_an_overlap(
    tmp_path: Path, options: str, source: str, obstacle: str | None
) -> None:
    main = Loaded(tmp_path, f"worker {options}", source, mode="run")
    start_pool(main)
    helper, _ = start_role(main, 1, Role.HELPER)
    for kind in loader.POOL_STARTED, loader.CONNECTED:
        main.order(kind)
    helper.send(channel.REQUEST, value=["inspect_for_reload", {}, None])
    assert json.loads(helper.report().value.result) == {"obstacle": obstacle, "has_lasting_threads": False}
    assert main.finish() == 0
