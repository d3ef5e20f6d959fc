"""Chard with a Redis broker, beside Celery's worker, Dramatiq, taskiq and arq on the same server.

    .run/venv/bin/python Benchmarks/redis_broker.py [PART...]

The parts are python, swift, latency, growth and shutdown; the default is all. `swift` compares with the RabbitMQ that
CHARD_TEST_BROKER_URL names. Python workers have two processes, acknowledge late, and store no results unless a row
says so. Runs take turns, and medians of three are reported. Keep the machine otherwise idle.

Python tasks run under the installed wheel (installed.py), and Swift tasks under the example worker (CHARD_WORKER).
"""

import contextlib
import datetime
import os
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from pathlib import Path
from statistics import median

import installed
import peers
import pika
import report
from redis_rig import APPS, QUEUE, Command, Rig, Run, body, headers, message, until

WORKER = os.path.abspath(os.environ.get("CHARD_WORKER", ".build/release/example-worker"))
#: arq needs an older redis-py than the others.
ARQ = peers.FOLDER.with_name("arq-venv")
RUNS = int(os.environ.get("RUNS", "3"))
QUIET = ["--without-gossip", "--without-mingle", "--without-heartbeat", "-l", "warning"]


def python_worker(name: str, multiplier: int) -> Command:
    start = [installed.celery() if name == "Celery" else installed.chard(), "-A", "celery_tasks", "worker"]
    return [*start, "-c", 2, "--prefetch-multiplier", multiplier, *QUIET]


def swift_worker(rig: Rig, prefetch: int, broker: str | None = None, number: int = 0) -> Command:
    config = rig.folder / f"swift-{prefetch}.yaml"
    config.write_text(f"queues: {{{QUEUE}: {{routes: ['*'], prefetch: {prefetch}}}}}")
    servers = ["-b", broker or f"{rig.url}/0", "--result-backend", f"{rig.url}/1"]
    return [WORKER, "--config", config, *servers, "-n", f"w{number}@bench", *QUIET]


def take_turns(title: str, cases: dict[str, Callable[[], Run]]) -> None:
    runs: dict[str, list[Run]] = {name: [] for name in cases}
    for _ in range(RUNS):
        for name, case in cases.items():
            runs[name].append(case())
    rows = [
        [name, *(f"{median(getattr(run, key) for run in some):,.{digits}f}"
                 for key, digits in (("rate", 0), ("worker_us", 1), ("redis_us", 1)))]
        for name, some in runs.items()
    ]  # fmt: skip
    print(report.drawn([title, "tasks/s", "worker's CPU µs/task", "Redis's CPU µs/task"], rows), "\n", flush=True)


def backlog(rig: Rig, command: Command, tasks: int, size: int | None = None, **variables: str) -> Run:
    """Works off `tasks` of a backlog of `size`."""
    rig.broker.flushall()
    rig.fill(size or tasks, "python.add" if "celery_tasks" in command else "examples.add")
    with rig.running([command], **variables) as pids:
        return rig.measure(pids, lambda: (size or tasks) - rig.broker.llen(QUEUE), tasks)


def peer(rig: Rig, name: str, commands: list[Command], done: Callable[[int], int], tasks: int = 15_000) -> Run:
    rig.broker.flushall()
    subprocess.run([str(commands[0][0]), APPS / f"{name}_tasks.py", str(tasks)], env=rig.environment, check=True)
    with rig.running(commands, dramatiq_queue_prefetch="500") as pids:
        return rig.measure(pids, lambda: done(tasks), tasks)


