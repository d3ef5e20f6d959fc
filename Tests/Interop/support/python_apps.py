"""A Celery app of the test's own, in its own virtual host or Redis, and `chard -A` workers that run it."""

import json
import os
import subprocess
import sys
import textwrap
import uuid
from pathlib import Path

import yaml
from celery import Celery

from .process import WorkerProcess
from .redis_bare import bare_client, is_redis
from .waiting import eventually

WAIT = 30
#: The interpreter of the workers. `make test-versions` names one for each version of Celery.
PYTHON = os.environ.get("CHARD_TEST_PYTHON", sys.executable)
#: Every app begins with this. `note` records a fact for the test, and `gate` waits until the test opens it.
PRELUDE = """\
import asyncio, json, os, signal, sys, time
from celery import Celery, Task, signals
from celery.exceptions import Ignore, Reject, SoftTimeLimitExceeded

FOLDER = {folder!r}
app = Celery("proj", broker={broker!r}, backend={backend!r})
app.conf.update({conf!r})

def note(*fact):
    with open(FOLDER + "/notes", "a") as file:
        file.write(json.dumps(fact, default=repr) + "\\n")

def is_open(name="gate"):
    return os.path.exists(FOLDER + "/" + name + ".open")

def gate(name="gate"):
    while not is_open(name):
        time.sleep(0.01)

@app.task(name="add")
def add(x, y):
    return x + y

@app.task(name="pid")
def pid():
    return os.getpid()

@app.task(name="held")
def held(name="gate"):
    note("held", name, os.getpid())
    gate(name)
    return os.getpid()

"""


class PythonApp:
    def __init__(self, folder: Path, broker, backend, chard, environment):
        self.folder = folder
        self.broker = broker
        self.backend = backend
        self.chard = chard
        self.environment = {**environment, "CHARD_PYTHON": PYTHON, "C_FORCE_ROOT": "1"}
        self.workers = []
        self.client = None
        self.bare = bare_client(broker)

    def write(self, source="", backend=..., **conf):
        """Writes proj.py, and makes a client with the same settings."""
        backend = self.backend if backend is ... else backend
        # Pauses and limits are kept in Redis, which all tests of a lane share.
        if not is_redis(self.broker):
            conf.setdefault("result_backend_transport_options", {"global_keyprefix": self.broker.rsplit("/", 1)[1]})
        prelude = PRELUDE.format(folder=str(self.folder), broker=self.broker, backend=backend, conf=conf)
        (self.folder / "proj.py").write_text(prelude + textwrap.dedent(source))
        if self.client is None:
            self.client = Celery("client", broker=self.broker, backend=backend, set_as_current=False)
            self.client.conf.update(conf)
        return self

    def configure(self, **settings):
        (self.folder / "queues.yaml").write_text(yaml.safe_dump(settings))
        return self

    def start(self, *options, wait=True, command=None, **variables):
        number = len(self.workers) + 1
        name = f"w{number}-{uuid.uuid4().hex[:6]}@python"
        command = command or [self.chard, "-A", "proj", "worker"]
        words = [*command, "-n", name, "--without-mingle", "-l", "INFO", *options]
        worker = WorkerProcess(words, self.folder / f"worker-{number}.log", {**self.environment, **variables})
        self.workers.append(worker)
        return worker.wait_ready() if wait else worker

    def run(self, *words, **variables):
        """`chard -A proj WORDS`, until it ends."""
        environment = {**self.environment, **variables}
        command = [self.chard, "-A", "proj", *words]
        return subprocess.run(command, cwd=self.folder, env=environment, capture_output=True, text=True, timeout=60)

    def s(self, name, *args, **kwargs):
        return self.client.signature(name, args, kwargs)

    def send(self, name, *args, **options):
        return self.client.send_task(name, args, **options)

    def call(self, name, *args, **options):
        return self.send(name, *args, **options).get(timeout=WAIT)

    def notes(self, kind):
        """The facts that begin with `kind`, without it."""
        path = self.folder / "notes"
        lines = path.read_text().split("\n")[:-1] if path.exists() else []
        return [fact[1:] for fact in map(json.loads, lines) if fact[0] == kind]

    def noted(self, kind, count=1):
        return eventually(lambda: len(facts := self.notes(kind)) >= count and facts, what=f"{count} notes {kind!r}")

    def open(self, name="gate"):
        (self.folder / f"{name}.open").touch()

    def close(self):
        self.open()
        try:
            for worker in self.workers:
                if worker.running:
                    worker.end(30)
        finally:
            for worker in self.workers:
                worker.kill()
            self.bare.close()
            if self.client:
                forget_results(self.client)
                self.client.close()


def forget_results(app):
    """A result that is garbage collected later would unsubscribe, and so wait for a Redis that is gone."""
    consumer = getattr(vars(app._local).get("backend"), "result_consumer", None)
    getattr(consumer, "subscribed_to", set()).clear()


def ended(result):
    """Waits for a final state without raising the task's exception."""
    result.get(timeout=WAIT, propagate=False)
    return result
