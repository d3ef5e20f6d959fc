"""The Celery application that redis_broker.py runs under both workers."""

import os
import time

from celery import Celery

URL = os.environ["BENCH_REDIS"]
app = Celery("bench", broker=f"{URL}/0", backend=f"{URL}/1" if os.environ.get("BENCH_RESULTS") else None)
app.conf.update(task_default_queue="bench", task_acks_late=True)


@app.task(name="python.add")
def add(x: int, y: int) -> int:
    return x + y


@app.task(name="wait")
def wait(sent: float) -> None:
    waited = time.monotonic() - sent
    with open(os.environ["BENCH_WAITS"], "a") as file:
        file.write(f"{waited}\n")
