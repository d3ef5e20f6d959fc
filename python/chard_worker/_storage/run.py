"""Answers one task's calls in its own process, as `PythonCalls.swift` does under Chard."""

import contextlib
import logging
import time
from collections.abc import Iterator
from typing import Any

from celery import states

from .._common.errors import ChardError, Superseded
from .._common.job import Job
from .attempt import Attempt
from .checkpoints import Checkpoints
from .errors import StateError, Unavailable
from .store import Store
from .write_names import TaskWrites

logger = logging.getLogger("chard_worker")
#: Replies of a Redis that is full, cannot save or is busy. redis-py removes the code OOM from its message.
_OUTAGES = ("maxmemory", "MISCONF", "NOREPLICAS", "BUSY ", "MASTERDOWN")


class Run:
    """The steps and the checkpoint of one run of a task."""

    def __init__(self, store: Store, job: Job) -> None:
        self._store = store
        self._job = job
        #: The calls of `once` that have not ended, by their number.
        self.attempts: dict[int, Attempt] = {}
        self._checkpoints: Checkpoints | None = None
        self._is_superseded = False

    def answer(self, call: dict[str, Any]) -> dict[str, Any]:
        """Carries out one call, and returns the reply that a Chard worker would send."""
        if self._job.has_ended:
            return {"error": "failed", "text": "the task has ended; wait for its threads before it returns"}
        try:
            return {"value": self._step(call) if call["name"] == "once" else self._checkpoint(call)}
        except Superseded:
            self._is_superseded = True
            raise
        # A ValueError is an invalid URL, or data that cannot be decrypted or decoded.
        except (StateError, ChardError, ValueError) as error:
            return {"error": "failed", "text": str(error)}

    def end(self, state: str | None) -> None:
        """Releases the run's steps and its checkpoint.

        `state` is None if the run was stopped. A step that is still open is in doubt.
        """
        while self.attempts:
            with self._logging_errors():
                self.attempts.popitem()[1].doubt(None)
        if self._checkpoints and state != states.RETRY and not self._is_superseded:
            with self._logging_errors():
                self._checkpoints.release(state == states.SUCCESS)

    def _step(self, call: dict[str, Any]) -> dict[str, str] | None:
        """Carries out one action of a `once` step: begin, finish, leave or doubt."""
        number = call["attempt"]
        action = call["action"]
        if action in ("leave", "doubt"):
            if attempt := self.attempts.pop(number, None):
                if action == "doubt":
                    attempt.doubt(call["cause"])
                else:
                    attempt.leave()
            return None
        if number not in self.attempts:
            self.attempts[number] = Attempt(self._store, call, self._job.context)
            TaskWrites.of(self._job.context).leave_former_numbering()

        attempt = self.attempts[number]
        reply = attempt.begin(call["had_no_effect"]) if action == "begin" else attempt.finish(call["json"])
        if reply["state"] == "done":
            del self.attempts[number]
        return reply

    def _checkpoint(self, call: dict[str, Any]) -> str | None:
        """Reads or writes the checkpoint.

        Waits while Redis is unavailable or full, because an error would discard the task's work.
        """
        delay = 0.0
        while True:
            try:
                reply = self._attempt_checkpoint(call)
            except StateError as error:
                is_outage = isinstance(error, Unavailable) or any(
                    reply_text in str(error.__cause__) for reply_text in _OUTAGES
                )
                if not is_outage:
                    raise
                if not delay:
                    logger.warning("the checkpoint of task %s is waiting for Redis: %s", self._job.context.id, error)
                delay = min(max(2 * delay, 0.1), 2)
                time.sleep(delay)
                if self._job.has_ended or self._job.interruption:
                    raise
            else:
                if delay:
                    logger.info("Redis has accepted the checkpoint of task %s", self._job.context.id)
                return reply

    def _attempt_checkpoint(self, call: dict[str, Any]) -> str | None:
        self._checkpoints = self._checkpoints or Checkpoints(self._store, self._job.context)
        if call["name"] == "last_checkpoint":
            return self._checkpoints.read()
        self._checkpoints.write(call["json"])
        return None

    @contextlib.contextmanager
    def _logging_errors(self) -> Iterator[None]:
        try:
            yield
        except StateError as error:
            logger.warning("cannot release the steps and the checkpoint of task %s: %s", self._job.context.id, error)
