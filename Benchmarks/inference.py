"""How much time Chard adds to a model call, beside direct calls to the same real server in the same run.

    scripts/install real-models && scripts/services bench up
    eval "$(scripts/services bench env; scripts/real-models bench ollama)"
    CHARD=.build/release/chard .run/venv/bin/python Benchmarks/inference.py [ROUNDS]
    scripts/services bench down

Each round makes a direct call and sends the same request as a task. "added" is the median difference between the task's
own time and the direct call. "end to end" also includes the Celery client, the broker and the result backend, as any
task does.
"""
import http.client
import json
import os
import statistics
import subprocess
import sys
import tempfile
import time
import urllib.parse
import uuid
from collections.abc import Callable

from celery import Celery

OLLAMA = os.environ["CHARD_TEST_OLLAMA"]
GOAL_MS = 2
WARM_UP = 5
GENERATE = {"model": "smollm2", "prompt": "Hi", "options": {"num_predict": 1, "temperature": 0}}
#: The task's arguments, and the path and body of the direct call.
CALLS = {
    "generate": (GENERATE, "/api/generate", {**GENERATE, "truncate": False, "shift": False}),
    "embed": ({"model": "all-minilm", "texts": ["a cat"]}, "/api/embed",
              {"model": "all-minilm", "input": ["a cat"], "truncate": False}),
}


def milliseconds(work: Callable[[], object]) -> float:
    begin = time.perf_counter()
    work()
    return (time.perf_counter() - begin) * 1000


def measure(app: Celery, name: str, rounds: int) -> float:
    arguments, path, body = CALLS[name]
    server = http.client.HTTPConnection(urllib.parse.urlsplit(OLLAMA).netloc, timeout=120)
    direct = []
    inside = []
    whole = []

    def call() -> None:
        server.request("POST", path, json.dumps(body).encode())
        response = server.getresponse()
        if not response.read() or response.status != 200:
            sys.exit(f"Ollama responded with status {response.status}")

    def send() -> None:
        result = app.send_task(f"ai.inference.{name}", kwargs={**arguments, "cache": False}, queue=app.main)
        inside.append(result.get(timeout=120)["timings"]["total_ms"])

    for number in range(WARM_UP + rounds):
        for times, work in [(direct, call), (whole, send)][::1 if number % 2 else -1]:
            times.append(milliseconds(work))

    def beyond_direct(times: list[float]) -> float:
        return statistics.median(a - b for a, b in zip(times[WARM_UP:], direct[WARM_UP:], strict=True))

    added = beyond_direct(inside)
    print(f"{name}: direct {statistics.median(direct[WARM_UP:]):.2f} ms, added {added:+.2f} ms "
          f"(goal: at most {GOAL_MS}), end to end {beyond_direct(whole):+.2f} ms, {rounds} rounds", flush=True)
    return added


def main(rounds: int) -> int:
    app = Celery(f"inference-{uuid.uuid4().hex[:8]}", broker=os.environ["CELERY_BROKER_URL"],
                 backend=os.environ["CELERY_RESULT_BACKEND"])
    with tempfile.NamedTemporaryFile("w", suffix=".yaml") as settings:
        queues = {app.main: {"routes": ["ai.inference.*"]}}
        json.dump({"queues": queues, "inference": {"instances": [OLLAMA]}}, settings)
        settings.flush()
        worker = subprocess.Popen([os.environ["CHARD"], "worker", "--config", settings.name, "-l", "warning"],
                                  stdout=subprocess.DEVNULL)
        try:
            added = [measure(app, name, rounds) for name in CALLS]
        finally:
            worker.terminate()
            worker.wait()
    return 0 if max(added) <= GOAL_MS else 1


if __name__ == "__main__":
    sys.exit(main(int(sys.argv[1]) if sys.argv[1:] else 300))
