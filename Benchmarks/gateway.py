"""Compares the gateway with FastAPI and Celery under wrk, and measures the memory of waiting requests and streams.

Run it with scripts/bench-gateway. No worker runs, so the numbers are the cost of accepting tasks. The broker's message
count must cover every accepted request.
"""
import argparse
import contextlib
import hashlib
import json
import os
import re
import resource
import socket
import subprocess
import sys
import tempfile
import time
import urllib.request
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pika
import redis

HERE = Path(__file__).resolve().parent
KEY = "benchmark-key-0123456789abcdef0123456789"
BROKER = os.environ["CELERY_BROKER_URL"]
BACKEND = os.environ["CELERY_RESULT_BACKEND"]
TASK = {"task": "bench.echo", "args": ["hello"]}
SETTINGS = {
    "queues": {"bench": {"routes": ["bench.*"]}},
    "gateway": {
        "max_wait": "10m",
        "clients": {"bench": {"token": "sha256:" + hashlib.sha256(KEY.encode()).hexdigest(), "tasks": ["bench.*"]}},
    },
}
SCRIPT = f"""
wrk.method, wrk.body = "POST", '{json.dumps(TASK)}'
wrk.headers["Content-Type"], wrk.headers["Authorization"] = "application/json", "Bearer {KEY}"
function done(summary, latency)
  local errors = summary.errors
  print(string.format('{{"accepted": %d, "seconds": %f, "p50": %f, "p99": %f, "errors": %d}}',
    summary.requests - errors.status, summary.duration / 1e6,
    latency:percentile(50) / 1e3, latency:percentile(99) / 1e3,
    errors.status + errors.connect + errors.read + errors.write + errors.timeout))
end
"""
WITH_KEYS = """
local count = 0
function request()
  count = count + 1
  wrk.headers["Idempotency-Key"] = "key-" .. count
  return wrk.format()
end
"""


def call(port: int, path: str, body: object = None) -> str:
    headers = {"Authorization": f"Bearer {KEY}", "Content-Type": "application/json"}
    data = None if body is None else json.dumps(body).encode()
    request = urllib.request.Request(f"http://127.0.0.1:{port}{path}", data, headers)
    with urllib.request.urlopen(request, timeout=30) as reply:
        return str(reply.read().decode())


def wait_until(condition: Callable[[], object], what: str) -> None:
    deadline = time.monotonic() + 60
    while time.monotonic() < deadline:
        with contextlib.suppress(OSError):
            if condition():
                return
        time.sleep(0.1)
    sys.exit(f"error: waited 60 s for {what}")


@contextlib.contextmanager
def serving(command: list[str]) -> Iterator[tuple[int, int]]:
    """Yields the port and the process ID of a server that accepts tasks."""
    with socket.create_server(("127.0.0.1", 0)) as free:
        port = free.getsockname()[1]
    process = subprocess.Popen([*command, "--port", str(port)], cwd=HERE, stdout=subprocess.DEVNULL)
    try:
        wait_until(lambda: call(port, "/v1/tasks", TASK), f"{command[0]} to accept a task")
        yield port, process.pid
    finally:
        process.terminate()
        process.wait()


def purge() -> int:
    """Empties the queue and Redis, and returns the number of messages."""
    redis.Redis.from_url(BACKEND).flushdb()
    with pika.BlockingConnection(pika.URLParameters(re.sub("//$", "/%2F", BROKER))) as connection:
        return int(connection.channel().queue_purge("bench").method.message_count)


def load(command: list[str], script: Path, options: argparse.Namespace) -> dict[str, Any]:
    with serving(command) as (port, _):
        def wrk(seconds: int) -> dict[str, Any]:
            purge()
            output = subprocess.check_output([
                "wrk", "-t1", f"-c{options.connections}", f"-d{seconds}s", "--timeout", "30s", "-s", str(script),
                f"http://127.0.0.1:{port}/v1/tasks"], text=True)
            return dict(json.loads(output.splitlines()[-1]))
        wrk(2)
        # Requests of the warm-up may still be in progress.
        call(port, "/v1/tasks", TASK)
        time.sleep(2)
        found = wrk(options.seconds)
        if (stored := purge()) < found["accepted"]:
            sys.exit(f"error: {found['accepted']} requests were accepted, but the broker has {stored} messages")
    return found | {"rate": found["accepted"] / found["seconds"]}


def memory(command: list[str], count: int, suffix: str) -> float:
    """The gateway's peak resident megabytes with `count` open requests, each for a task of its own."""
    with serving(command) as (port, pid), contextlib.ExitStack() as connections:
        for start in range(0, count, 500):
            for task in json.loads(call(port, "/v1/tasks", {"tasks": [TASK] * min(500, count - start)}))["tasks"]:
                connection = connections.enter_context(socket.create_connection(("127.0.0.1", port)))
                connection.sendall(f"GET /v1/tasks/{task['id']}{suffix} HTTP/1.1\r\nHost: gateway\r\n"
                                   f"Authorization: Bearer {KEY}\r\nPrefer: wait=600\r\n\r\n".encode())
        client = redis.Redis.from_url(BACKEND)
        wait_until(lambda: len(client.pubsub_channels("*celery-task-meta-*")) >= count, f"{count} waiting requests")
        time.sleep(1)
        return int(Path(f"/proc/{pid}/status").read_text().split("VmHWM:")[1].split()[0]) * 1024 / 1e6


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seconds", type=int, default=10, help="the length of each run (default: 10)")
    parser.add_argument("--connections", type=int, default=1000, help="wrk's connections (default: 1000)")
    parser.add_argument("--waiting", type=int, default=10_000, help="requests to hold open (default: 10000)")
    parser.add_argument("--workers", type=int, default=os.cpu_count(), help="uvicorn's processes (default: cores)")
    options = parser.parse_args()
    most = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
    with tempfile.TemporaryDirectory() as name:
        config, plain, keyed = (Path(name) / file for file in ("queues.yaml", "plain.lua", "keyed.lua"))
        config.write_text(json.dumps(SETTINGS))
        plain.write_text(SCRIPT)
        keyed.write_text(SCRIPT + WITH_KEYS)
        gateway = [os.environ["CHARD"], "gateway", "--config", str(config), "-l", "warning"]
        fastapi = [sys.executable, "-m", "uvicorn", "gateway_app:app", "--workers", str(options.workers),
                   "--log-level", "warning", "--no-access-log"]
        print(f"| {options.connections:,} connections | Accepted/s | Ratio | p50, ms | p99, ms | Errors |")
        print("|---" * 6 + "|")
        baseline = 0.0
        for title, command, script in [
            (f"FastAPI and Celery, {options.workers} processes", fastapi, plain),
            ("Chard gateway", gateway, plain),
            ("Chard gateway, with idempotency keys", gateway, keyed),
        ]:
            found = load(command, script, options)
            baseline = baseline or max(found["rate"], 1e-9)
            print(f"| {title} | {found['rate']:,.0f} | {found['rate'] / baseline:.1f} | {found['p50']:,.0f} "
                  f"| {found['p99']:,.0f} | {found['errors']} |", flush=True)
        print()
        for title, suffix in [("waiting requests", ""), ("event streams", "/events")]:
            megabytes = memory(gateway, options.waiting, suffix)
            print(f"{options.waiting:,} {title}: {megabytes:.0f} MB at the peak", flush=True)
        purge()


if __name__ == "__main__":
    main()
