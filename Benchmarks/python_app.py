"""The app that python_apps.py and python_memory.py run under both workers.

With BENCH_DJANGO it is a Django project's. With BENCH_PREFETCH_MULTIPLIER it also acknowledges late, as its peers do.
Otherwise it has Celery's default settings.
"""

import asyncio
import os
import time

from celery import Celery

if os.environ.get("BENCH_DJANGO"):
    os.environ["DJANGO_SETTINGS_MODULE"] = "python_app_django"

app = Celery("bench", broker=os.environ["CELERY_BROKER_URL"], backend=os.environ["CELERY_RESULT_BACKEND"])
app.conf.update(task_default_queue=os.environ["BENCH_QUEUE"], broker_connection_retry_on_startup=True)
if multiplier := os.environ.get("BENCH_PREFETCH_MULTIPLIER"):
    app.conf.update(task_acks_late=True, worker_prefetch_multiplier=int(multiplier))


@app.task(name="python.add")
def add(x: int, y: int) -> int:
    return x + y


@app.task(name="python.burn")
def burn(seconds: float) -> None:
    end = time.process_time() + seconds
    while time.process_time() < end:
        pass


async def sleep(seconds: float) -> list[float]:
    """Returns when it began and ended."""
    began = time.time()
    await asyncio.sleep(seconds)
    return [began, time.time()]


# Only where it is needed: Chard starts further children for async tasks, which an app for Celery does not have.
if os.environ.get("BENCH_ASYNC"):
    app.task(name="python.sleep")(sleep)
