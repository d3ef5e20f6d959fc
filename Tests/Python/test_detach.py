"""What `--detach` checks and starts, and the commands that `multi` builds."""

import os
import stat
import sys

import pytest
from celery.bin.multi import MultiTool
from chard_worker._launcher import multi
from support.loading import Loaded


@pytest.fixture
def plan(tmp_path):
    def run(arguments):
        loaded = Loaded(tmp_path, arguments)
        loaded.finish()
        return loaded.manifest

    return run


@pytest.mark.parametrize(("given", "kept"), [("-D", []), ("--detach -E", ["-E"]), ("-ED", ["-E"]), ("-Dc2", ["-c2"])])
def test_the_daemon_gets_the_same_options(plan, given, kept):
    command = plan(f"worker {given} --config my.yaml -- worker.prefetch_multiplier=2")["replacement"]
    rest = ["--config", "my.yaml", f"--python={sys.executable}", "--", "worker.prefetch_multiplier=2"]
    assert command[3:] == ["", "", "chard", "-A", "proj", "worker", *kept, *rest]


def test_the_log_file_is_created_with_the_umask(plan, tmp_path):
    command = plan("worker -D -n w1@h --logfile %n%I.log --umask 027 --executable /bin/sh")["replacement"]
    assert command[3:5] == [str(0o27), str(tmp_path / "w1.log")] and command[-1] == "--python=/bin/sh"
    assert stat.S_IMODE((tmp_path / "w1.log").stat().st_mode) == 0o640


def test_a_running_daemon_is_not_started_again(plan, tmp_path):
    (tmp_path / "w1.pid").write_text(f"{os.getpid()}\n")
    manifest = plan("worker -D -n w1@h --pidfile %n.pid")
    assert manifest["replacement"][-1] == "raise SystemExit(0)" and str(os.getpid()) in manifest["notes"][0]


@pytest.mark.parametrize(
    ("option", "kind", "text"),
    [
        ("--logfile absent/log", "error", "cannot write the log file"),
        ("--pidfile absent/pid", "error", "cannot write the pid file"),
        ("--uid no-such-user", "error", "--uid"),
        ("--umask 089", "usage_error", "--umask"),
        ("--executable absent", "usage_error", "--executable"),
    ],
)
def test_a_problem_is_reported_before_detaching(plan, option, kind, text):
    assert text in plan(f"beat --detach {option}")[kind]


def test_multi_starts_chard(tmp_path):
    multi.install("/my bin/chard", {})
    files = [f"--pidfile={tmp_path}/%n.pid", f"--logfile={tmp_path}/%n%I.log"]
    first, second = MultiTool().cluster_from_argv(["a", "b", "-A", "proj", "-c:b", "3", "--hostname=h", *files])
    words = second.prepare_argv(second.argv, second.executable)
    assert words[:6] == ["/my bin/chard", f"--python={sys.executable}", "-A", "proj", "worker", "--detach"]
    assert {"b@h", "3", f"--logfile={tmp_path}/b%I.log"} <= set(words) and "-c 3" not in first.argv