def python(rig: Rig) -> None:
    peers.install(print)
    peers.install(print, APPS.parent / "requirements-arq.txt", ARQ)

    def app(name: str, multiplier: int, **variables: str) -> Callable[[], Run]:
        tasks = 30_000 if name == "Chard" else 5_000
        return lambda: backlog(rig, python_worker(name, multiplier), tasks, **variables)

    def acknowledged(_: int) -> int:
        group = rig.broker.xinfo_groups(QUEUE)[0]
        return int((group["entries-read"] or 0) - group["pending"])

    dramatiq = [peers.PYTHON, "-m", "dramatiq", "--processes", 2, "dramatiq_tasks"]
    taskiq = [peers.PYTHON, "-m", "taskiq", "worker", "--workers", 2, "--max-prefetch", 400, "--no-parse"]
    taskiq += ["--log-level", "WARNING", "taskiq_tasks:broker"]
    start = "import arq, arq_tasks; arq.run_worker(arq_tasks.Settings)"
    arq = [ARQ / "bin" / "python", "-c", start]
    take_turns(
        "Python, prefetch 1,000",
        {
            "Chard": app("Chard", 500),
            "Celery": app("Celery", 500),
            "Dramatiq": lambda: peer(rig, "dramatiq", [dramatiq], lambda n: n - rig.broker.hlen("dramatiq:bench.msgs")),
            "taskiq": lambda: peer(rig, "taskiq", [taskiq], acknowledged),
            "arq": lambda: peer(rig, "arq", [arq, arq], lambda n: n - rig.broker.zcard(QUEUE), 4_000),
        },
    )
    take_turns("Python, default prefetch", {name: app(name, 4) for name in ("Chard", "Celery")})
    storing = {name: app(name, 4, BENCH_RESULTS="1") for name in ("Chard", "Celery")}
    take_turns("Python, default prefetch, results", storing)


def swift(rig: Rig, tasks: int = 100_000) -> None:
    url = os.environ["CHARD_TEST_BROKER_URL"]

    def on_rabbitmq(prefetch: int) -> Run:
        rig.broker.flushall()
        # Celery's URL of the virtual host / ends with //.
        with pika.BlockingConnection(pika.URLParameters(url.removesuffix("//") + "/%2F")) as connection:
            channel = connection.channel()
            channel.queue_delete(QUEUE)
            channel.queue_declare(QUEUE, durable=True)
            for task in (rig.next_id() for _ in range(tasks)):
                properties = pika.BasicProperties("application/json", "utf-8", headers(task), 2, 0, task, task)
                channel.basic_publish("", QUEUE, body(1, 2), properties)
            until(lambda: channel.queue_declare(QUEUE, passive=True).method.message_count == tasks, 60)
        # The broker is still writing the messages to disk.
        time.sleep(3)
        with rig.running([swift_worker(rig, prefetch, url)]) as pids:
            return rig.measure(pids, rig.results.dbsize, tasks)

    for prefetch in (64, 1000):
        cases = {
            "Redis": lambda prefetch=prefetch: backlog(rig, swift_worker(rig, prefetch), tasks),
            "RabbitMQ": lambda prefetch=prefetch: on_rabbitmq(prefetch),
        }
        take_turns(f"Swift, prefetch {prefetch:,}, results", cases)


def trickle(rig: Rig, count: int, make: Callable[[], str]) -> None:
    """100 tasks per second."""
    start = time.monotonic()
    for number in range(count):
        time.sleep(max(0, start + number / 100 - time.monotonic()))
        rig.broker.lpush(QUEUE, make())


def latency(rig: Rig, tasks: int = 500) -> None:
    path = rig.folder / "waits"
    waits: dict[str, list[float]] = {"Chard": [], "Celery": []}

    def send(count: int) -> list[float]:
        path.write_text("")
        trickle(rig, count, lambda: message(rig.next_id(), body(time.monotonic()), "wait"))
        until(lambda: path.read_text().count("\n") == count, 60)
        return [float(line) for line in path.read_text().split()]

    for name in RUNS * list(waits):
        rig.broker.flushall()
        with rig.running([python_worker(name, 4)], BENCH_WAITS=str(path)):
            send(50)
            waits[name] += send(tasks)
    rows = [
        [name, *(f"{sorted(some)[int(len(some) * share)] * 1000:.2f}" for share in (0.5, 0.99))]
        for name, some in waits.items()
    ]
    print(report.drawn(["From send to start", "median, ms", "p99, ms"], rows), "\n", flush=True)


