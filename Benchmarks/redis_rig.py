"""A private Redis for redis_broker.py: filling its queue, running workers on it, and measuring both."""

import base64
import contextlib
import json
import os
import signal
import socket
import subprocess
import time
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path

import redis
from observe import cpu_seconds, family

APPS = Path(__file__).resolve().parent / "redis_apps"
QUEUE = "bench"
Command = Sequence[object]
_ID = "00000000-0000-4000-8000-XXXXXXXXXXXX"


@dataclass
class Run:
    rate: float
    #: Microseconds of CPU per task, in all processes of the workers and in Redis.
    worker_us: float
    redis_us: float


def headers(task: str, name: str = "examples.add", eta: str | None = None) -> dict[str, object]:
    """As Celery 5.7 sends them."""
    return {
        "lang": "py", "task": name, "id": task, "shadow": None, "eta": eta, "expires": None, "group": None,
        "group_index": None, "retries": 0, "timelimit": [None, None], "root_id": task, "parent_id": None,
        "argsrepr": "(1, 2)", "kwargsrepr": "{}", "origin": "gen1@host", "ignore_result": False,
        "replaced_task_nesting": 0, "stamped_headers": None, "stamps": {},
    }  # fmt: skip


def body(*arguments: object) -> bytes:
    return json.dumps([arguments, {}, {"callbacks": None, "errbacks": None, "chain": None, "chord": None}]).encode()


def message(task: str, content: bytes, name: str = "examples.add", eta: str | None = None) -> str:
    properties = {
        "correlation_id": task, "reply_to": task, "delivery_mode": 2,
        "delivery_info": {"exchange": "", "routing_key": QUEUE}, "priority": 0, "body_encoding": "base64",
        "delivery_tag": task,
    }  # fmt: skip
    text = base64.b64encode(content).decode()
    parts = {"body": text, "content-encoding": "utf-8", "content-type": "application/json"}
    return json.dumps(parts | {"headers": headers(task, name, eta), "properties": properties})


class Rig:
    def __init__(self, folder: Path) -> None:
        with socket.create_server(("127.0.0.1", 0)) as probe:
            port = probe.getsockname()[1]
        self.folder = folder
        self.url = f"redis://127.0.0.1:{port}"
        self.sent = 0
        words = ["redis-server", "--bind", "127.0.0.1", "--port", str(port), "--save", "", "--dir", str(folder)]
        self.server = subprocess.Popen(words, stdout=subprocess.DEVNULL)
        self.broker, self.results = (redis.Redis(port=port, db=db) for db in (0, 1))
        self.environment = {key: value for key, value in os.environ.items() if not key.startswith("CELERY_")}
        self.environment |= {"BENCH_REDIS": self.url, "PYTHONPATH": str(APPS), "C_FORCE_ROOT": "1"}
        until(lambda: self._answers(), 10)

    def _answers(self) -> bool:
        with contextlib.suppress(redis.ConnectionError):
            return bool(self.broker.ping())
        return False

    def close(self) -> None:
        self.server.kill()
        self.server.wait()

    def next_id(self) -> str:
        self.sent += 1
        return _ID.replace("X" * 12, f"{self.sent:012x}")

    def fill(self, count: int, name: str = "examples.add", eta: str | None = None) -> None:
        template = message(_ID, body(1, 2), name, eta)
        for start in range(0, count, 1000):
            self.broker.lpush(QUEUE, *(template.replace(_ID, self.next_id()) for _ in range(min(1000, count - start))))

    @contextlib.contextmanager
    def running(self, commands: Sequence[Command], **variables: str) -> Iterator[list[int]]:
        """Workers are killed, so that their shutdown does not delay the next run."""
        with open(self.folder / "workers.log", "w") as log:
            processes = [
                subprocess.Popen(
                    [str(word) for word in command], cwd=self.folder, env=self.environment | variables,
                    stdout=log, stderr=log, start_new_session=True,
                )
                for command in commands
            ]  # fmt: skip
        try:
            yield [process.pid for process in processes]
        except TimeoutError:
            print((self.folder / "workers.log").read_text()[-2000:])
            raise
        finally:
            for process in processes:
                for pid in family(process.pid):
                    with contextlib.suppress(ProcessLookupError):
                        os.kill(pid, signal.SIGKILL)
                process.wait()

    def sample(self, pids: list[int]) -> tuple[float, float, float]:
        """The time, and the CPU seconds of the workers and of Redis."""
        workers = sum(cpu_seconds(each) for pid in pids for each in family(pid))
        return time.monotonic(), workers, cpu_seconds(self.server.pid)

    def measure(self, pids: list[int], done: Callable[[], int], tasks: int) -> Run:
        """From 10 % to 90 % of the tasks."""
        marks = []
        for share in (0.1, 0.9):
            until(lambda share=share: done() >= tasks * share, 600)
            marks.append((done(), *self.sample(pids)))
        count, seconds, workers, server = (after - before for before, after in zip(*marks, strict=True))
        return Run(count / seconds, workers / count * 1e6, server / count * 1e6)


def until(condition: Callable[[], object], seconds: float) -> None:
    end = time.monotonic() + seconds
    while not condition():
        if time.monotonic() > end:
            raise TimeoutError(f"nothing happened within {seconds} s")
        time.sleep(0.02)
