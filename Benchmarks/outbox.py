"""`chard relay`: how many tasks a second leave a filled outbox, and how long one takes from its commit into its queue.

    eval "$(scripts/services dev env)"; .run/venv/bin/python Benchmarks/outbox.py --tasks 400000 --runs 3

Each run also drains an outbox in which one row in a hundred is bad, and the ratio of the two rates is printed.
"""
import argparse
import json
import os
import subprocess
import tempfile
import threading
import time
import uuid
from pathlib import Path
from statistics import median

import pika
import psycopg
from observe import cpu_seconds

ROOT = Path(__file__).resolve().parent.parent
CHARD = os.environ.get("CHARD") or str(ROOT / ".build/release/chard")

#: Every hundredth row is bad if `bad` is set, in one of four ways that `chard.enqueue` of 0.1.0 accepted.
FILL = """
    INSERT INTO chard.outbox (task_id, name, args, kwargs, queue, eta, expires, priority, headers, created)
    SELECT gen_random_uuid(), 'mail.send', '[]', '{"to": 7, "template": "welcome"}',
      CASE fault WHEN 0 THEN 'amq.reserved' ELSE %(queue)s END, CASE fault WHEN 100 THEN timestamptz 'infinity' END,
      CASE fault WHEN 200 THEN now() + interval '57 years' END, 0,
      CASE fault WHEN 300 THEN '{"CC": "x"}' ELSE '{}' END::json, clock_timestamp()
    FROM (SELECT CASE WHEN %(bad)s THEN mod(n, 400) END AS fault FROM generate_series(1, %(tasks)s) n) numbered
"""


def throughput(database: psycopg.Connection, environment: dict[str, str], broker: str, queue: str, tasks: int,
               bad: bool) -> float:
    """One transaction fills the outbox, and the relay empties it. Returns the good tasks per second."""
    database.execute("TRUNCATE chard.outbox, chard.outbox_refused")
    # A file, because the relay logs each bad row and would block on a pipe.
    with tempfile.NamedTemporaryFile() as log, subprocess.Popen([CHARD, "relay"], env=environment, stderr=log) as relay:
        try:
            while "Leading" not in Path(log.name).read_text():
                assert relay.poll() is None, "the relay has ended"
                time.sleep(0.05)
            # Rows that are older than the leader are marked as repeats, which is slower.
            time.sleep(0.2)
            database.execute(FILL, {"queue": queue, "tasks": tasks, "bad": bad})
            began = time.monotonic()
            before = cpu_seconds(relay.pid)
            while database.execute("SELECT max(id) FROM chard.outbox").fetchone()[0] is not None:
                time.sleep(0.02)
            seconds = time.monotonic() - began
            used = cpu_seconds(relay.pid) - before
        finally:
            relay.terminate()
    good = tasks - tasks // 100 if bad else tasks
    refused = database.execute("SELECT count(*) FROM chard.outbox_refused").fetchone()[0]
    with pika.BlockingConnection(pika.URLParameters(broker)) as connection:
        arrived = connection.channel().queue_purge(queue).method.message_count
    assert (arrived, refused) == (good, tasks - good), f"{arrived} of {good} good rows arrived, {refused} refused"
    print(f"{'1 % bad' if bad else 'all good'}: {good / seconds:,.0f} tasks/s, "
          f"{used / tasks * 1e6:.1f} µs of CPU each in the relay", flush=True)
    return good / seconds


def latency(database: psycopg.Connection, queue: str, options: str, url: str, seconds: float, rate: float) -> str:
    """One task per transaction at a low rate, timed from just before the COMMIT until a consumer has it."""
    sent = {}
    took = []
    done = threading.Event()

    def consume() -> None:
        connection = pika.BlockingConnection(pika.URLParameters(url))
        for _, properties, _ in connection.channel().consume(queue, auto_ack=True, inactivity_timeout=0.5):
            if properties is not None and (begun := sent.get(properties.headers["id"])):
                took.append(time.monotonic() - begun)
            if done.is_set() and properties is None:
                break
        connection.close()

    reader = threading.Thread(target=consume)
    reader.start()
    end = time.monotonic() + seconds
    while time.monotonic() < end:
        with database.transaction():
            task_id = str(database.execute("SELECT chard.enqueue('mail.send', options => %s)", [options]).fetchone()[0])
            sent[task_id] = time.monotonic()
        time.sleep(1 / rate)
    done.set()
    reader.join()
    took.sort()
    assert len(took) == len(sent), f"{len(took)} of {len(sent)} came"
    late = took[int(len(took) * 0.99)]
    return f"{len(took)} tasks at {rate:.0f}/s: p50 {median(took) * 1000:.1f} ms, p99 {late * 1000:.1f} ms"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--tasks", type=int, default=400_000)
    parser.add_argument("--queue-type", default="quorum", choices=["quorum", "classic"])
    parser.add_argument("--runs", type=int, default=3)
    parser.add_argument("--seconds", type=float, default=20, help="of the measurement of latency")
    parser.add_argument("--rate", type=float, default=100, help="transactions a second then")
    arguments = parser.parse_args()
    admin = os.environ["CHARD_TEST_POSTGRES_1"]
    name = f"outbox_{uuid.uuid4().hex[:8]}"
    url = os.environ["CELERY_BROKER_URL"]
    broker = url.removesuffix("//") + "/%2F" if url.endswith("//") else url
    with psycopg.connect(admin, autocommit=True) as server:
        server.execute(f"CREATE DATABASE {name}")
        database_url = admin.rpartition("/")[0] + f"/{name}"
        environment = {**os.environ, "CHARD_RELAY_URL": database_url}
        try:
            subprocess.run([CHARD, "relay", "install"], env=environment, check=True)
            options = json.dumps({"queue": name})
            with pika.BlockingConnection(pika.URLParameters(broker)) as connection:
                connection.channel().queue_declare(name, durable=True, arguments={"x-queue-type": arguments.queue_type})
            with psycopg.connect(database_url, autocommit=True) as database:
                ratios = []
                for run in range(arguments.runs):
                    rates = {bad: throughput(database, environment, broker, name, arguments.tasks, bad)
                             for bad in ((False, True) if run % 2 == 0 else (True, False))}
                    ratios.append(rates[True] / rates[False])
                print(f"rate with one bad row in a hundred: {median(ratios):.1%} of the rate without "
                      f"(runs: {', '.join(f'{ratio:.1%}' for ratio in ratios)})", flush=True)
                relay = subprocess.Popen([CHARD, "relay"], env=environment, stderr=subprocess.DEVNULL)
                time.sleep(1)
                print(latency(database, name, options, broker, arguments.seconds, arguments.rate))
                relay.terminate()
                relay.wait(20)
            with pika.BlockingConnection(pika.URLParameters(broker)) as connection:
                connection.channel().queue_delete(name)
        finally:
            server.execute(f"DROP DATABASE {name} WITH (FORCE)")


main()