def growth(rig: Rig) -> None:
    """One run each, with Swift tasks."""
    worker = swift_worker(rig, 1000)
    delayed = f"chard:broker:delayed:{QUEUE}"
    tomorrow = (datetime.datetime.now(datetime.UTC) + datetime.timedelta(days=1)).isoformat()
    found = {f"backlog of {size:,}": backlog(rig, worker, 200_000, size) for size in (200_000, 2_000_000)}
    for size in (100_000, 1_000_000):
        rig.broker.flushall()
        rig.fill(size, eta=tomorrow)
        with rig.running([worker]) as pids:
            found[f"delaying {size:,}"] = rig.measure(pids, lambda: rig.broker.zcard(delayed), size)
            until(lambda: not rig.broker.llen(QUEUE), 600)
        rig.fill(200_000)
        with rig.running([worker]) as pids:
            found[f"beside {size:,} delayed"] = rig.measure(pids, rig.results.dbsize, 200_000)
    for size in (10, 100):
        found[f"{size} idle workers"] = beside_idle_workers(rig, size)
    rows = [[name, f"{run.rate:,.0f}", f"{run.worker_us:.1f}", f"{run.redis_us:.1f}"] for name, run in found.items()]
    print(report.drawn(["Growth", "tasks/s", "workers' CPU µs/task", "Redis's CPU µs/task"], rows), "\n", flush=True)


def beside_idle_workers(rig: Rig, workers: int, tasks: int = 1000) -> Run:
    """Without what the workers cost in the same time while no task arrives."""
    rig.broker.flushall()
    with rig.running([swift_worker(rig, 64, number=number) for number in range(workers)]) as pids:
        until(lambda: rig.broker.zcard("chard:broker:idle:bench") == workers, 120)
        # Each periodic job has run by then.
        time.sleep(7)
        first = rig.sample(pids)
        time.sleep(tasks / 100)
        second = rig.sample(pids)
        trickle(rig, tasks, lambda: message(rig.next_id(), body(1, 2)))
        third = rig.sample(pids)
    _, worker, server = ((c - 2 * b + a) / tasks * 1e6 for a, b, c in zip(first, second, third, strict=True))
    return Run(100, worker, server)


def shutdown(rig: Rig, held: int = 200) -> None:
    """Celery's worker requeues its delayed tasks under WATCH, while Chard works off another queue's backlog."""
    tomorrow = (datetime.datetime.now(datetime.UTC) + datetime.timedelta(days=1)).isoformat()
    entry = message("ID", body(1, 2), "python.add", tomorrow).replace(QUEUE, "held")
    rows = []
    for case, workers, permission in (("alone", 0, "+"), ("beside Chard", 1, "+"), ("without INFO", 1, "-")):
        rig.broker.flushall()
        rig.broker.execute_command("ACL", "SETUSER", "default", f"{permission}info")
        rig.broker.lpush("held", *(entry.replace("ID", rig.next_id()) for _ in range(held)))
        rig.fill(400_000 * workers, "python.add")
        with rig.running([[*python_worker("Celery", 4), "-Q", "held"]]) as (celery,):
            until(lambda: not rig.broker.llen("held"), 60)
            with rig.running([python_worker("Chard", 4)] * workers):
                until(lambda workers=workers: rig.broker.llen(QUEUE) <= 380_000 * workers, 60)
                os.kill(celery, signal.SIGTERM)
                start = time.monotonic()
                with contextlib.suppress(TimeoutError):
                    until(lambda: rig.broker.llen("held") == held, 30)
                rows.append([case, f"{time.monotonic() - start:.1f}", str(rig.broker.llen("held"))])
    rig.broker.execute_command("ACL", "SETUSER", "default", "+info")
    print(report.drawn(["Celery's shutdown", "seconds", f"requeued of {held}"], rows), "\n", flush=True)


def main() -> None:
    parts = {part.__name__: part for part in (python, swift, latency, growth, shutdown)}
    if unknown := set(sys.argv[1:]) - set(parts):
        sys.exit(f"unknown parts: {', '.join(sorted(unknown))}\n\n{__doc__}")
    with tempfile.TemporaryDirectory() as folder:
        rig = Rig(Path(folder))
        try:
            for name in sys.argv[1:] or parts:
                parts[name](rig)
        finally:
            rig.close()


if __name__ == "__main__":
    main()
