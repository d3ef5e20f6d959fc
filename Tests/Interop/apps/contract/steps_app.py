"""The tasks of `test_steps_contract.py`. Each kind of worker runs them, and so does `chard_worker.testing`."""

import asyncio
import contextvars
import json
import os
import signal
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from celery import Celery, Task, signals
from celery.exceptions import Ignore
from chard_worker import checkpoint, encryption, last_checkpoint, once, once_async
from chard_worker.state import current_session

#: Set for workers. In the test's own process, a test sets `folder`.
URL = os.environ.get("CONTRACT_URL")
folder = Path.cwd()

app = Celery("contract", broker=URL, backend=URL, set_as_current=bool(URL))
app.conf.task_ignore_result = True
if URL:
    # Everything that moves a key or changes a stored value.
    app.conf.chard_environment = "staging"
    app.conf.broker_transport_options = {"global_keyprefix": "staging:"}
    app.conf.result_backend_transport_options = {"global_keyprefix": "staging:shop"}
    encryption.setup(app, "keys")


def note(task_id, kind, value=None):
    with open(folder / f"{task_id}.notes", "a") as file:
        file.write(json.dumps([kind, value]) + "\n")


def wait_for(name):
    while not (folder / f"{name}.open").exists():
        time.sleep(0.01)


class Noting(Task):
    # Celery takes many seconds to requeue the task of a killed child, so there the test sends a copy.
    acks_late = reject_on_worker_lost = "REQUEUE" in os.environ

    def before_start(self, task_id, args, kwargs):
        """Holds Chard's redelivery, until the test lets it run or has given a copy to Celery."""
        if self.acks_late and (folder / f"{task_id}.held").exists():
            wait_for(task_id)
            if (folder / f"{task_id}.held").exists():
                raise Ignore

    def reach(self, place):
        """Kills the process, if the test has asked for that."""
        if (request := folder / f"{self.request.id}.{place}").exists():
            request.rename(request.with_suffix(".held")) if self.acks_late else request.unlink()
            note(self.request.id, "end", "crashed")
            os.kill(os.getpid(), signal.SIGKILL)

    def effect(self, value):
        self.reach("before_step")
        note(self.request.id, "effect", value)
        self.reach("after_step")
        return value


@signals.task_postrun.connect
def note_end(task, task_id, state, retval, **_):
    if isinstance(task, Noting) and state not in ("RETRY", "IGNORED"):
        note(task_id, "end", retval if state == "SUCCESS" else type(retval).__name__)


task = app.task(bind=True, base=Noting, shared=False)


@task
def pay(self, name, value, error=None, found="no check", **options):
    def work():
        if error:
            raise {"KeyError": KeyError, "TimeoutError": TimeoutError}[error]
        return object() if value == "not JSON" else self.effect(value)

    check = None if found == "no check" else lambda: found
    return once(name, work, in_doubt=check, doubt_on=TimeoutError, **options)


@task
async def pay_async(self, name, value):
    async def work():
        await asyncio.sleep(0)
        return self.effect(value)

    first, second = await asyncio.gather(once_async(name, work), once_async(name, work))
    return [first, second, await asyncio.to_thread(lambda: self.request.id) == self.request.id]


@task
def pay_in_thread(self, name, value):
    with ThreadPoolExecutor(1) as threads:
        lost = threads.submit(once, name, lambda: "lost").exception()
        return [type(lost).__name__, threads.submit(contextvars.copy_context().run, once, name, lambda: value).result()]


@task
def pay_and_retry(self, name):
    receipt = once(name, lambda: self.effect(self.request.retries))
    if not self.request.retries:
        checkpoint("retried")
        raise self.retry(countdown=0, headers={"other": 1})
    return [receipt, last_checkpoint()]


@task
def pay_slowly(self, name):
    def work():
        self.effect("slow")
        wait_for(name)
        return "slow"

    return once(name, work)


@task
def export(self, session_id, fail_at=None, padding=0):
    start = last_checkpoint([0])[0]
    for page in range(start, 3):
        if page == fail_at:
            raise KeyError
        current_session().update(lambda pages, page=page: [*pages, page], default=[])
        if page == 1:
            self.reach("before_checkpoint")
        checkpoint([page + 1, "x" * padding])
        if page == 1:
            self.reach("after_checkpoint")
    return [start, current_session().read().value]


@task
def save_progress(self, name):
    last_checkpoint()
    note(self.request.id, "effect", "began")
    wait_for(name)
    checkpoint("half")
    return last_checkpoint()


@task
def pay_into_session(self, name, session_id):
    def add(entry):
        return current_session().update(lambda entries: [*entries, entry], default=[]).value

    add("before")
    once(name, lambda: self.effect(add("inside") and 1), in_doubt=lambda: 1)
    return add("after")


@task
def pay_and_send(self, name, follow_up):
    receipt = once(name, lambda: self.effect("parent"))
    send = pay.apply if self.request.is_eager else pay.apply_async
    send((name, "child"), task_id=follow_up, queue=self.request.delivery_info.get("routing_key"))
    return receipt


@task
def add_to_cart(self, session_id):
    cart = current_session()
    if cart.read() is None:
        cart.create(["tea"])
    else:
        cart.update(lambda items: [*items, "tea"])
    once(session_id, lambda: self.effect(1), in_doubt=lambda: 1)
    return cart.read(fresh=True).value
