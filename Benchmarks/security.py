"""What TLS and encryption at rest cost a worker, and whether they cost anything when they are off.

    eval "$(scripts/services dev up)"
    .run/venv/bin/python Benchmarks/security.py --baseline PATH/TO/AN/EARLIER/example-worker

Each mode drains a filled queue of `examples.add` and stores the results. The modes take turns; medians are compared.
"""
import argparse
import base64
import contextlib
import json
import os
import socket
import statistics
import subprocess
import tempfile
import time
import uuid
from collections.abc import Iterator
from pathlib import Path

import pika
from observe import Results, cpu_seconds
from servers import Servers

ROOT = Path(__file__).resolve().parent.parent
CHARD = os.environ.get("CHARD") or str(ROOT / ".build/release/chard")
WORKER = os.environ.get("CHARD_WORKER") or str(ROOT / ".build/release/example-worker")
CA = Path(os.environ["CHARD_TEST_TLS_CA"])
QUEUE = "bench-classic"
SETTINGS = ["--config", str(ROOT / "Benchmarks" / "queues.yaml")]


class Encoded(pika.BasicProperties):  # type: ignore[misc]
    """Properties that are encoded already, because pika needs longer for that than the worker needs for the task."""

    def __init__(self, data: bytes) -> None:
        super().__init__()
        self.data = data

    def encode(self) -> list[bytes]:
        return [self.data]


def free_port() -> int:
    with socket.create_server(("127.0.0.1", 0)) as listener:
        return int(listener.getsockname()[1])


@contextlib.contextmanager
def redis_server() -> Iterator[tuple[int, int, Results]]:
    """One Redis for all modes: its plain port, its TLS port, and a client."""
    plain = free_port()
    secure = free_port()
    command = ["redis-server", "--bind", "127.0.0.1", "--port", plain, "--tls-port", secure, "--save", "",
               "--tls-ca-cert-file", CA, "--tls-cert-file", CA.with_name("server.pem"),
               "--tls-key-file", CA.with_name("server-key.pem")]
    with subprocess.Popen(list(map(str, command)), stdout=subprocess.PIPE, text=True) as process:
        try:
            assert any("Ready to accept" in line for line in process.stdout or []), "Redis did not start"
            yield plain, secure, Results(plain)
        finally:
            process.kill()


def fill(servers: Servers, environment: dict[str, str], tasks: int) -> list[str]:
    """Copies a message that Chard's client made with these settings. Returns the IDs of the copies."""
    servers.delete(QUEUE)
    servers.declare(QUEUE, "classic")
    subprocess.run([CHARD, "call", "examples.add", "--args", "[2, 3]", "--queue", QUEUE, *SETTINGS], env=environment,
                   check=True, stdout=subprocess.DEVNULL)
    connection, channel = servers.channel()
    _, properties, body = channel.basic_get(QUEUE, auto_ack=True)
    template = b"".join(properties.encode())
    original = properties.headers["id"].encode()
    ids = [str(uuid.uuid4()) for _ in range(tasks)]
    for one in ids:
        channel.basic_publish("", QUEUE, body, Encoded(template.replace(original, one.encode())))
    connection.close()
    return ids


def drain(program: str, environment: dict[str, str], results: Results, tasks: int) -> tuple[float, float]:
    """Tasks per second and the worker's CPU microseconds per task, without the first tenth."""
    results.clear()
    deadline = time.monotonic() + 120
    with subprocess.Popen([program, *SETTINGS, "-Q", QUEUE, "-l", "error"], env=environment) as worker:
        def reach(wanted: int) -> tuple[int, float, float]:
            while (count := results.count()) < wanted:
                assert worker.poll() is None and time.monotonic() < deadline, "the worker did not finish the tasks"
                time.sleep(0.002)
            return count, time.monotonic(), cpu_seconds(worker.pid)
        try:
            before = reach(tasks // 10)
            after = reach(tasks)
            time.sleep(0.3)                                  # the count includes a few keys that are not results
        finally:
            worker.terminate()
    count, seconds, cpu = (late - early for early, late in zip(before, after, strict=True))
    return count / seconds, cpu / count * 1e6


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--tasks", type=int, default=40_000)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--baseline", help="an example-worker from before these features, to compare with `off`")
    parser.add_argument("--settle", type=float, default=3, help="the longest wait for an idle broker, in seconds")
    options = parser.parse_args()
    servers = Servers(CA.parent.parent)
    with tempfile.TemporaryDirectory() as folder, redis_server() as (plain, secure, results):
        keys = Path(folder) / "keys"
        keys.touch(0o600)
        keys.write_bytes(base64.b64encode(os.urandom(32)) + b"\n")
        off = {"CELERY_BROKER_URL": os.environ["CHARD_TEST_BROKER_URL"],
               "CELERY_RESULT_BACKEND": f"redis://127.0.0.1:{plain}/0"}
        tls = {"CELERY_BROKER_URL": os.environ["CHARD_TEST_BROKER_TLS_URL"],
               "CELERY_RESULT_BACKEND": f"rediss://localhost:{secure}/0?ssl_cert_reqs=required",
               "CHARD_TLS_CA": str(CA), "CHARD_TLS_CERTIFICATE": os.environ["CHARD_TEST_TLS_CERT"],
               "CHARD_TLS_KEY": os.environ["CHARD_TEST_TLS_KEY"]}
        modes = {"off": (WORKER, off), "tls": (WORKER, tls),
                 "tls+encryption": (WORKER, {**tls, "CHARD_ENCRYPTION_KEY_FILE": str(keys)})}
        if options.baseline:
            modes["baseline"] = (options.baseline, off)
        runs: dict[str, list[tuple[float, float]]] = {name: [] for name in modes}
        for _ in range(options.rounds):
            for name, (program, environment) in modes.items():
                ids = fill(servers, environment, options.tasks)
                servers.settle(options.settle)
                runs[name].append(drain(program, environment, results, options.tasks))
                assert results.missing(ids) == 0, f"{name}: not all tasks succeeded"
                stored = json.loads(results.command("GET", f"celery-task-meta-{ids[0]}"))
                assert ("encrypted" in stored) == ("encryption" in name), f"{name}: {stored}"
        servers.delete(QUEUE, f"{QUEUE}.dead")
    rates = {name: statistics.median(rate for rate, _ in found) for name, found in runs.items()}
    for name, found in runs.items():
        cpu = statistics.median(cpu for _, cpu in found)
        each = ", ".join(f"{rate:,.0f}" for rate, _ in found)
        print(f"{name:15} {rates[name]:8,.0f} tasks/s  {rates[name] / rates['off']:.2f} of off  "
              f"{cpu:6.1f} µs of worker CPU per task  ({each})")


if __name__ == "__main__":
    main()
