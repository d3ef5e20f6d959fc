"""The Celery app that the workers run. It knows nothing of Chard. `FLEET_WORKER` has its settings."""

import json
import os
import time
import uuid
from pathlib import Path

from celery import Celery, signals

from ..combinations.record import note
from .history import HELD, RETRY_COUNTDOWN, task_id

SETTINGS = json.loads(os.environ["FLEET_WORKER"])
FOLDER = Path(SETTINGS["folder"])
WORKER = SETTINGS["name"]

app = Celery("fleet")
app.conf.update(SETTINGS["conf"])


@signals.worker_ready.connect
def ready(**_):
    note(FOLDER, "ready", worker=WORKER)


def perform(tag, length, before=lambda: None, after=lambda: None):
    run = uuid.uuid4().hex[:8]
    note(FOLDER, "start", tag=tag, run=run, worker=WORKER)
    try:
        before()
        if length == HELD:
            while not (FOLDER / f"released-{tag.partition('.')[0]}").exists():
                time.sleep(0.1)
        else:
            time.sleep(length)
        after()
    except BaseException as error:
        note(FOLDER, "error", tag=tag, run=run, error=repr(error)[:200])
        raise
    note(FOLDER, "end", tag=tag, run=run)


@app.task(name="plain")
def plain(tag, length=0, data=""):
    perform(tag, length)


@app.task(name="limited", rate_limit=SETTINGS["rate_limit"])
def limited(tag, length=0, data=""):
    perform(tag, length)


@app.task(name="retry", bind=True)
def retry(self, tag, length=0, data=""):
    if self.request.retries:
        return perform(f"{tag}/retry", 0)
    perform(tag, length)
    raise self.retry(countdown=RETRY_COUNTDOWN)


@app.task(name="subtasks", bind=True)
def subtasks(self, tag, length=0, data=""):
    def send(part):
        plain.apply_async([part], task_id=task_id(part), queue=self.request.delivery_info["routing_key"])

    perform(tag, length, before=lambda: send(f"{tag}/first"), after=lambda: send(f"{tag}/last"))
