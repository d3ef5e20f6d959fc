"""Calls from a task to the worker.

`Sources/Worker/ChardEngine/Python/PythonCalls.swift` answers them. Under Celery and in tests, `_storage/run.py` does.
"""

import itertools
from typing import Any
from uuid import UUID

from .._common.errors import ChardError
from .._common.job import Job, Stopped, current_job
from . import celery_worker  # noqa: F401 (it connects to the signals of Celery's worker)

call_ids = itertools.count(1)


def running_job() -> Job:
    """Returns the current job, or raises `ChardError` outside a task."""
    job = current_job.get()
    if job is None:
        raise ChardError(
            "checkpoints and once need a task that runs under `chard -A APP worker` or `celery worker`, and this "
            "thread knows of none. In a test, use the pytest fixture `chard` or `with chard_worker.testing.Chard():`. "
            "If the task has started this thread, run its function with `contextvars.copy_context().run`"
        )
    return job


def call(job: Job, name: str, **fields: Any) -> Any:
    """Calls the worker and returns the reply's value. Raises `Stopped` if a later run has replaced this one."""
    reply = job.pool.call(job, {"id": next(call_ids), "name": name, **fields})
    if reply.get("error") == "superseded":
        raise Stopped(1)
    if reply.get("error"):
        raise ChardError(reply["text"])
    return reply["value"]


def step_name(name: object) -> str:
    """The name of a `once` step or of a session write, as the worker gets it."""
    if isinstance(name, bool) or not isinstance(name, str | int | UUID):
        raise TypeError(f"the name of a step must be a string, an integer or a UUID, not {type(name).__name__}")
    # An enum prints differently in each version of Python.
    text = str.__str__(name) if isinstance(name, str) else str(int(name) if isinstance(name, int) else name)
    try:
        text.encode()
    except UnicodeEncodeError:
        raise ValueError(f"the name of a step must be valid Unicode, but {text!r} has a lone surrogate") from None
    return text
