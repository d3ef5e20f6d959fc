"""How soon does a worker run its first task, and how much memory does it keep?

The first task waits in the queue already. The time is from just before the program is started until Redis announces the
task's result. Chard and Python's Celery take turns. Memory is that of `--only memory`: idle, and while a million tasks
go through one worker (`--soak-tasks 10000000` for ten).
"""
import time
from argparse import ArgumentParser
from collections.abc import Callable

import report
from observe import Results
from runner import Bench
from workers import Worker, running

QUEUE = "bench-classic"


def start(bench: Bench, worker: Worker) -> dict:
    servers = bench.servers
    found = {"worker": worker.name}
    task = servers.fill(QUEUE, "classic", 1)[0]
    listener = Results(servers.redis_port)
    listener.socket.settimeout(30)
    listener.command("SUBSCRIBE", f"celery-task-meta-{task}")
    time.sleep(0.5)                                          # lets the broker and Redis clean up after the last worker
    with running(worker, servers, QUEUE, "classic") as process:
        try:
            heard = listener.reply()[2]
            found["ms"] = (time.monotonic() - process.begun) * 1000
            problem = process.end() or (None if b"SUCCESS" in heard else f"the task has failed: {heard}")
        except TimeoutError:
            problem = f"the task had not run after 30 s: {process.end() or ''}"
    listener.socket.close()
    if problem:
        bench.found["discarded"].append(f"{worker.name}, start: {problem}")
        return found | {"problem": problem}
    return found


def measure(bench: Bench, progress: Callable[[str], None]) -> list[dict]:
    found = []
    bench.servers.delete_all()
    for _ in range(bench.options.starts):
        for worker in bench.tasks_workers():
            found.append(start(bench, worker))
            said = found[-1].get("problem") or "first task after {ms:,.0f} ms".format(**found[-1])
            progress(f"footprint: {worker.title:13} {said}")
    return found


def add_options(parser: ArgumentParser) -> None:
    parser.add_argument("--starts", type=int, default=15, help="starts of each worker (15)")


def text(found: dict) -> str:
    lines = []
    for name, title in (("chard", "Chard"), ("celery", "Python Celery")):
        times = [run["ms"] for run in report.good(found["footprint"], worker=name)]
        if times:
            lines.append(["start until the first task has run, ms", title, *report.spread(times), str(len(times))])
    memory = found.get("memory", {})
    if memory.get("late_mb"):
        for what, key in (("idle", "idle_mb"), (f"after {memory['early_tasks']:,} tasks", "early_mb"),
                          (f"after {memory['tasks']:,} tasks", "late_mb"), ("at most", "peak_mb")):
            lines.append([f"resident MB, {what}", "Chard", f"{memory[key]:.1f}", "–", "1"])
    return report.drawn(["what", "worker", "median", "(least – most)", "runs"], lines)
