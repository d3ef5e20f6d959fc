"""The Celery app that the soak's Python workers run. They get the servers' URLs on the command line.

It is configured as an app must be that wants no failure from an outage: it keeps trying to publish and to store.
"""

import asyncio
import time

from celery import Celery
from celery.exceptions import Reject
from chard_worker import checkpoint, last_checkpoint

# A number, because Celery 5.7 replaces None with 3 when it publishes the next task of a workflow.
PATIENT = {"max_retries": 1000, "interval_start": 0, "interval_step": 0.5, "interval_max": 2}

app = Celery("soak")
app.conf.update(
    task_default_queue="soak.python",
    task_acks_late=True,
    task_reject_on_worker_lost=True,
    task_publish_retry_policy=PATIENT,
    result_backend_always_retry=True,
    result_backend_transport_options={"retry_policy": PATIENT},
    worker_max_tasks_per_child=500,
)
EARLY = {"acks_late": False, "reject_on_worker_lost": False}


def sleep(seconds):
    time.sleep(seconds)


async def async_sleep(seconds):
    await asyncio.sleep(seconds)


for function in sleep, async_sleep:
    app.task(function, name=f"python.{function.__name__}")
    app.task(function, name=f"python.early_{function.__name__}", **EARLY)


@app.task(name="python.add")
def add(x, y):
    return x + y


@app.task(name="python.async_add")
async def async_add(x, y):
    await asyncio.sleep(0)
    return x + y


@app.task(name="python.retry", bind=True)
def retry(self, times, countdown):
    if self.request.retries < times:
        raise self.retry(countdown=countdown)


@app.task(name="python.async_retry", bind=True)
async def async_retry(self, times, countdown):
    if self.request.retries < times:
        raise self.retry(countdown=countdown)


@app.task(name="python.expect")
def expect(value, expected):
    """Ends a chain or a chord, and fails if a step was left out or counted twice."""
    if value != expected:
        raise ValueError(f"{value!r} instead of {expected!r}")


@app.task(name="python.leased", chard={"leased": True})
def leased(steps):
    for step in range(last_checkpoint(0), steps):
        time.sleep(0.05)
        checkpoint(step + 1)


@app.task(name="python.reject")
def reject():
    raise Reject("meant to be a dead letter", requeue=False)
