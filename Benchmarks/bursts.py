"""Bursts of tasks against one model server and one vector store, with the stack's settings.

    scripts/build chard helpdesk-worker
    eval "$(scripts/services bench up postgres1 chroma1)"
    .run/venv/bin/python Benchmarks/bursts.py .build/release
    .run/venv/bin/python Benchmarks/bursts.py .build/release --ollama URL --model smollm2 --embedding-model all-minilm

The rows are a burst of built-in questions, the same burst as the help desk's own task, which searches first, and one
upload of 20 MB. Without --ollama, a mock answers one request at a time, as Ollama does. The rate is compared with one
client that keeps two requests in the server, before and after the burst. During each row, other tenants send one task
each. Their wait is the number of the burst's tasks that finished in the meantime. Only the last two rows need
PostgreSQL and Chroma. Keep the machine otherwise idle.
"""

import argparse
import contextlib
import json
import os
import random
import statistics
import subprocess
import sys
import tempfile
import threading
import time
import urllib.request
import uuid
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from datetime import datetime
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

import redis
from celery import Celery

Arguments = dict[str, Any]

#: As in the help desk's task.
OPTIONS = {"num_predict": 200}
SYSTEM = "Answer from these articles:\n"
CHUNK_BYTES = 1000
CHUNKS_PER_TASK = 256
WORDS = "invoice password account month refund order parcel address card settings report customer".split()
OTHER_TENANTS = 5


class Mock(BaseHTTPRequestHandler):
    """Ollama's API. Each model answers one request at a time."""

    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True
    answer_seconds = 0.1
    completions = threading.Lock()
    embeddings = threading.Lock()

    def do_GET(self) -> None:
        self.reply({"models": [{"name": "mock:latest"}]})

    def do_POST(self) -> None:
        request = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        if self.path == "/api/embed":
            with self.embeddings:
                time.sleep(0.005)
            self.reply({"embeddings": [[round(random.random(), 4) for _ in range(384)] for _ in request["input"]]})
            return
        with self.completions:
            time.sleep(self.answer_seconds)
        self.reply({"response": "Yes.", "done": True, "done_reason": "stop"})

    def reply(self, value: object) -> None:
        body = json.dumps(value).encode() + b"\n"
        with contextlib.suppress(OSError):
            self.send_response(200)
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

    def log_message(self, *_: object) -> None:
        pass


class MockServer(ThreadingHTTPServer):
    request_queue_size = 256

    def handle_error(self, *_: object) -> None:
        """A killed worker's connections break."""


@dataclass
class Outcome:
    failed: int
    #: When each task of the burst has ended, in order.
    ends: list[float]
    #: For each other tenant's task, how many tasks of the burst finished during its wait, and its seconds.
    others: list[tuple[int, float]]

    @property
    def rate(self) -> float:
        """Includes the other tenants' tasks, which use the same server."""
        return (len(self.ends) + len(self.others) - 1) / (self.ends[-1] - self.ends[0])

    def __str__(self) -> str:
        counts, seconds = zip(*self.others, strict=True)
        total = len(self.ends) + len(self.others)
        return (f"{self.failed} of {total:,} tasks failed; another tenant's task waited for "
                f"{statistics.median(counts):g} others (at most {max(counts)}), "
                f"and took {statistics.median(seconds):.2f} s")


