"""Builds the Celery app of a run. The workers, the gateway and the client all import it."""

import os
import pickle
import time

from celery import Celery, signals
from celery.backends.base import Backend
from chard_worker.state import PartitionRouter

from .record import note
from .steps import Job, complete
from .table import ENDINGS, FEATURES


def build(folder):
    run, partitions = pickle.loads((folder / "run.pickle").read_bytes())
    # With `confirm_publish`, an errback blocks its sender until an alarm ends, as under Celery.
    must_drain = "WORKER" in os.environ and run.accident.endswith("-alarm")
    app = Celery("proj")
    app.conf.update(
        task_acks_late=True,
        task_reject_on_worker_lost=True,
        task_default_queue="shared",
        task_routes=[
            PartitionRouter("ordered.*", count=partitions),
            {case.task: {"queue": case.queue} for case in run.cases if "partition" not in case.features},
        ],
        # With Celery's defaults, a task fails if it sends a message during an outage of the broker.
        broker_transport_options={
            "confirm_publish": not must_drain,
            "connect_retries_timeout": None,
            "interval_max": 1,
        },
        task_publish_retry_policy={"max_retries": None, "interval_start": 0.2, "interval_max": 1},
        # The solo pool must prefetch all tasks before a neighbour can take them.
        worker_prefetch_multiplier=32,
    )
    if os.environ.get("WORKER") == "celery":
        # Celery's worker is not under test. It would lose results while Redis restarts, and its RETRY can overwrite
        # the final state of the next attempt.
        app.conf.result_backend_always_retry = True
        Backend.mark_as_retry = lambda *_, **__: None
    # The manual requires signing before encryption.
    for name in reversed(run.features):
        FEATURES[name].setup(app, folder)
    for case in run.cases:
        _add_task(app, folder, case)

    @app.task(name="echo")
    def echo(value):
        return value

    @app.task(name="successor")
    def successor(value, tag):
        note(folder, "successor", tag=tag, value=value)

    def wait_to_join(**_):
        """A neighbour starts together with the first worker, but consumes only when that holds its tasks."""
        while not (folder / "join.open").exists():
            time.sleep(0.05)

    if signal := {"neighbour": signals.worker_ready, "celery": signals.celeryd_after_setup}.get(
        os.environ.get("WORKER")
    ):
        signal.connect(wait_to_join, weak=False)
    return app


def _add_task(app, folder, case):
    features = [FEATURES[name] for name in case.features]
    steps = [feature.step for feature in features if feature.step]

    def body(task, tag):
        return Job(task, folder, case, tag).run(steps, ENDINGS[case.ending_of(tag)].act)

    def ordinary(self, session_id, tag, is_paused, secret):
        return complete(body(self, tag))

    async def coroutine(self, session_id, tag, is_paused, secret):
        return await body(self, tag)

    chard = {name: value for feature in features for name, value in feature.options.items()}
    register = app.task(name=case.task, bind=True, shared=False, chard=chard, **ENDINGS[case.ending].options)
    register(coroutine if "async" in case.features else ordinary)
