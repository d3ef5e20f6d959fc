"""The fixture `processes`: a database of durable processes for one test, and `chard process` for it."""
import json
import uuid
from collections.abc import Iterator
from pathlib import Path

import psycopg
import pytest
import yaml
from conftest import CHARD, Command, Workers

from .postgres import new_database
from .process import WorkerProcess
from .waiting import eventually

OPEN = ("queued", "running", "undoing", "stuck")


def task(name: str, *args: object, queue: str, **more: object) -> dict[str, object]:
    """A step with an example task."""
    return {"task": f"examples.{name}", "args": list(args), "queue": queue, **more}


class Processes:
    """A database of its own, workers that drive its processes, and the command line for it."""

    def __init__(self, url: str, folder: Path, chard: Command, workers: Workers) -> None:
        self.url = url
        self.folder = folder
        self.chard = chard
        self.workers = workers
        self.environment = {"CHARD_PROCESSES_URL": url}

    def __call__(self, *words: object, status: int | None = 0) -> str:
        """Runs `chard process WORDS`."""
        out, err = self.chard("process", *words, env=self.environment, status=status, timeout=60)
        return out if status == 0 else out + err

    def json(self, *words: object) -> list | dict:
        return json.loads(self(*words, "--json"))

    def publish(self, name: str, steps: dict[str, object], version: str = "1.0.0", **head: object) -> str:
        file = self.folder / f"{name}-{version}.yaml"
        file.write_text(yaml.safe_dump({"process": name, "version": version, **head, "steps": steps}, sort_keys=False))
        return self("publish", file)

    def start(self, name: str, *words: object, **values: object) -> str:
        """Starts a process with these values as its input, and returns its ID."""
        return self("start", name, json.dumps(values), *words).strip()

    def driver(self) -> WorkerProcess:
        """A worker that drives processes, and runs none of their tasks."""
        return self.workers(f"drivers-{uuid.uuid4().hex[:6]}", program=[CHARD, "worker"], env=self.environment)

    def show(self, process: str) -> dict:
        return self.json("show", process)

    def status(self, process: str) -> str:
        with psycopg.connect(self.url) as connection:
            row = connection.execute("SELECT status FROM chard.processes WHERE id = %s", [process]).fetchone()
        return row[0] if row else "none"

    def ended(self, process: str, timeout: float = 30) -> str:
        """Waits for a final status."""
        return eventually(lambda: (now := self.status(process)) not in (*OPEN, "none") and now, timeout, what="its end")

    def stuck(self, process: str) -> None:
        eventually(lambda: self.status(process) == "stuck", 20, what="a stuck process")

    def reaches(self, process: str, step: str) -> None:
        def has_begun() -> bool:
            return self.status(process) != "none" and step in self.show(process)["state"]["steps"]

        eventually(has_begun, 20, what=step)

    def part(self, name: str) -> str:
        """Waits for a running process with this name, and returns its ID."""
        return eventually(lambda: self.json("list", name, "--status", "running"), 20, what=f"a {name}")[0]["id"]


@pytest.fixture
def processes(services: object, tmp_path: Path, chard: Command, worker: Workers) -> Iterator[Processes]:
    with new_database(services.store("postgres1")) as url:
        yield Processes(url, tmp_path, chard, worker)
        worker.end()
