"""A Python app near the memory limit of a container that the kernel would kill as a whole."""

from collections.abc import Iterator
from pathlib import Path

import pytest
from billiard.exceptions import WorkerLostError
from support.memory_cgroup import MemoryCgroup, memory_cgroup
from support.python_apps import WAIT, PythonApp, ended

pytestmark = [pytest.mark.chard, pytest.mark.any_broker]

LIMIT = 512 << 20
APP = f"""
model = []

def used():
    counts = dict(line.split() for line in open(os.environ["STATISTICS"]))
    return (int(counts["active_anon"]) + int(counts["inactive_anon"])) / {LIMIT}

def fill(data, share):
    # Slowly at the end, so that a busy machine does not decide the test.
    while (now := used()) < share:
        data.append(b"x" * (1 << 22 if now < 0.93 else 1 << 17))
        time.sleep(0 if now < 0.95 else 0.01)

@app.task(name="predict")
def predict(name):
    note("predict", os.getpid(), bool(model))
    if not model:
        fill(model, 0.95)
    note(name)
    gate(name)

@app.task(name="devour")
def devour():
    fill([], 2)

@app.task(name="devour_once", acks_late=True)
def devour_once():
    if not is_open("devoured"):
        open(FOLDER + "/devoured.open", "w").close()
        devour()
"""


@pytest.fixture
def group(tmp_path_factory: pytest.TempPathFactory) -> Iterator[MemoryCgroup]:
    with memory_cgroup(LIMIT) as group:
        group.kill_as_whole(tmp_path_factory.mktemp("cgroup"))
        yield group


def statistics(group: MemoryCgroup) -> str:
    return str(Path("/sys/fs/cgroup" if not group.is_unified else group.path, "memory.stat"))


def test_only_a_task_that_would_reach_the_limit_is_killed(group: MemoryCgroup, proj: PythonApp) -> None:
    proj.write(APP)
    command = [*group.enter, proj.chard, "-A", "proj", "worker"]
    worker = proj.start("-c", "2", command=command, STATISTICS=statistics(group))
    neighbour = proj.send("held")
    proj.noted("held")

    greedy = ended(proj.send("devour"))
    assert type(greedy.result) is WorkerLostError
    assert "Chard killed the process because the container was near its memory limit of 512 MiB" in str(greedy.result)
    # Celery's whole worker would have died, and the broker would have redelivered this task.
    assert ended(proj.send("devour_once")).successful()

    proj.open("first")
    proj.call("predict", "first")
    steady = proj.send("predict", "second")
    proj.noted("second")
    (child, _), second = proj.notes("predict")
    assert second == [child, True]
    proj.open()
    assert neighbour.get(timeout=WAIT) == proj.call("pid")
    proj.open("second")
    assert ended(steady).successful()
    assert worker.log().count("exited with 'signal 9") == 2 and group.kills == 0
