"""Hands the tasks that a task's own code sends to the worker, and waits for RabbitMQ's confirms only at the end.

`PythonSends.swift` is the other side. It publishes at once, and repeats a message whose confirm is lost.
"""

import contextlib
import sys
import threading
import time
from typing import Any

from amqp.exceptions import MessageNacked
from kombu.exceptions import OperationalError

from .._common.job import Job
from .._runtime.calls import call_ids

#: A task waits for its confirms once it has sent this much without them, which bounds the worker's memory.
_MAX_UNCONFIRMED_BYTES = 1 << 20


class Sends:
    """The messages that one job has handed to the worker."""

    def __init__(self) -> None:
        self._sent_bytes = 0
        self._confirmed_bytes = 0
        #: The reply in which the worker has reported a lost message.
        self._reply: dict[str, Any] = {}
        #: An entry for each thread that is handing a message over.
        self._senders: list[None] = []

    def add(self, job: Job, fields: dict[str, Any]) -> bool:
        """Has the worker publish a message. Returns False if it is too late, because the job is ending."""
        size = sum(map(len, fields["attachments"]))
        self._senders.append(None)
        try:
            if not job.is_traced:
                return False
            job.pool.send(job, {"name": "send", **fields})
            self._sent_bytes += size
            if self._sent_bytes - self._confirmed_bytes > _MAX_UNCONFIRMED_BYTES:
                self._wait(job)
            return True
        finally:
            self._senders.pop()

    def wait(self, job: Job) -> None:
        """Waits until each message is confirmed or lost. The worker logs the lost ones."""
        if may_send(job):
            self._wait(job)

    def confirm(self, job: Job) -> None:
        """Waits like `wait`, and raises if a message is lost."""
        self.wait(job)
        if self._reply.get("error"):
            raise error_class(self._reply)(self._reply["text"])

    def finish(self, job: Job) -> None:
        """Waits for the messages of handlers and other threads. Call it once the job is no longer traced."""
        while self._senders:
            time.sleep(0.001)
        self._wait(job)

    def _wait(self, job: Job) -> None:
        sent = self._sent_bytes
        if sent > self._confirmed_bytes:
            reply = job.pool.call(job, {"id": next(call_ids), "name": "confirm"})
            job.is_broker_blocked |= reply.get("value") == "blocked"
            self._reply = reply if reply.get("error") else self._reply
            self._confirmed_bytes = max(self._confirmed_bytes, sent)


def of(job: Job) -> Sends:
    """Returns the job's messages. Several threads may send its first."""
    sends: Sends = job.sends or vars(job).setdefault("sends", Sends())
    return sends


def error_class(reply: dict[str, Any]) -> type[Exception]:
    """Returns what kombu would raise for the error in the worker's reply."""
    kind: type[Exception] = MessageNacked if reply["error"] == "nacked" else OperationalError
    return kind


def may_send(job: Job) -> bool:
    """Returns whether the current code may hand messages to the worker. In a shared pool, all threads of a job may."""
    return may_call(job, from_any_thread=not getattr(job.pool, "is_exclusive", True))


def may_call(job: Job, from_any_thread: bool) -> bool:
    """Returns whether the current code may use the job's socket to the worker.

    It may not outside the tracer, or in a signal handler that has interrupted another call.
    """
    thread = threading.get_ident()
    if not job.is_traced or getattr(job.pool, "caller", None) == thread:
        return False
    if from_any_thread or thread == job.thread:
        return True
    # Not imported here, because it would add to the memory of every child.
    if job.run and job.run.task:
        with contextlib.suppress(RuntimeError):
            return sys.modules["asyncio"].current_task() is job.run.task
    return False
