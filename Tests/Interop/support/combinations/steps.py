"""What the tasks do. It is written once, as coroutines, which never suspend in an ordinary task."""

import asyncio
import functools
import os
import time
import uuid

from celery.exceptions import Ignore, Reject

from .record import SECRET, Ledger, note

#: The work has three parts. A task waits at the gate in the middle one, so an accident finds one part done, one in
#: doubt and one still to do.
PARTS = range(3)


def complete(coroutine):
    try:
        coroutine.send(None)
    except StopIteration as end:
        return end.value
    raise AssertionError("an ordinary task has awaited something")


class Job:
    def __init__(self, task, folder, case, tag):
        self.task = task
        self.folder = folder
        self.case = case
        self.tag = tag
        self.is_async = "async" in case.features
        self.attempt = task.request.retries
        self.id = uuid.uuid4().hex[:6]

    def note(self, event, **fields):
        note(self.folder, event, tag=self.tag, run=self.id, **fields)

    def text(self, kind):
        return f"{kind} of {self.tag}, {SECRET}"

    async def call(self, function, *args, **kwargs):
        return await asyncio.to_thread(function, *args, **kwargs) if self.is_async else function(*args, **kwargs)

    async def idle(self):
        if self.is_async:
            await asyncio.sleep(0.05)
        else:
            time.sleep(0.05)

    async def run(self, steps, ending):
        request = self.task.request
        worker = request.hostname.partition("@")[0]
        self.note("start", attempt=self.attempt, worker=worker, pid=os.getpid(), id=request.id)
        try:
            for part in PARTS:
                work = functools.partial(self._work, part)
                for step in reversed(steps):
                    work = functools.partial(step, self, part, work)
                await work()
            self.note("end")
            return await ending(self)
        finally:
            self.note("stop")

    async def _work(self, part):
        self.note("effect", part=part)
        if part == 1:
            self.note("gate")
            try:
                while not (self.folder / "gate.open").exists():
                    await self.idle()
            finally:
                # Also if a time limit stops it here, after which a step waits for Redis to record the doubt.
                self.note("leaving")


# Features


async def checkpointed(job, part, work):
    from chard_worker import checkpoint, last_checkpoint

    if (await job.call(last_checkpoint, {"next": 0}))["next"] <= part:
        await work()
        await job.call(checkpoint, {"next": part + 1, "data": SECRET})
        job.note("checkpoint", part=part)


async def only_once(job, part, work):
    """The tasks of a case share their steps."""
    from chard_worker import once, once_async

    name = f"{job.case.key}-{part}"
    receipt = f"{name}, {SECRET}"

    async def perform():
        await work()
        return receipt

    async def look_up():
        effects = Ledger().read(job.folder).find("effect", job.case.key)
        return receipt if any(line.part == part for line in effects) else None

    if job.is_async:
        result = await once_async(name, perform, in_doubt=look_up)
    else:
        result = once(name, lambda: complete(perform()), in_doubt=lambda: complete(look_up()))
    assert result == receipt, f"the step {name} returned {result!r}"


async def in_session(job, part, work):
    from chard_worker.state import current_session

    write = [job.tag, job.attempt, part, SECRET]
    await job.call(current_session().update, lambda writes: [*writes, write], default=[])
    await work()


def sign(app, folder):
    from chard_worker import signing

    app.conf.accept_content = ["json", "auth"]
    signing.setup(app, key=f"{folder}/app.key", certificate=f"{folder}/app.pem", trusted=f"{folder}/trusted")


def encrypt(app, folder):
    from chard_worker import encryption

    encryption.setup(app, folder / "encryption.keys")


# Endings


async def succeed(job):
    return job.text("result")


async def fail(job):
    raise ValueError(job.text("error"))


async def retry(job):
    if job.attempt == 0:
        await job.call(job.task.retry, countdown=1)
    return job.text("second attempt")


async def replace(job):
    await job.call(job.task.replace, job.task.app.signature("echo", [job.text("replacement")]))


async def reject(job):
    raise Reject(job.text("rejection"), requeue=False)


async def requeue(job):
    if not Ledger().read(job.folder).find("requeue", job.tag):
        job.note("requeue")
        raise Reject("not yet", requeue=True)
    return job.text("result")


async def ignore(job):
    raise Ignore()


async def hang(job):
    while True:
        await job.idle()


async def expire(job):
    """The retry expires. With Celery's option `expires`, which also sets a TTL, the broker might drop it unseen."""
    headers = {**(job.task.request.headers or {}), "expires": "2020-01-01T00:00:00+00:00"}
    await job.call(job.task.retry, countdown=0, headers=headers)
