"""How a task is sent, and how its sender learns the outcome.

`prepare` runs in the test, and starts the programs that the sender needs. The rest runs in the client process.
"""

import json
import os
import site
import subprocess
import urllib.request
import uuid

import celery

GATEWAY_KEY = "test-key-0123456789abcdef0123456789abcdef"


class Celery:
    #: Tasks reach the broker in the order in which they were sent.
    keeps_order = True
    #: The manual exempts such tasks from `unique` and `debounce`.
    is_workflow = False
    #: The states that this sender reads as others.
    states = {}

    @staticmethod
    def prepare(site):
        """Returns a value for `self.address`."""

    def __init__(self, app, address):
        self.app = app
        self.address = address

    def send(self, task, kwargs):
        """Returns what `look` needs."""
        return self.app.signature(task, kwargs=kwargs).delay().id

    def look(self, id):
        meta = self.app.backend.get_task_meta(id, cache=False)
        return {"state": meta["status"], "text": repr(meta["result"])}


class Gateway(Celery):
    @staticmethod
    def prepare(site):
        return site.start_gateway()

    def send(self, task, kwargs):
        return self._request("", json.dumps({"task": task, "kwargs": kwargs}).encode())["id"]

    def look(self, id):
        task = self._request(f"/{id}")
        return {"state": task["state"], "text": repr(task.get("error") or task.get("result"))}

    def _request(self, path, body=None):
        headers = {"Authorization": f"Bearer {GATEWAY_KEY}", "Content-Type": "application/json"}
        request = urllib.request.Request(f"{self.address}/v1/tasks{path}", body, headers)
        with urllib.request.urlopen(request, timeout=60) as response:
            return json.load(response)


class Outbox(Celery):
    @staticmethod
    def prepare(site):
        return site.start_relay()

    def __init__(self, app, address):
        super().__init__(app, address)
        site.addsitedir(os.environ["SQLALCHEMY_PATH"])
        import sqlalchemy

        self._engine = sqlalchemy.create_engine("postgresql+psycopg:" + address.partition(":")[2])

    def send(self, task, kwargs):
        from chard_worker.outbox import enqueue

        with self._engine.begin() as connection:
            return enqueue(self.app.signature(task, kwargs=kwargs), session=connection).id


class Beat(Celery):
    """A schedule cannot say "when the task before has started", so the test triggers each entry."""

    @staticmethod
    def prepare(site):
        return site.chard

    def send(self, task, kwargs):
        return subprocess.check_output([self.address, "beat", "trigger", kwargs["tag"]], text=True).split()[0]


class Process(Celery):
    """A durable process whose only step is the task."""

    keeps_order = False
    is_workflow = True
    states = {"REVOKED": "FAILURE", "PENDING": "FAILURE"}

    @staticmethod
    def prepare(site):
        site.start_driver()

    def __init__(self, app, address):
        from chard_worker.processes import Processes

        super().__init__(app, address)
        self._processes = Processes(app)

    def send(self, task, kwargs):
        id = str(uuid.uuid4())
        self._processes.start(task.replace(".", "_"), kwargs, id=id)
        return id

    def look(self, id):
        process = self._processes.handle(id).describe()
        state = {"completed": "SUCCESS", "failed": "FAILURE"}.get(process.status, "PENDING")
        return {"state": state, "text": process.output or f"{process.error_type}: {process.reason}"}


class Chain(Celery):
    is_workflow = True

    def send(self, task, kwargs):
        first, last = self._signatures(task, kwargs)
        (first | last).delay()
        return first.id, last.id

    def look(self, ids):
        task, successor, *others = (Celery.look(self, id) for id in ids)
        return {**task, "successor": successor["state"], "others": [other["state"] for other in others]}

    def _signatures(self, task, kwargs):
        both = self.app.signature(task, kwargs=kwargs), self.app.signature("successor", [kwargs["tag"]])
        return [one.set(task_id=str(uuid.uuid4())) for one in both]


class Chord(Chain):
    def send(self, task, kwargs):
        first, last = self._signatures(task, kwargs)
        other = self.app.signature("echo", ["other part"], task_id=str(uuid.uuid4()))
        celery.chord([first, other], last, app=self.app).delay()
        return first.id, last.id, other.id
