"""What a no-op Python task costs with and without task events, beside another build of Chard."""

import argparse
import contextlib
from collections.abc import Callable

import installed
import report
from events import Listener
from python_apps import AppWorker
from runner import Bench


def add_options(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--baseline", metavar="WHEEL", help="the absolute path of another wheel to compare with")


def measure(bench: Bench, progress: Callable[[str], None]) -> list[dict]:
    builds = {"this": AppWorker("chard", False, 500)}
    if bench.options.baseline:
        builds["baseline"] = AppWorker("chard", False, 500)
        folder = installed.FOLDER.with_name("python-baseline-venv")
        builds["baseline"].program = installed.chard(bench.options.baseline, folder)
    found = []
    for _ in range(bench.options.runs):
        for events in False, True:
            for build, worker in builds.items():
                listener = Listener(bench.servers) if events else contextlib.nullcontext()
                run = bench.one_throughput(worker, "classic", ["-E"] * events, listener, bench.options.tasks)
                found.append(run | {"build": build, "events": events})
                progress(f"python, {build} build, events {'on' if events else 'off'}: {report.run_line(worker, run)}")
    return found


def text(found: dict) -> str:
    runs = found["python-events"]
    lines = []
    for events, build in dict.fromkeys((run["events"], run["build"]) for run in runs):
        some = report.good(runs, events=events, build=build)
        cpu_us = report.cell(report.median(run["cpu_us"] for run in some), "{:,.1f}")
        lines.append(["on" if events else "off", build, *report.spread(run["rate"] for run in some), cpu_us])
    return report.drawn(["Python task, events", "build", "tasks/s", "(least – most)", "CPU µs/task"], lines)
