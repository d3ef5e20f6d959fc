"""The package without the executable, on systems other than Linux."""

import os
import runpy
import shutil
import subprocess
import sys
from types import SimpleNamespace

import pytest
from chard_worker._launcher import executable as launcher
from support import ROOT

#: The libraries have their own code for Windows, so they are imported before the system changes.
ON_WINDOWS = """
import asyncio, importlib, os, select, signal, socket, sys, unittest.mock
import celery.app.trace, celery.apps.worker, celery.backends.redis, celery.backends.rpc, celery.beat, pytest

sys.platform = "win32"
for name in "fcntl grp pty pwd resource termios".split():
    sys.modules[name] = None
for module, names in {
    os: "fork register_at_fork getuid geteuid getgid getgroups getpgid getpgrp setpgid killpg memfd_create pipe2 "
        "sysconf uname wait4 sched_getaffinity WNOHANG O_NONBLOCK O_CLOEXEC",
    select: "epoll poll",
    signal: "SIGALRM SIGCHLD SIGHUP SIGKILL SIGPIPE SIGQUIT SIGURG SIGUSR1 SIGUSR2 SIGXFSZ SIGRTMIN alarm setitimer "
        "pthread_kill pthread_sigmask siginterrupt",
    socket: "AF_UNIX MSG_DONTWAIT SCM_RIGHTS recv_fds send_fds",
}.items():
    for name in names.split():
        delattr(module, name)

for name in sys.argv[1:]:
    module = importlib.import_module(f"chard_worker{name}")
    for export in module.__all__:
        getattr(module, export)

app = celery.Celery("shop", broker="memory://")
@app.task(chard={"unique": True})
def job(): ...
sys.modules["chard_worker.options"].check_app(app)
"""
PUBLIC = ["", ".encryption", ".options", ".outbox", ".processes", ".signing", ".state", ".testing"]


def test_every_public_module_imports_without_unix():
    subprocess.run([sys.executable, "-c", ON_WINDOWS, *PUBLIC], cwd=ROOT / "python", check=True)


@pytest.mark.parametrize(("platform", "variable"), [("darwin", ""), ("win32", ""), ("linux", "1")])
def test_the_build_adds_no_executable(platform, variable):
    sys.modules["hatchling.builders.hooks.plugin.interface"] = SimpleNamespace(BuildHookInterface=object)
    hook = runpy.run_path(str(ROOT / "python/hatch_build.py"))["ExecutableHook"]()
    data = {}
    sys.platform = platform
    os.environ["CHARD_PORTABLE"] = variable
    hook.initialize("standard", data)
    hook.finalize("standard", data, "")
    assert data == {}


def test_the_command_explains_how_to_run_a_worker(tmp_path):
    # The command must not take itself for the executable.
    (tmp_path / "chard").write_text("#!/bin/sh\n")
    (tmp_path / "chard").chmod(0o755)
    sys.argv = ["chard", "-A", "shop", "worker"]
    os.environ["PATH"] = str(tmp_path)
    with pytest.raises(SystemExit, match="(?s)celery -A shop worker\n.*docker run"):
        launcher.main()
    sys.argv = ["chard", "--app", "shop", "process", "test", "worker"]
    with pytest.raises(SystemExit, match="`chard process` needs .* only on Linux"):
        launcher.main()


def test_the_command_runs_the_executable_of_the_system(tmp_path):
    shutil.copy("/bin/echo", tmp_path / "chard")
    command = [sys.executable, "-S", "-c", "from chard_worker.launcher import main; main()", "two words"]
    assert subprocess.check_output(command, cwd=ROOT / "python", env={"PATH": str(tmp_path)}) == b"two words\n"
