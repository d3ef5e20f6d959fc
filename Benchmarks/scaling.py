"""Does a task cost the same with four workers on one queue as with one?

Runs with one and with four alternate. The C baseline shows the effect of the machine and the broker. Everything shares
this machine, so on two cores the rate cannot rise, and CPU per task is the result that matters.
"""
import copy
import os
from argparse import ArgumentParser
from collections.abc import Callable

import cluster
import report
from runner import Bench

FEW = 1
MANY = 4


def measure(bench: Bench, progress: Callable[[str], None]) -> list[dict]:
    server = copy.copy(bench.servers)
    found = []
    server.url = os.environ["CELERY_BROKER_URL"]
    workers = list(filter(None, map(bench.worker, ("yardstick", "chard"))))
    for type in bench.options.queues:
        for count in [FEW, *bench.options.runs * [MANY, FEW]]:
            for worker in workers:
                found.append(cluster.one(bench, [server], worker, count, bench.options.scaling_tasks, type))
                progress(f"scaling, {type} queue, {count} at once: {report.run_line(worker, found[-1])}")
    return found


def add_options(parser: ArgumentParser) -> None:
    parser.add_argument("--scaling-tasks", type=int, default=300_000,
                        help="tasks in each run with one and four workers (300000): with fewer, starting them counts")


def text(found: dict) -> str:
    lines = []
    for type in found["options"]["queues"]:
        for name, title in (("yardstick", "C yardstick"), ("chard", "Chard")):
            runs = [run for run in found["scaling"] if run["queue"] == type and run["worker"] == name]
            for count in (FEW, MANY):
                some = report.good(runs, workers=count)
                share = report.beside(runs, {"workers": MANY}, {"workers": FEW}, "cpu_us") if count == MANY else []
                lines += [[type, f"{title}, {count}", *report.spread(run["rate"] for run in some),
                           report.cell(report.median(run["cpu_us"] for run in some), "{:.2f}"),
                           report.cell(report.median(share), "{:.2f}"), str(len(some))]] if some else []
    head = ["queue", "workers", "tasks/s", "(least – most)", "CPU µs/task", "of one worker's", "runs"]
    return report.drawn(head, lines)
