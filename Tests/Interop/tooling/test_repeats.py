"""Only a failure of Celery gets a second attempt, and a teardown does not wait for Celery's worker."""

import os
import subprocess
import sys

import pytest
from support import tiers
from support.proc import descendants, is_alive
from support.process import WorkerProcess, runs_celery
from support.repeats import CeleryFailure
from support.services import ROOT
from support.waiting import eventually

TESTS = """
import collections, pytest
from support.repeats import CeleryFailure

attempts = collections.Counter()

def is_first(name):
    attempts[name] += 1
    return attempts[name] == 1

@pytest.fixture
def chard():
    yield
    assert not is_first("teardown"), "Chard did not stop"

def test_celery_once():
    if is_first("celery"):
        raise CeleryFailure("the control hung\\nits log")

def test_celery_always():
    raise CeleryFailure("the control is broken")

def test_chard_once():
    assert not is_first("chard"), "Chard lost a task"

def test_both_once(chard):
    if is_first("both"):
        raise CeleryFailure("the control hung")
"""


def test_only_failures_of_celery_are_repeated_and_the_summary_says_so(tmp_path):
    (tmp_path / "test_a.py").write_text(TESTS)
    command = [sys.executable, "-B", "-m", "pytest", "-p", "support.repeats", "--junitxml", "interop.xml"]
    variables = {**os.environ, "PYTHONPATH": str(ROOT / "Tests/Interop")}
    subprocess.run(command, cwd=tmp_path, env=variables, capture_output=True, timeout=200)
    done = subprocess.run([sys.executable, ROOT / "scripts/count_tests.py", tmp_path], capture_output=True, text=True)
    *lines, last = done.stdout.splitlines()
    assert lines[:2] == [
        "repeated: test_a.test_celery_once: the control hung",
        "repeated: test_a.test_celery_always: the control is broken",
    ]
    failed = {line.split(": ")[1].removeprefix("test_a.test_") for line in lines[2:]}
    assert failed == {"celery_always", "chard_once", "both_once"}
    assert last.startswith("1 passed") and done.returncode == 1


@pytest.mark.parametrize(
    ("command", "is_celery"),
    [
        ("/venv/python -m celery -A proj worker", True),
        ("/venv/python /venv/celery worker", True),
        ("/venv/python support/python_worker.py", True),
        ("chard -A celery worker", False),
        ("chard worker -Q celery", False),
    ],
)
def test_celerys_programs_are_recognised(command, is_celery):
    assert runs_celery(command.split()) == is_celery


@pytest.fixture
def start(tmp_path, monkeypatch):
    """Starts a script as `celery` or as `chard`."""
    monkeypatch.setattr(tiers, "is_quick_run", False)

    def start(name, script):
        (tmp_path / name).write_text(script)
        return WorkerProcess(["sh", name], tmp_path / "log", os.environ)

    return start


def test_a_teardown_kills_celerys_worker_and_its_children(start):
    worker = start("celery", "trap '' TERM; sleep 600 & wait")
    [child] = eventually(lambda: descendants(worker.pid), what="the child")
    worker.end()
    assert worker.process.returncode == -9
    eventually(lambda: not is_alive(child), what="the end of the child")


@pytest.mark.parametrize(("name", "failure"), [("celery", CeleryFailure), ("chard", AssertionError)])
def test_a_failed_start_is_blamed_on_its_own_program(start, name, failure):
    worker = start(name, "exit 3")
    for step in worker.wait_ready, worker.stop:
        with pytest.raises(AssertionError) as caught:
            step()
        assert caught.type is failure