class Site:
    """The settings, the workers and the client of one row."""

    def __init__(self, options: argparse.Namespace, folder: Path, with_stores: bool) -> None:
        self.options = options
        self.folder = folder
        name = f"bursts-{uuid.uuid4().hex[:8]}"
        self.inference = f"{name}-inference"
        self.processing = f"{name}-processing"
        self.app = Celery(broker=os.environ["CELERY_BROKER_URL"])
        self.results = redis.Redis.from_url(os.environ["CELERY_RESULT_BACKEND"])
        fair = {"key": "tenant_id"}
        settings: Arguments = {
            "queues": {
                self.inference: {"priority": 10, "concurrency": 8, "prefetch": 64, "soft_time_limit": 30,
                                 "time_limit": 60, "retry": {"max_retries": 2, "backoff": [1, 2]}, "fair": fair},
                self.processing: {"priority": 5, "concurrency": 16, "prefetch": 256, "soft_time_limit": "5m",
                                  "time_limit": "10m", "retry": {"max_retries": 5, "backoff": [1, 2, 4, 8, 16]},
                                  "fair": fair},
            },
            "inference": {"instances": [options.ollama], "embedding_model": options.embedding_model},
        }  # fmt: skip
        if with_stores:
            chroma = os.environ["CHARD_TEST_CHROMA_1"].replace("http", "chroma")
            settings["vectors"] = {"stores": {"one": {"url": chroma}}}
            settings["shards"] = {"servers": {"a": {"url": os.environ["CHARD_TEST_POSTGRES_1"], "tenants": "0..99999"}}}
        self.config = folder / "queues.yaml"
        self.config.write_text(json.dumps(settings))
        if with_stores:
            subprocess.run([options.programs / "chard", "shards", "migrate", "--config", self.config], check=True,
                           stdout=subprocess.DEVNULL)

    @contextlib.contextmanager
    def workers(self, program: str) -> Iterator[list[subprocess.Popen[bytes]]]:
        log = self.folder / "workers.log"
        with log.open("wb") as output:
            processes = [
                subprocess.Popen([self.options.programs / program, "worker", "--config", self.config,
                                  "--without-mingle", "-n", f"w{number}@bursts"], stdout=output, stderr=output)
                for number in range(self.options.workers)
            ]  # fmt: skip
        try:
            while log.read_text().count("ready.") < len(processes):
                if any(process.poll() is not None for process in processes):
                    sys.exit(log.read_text())
                time.sleep(0.1)
            yield processes
        finally:
            for process in processes:
                process.terminate()
            for process in processes:
                process.wait()

    def send(self, queue: str, task: str, tenant: int, arguments: Arguments) -> str:
        """Only tasks with stores have the argument `tenant_id`. The others have the header."""
        return str(self.app.send_task(task, kwargs=arguments, queue=queue, headers={"tenant_id": tenant}).id)

    def finished(self, ids: list[str]) -> dict[str, tuple[str, float]]:
        """The state and the end of the tasks that have ended."""
        stored = self.results.mget([f"celery-task-meta-{task}" for task in ids]) if ids else []
        metas = {task: json.loads(meta) for task, meta in zip(ids, stored, strict=True) if meta}
        return {task: (meta["status"], datetime.fromisoformat(meta["date_done"]).timestamp())
                for task, meta in metas.items() if meta["status"] in ("SUCCESS", "FAILURE")}

    def burst(self, program: str, count: int, send: Callable[[int, int], str]) -> Outcome:
        """Sends `count` tasks of one tenant, and one of each other tenant between 20% and 60% of the burst."""
        tenant = random.randrange(90_000)
        with self.workers(program) as processes:
            burst = [send(tenant, number) for number in range(count)]
            others: dict[str, float] = {}
            ended: dict[str, tuple[str, float]] = {}
            while len(ended) < count + OTHER_TENANTS:
                time.sleep(0.25)
                ended |= self.finished([task for task in [*burst, *others] if task not in ended])
                if len(others) < OTHER_TENANTS and len(ended) >= count * (2 + len(others)) // 10:
                    sent_at = time.time()
                    others[send(tenant + 1 + len(others), -1)] = sent_at
                if self.options.kill and len(ended) >= count * 0.8:
                    processes[0].kill()
        ends = sorted(ended[task][1] for task in burst)
        waits = [(sum(sent_at < end < ended[task][1] for end in ends), ended[task][1] - sent_at)
                 for task, sent_at in others.items()]
        return Outcome(sum(state != "SUCCESS" for state, _ in ended.values()), ends, waits)


