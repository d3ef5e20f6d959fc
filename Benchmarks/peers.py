"""Chard beside the fastest Python peers on the same broker: taskiq with aio-pika, and Dramatiq.

Each has two processes, a prefetch of 1000 in all, a result in Redis, and what its documentation advises for throughput:
see its command here and its application beside it. Dramatiq declares no quorum queues. It uses threads here,
because it advises gevent only for tasks that wait for the network.
"""
import os
import shutil
import subprocess
from collections.abc import Callable
from pathlib import Path

import report
from observe import Results
from runner import Bench
from servers import HERE, Servers, TaskIDs
from workers import Chard, Worker

FOLDER = HERE.parent / ".run" / "peers-venv"
PYTHON = FOLDER / "bin" / "python"


class Peer(Worker):
    """Its application also sends the tasks, because each peer has its own message format."""
    is_python = True
    types = ("classic", "quorum")

    def fill(self, servers: Servers, queue: str, type: str, tasks: int) -> TaskIDs:
        ids = TaskIDs(servers.next_run(), tasks)
        subprocess.run([PYTHON, HERE / f"{self.name}_app.py"], input="\n".join(ids), text=True, check=True,
                       env=os.environ | {"BENCH_QUEUE": queue})
        return ids


class Taskiq(Peer):
    name = "taskiq"
    title = "taskiq, aio-pika"

    def command(self, servers: Servers, queue: str, type: str, latency: bool) -> list[object]:
        return [PYTHON, "-m", "taskiq", "worker", "--app-dir", HERE, "--workers", 2, "--max-prefetch", 400,
                "--no-parse", "--log-level", "WARNING", "taskiq_app:broker"]

    def missing(self, results: Results, ids: TaskIDs) -> int:
        return results.missing(ids, b'"return_value":3', "taskiq:")


class Dramatiq(Peer):
    name = "dramatiq"
    title = "Dramatiq"
    types = ("classic",)

    def command(self, servers: Servers, queue: str, type: str, latency: bool) -> list[object]:
        return ["env", "dramatiq_queue_prefetch=500", PYTHON, "-m", "dramatiq", "--path", HERE, "--processes", 2,
                "dramatiq_app"]

    def missing(self, results: Results, ids: TaskIDs) -> int:
        """Its results are lists of one."""
        keys = (f"dramatiq:bench-classic:add:{each}" for each in ids)
        return sum(results.command("LINDEX", key, 0) != b"3" for key in keys)


PEERS = [Taskiq(), Dramatiq()]


def install(
    progress: Callable[[str], None], wanted: Path = HERE / "requirements-peers.txt", folder: Path = FOLDER
) -> None:
    """The copy of the requirements is written last and marks a complete virtualenv, as in scripts/install."""
    mark = folder / "requirements.txt"
    if mark.exists() and mark.read_text() == wanted.read_text():
        return
    progress(f"making the virtualenv {folder.name}, for half a minute")
    shutil.rmtree(folder, ignore_errors=True)
    subprocess.run(["/usr/bin/python3", "-m", "venv", folder], check=True)
    subprocess.run([folder / "bin" / "pip", "install", "-q", "--disable-pip-version-check", "-r", wanted], check=True)
    shutil.copy(wanted, mark)


def measure(bench: Bench, progress: Callable[[str], None]) -> list[dict]:
    """Each peer's run is between two of Chard."""
    install(progress)
    found = []
    for type in bench.options.queues:
        peers = [peer for peer in PEERS if type in peer.types]
        for worker in [Chard(), *bench.options.runs * [*peers, Chard()]]:
            found.append(bench.one_throughput(worker, type))
            progress(f"peers, {type} queue: {report.run_line(worker, found[-1])}")
    return found


def text(found: dict) -> str:
    lines = []
    for type in found["options"]["queues"]:
        runs = [run for run in found["peers"] if run["queue"] == type]
        for worker in [Chard(), *PEERS]:
            some = report.good(runs, worker=worker.name)
            times = [report.median(report.beside(runs, {"worker": worker.name}, {"worker": "chard"}, key))
                     if worker.is_python else None for key in ("rate", "cpu_us")]
            lines += [[type, worker.title, *report.spread(run["rate"] for run in some),
                       report.cell(times[0] and 1 / times[0], "{:.0f}"),
                       report.cell(report.median(run["cpu_us"] for run in some), "{:,.2f}"),
                       report.cell(times[1], "{:.0f}"), str(len(some))]] if some else []
    return report.drawn(["queue", "worker", "tasks/s", "(least – most)", "Chard is … times as fast", "CPU µs/task",
                         "of Chard's, times", "runs"], lines)
