"""Checkpoints and steps that take effect once. The worker keeps both in Redis."""

import asyncio
import itertools
from collections.abc import Awaitable, Callable
from datetime import timedelta
from typing import Any, TypeVar, cast

from celery.exceptions import SoftTimeLimitExceeded
from kombu.utils import json

from .job import Stopped, current_job

T = TypeVar("T")

_MONTH = timedelta(days=30)
call_ids = itertools.count(1)


class ChardError(Exception):
    """The worker could not do what the task asked for."""


class InDoubt(ChardError):
    """An earlier run died in the middle of a step, so the step may or may not have taken effect."""


def checkpoint(value: Any) -> None:
    """Stores the task's progress, which must be serializable as JSON. It is deleted when the task succeeds."""
    _call(next(call_ids), name="checkpoint", json=json.dumps(value))


def last_checkpoint(default: Any = None) -> Any:
    """The task's last checkpoint, from this run or an earlier one."""
    text = _call(next(call_ids), name="last_checkpoint")["value"]
    return default if text is None else json.loads(text)


def once(
    name: str,
    work: Callable[[], T],
    *,
    in_doubt: Callable[[], T | None] | None = None,
    lifetime: timedelta = _MONTH,
) -> T:
    """Runs `work` once for this name, and returns its first result to every later caller.

    If `work` raises an exception, it may run again. If a run died during `work`, `in_doubt` is called to find out what
    happened: it returns the result, or None if the step did not take effect. Without it, `InDoubt` is raised.
    """
    step = _Step(name, in_doubt is not None, lifetime)
    step.begin()
    while step.function:
        try:
            result = json.dumps(in_doubt() if in_doubt and step.function == "in_doubt" else step.took_effect(work()))
        except BaseException as error:
            step.fail(error)
            raise
        step.report(result)
    return cast(T, step.result)


async def once_async(
    name: str,
    work: Callable[[], Awaitable[T]],
    *,
    in_doubt: Callable[[], Awaitable[T | None]] | None = None,
    lifetime: timedelta = _MONTH,
) -> T:
    """`once` for `async def` tasks."""
    step = _Step(name, in_doubt is not None, lifetime)
    await asyncio.to_thread(step.begin)
    while step.function:
        try:
            is_check = step.function == "in_doubt"
            result = json.dumps(await in_doubt() if in_doubt and is_check else step.took_effect(await work()))
        except BaseException as error:
            step.fail(error)
            raise
        await asyncio.to_thread(step.report, result)
    return cast(T, step.result)


class _Step:
    """The exchange with the worker, which says which of the caller's functions to run next."""

    def __init__(self, name: str, can_check: bool, lifetime: timedelta) -> None:
        self._id = next(call_ids)
        self._fields = {"step": name, "in_doubt": can_check, "lifetime": lifetime.total_seconds()}
        self._has_worked = False
        self.function: str | None = None
        self.result: Any = None

    def begin(self) -> None:
        self._follow(_call(self._id, name="once", **self._fields))

    def took_effect(self, result: T) -> T:
        self._has_worked = True
        return result

    def report(self, result: str) -> None:
        self._follow(_call(self._id, name="step", json=result))

    def fail(self, error: BaseException) -> None:
        """A step that was interrupted, or whose result cannot be stored, is in doubt. Any other may run again."""
        in_doubt = self._has_worked or isinstance(error, SoftTimeLimitExceeded) or not isinstance(error, Exception)
        try:
            _call(self._id, name="step", **({"interrupted": True} if in_doubt else {}))
        except ChardError:
            pass  # The worker's echo of the failure. The caller raises the original.

    def _follow(self, reply: dict[str, Any]) -> None:
        self.function = reply.get("do")
        if not self.function:
            self.result = json.loads(reply["value"])


def _call(number: int, **fields: Any) -> dict[str, Any]:
    job = current_job.get()
    if job is None:
        raise ChardError("checkpoints and once work only inside a task that runs under `chard -A APP worker`")
    reply = job.pool.call(job, {"id": number, **fields})
    error = reply.get("error")
    if error == "superseded":
        raise Stopped(1)
    if error == "in_doubt":
        raise InDoubt(
            f"a run died during the step {fields.get('step')!r}; pass in_doubt= to check whether it took effect"
        )
    if error:
        raise ChardError(reply["text"])
    return reply
