"""How many tasks a second does a Swift program send, beside a C loop on librabbitmq that waits for the same confirms?

One by one, each after the confirm of the last; and in bulk, all in one call. C and Swift take turns, each time
on an empty queue of a broker that has become quiet. The clocks are the programs' own and begin when they are connected.
The Swift program is store-bench: `scripts/build store-bench`, or STORE_BENCH names one built elsewhere.
"""
import json
import os
import subprocess
from argparse import ArgumentParser
from collections.abc import Callable

import report
from runner import Bench
from servers import HERE
from workers import Chard

SWIFT = os.environ.get("STORE_BENCH") or str(HERE.parent / ".build/release/store-bench")
# The most unconfirmed tasks that the C sender allows.
KINDS = {"one by one": 1, "in bulk": 10_000}
TITLES = {"c": "C, librabbitmq", "swift": "Chard, Swift"}


def command(bench: Bench, sender: str, queue: str, type: str, tasks: int, window: int) -> list[str]:
    if sender == "c":
        return [str(bench.servers.bin / "fill"), "-q", queue, "-t", type, "-n", str(tasks), "-w", str(window),
                str(bench.servers.amqp_port)]
    return [SWIFT, "sending", "--queue", queue, "--tasks", str(tasks), "--batch", str(1 if window == 1 else tasks)]


def one(bench: Bench, sender: str, type: str, kind: str) -> dict:
    servers = bench.servers
    queue = f"bench-{type}"
    window = KINDS[kind]
    tasks = bench.options.sending_single if window == 1 else bench.options.sending_tasks
    found = {"sender": sender, "queue": type, "kind": kind}
    servers.delete_all()
    servers.declare(queue, type)
    servers.settle()
    done = subprocess.run(command(bench, sender, queue, type, tasks, window), capture_output=True, text=True,
                          env=os.environ | {"CHARD_CONFIG": str(Chard.config)})
    arrived = servers.waiting(queue)
    if done.returncode or arrived != tasks:
        problem = f"{arrived} of {tasks} tasks arrived, status {done.returncode}: {done.stderr[-1000:]}"
        bench.found["discarded"].append(f"sending {kind} by {sender}, {type} queue: {problem}")
        return found | {"problem": problem}
    figures = json.loads(done.stdout.splitlines()[-1])
    return found | {"rate": tasks / figures["seconds"], "cpu_us": figures["cpu_us"]}


def measure(bench: Bench, progress: Callable[[str], None]) -> list[dict]:
    found = []
    if not os.path.exists(SWIFT):
        bench.found["discarded"].append(f"sending: {SWIFT} is not there")
        return found
    for type in bench.options.queues:
        for kind in KINDS:
            for sender in ["c", *bench.options.runs * ["swift", "c"]]:
                found.append(one(bench, sender, type, kind))
                said = found[-1].get("problem") or "{rate:,.0f} tasks/s, {cpu_us:.2f} µs CPU each".format(**found[-1])
                progress(f"sending {kind}, {type} queue: {TITLES[sender]}: {said}")
    return found


def add_options(parser: ArgumentParser) -> None:
    parser.add_argument("--sending-tasks", type=int, default=100_000, help="tasks in each run in bulk (100000)")
    parser.add_argument("--sending-single", type=int, default=10_000,
                        help="tasks in each run one by one (10000): the broker's disk confirms each by itself")


def text(found: dict) -> str:
    lines = []
    for type in found["options"]["queues"]:
        for kind in KINDS:
            runs = [run for run in found["sending"] if run["queue"] == type and run["kind"] == kind]
            share = report.beside(runs, {"sender": "swift"}, {"sender": "c"}, "rate")
            for sender, title in TITLES.items():
                some = report.good(runs, sender=sender)
                lines += [[f"{type}, {kind}", title, *report.spread(run["rate"] for run in some),
                           report.cell(report.median(share) if sender == "swift" else None, "{:.2f}"),
                           report.cell(report.median(run["cpu_us"] for run in some), "{:.2f}"),
                           str(len(some))]] if some else []
    return report.drawn(["sending", "by", "tasks/s", "(least – most)", "of C's", "CPU µs each", "runs"], lines)
