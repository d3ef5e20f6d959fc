"""Many processes running at once, while workers are killed and servers are restarted.

    eval "$(scripts/services dev up all)"
    .run/venv/bin/python Benchmarks/processes_load.py
    scripts/services dev wipe

Processes are started evenly; each has five steps and a wait in their middle. When as many are running as were asked
for, starts and steps are measured; then a worker is killed every 10 s, and PostgreSQL, Redis and RabbitMQ are restarted
once. In the end all must be over, and a ledger that the tasks have written must be right; else the exit status is 1.
"""
import argparse
import json
import os
import re
import shlex
import shutil
import subprocess
import sys
import tempfile
import threading
import time
import uuid
from pathlib import Path
from random import random
from statistics import mean, median

import pika
import psycopg
import yaml
from process_ledger import STEPS, check, definition
from waiting import wait_until

ROOT = Path(__file__).resolve().parent.parent
CHARD = os.environ.get("CHARD") or str(ROOT / ".build/release/chard")
EXAMPLES = os.environ.get("CHARD_WORKER") or str(ROOT / ".build/release/example-worker")
SERVERS = ("postgres1", "redis", "rabbit")


class Starter:
    """Starts processes at a rate. Unconfirmed messages are sent again with the same ID."""

    #: Each waits for the broker's confirmation.
    threads = 8

    def __init__(self, name: str, rate: float) -> None:
        self.process = name
        self.rate = rate
        self.ends = False
        #: Whether each is to fail.
        self.started: dict[str, bool] = {}
        #: When the newest was sent, and its id.
        self.newest: tuple[float, str] = (0, "")
        self.running = [threading.Thread(target=self.run, daemon=True) for _ in range(self.threads)]

    def start(self) -> None:
        for thread in self.running:
            thread.start()

    def end(self) -> None:
        self.ends = True
        for thread in self.running:
            thread.join(60)

    def run(self) -> None:
        channel = None
        due = time.monotonic() + random() * self.threads / self.rate
        count = 0
        while not self.ends:
            time.sleep(max(0, due - time.monotonic()))
            due = max(due, time.monotonic() - 1) + self.threads / self.rate
            count += 1
            ident = str(uuid.uuid4())
            self.newest = (time.time(), ident)
            while not self.send(channel, ident, count % 10 == 0):
                channel = self.connect()
            self.started[ident] = count % 10 == 0

    def connect(self) -> pika.adapters.blocking_connection.BlockingChannel | None:
        url = re.sub("//$", "/%2F", os.environ["CELERY_BROKER_URL"])
        try:
            channel = pika.BlockingConnection(pika.URLParameters(url)).channel()
            channel.confirm_delivery()
            return channel
        except (pika.exceptions.AMQPError, OSError):
            time.sleep(0.2)
            return None

    def send(self, channel: pika.adapters.blocking_connection.BlockingChannel | None, ident: str, fails: bool) -> bool:
        if channel is None:
            return False
        body = json.dumps([[self.process, {"fails": fails}], {}, {}]).encode()
        headers = {"task": "chard.process.start", "id": ident, "lang": "py", "ignore_result": True}
        properties = pika.BasicProperties(content_type="application/json", content_encoding="utf-8",
                                          correlation_id=ident, delivery_mode=2, headers=headers)
        try:
            channel.basic_publish("", "chard.process", body, properties, mandatory=True)
            return True
        except (pika.exceptions.AMQPError, OSError):
            return False


