"""Reads a result for `chard result` and `chard call --wait`, if only the app can connect to its backend."""

import json
import select
import time
from typing import Any

from celery import states

from .._gateway.results import Results
from .._protocol.loader import Loader
from .manifest import PROTOCOL

_INTERVAL = 0.2


def report(app: Any, connection: Loader, task: str, task_id: str, seconds: str) -> None:
    """Reports the state once it is final or the time is over."""
    deadline = time.monotonic() + float(seconds)
    try:
        results = Results(app)
        while True:
            state = json.loads(results.states([(task, task_id)])[0] or "{}")
            status = state.get("status")
            if status in states.READY_STATES or status == "UNREADABLE" or time.monotonic() >= deadline:
                break
            # The socket becomes readable when the command has been interrupted.
            if select.select([connection.socket], [], [], _INTERVAL)[0]:
                return
        if status in states.EXCEPTION_STATES:
            state["traceback"] = results.traceback(task, task_id)
    except Exception as error:
        connection.report({"error": f"reading the app's result backend: {type(error).__name__}: {error}"})
    else:
        connection.report({"protocol": PROTOCOL, "result": state})
