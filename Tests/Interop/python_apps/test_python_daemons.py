"""`multi`, `--detach` and `CELERY_APP`, as service units use them. `test_option_tables.py` has the other options."""

import contextlib
import os
import signal
import stat
import subprocess
from pathlib import Path

import pytest
from support.proc import is_alive
from support.python_apps import PythonApp
from support.waiting import eventually

pytestmark = [pytest.mark.chard, pytest.mark.any_broker]

SOURCE = """
    from celery.utils.log import get_task_logger
    from celery.worker.control import inspect_command

    @app.task(name="write")
    def write():
        get_task_logger("write").warning("from the child")
        open("written", "w").close()

    @inspect_command(args=[("n", int)])
    def double(state, n):
        return {"ok": 2 * n}
"""


def test_a_unit_starts_restarts_and_stops_a_node(proj: PythonApp) -> None:
    proj.write(SOURCE)
    folder = proj.folder
    pids = []

    def chard(*words: str) -> str:
        variables = proj.environment | {"CELERY_APP": "proj", "CELERY_WORKER_CONCURRENCY": "1"}
        done = subprocess.run([proj.chard, *words], cwd=folder, env=variables, capture_output=True, timeout=90)
        assert done.returncode == 0, done
        return done.stdout.decode()

    def running() -> int:
        """The next worker's pid, once it is ready."""
        eventually(lambda: (folder / "w1.log").read_text().count(" ready.") > len(pids), timeout=60)
        pids.append(int((folder / "w1.pid").read_text()))
        return pids[-1]

    files = [f"--pidfile={folder}/%n.pid", f"--logfile={folder}/%n%I.log"]
    options = [*files, "--loglevel=INFO", "--umask=027", "--without-mingle", "--hostname=h"]
    try:
        chard("multi", "start", "w1", *options)
        first = running()
        assert Path(f"/proc/{first}/exe").samefile(proj.chard) and os.getsid(first) != os.getsid(0)
        proj.call("write")
        assert "from the child" in (folder / "w1-1.log").read_text()
        assert stat.S_IMODE((folder / "written").stat().st_mode) == 0o640
        assert "42" in chard("inspect", "double", "21", "-d", "w1@h", "-t", "30")
        chard("-A", "proj", "multi", "restart", "w1", *options)
        second = running()
        assert not is_alive(first) and proj.call("add", 1, 2) == 3
        chard("multi", "stopwait", "w1", *files)
        assert not is_alive(second) and not (folder / "w1.pid").exists()
    finally:
        with contextlib.suppress(OSError, ValueError):
            os.kill(int((folder / "w1.pid").read_text()), signal.SIGKILL)