def question(number: int) -> str:
    return f"Question {number}: how do I change my {WORDS[number % len(WORDS)]}?"


def direct_rate(options: argparse.Namespace) -> float:
    """Answers per second for a client that always has a request queued in the server."""
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))

    def ask(number: int) -> float:
        body = {"model": options.model, "prompt": question(number), "system": SYSTEM, "options": OPTIONS}
        with opener.open(f"{options.ollama}/api/generate", json.dumps(body).encode()) as response:
            response.read()
        return time.monotonic()

    with ThreadPoolExecutor(2) as pool:
        ends = sorted(pool.map(ask, range(max(20, options.questions // 10))))
    return (len(ends) - 1) / (ends[-1] - ends[0])


def questions(site: Site, is_own: bool) -> tuple[Outcome, str]:
    options = site.options

    def send(tenant: int, number: int) -> str:
        if is_own:
            arguments = {"tenant_id": tenant, "question": question(number), "model": options.model}
            return site.send(site.inference, "ai.inference.answer", tenant, arguments)
        arguments = {"model": options.model, "prompt": question(number), "system": SYSTEM, "options": OPTIONS}
        return site.send(site.inference, "ai.inference.generate", tenant, arguments)

    before = direct_rate(options)
    outcome = site.burst("helpdesk-worker" if is_own else "chard", options.questions, send)
    direct = statistics.mean([before, direct_rate(options)])
    return outcome, f"{outcome.rate:.2f} answers/s, {outcome.rate / direct:.2f} of a direct client's rate"


def upload(site: Site) -> tuple[Outcome, str]:
    def send(tenant: int, number: int) -> str:
        texts = [" ".join(random.choices(WORDS, k=CHUNK_BYTES // 5))[:CHUNK_BYTES]
                 for _ in range(CHUNKS_PER_TASK if number >= 0 else 1)]
        arguments = {"tenant_id": tenant, "collection": "upload", "documents": texts}
        return site.send(site.processing, "data.processing.index", tenant, arguments)

    began = time.time()
    outcome = site.burst("chard", round(site.options.megabytes * 2**20 / CHUNK_BYTES / CHUNKS_PER_TASK), send)
    return outcome, f"{site.options.megabytes:g} MB in {outcome.ends[-1] - began:.0f} s"


ROWS: dict[str, Callable[[Site], tuple[Outcome, str]]] = {
    "built-in": lambda site: questions(site, is_own=False),
    "own": lambda site: questions(site, is_own=True),
    "upload": upload,
}


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("programs", type=lambda text: Path(text).resolve(), help="the folder of both programs")
    parser.add_argument("--rows", nargs="+", choices=ROWS, default=list(ROWS))
    parser.add_argument("--ollama", metavar="URL")
    parser.add_argument("--model", default="mock")
    parser.add_argument("--embedding-model", default="mock")
    parser.add_argument("--answer-seconds", type=float, default=0.1, help="the mock's time for an answer")
    parser.add_argument("--questions", type=int, default=1000)
    parser.add_argument("--megabytes", type=float, default=20)
    parser.add_argument("--workers", type=int, default=3)
    parser.add_argument("--kill", action="store_true", help="kill one worker after 80%% of each row")
    options = parser.parse_args()
    if not options.ollama:
        Mock.answer_seconds = options.answer_seconds
        server = MockServer(("127.0.0.1", 0), Mock)
        threading.Thread(target=server.serve_forever, daemon=True).start()
        options.ollama = f"http://127.0.0.1:{server.server_port}"

    failed = 0
    for row in options.rows:
        with tempfile.TemporaryDirectory() as folder:
            outcome, speed = ROWS[row](Site(options, Path(folder), with_stores=row != "built-in"))
        print(f"{row}: {speed}; {outcome}", flush=True)
        failed += outcome.failed
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
