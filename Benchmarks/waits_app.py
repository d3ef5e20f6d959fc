"""The app that waits.py runs under both workers. It has Celery's default settings, and stores results."""

import os
import time
from pathlib import Path

from celery import Celery, signals

app = Celery("waits", broker=os.environ["BENCH_BROKER"], backend=os.environ["BENCH_REDIS"])
app.conf.update(task_default_queue=os.environ["BENCH_QUEUE"], broker_connection_retry_on_startup=True)


@signals.worker_ready.connect
def wait_for_release(**_: object) -> None:
    """Keeps startup out of the measurement: the worker creates a file, and pauses until the benchmark deletes it."""
    hold = Path(os.environ["BENCH_HOLD"])
    hold.touch()
    while hold.exists():
        time.sleep(0.005)


def work(key: str, seconds: float, due: float | None) -> None:
    """Records its start. `due` is the earliest time at which it could have started."""
    with open(os.environ["BENCH_STARTS"], "a") as file:
        file.write(f"{key} {time.time()} {due or 0}\n")
    if seconds:
        time.sleep(seconds)


@app.task(name="transfer")
def transfer(argument: str, result_size: int) -> str:
    work("transfer", 0, None)
    return "r" * result_size


app.task(name="plain")(work)
app.task(name="rate_limited", rate_limit="50/s")(work)
app.task(name="fair", chard={"fair": {"key": "key"}})(work)
app.task(name="throttled", chard={"throttle": {"rate": "100/s"}})(work)
app.task(name="fair_and_throttled", chard={"fair": "key", "throttle": {"key": "key", "rate": "1000/s"}})(work)
app.task(name="throttled_per_key", chard={"throttle": {"key": "key", "rate": "1/30s"}})(work)
app.task(name="unique", chard={"unique": {"key": "key"}})(work)
app.task(name="one_per_key", chard={"concurrency": {"limit": 1, "key": "key"}})(work)
app.task(name="two_per_key", chard={"concurrency": {"limit": 2, "key": "key"}})(work)
