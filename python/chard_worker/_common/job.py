"""One run of a task in this process."""

from __future__ import annotations

import contextlib
import time
from collections.abc import Iterator
from contextvars import ContextVar
from typing import TYPE_CHECKING, Any, Protocol

if TYPE_CHECKING:
    from .._protocol.channel import Order


class Stopped(SystemExit):
    """Raised in a task that was terminated, or whose worker is shutting down. `finally` blocks run."""


class Pool(Protocol):
    """What a job needs from the pool that runs it."""

    def enter(self, job: Job) -> None:
        """The task's code is about to run, and may be interrupted from now on."""

    def leave(self, job: Job) -> None:
        """The task's code has returned."""

    def send(self, job: Job, fields: dict[str, Any]) -> None:
        """Sends a call without waiting for a reply."""

    def post(self, job: Job, fields: dict[str, Any]) -> None:
        """Like `send`, but it never waits for another use of the socket."""

    def call(self, job: Job, fields: dict[str, Any]) -> dict[str, Any]:
        """Sends a call and returns the reply with the same `id`."""


class Job:
    """The state of one delivery of a task, shared by the pool, the tracer's patches and the task's features."""

    #: The Celery task, and the request that its tracer gets.
    task: Any = None
    request: dict[str, Any]
    #: Whether it arrived with a chain. Older versions of Celery remove a step from the request before they send it.
    has_next_step = False
    #: The `Sends` of the tasks that its code has sent through the worker, if there are any.
    sends: Any = None
    #: Whether RabbitMQ has an alarm, during which it confirms nothing.
    is_broker_blocked = False
    #: Whether the broker keeps the message until the task has ended.
    acks_late = False
    #: Whether the worker may store a plain success, and that result as JSON.
    may_hand_over = False
    result = b""
    #: Whether the worker keeps the message after `Throttled`, so that no retry is sent.
    waits_in_place = False
    #: SOFT_LIMIT or STOP, once the worker has ordered it.
    interruption = 0
    #: The signals that the worker has sent to its child for it.
    signals: frozenset[int] = frozenset()
    #: What the pool needs to interrupt the job: a thread's id or a greenlet.
    handle: Any = None
    #: Whether the tracer has called the task, if that may return an awaitable.
    is_called = False
    #: The `CoroutineRun` of that awaitable, or of an async handler.
    run: Any = None
    #: Whether the task has found a checkpoint.
    has_resumed = False
    #: Gives a checkpoint the type that `last_checkpoint` was last asked for.
    restore_checkpoint: Any = None
    #: Whether that type is binding. A named tuple as the default is only a hint.
    has_checkpoint_type = False
    has_ended = False
    #: Whether the tracer is running. The hooks of a custom `Request` run before and after it.
    is_traced = False
    #: The thread or greenlet that runs the tracer.
    thread = 0
    #: Celery's request, for a job that has no order because no Chard worker runs it.
    context: Any = None

    def __init__(self, order: Order | None, pool: Pool) -> None:
        if order is not None:
            self.order = order
        self.pool = pool
        #: The `once` steps that are running.
        self.open_steps: list[str] = []
        #: The calls of `once` that have not returned, each with its asyncio task if it has one.
        self.step_calls: dict[object, Any] = {}
        self.began = time.time()


current_job: ContextVar[Job | None] = ContextVar("chard_job", default=None)


@contextlib.contextmanager
def without_time_limits() -> Iterator[None]:
    """Pauses the current task's time limits for the duration of the block.

    The current task waits because of other tasks, as it would for a slot.
    """
    if job := current_job.get():
        job.pool.send(job, {"name": "connection_awaited"})
    try:
        yield
    finally:
        if job:
            job.pool.send(job, {"name": "connection_granted"})