class Load:
    """The workers, the database, and its queries."""

    def __init__(self, folder: Path, url: str, wait: float) -> None:
        self.url = url
        self.queue = f"load-{uuid.uuid4().hex[:8]}"
        self.environment = {**os.environ, "CHARD_PROCESSES_URL": url}
        self.logs = folder / "logs"
        self.logs.mkdir()
        # In memory if possible, because a file for each process would dominate the disk's load.
        memory = Path("/dev/shm")
        self.ledger = Path(tempfile.mkdtemp(prefix="chard-load-", dir=memory if memory.is_dir() else folder))
        self.config = folder / "queues.yaml"
        self.config.write_text(yaml.safe_dump({"queues": {self.queue: {"concurrency": 500, "prefetch": 500}}}))
        file = folder / "load.yaml"
        file.write_text(yaml.safe_dump(definition("load", self.queue, self.ledger, wait), sort_keys=False))
        subprocess.run([CHARD, "process", "publish", file], env=self.environment, check=True, stdout=subprocess.DEVNULL)
        self.workers = [self.worker(number) for number in range(4)]

    def worker(self, number: int) -> subprocess.Popen[bytes]:
        """Two drive processes, two run their tasks."""
        program, queue = ((CHARD, "chard.process"), (EXAMPLES, self.queue))[number % 2]
        words = [program, "worker"] if program == CHARD else [program]
        words += ["--config", self.config, "-Q", queue, "-n", f"load-{number}@%h", "-l", "warning"]
        with (self.logs / str(number)).open("ab") as log:
            return subprocess.Popen(words, env=self.environment, stdout=log, stderr=log)

    def kill(self, number: int) -> None:
        self.workers[number].kill()
        self.workers[number].wait()
        self.workers[number] = self.worker(number)

    def ask(self, sql: str, *values: object) -> list[tuple]:
        """Retries until the database responds."""
        for _ in range(600):
            try:
                with psycopg.connect(self.url, autocommit=True, connect_timeout=5) as connection:
                    return connection.execute(sql, values).fetchall()
            except psycopg.OperationalError:
                time.sleep(0.1)
        raise TimeoutError("the database is away for a minute")

    def running(self) -> int:
        return self.ask("SELECT count(*) FROM chard.processes WHERE status <> 'completed' AND ended IS NULL")[0][0]

    def show_unfinished(self) -> None:
        sql = """SELECT id::text, status, wake_at::text, poll_at::text, (
                   SELECT events::text FROM chard.process_events WHERE process = id ORDER BY number DESC LIMIT 1
                 ) FROM chard.processes WHERE ended IS NULL LIMIT 5"""
        print(self.running(), "unfinished;", self.ask("SELECT count(*) FROM chard.process_messages")[0][0], "unsent")
        for row in self.ask(sql):
            print(*row, flush=True)

    def starts(self, starter: Starter, seconds: float) -> list[float]:
        """Milliseconds from the message until the process is visible, for one process at a time."""
        took = []
        end = time.monotonic() + seconds
        with psycopg.connect(self.url, autocommit=True) as connection:
            while time.monotonic() < end:
                sent, ident = starter.newest
                while not connection.execute("SELECT 1 FROM chard.processes WHERE id = %s", [ident]).fetchone():
                    time.sleep(0.005)
                took.append((time.time() - sent) * 1000)
                while starter.newest[1] == ident:
                    time.sleep(0.005)
        return sorted(took)

    def steps(self, since: float) -> list[float]:
        """Milliseconds of the steps that began since then. Their tasks do almost nothing."""
        sql = """SELECT e.process, extract(epoch FROM e.time)::float * 1000, e.events FROM (
                   SELECT id FROM chard.processes WHERE changed > to_timestamp(%s) ORDER BY random() LIMIT 5000
                 ) p JOIN chard.process_events e ON e.process = p.id ORDER BY e.process, e.number"""
        took = []
        began = {}
        for process, moment, events in self.ask(sql, since):
            for event in events:
                job = (process, event.get("step"))
                if job[1] in STEPS and event["event"] == "began":
                    began.setdefault(job, moment)
                elif event["event"] == "ended" and began.get(job, 0) > since * 1000:
                    took.append(moment - began[job])
        return sorted(took)

    def end(self) -> None:
        for worker in self.workers:
            worker.terminate()
        for worker in self.workers:
            worker.wait(60)
        shutil.rmtree(self.ledger, ignore_errors=True)


