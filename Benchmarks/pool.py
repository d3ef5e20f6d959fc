"""The cost of a task that runs in a separate process: in the pool, or as a command.

The same task on a thread is beside them, and the same work done by a Python program without a worker (direct.py). The
CPU of the worker and of its processes is counted separately, because a command's own cost is not Chard's.
"""
import json
import subprocess
import sys
from argparse import ArgumentParser
from collections.abc import Callable
from pathlib import Path

import report
import yaml
from observe import FamilyObserver
from runner import Bench
from servers import HERE, Servers, TaskIDs
from workers import Chard

COMMAND = ["echo", "3"]


class InProcesses(Chard):
    """Runs the smallest task, with settings of its own."""
    observer = FamilyObserver

    def __init__(self, folder: Path, name: str, task: str, settings: dict[str, object]) -> None:
        self.task = task
        self.config = folder / f"{name}.yaml"
        whole = yaml.safe_load(Chard.config.read_text()) | {"tasks": {task: settings}}
        whole["defaults"]["concurrency"] = 8                 # a hundred commands at once would only wait for each other
        self.config.write_text(yaml.safe_dump(whole))

    def fill(self, servers: Servers, queue: str, type: str, tasks: int) -> TaskIDs:
        arguments = "[1, 2]" if self.task == "examples.add" else "[]"
        return servers.fill(queue, type, tasks, "-k", self.task, "-a", arguments)


def direct(kind: str, count: int, *words: str) -> dict:
    command = [sys.executable, HERE / "direct.py", kind, str(count), *words]
    return json.loads(subprocess.run(command, check=True, stdout=subprocess.PIPE).stdout)


def measure(bench: Bench, progress: Callable[[str], None]) -> list[dict]:
    folder = bench.servers.folder
    options = bench.options
    found = []
    thread = InProcesses(folder, "thread", "examples.add", {})
    pool = InProcesses(folder, "pool", "examples.add", {"pool": "processes"})
    command = InProcesses(folder, "command", "bench.command", {"command": COMMAND})
    kinds = {
        "no-op on a thread": lambda: bench.one_throughput(thread, "classic"),
        "no-op in the process pool": lambda: bench.one_throughput(pool, "classic", tasks=options.pool_tasks),
        "no-op, multiprocessing.Pool alone": lambda: direct("pool", options.pool_tasks),
        "command": lambda: bench.one_throughput(command, "classic", tasks=options.pool_commands),
        "command, subprocess.run alone": lambda: direct("command", options.pool_commands, *COMMAND),
    }
    for _ in range(options.runs):
        for kind, run in kinds.items():
            found.append({"kind": kind} | run())
            figures = "{rate:,.0f}/s, {cpu_us:,.1f} + {children_us:,.1f} µs CPU"
            progress(f"pool: {kind}: {found[-1].get('problem') or figures.format(**found[-1])}")
    return found


def add_options(parser: ArgumentParser) -> None:
    parser.add_argument("--pool-tasks", type=int, default=60_000, help="tasks in a run of the process pool (60000)")
    parser.add_argument("--pool-commands", type=int, default=10_000, help="tasks in a run of commands (10000)")


def text(found: dict) -> str:
    lines = []
    for kind in dict.fromkeys(run["kind"] for run in found["pool"]):
        runs = report.good(found["pool"], kind=kind)
        costs = [[run["cpu_us"] + run["children_us"] for run in runs], [run["cpu_us"] for run in runs],
                 [run["children_us"] for run in runs]]
        lines.append([kind, *report.spread(run["rate"] for run in runs),
                      *(report.cell(report.median(cost), "{:,.1f}") for cost in costs), str(len(runs))])
    return report.drawn(["a task that is a", "per second", "(least – most)", "CPU µs each", "in the worker",
                         "in its processes", "runs"], lines)
