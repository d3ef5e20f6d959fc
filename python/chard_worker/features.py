"""Checkpoints and steps that take effect once. The worker keeps both in Redis."""

import asyncio
import inspect
import time
from collections.abc import Callable
from datetime import timedelta
from typing import Any
from uuid import UUID

from kombu.utils import json

from .calls import ChardError, call, running_job
from .steps import Exceptions, InDoubt, NotStarted, Scope, Step, in_own_thread

__all__ = ["ChardError", "InDoubt", "checkpoint", "last_checkpoint", "once", "once_async"]

_MONTH = timedelta(days=30)
#: The steps of `once_async` that need an event loop of this process to finish.
_on_loops: list[tuple[asyncio.AbstractEventLoop, str]] = []


def checkpoint(value: Any) -> None:
    """Stores the task's progress, which must be serializable as JSON. It is deleted when the task succeeds."""
    call(running_job(), "checkpoint", json=json.dumps(value))


def last_checkpoint(default: Any = None) -> Any:
    """The task's last checkpoint, from this run or an earlier one."""
    job = running_job()
    text = call(job, "last_checkpoint")
    if text is None:
        return default
    job.has_resumed = True
    return json.loads(text)


def once(
    name: str | int | UUID,
    work: Callable[[], Any],
    *,
    in_doubt: Callable[[], Any] | None = None,
    lifetime: timedelta | float = _MONTH,
    doubt_on: Exceptions = (),
    scope: Scope = "client",
) -> Any:
    """Runs `work` once for this name, and returns its first result to every later caller.

    Every caller gets the result as it was stored in JSON: a tuple becomes a list, and keys become strings.

    If `work` raises an exception, it may run again. It is in doubt instead if the exception is one of `doubt_on`, or if
    its run died. The next caller then calls `in_doubt`, which returns the result, or None if the step had no effect.
    Without `in_doubt`, it raises `InDoubt`.

    Tasks with the same tenant and gateway client share the name. `scope` can widen that to "tenant" or "global".
    """
    step = Step(name, work, in_doubt, lifetime, doubt_on, scope)
    if inspect.iscoroutinefunction(work) or inspect.iscoroutinefunction(in_doubt):
        raise TypeError("once cannot run an async function; use `await once_async(…)`")
    with step.in_progress():
        try:
            while step.state != "done":
                step.begin()
                if step.state == "wait":
                    if (asyncio._get_running_loop(), step.name) in _on_loops:
                        raise ChardError(f"once would block the event loop that runs {step.name!r}; use once_async")
                    time.sleep(step.pause())
                elif step.state != "done":
                    with step.running():
                        result = in_doubt() if in_doubt and step.state == "doubt" else work()
                        if inspect.iscoroutine(result):
                            result.close()
                            raise NotStarted("once cannot run a coroutine; use `await once_async(…)`")
                    step.report(result)
        except BaseException as error:
            step.give_up(error)
            raise
    return step.result


async def once_async(
    name: str | int | UUID,
    work: Callable[[], Any],
    *,
    in_doubt: Callable[[], Any] | None = None,
    lifetime: timedelta | float = _MONTH,
    doubt_on: Exceptions = (),
    scope: Scope = "client",
) -> Any:
    """`once` for `async def` tasks. `work` and `in_doubt` are called on the event loop, and may return an awaitable."""
    step = Step(name, work, in_doubt, lifetime, doubt_on, scope)
    entry = asyncio.get_running_loop(), step.name
    _on_loops.append(entry)
    with step.in_progress(asyncio.current_task()):
        try:
            while step.state != "done":
                await in_own_thread(step.begin)
                if step.state == "wait":
                    await asyncio.sleep(step.pause())
                elif step.state != "done":
                    with step.running():
                        result = in_doubt() if in_doubt and step.state == "doubt" else work()
                        if inspect.isawaitable(result):
                            result = await result
                    await in_own_thread(step.report, result)
        except GeneratorExit:
            # The coroutine cannot wait any more. The worker ends the step with its task.
            raise
        except BaseException as error:
            await in_own_thread(step.give_up, error)
            raise
        finally:
            _on_loops.remove(entry)
    return step.result