def trouble(load: Load, seconds: float, between: float) -> int:
    """Kills one worker after the other, and restarts each server once."""
    services = shlex.split(os.environ["CHARD_TEST_SERVICES"])
    killed = 0
    end = time.monotonic() + seconds
    servers = list(SERVERS)
    while time.monotonic() < end or servers:
        time.sleep(between)
        load.kill(killed % 4)
        killed += 1
        if servers and killed % 2:
            subprocess.run([*services, "restart", servers.pop(0)], check=True, stdout=subprocess.DEVNULL,
                           stderr=subprocess.DEVNULL)
    return killed


def measure(arguments: argparse.Namespace, folder: Path, url: str) -> bool:
    load = Load(folder, url, arguments.wait)
    # A few more than needed, because senders sometimes fall behind.
    starter = Starter("load", 1.1 * arguments.count / arguments.wait)
    try:
        starter.start()
        wait_until(lambda: load.running() >= arguments.count, arguments.wait * 4 + 60,
                   f"{arguments.count} at once", 0.2)
        since = time.time()
        running = load.running()
        starts = load.starts(starter, arguments.calm)
        if not (steps := load.steps(since)):
            # On a busy machine, a short measurement may be over before a step has ended.
            wait_until(lambda: load.steps(since), arguments.patience, "the end of a step", 0.2)
            steps = load.steps(since)
        print(f"{running:,} running at once, {starter.rate:.0f} more a second: a start takes {median(starts):.0f} ms, "
              f"p99 {starts[int(len(starts) * 0.99)]:.0f} ms; a step {mean(steps):.0f} ms on average, "
              f"p99 {steps[int(len(steps) * 0.99)]:.0f} ms", flush=True)
        killed = trouble(load, arguments.trouble, arguments.between)
        starter.end()
        try:
            wait_until(lambda: not load.running(), arguments.patience, "the end of all", 0.2)
        except TimeoutError:
            load.show_unfinished()
            raise
        found = load.ask("SELECT id::text, status, reason FROM chard.processes")
        ends = {row[0]: row[1] for row in found}
        reasons = {row[0]: row[2] for row in found}
        wrong = check(load.ledger, starter.started, ends)
    finally:
        starter.ends = True
        load.end()
    print(f"{len(starter.started):,} processes while {killed} workers were killed and {', '.join(SERVERS)} restarted: "
          + ", ".join(f"{count} {what}" for what, count in wrong.items()), flush=True)
    others = [one for one, fails in starter.started.items() if ends.get(one) != ("failed" if fails else "completed")]
    for ident in others[:5]:
        print(f"{ident} is {ends.get(ident, 'unknown')}: {reasons.get(ident)}")
    return not any(wrong.values())


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--count", type=int, default=10_000, help="processes that run at once")
    parser.add_argument("--wait", type=float, default=150, help="seconds that each rests in its middle")
    parser.add_argument("--calm", type=float, default=30, help="seconds that are measured")
    parser.add_argument("--trouble", type=float, default=60, help="seconds of kills and restarts")
    parser.add_argument("--between", type=float, default=10, help="seconds between two kills")
    parser.add_argument("--patience", type=float, default=600, help="seconds that all may take to end")
    arguments = parser.parse_args()
    admin = os.environ["CHARD_TEST_POSTGRES_1"]
    name = f"load_{uuid.uuid4().hex[:8]}"
    folder = ROOT / ".run" / name
    folder.mkdir(parents=True)
    with psycopg.connect(admin, autocommit=True) as connection:
        connection.execute(f"CREATE DATABASE {name}")
    is_right = False
    try:
        is_right = measure(arguments, folder, admin.rpartition("/")[0] + f"/{name}")
    finally:
        with psycopg.connect(admin, autocommit=True) as connection:
            connection.execute(f"DROP DATABASE {name} WITH (FORCE)")
        if is_right:
            shutil.rmtree(folder)
    sys.exit(not is_right)


if __name__ == "__main__":
    main()
