"""One Python app under the wheel's `chard -A` and under `celery worker`, beside taskiq and Dramatiq.

All have two processes that run tasks, and store results in Redis. Beside taskiq and Dramatiq, all prefetch 1000 tasks
and acknowledge late. The other rows have Celery's default settings. CPU time is that of all processes of a worker.
"""

import argparse
import json
import time
from collections.abc import Callable

import installed
import peers
import report
from observe import Observer, pss_mb
from runner import Bench
from servers import HERE, Servers, TaskIDs
from workers import Running, Worker, running

QUEUE = "bench-classic"
#: Title, whether it is the Django app, the prefetch multiplier, and the seconds of CPU in the task's body.
#: A case without a multiplier has the default settings.
CASES = [
    ("no-op, prefetch 1,000", False, 500, 0.0),
    ("no-op", False, None, 0.0),
    ("no-op, Django", True, None, 0.0),
    ("10 ms body", False, None, 0.01),
]


class LateObserver(Observer):
    """Looks for the worker's processes only once tasks run: Chard writes a key before it has children."""

    def watch(self, tasks: int, seconds: float, alive: Callable[[], bool]) -> None:
        deadline = time.monotonic() + seconds
        while self.results.count() < 5 and alive() and time.monotonic() < deadline:
            time.sleep(self.INTERVAL)
        super().watch(tasks, seconds, alive)


class AppWorker(Worker):
    observer = LateObserver

    def __init__(self, name: str, django: bool, multiplier: int | None, body: float = 0, children: int = 2) -> None:
        self.name = name
        self.title = name.capitalize()
        self.body = body
        self.children = children
        self.program = installed.celery() if name == "celery" else installed.chard()
        self.variables = [f"BENCH_DJANGO={'1' if django else ''}", f"BENCH_PREFETCH_MULTIPLIER={multiplier or ''}"]

    def fill(self, servers: Servers, queue: str, type: str, tasks: int) -> TaskIDs:
        task = ["python.burn", "-a", f"[{self.body}]"] if self.body else ["python.add"]
        return servers.fill(queue, type, tasks, "-k", *task)

    def command(self, servers: Servers, queue: str, type: str, latency: bool) -> list[object]:
        start = [self.program, "-A", "python_app", "worker"]
        # In the benchmarks' folder, the worker would read their queues.yaml.
        return ["env", "-C", servers.folder, f"PYTHONPATH={HERE}", *self.variables, *start, "-c", self.children]


def add_options(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--async-tasks", type=int, default=10_000, help="async tasks that sleep at once (10000)")


def measure(bench: Bench, progress: Callable[[str], None]) -> dict:
    peers.install(progress)
    return {
        "throughput": throughput(bench, progress),
        "memory": {name: memory(bench, name, progress) for name in ("celery", "chard")},
        "async": sleepers(bench),
    }


def throughput(bench: Bench, progress: Callable[[str], None]) -> list[dict]:
    """Each other worker's run is between two of Chard."""
    options = bench.options
    found = []
    for case, django, multiplier, body in CASES:
        chard, celery = (AppWorker(name, django, multiplier, body) for name in ("chard", "celery"))
        others = [celery, *(peers.PEERS if case == CASES[0][0] else [])]
        for worker in [chard, *options.runs * [*others, chard]]:
            tasks = 1000 if body else options.tasks if worker is chard else options.celery_tasks
            found.append(bench.one_throughput(worker, "classic", tasks=tasks) | {"case": case})
            progress(f"python, {case}: {report.run_line(worker, found[-1])}")
    return found


def work_off(bench: Bench, process: Running, tasks: int) -> TaskIDs:
    bench.servers.results.clear()
    ids = bench.servers.fill(QUEUE, "classic", tasks, "-k", "python.add")
    bench.wait_for(ids, process)
    return ids


def memory(bench: Bench, name: str, progress: Callable[[str], None]) -> list[list[float]]:
    """Eight Django children: PSS and anonymous memory after 10,000 tasks, and for Chard after each further 100,000."""
    bench.servers.delete_all()
    done = 0
    found = []
    with running(AppWorker(name, True, 125, children=8), bench.servers, QUEUE, "classic") as process:
        while done < (bench.options.soak_tasks if name == "chard" else 1):
            done += len(work_off(bench, process, 100_000 if done else 10_000))
            found.append([done, *(round(size, 1) for size in pss_mb(process.pid))])
            progress(f"python, memory of {name}: {found[-1][1]} MiB PSS after {done:,} tasks")
    return found


def sleepers(bench: Bench) -> list[dict]:
    """How many async tasks sleep at the same moment, by their own clocks."""
    servers = bench.servers
    tasks = bench.options.async_tasks
    found = []
    for seconds in 1, 5:
        servers.delete_all()
        servers.results.clear()
        ids = servers.fill(QUEUE, "classic", tasks, "-k", "python.sleep", "-a", f"[{seconds}]")
        options = ["--async-concurrency", tasks]
        worker = AppWorker("chard", False, 500)
        worker.variables.append("BENCH_ASYNC=1")
        with running(worker, servers, QUEUE, "classic", options=options) as process:
            peak = (0.0, 0.0)
            deadline = time.monotonic() + 120
            while servers.results.count() < tasks and time.monotonic() < deadline:
                time.sleep(0.5)
                peak = max(peak, pss_mb(process.pid))
        spans = [json.loads(servers.results.command("GET", f"celery-task-meta-{each}"))["result"] for each in ids[:]]
        moments = sorted([(began, 1) for began, _ in spans] + [(ended, -1) for _, ended in spans])
        now = most = 0
        for _, change in moments:
            now += change
            most = max(most, now)
        found.append({"sleep": seconds, "most": most, "seconds": moments[-1][0] - moments[0][0], "peak_mb": peak})
    return found


def text(found: dict) -> str:
    part = found["python"]
    lines = []
    for case, *_ in CASES:
        runs = [run for run in part["throughput"] if run["case"] == case]
        for name in dict.fromkeys(run["worker"] for run in runs):
            some = report.good(runs, worker=name)
            rate, cpu = (
                None
                if name == "chard"
                else report.median(report.beside(runs, {"worker": name}, {"worker": "chard"}, key))
                for key in ("rate", "cpu_us")
            )
            cpu_us = report.cell(report.median(run["cpu_us"] for run in some), "{:,.0f}")
            rates = report.spread(run["rate"] for run in some)
            lines.append(
                [case, name, *rates, report.cell(rate and 1 / rate, "{:.2f}"), cpu_us, report.cell(cpu, "{:.2f}")]
            )
    head = ["Python task", "worker", "tasks/s", "(least – most)", "Chard's rate, times", "CPU µs/task", "of Chard's"]
    notes = [
        f"{name} with 8 Django children, [tasks, PSS in MiB, anonymous MiB]: {sizes}"
        for name, sizes in part["memory"].items()
    ]
    notes += [
        f"{found['options']['async_tasks']:,} async tasks that sleep {run['sleep']} s: {run['most']:,} at once, "
        f"all done in {run['seconds']:.1f} s, {run['peak_mb'][0]:.0f} MiB PSS, {run['peak_mb'][1]:.0f} MiB anonymous"
        for run in part["async"]
    ]
    return "\n".join([report.drawn(head, lines), "", *notes])
