"""Durable processes: throughput against DBOS, the cost of large fan-outs and long histories, and timer lateness.

    python3 -m venv /tmp/dbos && /tmp/dbos/bin/pip install dbos
    eval "$(scripts/services dev env)"
    .run/venv/bin/python Benchmarks/processes.py --dbos /tmp/dbos/bin/python

Throughput counts processes of five steps that do nothing. Chard and DBOS take turns on the same PostgreSQL.
Name measurements to run only those, as in `processes.py each timers`.
"""
import argparse
import json
import os
import subprocess
import sys
import time
import urllib.request
import uuid
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from statistics import median
from urllib.parse import urlsplit

import pika
import psycopg
import yaml
from waiting import wait_until

ROOT = Path(__file__).resolve().parent.parent
CHARD = os.environ.get("CHARD") or str(ROOT / ".build/release/chard")

#: DBOS at its best: threads that call workflows directly, so that none waits for a queue.
DBOS = """
import sys, threading, time
from dbos import DBOS
url, count, threads = sys.argv[1], int(sys.argv[2]), int(sys.argv[3])
DBOS(config={"name": "bench", "system_database_url": url, "log_level": "ERROR", "run_admin_server": False})

@DBOS.step()
def echo(value):
    return value

@DBOS.workflow()
def five(value):
    for _ in range(5):
        value = echo(value)
    return value

DBOS.launch()
five(0)
print("ready", flush=True)
sys.stdin.readline()
def work():
    for number in range(count // threads):
        assert five(number) == number
workers = [threading.Thread(target=work) for _ in range(threads)]
for worker in workers: worker.start()
for worker in workers: worker.join()
print("done", flush=True)
DBOS.destroy()
"""


class Database:
    """A database that exists for one run."""

    def __init__(self) -> None:
        self.admin = os.environ["CHARD_TEST_POSTGRES_1"]
        self.name = f"bench_{uuid.uuid4().hex[:8]}"
        self.url = self.admin.rpartition("/")[0] + f"/{self.name}"

    def __enter__(self) -> str:
        with psycopg.connect(self.admin, autocommit=True) as connection:
            connection.execute(f"CREATE DATABASE {self.name}")
        return self.url

    def __exit__(self, *_: object) -> None:
        with psycopg.connect(self.admin, autocommit=True) as connection:
            connection.execute(f"DROP DATABASE {self.name} WITH (FORCE)")


