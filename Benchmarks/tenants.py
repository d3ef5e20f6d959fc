#!/usr/bin/env python3
"""Tenant data through real workers: keyed reads, named transactions beside pgbench, inserts, and a move's memory.

    scripts/build chard ledger-worker
    scripts/services bench up rabbit redis postgres1 && eval "$(scripts/services bench env)"
    Benchmarks/tenants.py .build/release [--before EARLIER_CHARD]

Each comparison alternates its two sides, and reports medians.
"""
import argparse
import contextlib
import json
import os
import re
import statistics
import subprocess
import tempfile
import time
import uuid
from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path

from celery import Celery
from celery.result import AsyncResult

MIGRATIONS = Path(__file__).resolve().parents[1] / "Tests/Ledger/migrations"
ROUNDS = 5
SECONDS = 4
CLIENTS = 4
ACCOUNTS = 10_000
# The statements of `Transfer.pay`.
PGBENCH = f"""\\set payer random(1, {ACCOUNTS - 1})
BEGIN;
{{}}
UPDATE accounts SET balance = balance - 1 WHERE tenant_id = 1 AND id = :payer;
UPDATE accounts SET balance = balance + 1 WHERE tenant_id = 1 AND id = :payer + 1;
INSERT INTO transfers (tenant_id, reference, payer, payee, amount) VALUES (1, 'timed', :payer, :payer + 1, 1);
COMMIT;
"""
# What Chard adds to them: the tenant, the role and the record.
BOOKKEEPING = """SELECT set_config('chard.tenant_id', '1', true), set_config('role', 'chard_tenant', true);
INSERT INTO chard.transactions (id) VALUES (gen_random_uuid()) ON CONFLICT DO NOTHING;"""


def sql(url: str, statement: str) -> None:
    subprocess.run(["psql", "-Xq", "-v", "ON_ERROR_STOP=1", "-o", os.devnull, "-c", statement, url], check=True)


class Shards:
    """Two new databases and a queue. Server `a` owns all tenants."""

    def __init__(self, stack: contextlib.ExitStack, chard: str, has_tables: bool = False) -> None:
        self.chard = chard
        self.queue = f"bench_{uuid.uuid4().hex[:8]}"
        self.folder = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        admin = os.environ["CHARD_TEST_POSTGRES_1"]
        self.urls = {name: f"{admin.rpartition('/')[0]}/{self.queue}_{name}" for name in "ab"}
        for name in "ab":
            sql(admin, f"CREATE DATABASE {self.queue}_{name}")
            stack.callback(sql, admin, f"DROP DATABASE {self.queue}_{name} WITH (FORCE)")
        servers = {"a": {"url": self.urls["a"], "tenants": "0..9"}, "b": {"url": self.urls["b"]}}
        shards: dict[str, object] = {"servers": servers}
        if has_tables:
            shards["migrations"] = str(MIGRATIONS)
        self.config = self.folder / "queues.yaml"
        self.config.write_text(json.dumps({"queues": {self.queue: {"concurrency": CLIENTS}}, "shards": shards}))
        subprocess.run([chard, "shards", "migrate", "--config", self.config], check=True, stdout=subprocess.DEVNULL)
        self.app = Celery(broker=os.environ["CELERY_BROKER_URL"], backend=os.environ["CELERY_RESULT_BACKEND"])

    @contextlib.contextmanager
    def worker(self, program: str) -> Iterator[None]:
        with subprocess.Popen([program, "worker", "--config", self.config, "-l", "error"]) as process:
            try:
                yield
            finally:
                process.terminate()

    def send(self, task: str, *args: object) -> AsyncResult:
        return self.app.send_task(task, args, queue=self.queue)

    def move_memory(self) -> int:
        """The peak in KiB."""
        command = [self.chard, "shards", "move", "--config", str(self.config), "--tenants", "0..9", "--to", "b"]
        with subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as process:
            peak = 0
            # The figure of wait4 would include this program's memory, from before the exec.
            while process.poll() is None:
                found = re.findall(r"VmHWM:\s+(\d+)", Path(f"/proc/{process.pid}/status").read_text())
                peak = int(found[0]) if found else peak
                time.sleep(0.02)
        if process.returncode != 0:
            raise SystemExit(f"{command} failed")
        return peak


