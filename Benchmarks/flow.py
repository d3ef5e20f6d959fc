"""What `concurrency` and `unique` cost and do, beside celery-singleton.

    pip install celery-singleton; eval "$(scripts/services dev env)"
    .run/venv/bin/python Benchmarks/flow.py --keys 10000 --backlog 100000
"""
import argparse
import json
import os
import subprocess
import sys
import tempfile
import time
import uuid
from pathlib import Path

import yaml
from celery import Celery
from observe import cpu_seconds
from waiting import wait_until

ROOT = Path(__file__).resolve().parent.parent
WORKER = os.environ.get("CHARD_WORKER") or str(ROOT / ".build/release/example-worker")
BROKER = os.environ["CELERY_BROKER_URL"]
BACKEND = os.environ["CELERY_RESULT_BACKEND"]


class Fleet:
    """Two workers with 20 slots each, for a queue of their own."""

    def __init__(self, folder: Path, rules: dict[str, object]) -> None:
        self.queue = f"flow-{uuid.uuid4().hex[:8]}"
        self.app = Celery(broker=BROKER, backend=BACKEND, set_as_current=False)
        self.app.conf.task_default_queue = self.queue
        config = folder / f"{self.queue}.yaml"
        queues = {self.queue: {"routes": ["*"], "concurrency": 20}}
        config.write_text(yaml.safe_dump({"queues": queues, "tasks": {"agents.visit": rules} if rules else {}}))
        self.command = [WORKER, "--config", str(config), "-b", BROKER, "--result-backend", BACKEND, "-l", "warning"]
        self.workers: list[subprocess.Popen[bytes]] = []

    def start(self) -> None:
        self.workers += [subprocess.Popen([*self.command, "-n", f"{number}-{self.queue}@flow"]) for number in range(2)]

    def stop(self) -> float:
        used = sum(cpu_seconds(one.pid) for one in self.workers)
        for one in self.workers:
            one.terminate()
        for one in self.workers:
            one.wait(60)
        return used

    def visit(self, file: Path, agent: str, number: int, seconds: float) -> None:
        what = {"agent_id": agent, "number": number, "path": str(file), "seconds": seconds}
        self.app.send_task("agents.visit", kwargs=what, ignore_result=True)


def ended(file: Path) -> int:
    if not file.exists():
        return 0
    return int(subprocess.run(["grep", "-c", "^end", file], capture_output=True, text=True).stdout)


def one_slot(folder: Path) -> str:
    """Empty tasks in sequence, to measure the handover of the slot."""
    fleet = Fleet(folder, {"concurrency": 1})
    file = folder / "one"
    file.unlink(missing_ok=True)
    for number in range(5000):
        fleet.visit(file, "a", number, 0)
    fleet.start()
    seconds = wait_until(lambda: ended(file) >= 5000, 300, "all tasks")
    fleet.stop()
    return f"{5000 / seconds:,.0f} tasks/s"


def many_keys(folder: Path, keys: int, rules: dict[str, object]) -> str:
    """Three tasks of 10 ms for each key, the first of all keys before the second of any."""
    fleet = Fleet(folder, rules)
    file = folder / "keys"
    file.unlink(missing_ok=True)
    for number in range(3):
        for key in range(keys):
            fleet.visit(file, str(key), number, 0.01)
    fleet.start()
    seconds = wait_until(lambda: ended(file) >= 3 * keys, 300, "all tasks")
    return f"{3 * keys / seconds:,.0f} tasks/s, {fleet.stop() / 3 / keys * 1e6:,.0f} µs of CPU each in the workers"


def backlog(folder: Path, tasks: int) -> str:
    """One customer's task behind the backlog of another, who has two slots."""
    fleet = Fleet(folder, {"concurrency": {"limit": 2, "key": "agent_id"}})
    file = folder / "backlog"
    file.unlink(missing_ok=True)
    for number in range(tasks):
        fleet.visit(file, "big", number, 0.1)
    fleet.visit(file, "small", 0, 0)
    fleet.start()
    seconds = wait_until(lambda: file.exists() and b"end small" in file.read_bytes(), 300, "the small task")
    fleet.stop()
    return f"behind {tasks:,} tasks after {seconds:.1f} s"


SINGLETON = '''
import time, sys, json
from celery import Celery
from celery_singleton import Singleton
app = Celery("s", broker=sys.argv[1], backend=sys.argv[2])
app.conf.task_default_queue = "singleton-bench"
@app.task(base=Singleton, name="s.add")
def add(x): return x
def rate(values):
    begun = time.monotonic()
    for value in values: add.delay(value)
    return len(values) / (time.monotonic() - begun)
print(json.dumps([rate(range(3000)), rate([-1] * 3000)]))
'''


def senders(folder: Path, python: str) -> str:
    """The cost of sending for a Python client, with distinct tasks and with duplicates."""
    script = folder / "singleton.py"
    script.write_text(SINGLETON)
    done = subprocess.run([python, script, BROKER, BACKEND], capture_output=True, text=True)
    singleton = json.loads(done.stdout) if done.returncode == 0 else [0, 0]
    fleet = Fleet(folder, {"unique": True})

    def rate(values: list[int]) -> float:
        begun = time.monotonic()
        for value in values:
            fleet.visit(folder / "none", "a", value, 0)
        return len(values) / (time.monotonic() - begun)
    plain = [rate(list(range(3000))), rate([-1] * 3000)]
    return (f"Python sends {plain[0]:,.0f} different and {plain[1]:,.0f} equal tasks/s to Chard, "
            f"{singleton[0]:,.0f} and {singleton[1]:,.0f} with celery-singleton")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--keys", type=int, default=10_000)
    parser.add_argument("--backlog", type=int, default=100_000)
    parser.add_argument("--singleton", default=sys.executable, help="a Python that has celery-singleton")
    options = parser.parse_args()
    with tempfile.TemporaryDirectory() as name:
        folder = Path(name)
        print("senders:", senders(folder, options.singleton), flush=True)
        print("no limit:", many_keys(folder, options.keys, {}), flush=True)
        limit = {"concurrency": {"limit": 1, "key": "agent_id"}}
        print(f"limit 1 for each of {options.keys:,} keys:", many_keys(folder, options.keys, limit), flush=True)
        print("unique:", many_keys(folder, options.keys, {"unique": True}), flush=True)
        print("one slot for tasks that do nothing:", one_slot(folder), flush=True)
        print("another customer's task:", backlog(folder, options.backlog), flush=True)


if __name__ == "__main__":
    main()