def dbos(python: str, count: int, processes: int, threads: int) -> float:
    with Database() as url:
        command = [python, "-c", DBOS, url, str(count // processes), str(threads)]
        started = []
        for _ in range(processes):                            # the first makes the tables
            started.append(subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True))
            while started[-1].stdout.readline().strip() != "ready":
                assert started[-1].poll() is None, "DBOS has ended"
        began = time.monotonic()
        for process in started:
            process.stdin.write("go\n")
            process.stdin.flush()
        for process in started:
            while process.stdout.readline().strip() != "done":
                assert process.poll() is None, "DBOS has ended"
        seconds = time.monotonic() - began
        for process in started:
            process.wait(30)
    return count / seconds


class Bench:
    """Workers that drive processes and run their steps."""

    def __init__(self, url: str, database: psycopg.Connection, folder: Path) -> None:
        self.database = database
        self.folder = folder
        self.queue = f"bench-{uuid.uuid4().hex[:8]}"
        self.environment = {**os.environ, "CHARD_PROCESSES_URL": url}
        self.workers: list[subprocess.Popen] = []
        broker = os.environ["CELERY_BROKER_URL"].removesuffix("//") + "/%2F?heartbeat=0"
        self.connection = pika.BlockingConnection(pika.URLParameters(broker))
        self.channel = self.connection.channel()

    def echo(self, value: object, **more: object) -> dict:
        return {"task": "ai.inference.echo", "queue": self.queue, "args": [value], **more}

    def publish(self, name: str, steps: dict, **head: object) -> None:
        file = self.folder / f"{name}.yaml"
        file.write_text(yaml.safe_dump({"process": name, "version": "1.0.0", "steps": steps, **head}))
        subprocess.run([CHARD, "process", "publish", file], env=self.environment, check=True, stdout=subprocess.DEVNULL)

    def start_workers(self, count: int, *options: str) -> None:
        config = self.folder / "queues.yaml"
        config.write_text(yaml.safe_dump({"queues": {self.queue: {"concurrency": 64, "prefetch": 1000}}}))
        for number in range(count):
            words = ["--config", config, "-n", f"{self.queue}-{number}@%h", "-l", "warning", *options]
            self.workers.append(subprocess.Popen([CHARD, "worker", *words], env=self.environment))
        wait_until(lambda: self.channel.queue_declare(self.queue, durable=True).method.consumer_count == count,
                   600, "the consumers")

    def start(self, name: str, *, replies: bool = False, **values: object) -> str:
        ident = str(uuid.uuid4())
        headers = {"task": "chard.process.start", "id": ident, "lang": "py", "ignore_result": not replies}
        properties = pika.BasicProperties(content_type="application/json", content_encoding="utf-8",
                                          correlation_id=ident, delivery_mode=2, headers=headers)
        self.channel.basic_publish("", "chard.process", json.dumps([[name, values], {}, {}]).encode(), properties)
        return ident

    def wait_until_completed(self, count: int) -> None:
        query = "SELECT count(*) FROM chard.processes WHERE status = 'completed'"
        wait_until(lambda: self.database.execute(query).fetchone()[0] >= count, 600, "all processes")

    def run(self, name: str, **values: object) -> tuple[str, float]:
        """Runs one process, and returns its ID and its seconds."""
        ident = self.start(name, **values)
        query = "SELECT status, extract(epoch FROM ended - started)::float FROM chard.processes WHERE id = %s"
        wait_until(lambda: (self.database.execute(query, [ident]).fetchone() or [0, None])[1] is not None,
                   600, "the process")
        status, seconds = self.database.execute(query, [ident]).fetchone()
        assert status == "completed", f"{name} is {status}"
        return ident, seconds

    def cpu_seconds(self) -> float:
        stats = [Path(f"/proc/{worker.pid}/stat").read_text().rpartition(")")[2].split() for worker in self.workers]
        return sum(int(fields[11]) + int(fields[12]) for fields in stats) / os.sysconf("SC_CLK_TCK")

    def close(self) -> None:
        for worker in self.workers:
            worker.terminate()
        for worker in self.workers:
            worker.wait(30)
        self.channel.queue_delete(self.queue)
        self.connection.close()


@contextmanager
def new_bench() -> Iterator[Bench]:
    folder = ROOT / ".run" / "bench-processes"
    folder.mkdir(parents=True, exist_ok=True)
    with Database() as url, psycopg.connect(url, autocommit=True) as database:
        bench = Bench(url, database, folder)
        try:
            yield bench
        finally:
            bench.close()


def chard(count: int, workers: int) -> tuple[float, float, float]:
    """Processes per second; and without a backlog, the median and the 99th percentile of their duration in ms."""
    with new_bench() as bench:
        bench.publish("five", {f"s{n}": bench.echo(f"{{{{s{n - 1}.result}}}}" if n else 0) for n in range(5)})
        bench.start_workers(workers)
        bench.run("five")
        began = time.monotonic()
        for _ in range(count):
            bench.start("five")
        bench.wait_until_completed(count + 1)
        seconds = time.monotonic() - began
        marker = bench.database.execute("SELECT now()").fetchone()[0]
        for _ in range(300):
            bench.start("five")
            bench.connection.sleep(0.01)
        bench.wait_until_completed(count + 301)
        times = "SELECT extract(epoch FROM ended - started)::float * 1000 FROM chard.processes WHERE started > %s"
        took = sorted(row[0] for row in bench.database.execute(times, [marker]))
    return count / seconds, median(took), took[int(len(took) * 0.99)]


def throughput(arguments: argparse.Namespace) -> None:
    own = []
    theirs = []
    for _ in range(arguments.runs):
        rate, middle, late = chard(arguments.count, arguments.workers)
        own.append(rate)
        print(f"Chard: {rate:,.0f} processes/s; alone, five steps take {middle:.1f} ms, p99 {late:.1f} ms", flush=True)
        if arguments.dbos:
            best = max(dbos(arguments.dbos, arguments.dbos_count, processes, 16) for processes in (1, 2))
            theirs.append(best)
            print(f"DBOS: {best:,.0f} processes/s", flush=True)
    if theirs:
        ours = median(own)
        others = median(theirs)
        print(f"medians: {ours:,.0f} and {others:,.0f}, {ours / others:.1f} times as many")


def each(arguments: argparse.Namespace) -> None:
    """The time and the workers' CPU time for one item of a large list, and of a list a tenth as long."""
    large = arguments.size
    small = arguments.size // 10
    with new_bench() as bench:
        for limit in (1, 10, None):
            step = bench.echo("{{item}}", each="{{input.items}}", **({"at_once": limit} if limit else {}))
            bench.publish(f"each_{limit or 'all'}", {"all": step}, input={"items": "list"})
        bench.start_workers(arguments.workers)
        bench.run("each_all", items=list(range(small)))
        for limit in (1, 10, "all"):
            costs = []
            for size, runs in ((small, 3), (large, 1)):
                before = bench.cpu_seconds()
                seconds = median(bench.run(f"each_{limit}", items=list(range(size)))[1] for _ in range(runs))
                costs.append((seconds * 1000 / size, (bench.cpu_seconds() - before) * 1000 / size / runs))
            (time_a, cpu_a), (time_b, cpu_b) = costs
            print(f"each, {limit} at once: an item of {small:,} takes {time_a:.3f} ms, of {large:,} {time_b:.3f} ms "
                  f"({time_b / time_a:.2f} times); CPU {cpu_a:.3f} and {cpu_b:.3f} ms ({cpu_b / cpu_a:.2f} times)",
                  flush=True)


def history(arguments: argparse.Namespace) -> None:
    """The time for one round of a loop, at its beginning and at its end. Each round adds at least two events."""
    rounds = arguments.size // 2
    with new_bench() as bench:
        repeat = {"until": f"{{{{result}}}} >= {rounds}", "max": rounds}
        bench.publish("plain", {"a": bench.echo("{{loop.round}}", repeat=repeat)})
        undo = {"task": "ai.inference.echo"}
        bench.publish("compensable", {"a": bench.echo("{{loop.round}}", repeat=repeat, undo=undo)})
        bench.start_workers(arguments.workers)
        query = """SELECT extract(epoch FROM time)::float * 1000, json_array_length(events) FROM chard.process_events
                   WHERE process = %s ORDER BY number"""
        for name in ("plain", "compensable"):
            rows = bench.database.execute(query, [bench.run(name)[0]]).fetchall()
            span = len(rows) // 10
            first = (rows[span + 5][0] - rows[5][0]) / span
            last = (rows[-1][0] - rows[-1 - span][0]) / span
            print(f"history, {name} rounds: a step takes {first:.2f} ms at first, and {last:.2f} ms after "
                  f"{sum(count for _, count in rows):,} events ({last / first:.2f} times)", flush=True)


def timers(arguments: argparse.Namespace) -> None:
    """How late timers fire while Redis works, refuses connections and is frozen. Each process stores a result."""
    backend = os.environ["CELERY_RESULT_BACKEND"]
    address = urlsplit(backend).netloc.rpartition("@")[2]
    command = [sys.executable, ROOT / "scripts" / "fault_proxy.py", "--until-eof", f"redis={address}"]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as proxy, \
            new_bench() as bench:
        ports = json.loads(proxy.stdout.readline())

        def change(mode: str) -> None:
            body = json.dumps({"mode": mode, "reset": mode != "hang"}).encode()
            urllib.request.urlopen(urllib.request.Request(ports["control"] + "/redis", body, method="PUT")).read()

        bench.publish("timer", {"a": {"wait": "1s"}})
        bench.start_workers(arguments.workers, "-l", "critical", "--result-backend",
                            backend.replace(address, f"127.0.0.1:{ports['redis']}"))
        query = """SELECT extract(epoch FROM ended - started)::float * 1000 - 1000 FROM chard.processes
                   WHERE id = ANY (%s::uuid[]) ORDER BY 1"""
        for number, (mode, state) in enumerate((("up", "up"), ("hang", "frozen"), ("refuse", "down")), 1):
            change(mode)
            started = []
            for _ in range(200):
                started.append(bench.start("timer", replies=True))
                bench.connection.sleep(0.015)
            bench.wait_until_completed(200 * number)
            late = [row[0] for row in bench.database.execute(query, [started])]
            print(f"timers, Redis {state}: median {median(late):.0f} ms late, at most {late[-1]:.0f} ms", flush=True)
        change("up")


def main() -> None:
    measurements = {one.__name__: one for one in (throughput, each, history, timers)}
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("names", nargs="*", metavar="MEASUREMENT", help=f"{', '.join(measurements)}; default: all")
    parser.add_argument("--dbos", help="a Python that has dbos; without it only Chard is measured")
    parser.add_argument("--count", type=int, default=10_000, help="Chard's processes in a throughput run")
    parser.add_argument("--dbos-count", type=int, default=2_000)
    parser.add_argument("--workers", type=int, default=1, help="Chard's")
    parser.add_argument("--runs", type=int, default=3, help="of the throughput measurement")
    parser.add_argument("--size", type=int, default=10_000, help="items of the large list, and events of the history")
    arguments = parser.parse_args()
    if unknown := set(arguments.names) - set(measurements):
        parser.error(f"unknown measurement: {', '.join(sorted(unknown))}")
    for name in arguments.names or measurements:
        measurements[name](arguments)


main()