def compare(title: str, ours: Callable[[], float], theirs: Callable[[], float]) -> None:
    pairs = [(ours(), theirs()) for _ in range(ROUNDS)]
    ratios = sorted(first / second for first, second in pairs)
    rates = [round(statistics.median(side)) for side in zip(*pairs, strict=True)]
    print(f"{title}: {rates[0]} against {rates[1]} a second, ratio {statistics.median(ratios):.2f} "
          f"({ratios[0]:.2f} to {ratios[-1]:.2f})", flush=True)


def ledger(programs: Path) -> None:
    with contextlib.ExitStack() as stack:
        shards = Shards(stack, str(programs / "chard"), has_tables=True)
        stack.enter_context(shards.worker(str(programs / "ledger-worker")))
        shards.send("ledger.open", 1, ACCOUNTS, 10**9).get(60)
        for tenant, count in ((2, 120_000), (3, 100)):
            sql(shards.urls["a"], f"INSERT INTO chard.keyed_rows SELECT {tenant}, n, jsonb_build_object('text', "
                                  f"repeat('x', 200)) FROM generate_series(1, {count}) n")
        sql(shards.urls["a"], "ANALYZE")
        script = shards.folder / "transfer.sql"

        def transfers() -> float:
            tasks = [shards.send("ledger.time_transfers", 1, ACCOUNTS, SECONDS) for _ in range(CLIENTS)]
            return float(sum(task.get(60) for task in tasks))

        def pgbench(mode: str, more: str) -> float:
            script.write_text(PGBENCH.format(more))
            command = ["pgbench", "-n", f"-M{mode}", f"-c{CLIENTS}", f"-T{SECONDS}", f"-f{script}", shards.urls["a"]]
            return float(re.findall(r"tps = ([\d.]+)", subprocess.check_output(command, text=True))[0])

        compare("Reads by key, among 120,000 rows against 100",
                lambda: shards.send("ledger.time_gets", 2, 120_000, SECONDS).get(60),
                lambda: shards.send("ledger.time_gets", 3, 100, SECONDS).get(60))
        for mode in ("simple", "prepared"):
            for title, more in (("all statements", BOOKKEEPING), ("only the app's statements", "")):
                compare(f"Named transactions against pgbench -M {mode} with {title}", transfers,
                        partial(pgbench, mode, more))


def inserts(chard: str, size: int, count: int) -> float:
    """Rows a second, from a backlog of `ingest` tasks."""
    with contextlib.ExitStack() as stack:
        shards = Shards(stack, chard)
        rows = [{"agent_id": str(uuid.uuid4()), "data": {"text": "x" * 200}}] * size
        tasks = [shards.send("data.processing.ingest", 1, rows) for _ in range(count)]
        with shards.worker(chard):
            tasks[0].get(60)
            start = time.monotonic()
            tasks[-1].get(600)
            return size * (count - 1) / (time.monotonic() - start)


def moves(title: str, chard: str, fill: str) -> None:
    for count in (50_000, 500_000):
        with contextlib.ExitStack() as stack:
            shards = Shards(stack, chard)
            sql(shards.urls["a"], f"{fill} FROM generate_series(1, {count}) n")
            start = time.monotonic()
            peak = shards.move_memory()
            print(f"Moving {count} {title}: {peak // 1024} MiB, {time.monotonic() - start:.1f} s", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("programs", type=Path, help="the folder of chard and ledger-worker")
    parser.add_argument("--before", help="an earlier chard, to compare inserts and moves with")
    options = parser.parse_args()
    chard = str(options.programs / "chard")
    ledger(options.programs)
    data = "jsonb_build_object('text', repeat('x', 200))"
    appended = ("SELECT chard.ensure_partition(1, 1000, 0); "
                f"INSERT INTO agent_data (tenant_id, agent_id, data) SELECT 1, gen_random_uuid(), {data}")
    moves("rows of agent_data", chard, appended)
    moves("keyed rows", chard, f"INSERT INTO chard.keyed_rows SELECT 1, n, {data}")
    if options.before:
        moves("rows of agent_data, before", options.before, appended)
        for size, count in ((1, 5_000), (500, 300)):
            compare(f"Rows written by tasks of {size}, against before",
                    partial(inserts, chard, size, count), partial(inserts, options.before, size, count))


if __name__ == "__main__":
    main()
