"""A database, a vhost and workers for durable processes, shared by the tests of one file."""
import json
import sys
import uuid
from collections.abc import Iterator
from pathlib import Path

import psycopg
import pytest
import yaml
from celery import Celery
from celery.result import AsyncResult
from conftest import CHARD, Command, Workers, clean_environment, close

from .postgres import execute, new_database
from .process import WorkerProcess
from .services import Services
from .waiting import eventually

QUEUE = "chard.process"
ENDS = ("completed", "failed", "cancelled", "undone")

#: The steps that Python workers run. `do` writes its arguments to the ledger.
APP = """
import celery, os, time
app = celery.Celery("shop", broker={broker!r}, backend={backend!r})
app.conf.update({settings})
def note(*words):
    with open({ledger!r}, "a") as file: file.write(" ".join(map(str, words)) + "\\n")
@app.task(name="do")
def do(*words): note(*words); return words[-1]
@app.task(name="fail", ignore_result=True)
def fail(*words): raise KeyError("no")
{tasks}
"""


class Site:
    """The database's user owns the schema `chard` and nothing else."""

    def __init__(self, url: str, broker: str, backend: str, folder: Path) -> None:
        self.url = url
        self.broker = broker
        self.backend = backend
        self.folder = folder
        self.environment = {"CHARD_PROCESSES_URL": url}
        self.workers = Workers(folder, broker, backend)
        self.command = Command(broker, backend, folder)
        self.app = Celery("client", broker=broker, backend=backend, set_as_current=False)

    def chard(self, *words: object, status: int = 0) -> str:
        return "".join(self.command(*words, env=self.environment, status=status))

    def publish(self, **definitions: dict) -> None:
        files = [self.folder / f"{name}.yaml" for name in definitions]
        for file, (name, rest) in zip(files, definitions.items(), strict=True):
            file.write_text(yaml.safe_dump({"process": name, "version": "1.0.0", **rest}, sort_keys=False))
        self.chard("process", "publish", *files)

    def driver(self, queues: dict | None = None, **options: object) -> WorkerProcess:
        return self.workers(queues or {"unused": {}}, kind="chard", program=[CHARD, "worker"], env=self.environment,
                            **options)

    def python(self, *options: str, tasks: str = "", settings: str = "", under_chard: bool = False) -> WorkerProcess:
        """Starts Celery's own worker, or `chard -A`, without waiting for it."""
        name = f"shop{len(self.workers.all)}"
        (self.folder / f"{name}.py").write_text(APP.format(
            broker=self.broker, backend=self.backend, settings=settings, ledger=str(self.folder / "ledger"),
            tasks=tasks))
        program = [CHARD, "--python", sys.executable] if under_chard else [sys.executable, "-m", "celery"]
        command = [*program, "-A", name, "worker", "-l", "info", "-n", f"{name}@site",
                   "--without-mingle", "--without-gossip", *(options or ["-P", "solo"])]
        environment = {**clean_environment(), "C_FORCE_ROOT": "1"}
        self.workers.all.append(WorkerProcess(command, self.folder / f"{name}.log", environment, own_group=True))
        return self.workers.all[-1]

    def send(self, task: str, *args: object, **options: object) -> AsyncResult:
        return self.app.send_task(f"chard.process.{task}", args, queue=QUEUE, **options)

    def request(self, action: str, process: str, task_id: str | None = None, **fields: object) -> dict:
        return self.send("request", action, process, kwargs=fields, task_id=task_id).get(timeout=30)

    def sql(self, statement: str, *values: object) -> list[tuple]:
        with psycopg.connect(self.url, autocommit=True) as connection:
            cursor = connection.execute(statement, values or None)
            return cursor.fetchall() if cursor.description else []

    def status(self, process: str) -> str | None:
        rows = self.sql("SELECT status FROM chard.processes WHERE coalesce(label, id::text) = %s", process)
        return rows[0][0] if rows else None

    def ended(self, process: str, timeout: float = 30) -> str:
        return eventually(lambda: (now := self.status(process)) in ENDS and now, timeout, what=f"the end of {process}")

    def events(self, process: str) -> list[dict]:
        rows = self.sql("""SELECT e.events::text FROM chard.process_events e JOIN chard.processes p ON p.id = e.process
                           WHERE coalesce(label, id::text) = %s ORDER BY number""", process)
        return [event for (text,) in rows for event in json.loads(text)]

    def ledger(self, prefix: str) -> list[str]:
        """The rest of the lines that begin with this word."""
        file = self.folder / "ledger"
        lines = file.read_text().splitlines() if file.exists() else []
        return [line.removeprefix(f"{prefix} ") for line in lines if line.startswith(f"{prefix} ")]


def unique(prefix: str) -> str:
    """An ID without a result from an earlier run."""
    return f"{prefix}-{uuid.uuid4().hex[:8]}"


@pytest.fixture(scope="module")
def site(services: Services, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    admin = services.store("postgres1")
    role = f"site_{uuid.uuid4().hex[:8]}"
    execute(admin, f"CREATE ROLE {role} LOGIN PASSWORD 'secret'")
    with new_database(admin) as url, services.virtual_host("site") as broker:
        execute(url, f"CREATE SCHEMA chard AUTHORIZATION {role}")
        made = Site(f"postgres://{role}:secret@{url.rpartition('@')[2]}", broker, services.backend,
                    tmp_path_factory.mktemp("site"))
        yield made
        close(made.app)
        for process in made.workers.all:
            if process.running:
                process.kill()
        made.workers.end()
    execute(admin, f"DROP ROLE {role}")
