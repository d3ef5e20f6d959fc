"""One durable process."""

import asyncio
import math
import time
from collections.abc import Iterator
from datetime import timedelta
from typing import Any

from kombu.exceptions import OperationalError

from .._common import times
from .errors import ProcessCancelled, ProcessError, ProcessFailed, ProcessNotFound, ResultTimeout
from .replies import pauses
from .requests import Requests, threads
from .state import ProcessState, ProcessSummary, read_state, read_summary

#: Seconds between two reads of the state while waiting. The stored result usually announces the end earlier.
_FIRST_PAUSE = 0.1
_LONGEST_PAUSE = 3.0
#: Seconds that a read of the state may take, even if less is left of the caller's timeout.
_SHORTEST_REQUEST = 2.0


class ProcessHandle:
    """A reference to one durable process, to read it, wait for it and control it.

    Get one from `Processes.start` or `Processes.handle`. Each method waits for the worker's reply.
    """

    def __init__(self, id: str, requests: Requests) -> None:
        self.id = id
        self._requests = requests

    def __repr__(self) -> str:
        return f"<ProcessHandle {self.id}>"

    def describe(self) -> ProcessState:
        """Reads the status, input, steps and output from the process database."""
        return read_state(self._requests.send("state", self.id))

    def result(self, timeout: float | timedelta | None = None) -> Any:
        """Waits for the end, and returns the output or raises `ProcessFailed`. A stuck process has not ended.

        After `timeout` seconds it raises `ResultTimeout`, and the process continues. Once a worker has replied, it
        keeps waiting while the workers or their servers restart.
        """
        for step in self._wait(timeout):
            if isinstance(step, ProcessState):
                return _output(step)
            time.sleep(step)

    async def result_async(self, timeout: float | timedelta | None = None) -> Any:
        """`result` for async code. It holds no thread between two reads."""
        steps = self._wait(timeout)
        while not isinstance(step := await threads.run(steps.__next__), ProcessState):
            await asyncio.sleep(step)
        return _output(step)

    def signal(self, name: str, value: object = None, *, id: str | None = None) -> ProcessSummary:
        """Sends a signal, which is kept until its step starts. Signals with the same `id` count once."""
        return read_summary(self._requests.send("signal", self.id, name=name, value=value, signal_id=id))

    def approve(self, step: str, *, by: str, comment: str | None = None) -> ProcessSummary:
        """Approves a waiting step. `by` is recorded as given, so check the person's permission first."""
        return read_summary(self._requests.send("approve", self.id, step=step, by=by, comment=comment))

    def reject(self, step: str, *, by: str, comment: str | None = None) -> ProcessSummary:
        """Rejects a waiting step. `by` is recorded as given, so check the person's permission first."""
        return read_summary(self._requests.send("reject", self.id, step=step, by=by, comment=comment))

    def cancel(self, reason: str | None = None, *, by: str | None = None) -> ProcessSummary:
        """Begins to compensate the finished steps. `by` defaults to the name of the app."""
        who = by or self._requests.app.main or "a client"
        return read_summary(self._requests.send("cancel", self.id, by=who, reason=reason))

    describe_async = threads.method(describe)
    signal_async = threads.method(signal)
    approve_async = threads.method(approve)
    reject_async = threads.method(reject)
    cancel_async = threads.method(cancel)

    def _wait(self, timeout: float | timedelta | None) -> Iterator[float | ProcessState]:
        """Yields the seconds to sleep before the next read, and at last the final state."""
        limit = math.inf if timeout is None else times.seconds(timeout)
        deadline = time.monotonic() + limit
        pause = _FIRST_PAUSE
        state = None
        while True:
            # The stored result only ends a pause: it expires, and it is out of date after an operator's retry.
            has_changed = self._requests.replies.watch(self.id)
            state = self._read(deadline, state)
            if state.has_ended:
                yield state
                return
            if (left := deadline - time.monotonic()) <= 0:
                status = state.status + (f" ({state.reason})" if state.reason else "")
                raise ResultTimeout(f"process {self.id} did not end within {limit:g} s. It is {status}", self.id)
            for seconds in pauses(min(pause, left), first=0.02) if has_changed else [min(pause, left)]:
                yield seconds
                if has_changed and has_changed():
                    break
            pause = min(pause * 1.5, _LONGEST_PAUSE)

    def _read(self, deadline: float, last_state: ProcessState | None) -> ProcessState:
        """Reads the state. During an outage it returns `last_state`, if there is one and time is left."""
        seconds = min(self._requests.timeout, max(deadline - time.monotonic(), _SHORTEST_REQUEST))
        try:
            return read_state(self._requests.send("state", self.id, seconds))
        except (ProcessError, OperationalError) as error:
            if last_state is None or isinstance(error, ProcessNotFound) or time.monotonic() >= deadline:
                raise
            return last_state


def _output(state: ProcessState) -> Any:
    """Returns the output of a process that has ended, or raises its failure."""
    # A completed process has a reason only if its output could not be evaluated.
    if state.status == "completed" and state.reason is None:
        return state.output
    kind = ProcessCancelled if state.status == "cancelled" else ProcessFailed
    raise kind(f"process {state.id} {state.status}: {state.reason}", state.id, state.reason, state.error_type)
