"""Checkpoints and steps that take effect once. The worker keeps both in Redis."""

import asyncio
import contextlib
import inspect
import time
from collections.abc import Awaitable, Callable
from datetime import timedelta
from typing import TYPE_CHECKING, Any, TypeVar, overload
from uuid import UUID

from kombu.utils import json

from ._common.errors import ChardError
from ._common.job import Job
from ._runtime import stored
from ._runtime.async_calls import Threads
from ._runtime.calls import call, running_job
from ._runtime.steps import Exceptions, InDoubt, NotStarted, Scope, Step, in_own_thread
from ._runtime.stored_types import is_named_tuple

if TYPE_CHECKING:
    from typing_extensions import TypeForm

__all__ = [
    "ChardError",
    "InDoubt",
    "checkpoint",
    "checkpoint_async",
    "last_checkpoint",
    "last_checkpoint_async",
    "once",
    "once_async",
]

T = TypeVar("T")
PlainT = TypeVar("PlainT", bound=stored.Plain)
ShapedT = TypeVar("ShapedT", bound=stored.Shaped)

_MONTH = timedelta(days=30)
#: The steps of `once_async` that need an event loop of this process to finish.
_on_loops: list[tuple[asyncio.AbstractEventLoop, str]] = []
_threads = Threads(belongs_to_task=True)


def checkpoint(value: object) -> None:
    """Stores the task's progress as JSON. It is deleted when the task succeeds."""
    job = running_job()
    call(job, "checkpoint", json=_checkpoint_text(job, value))


async def checkpoint_async(value: object) -> None:
    """`checkpoint` for `async def` tasks."""
    # Encoded here, because other coroutines may change the value.
    job = running_job()
    text = _checkpoint_text(job, value)
    await _threads.run(lambda: call(job, "checkpoint", json=text))


def _checkpoint_text(job: Job, value: object) -> str:
    """Rejects a value that the next run would not get back: as the type that this run has asked for, or as its own.

    What Celery's JSON encodes by itself, such as a named tuple, is checked only against `as_type` or a record.
    """
    if not job.has_checkpoint_type:
        with contextlib.suppress(TypeError):
            return str(json.dumps(value))
    text = stored.dumps(value)
    restore = job.restore_checkpoint
    if not restore and (kind := stored.type_of(value)) not in (None, tuple):
        # `last_checkpoint` rejects such a type itself.
        with contextlib.suppress(TypeError):
            restore = stored.restorer(kind, "the checkpoint")
    if restore:
        stored.check(value, text, restore, "the checkpoint")
    return text


@overload
def last_checkpoint(default: None = None) -> Any: ...
@overload
def last_checkpoint(default: ShapedT) -> ShapedT: ...
@overload
def last_checkpoint(default: object) -> object: ...
@overload
def last_checkpoint(default: None = None, *, as_type: "TypeForm[T]") -> T | None: ...
@overload
def last_checkpoint(default: T, *, as_type: "TypeForm[T]") -> T: ...
def last_checkpoint(default: object = None, *, as_type: object = None) -> object:
    """The task's last checkpoint, from this run or an earlier one, or else `default`.

    It is restored as `as_type`, or as the type of `default` if that is a tuple, a dataclass or a Pydantic model.
    """
    return _last_checkpoint(default, as_type)


@overload
async def last_checkpoint_async(default: None = None) -> Any: ...
@overload
async def last_checkpoint_async(default: ShapedT) -> ShapedT: ...
@overload
async def last_checkpoint_async(default: object) -> object: ...
@overload
async def last_checkpoint_async(default: None = None, *, as_type: "TypeForm[T]") -> T | None: ...
@overload
async def last_checkpoint_async(default: T, *, as_type: "TypeForm[T]") -> T: ...
async def last_checkpoint_async(default: object = None, *, as_type: object = None) -> object:
    """`last_checkpoint` for `async def` tasks."""
    return await _threads.run(lambda: _last_checkpoint(default, as_type))


def _last_checkpoint(default: object, as_type: object) -> object:
    """Reads and restores the checkpoint, and records its type so that `checkpoint` can check later values."""
    # Build the converter first, so that a type that cannot be restored fails in the first run, not after a crash.
    kind = as_type or stored.type_of(default)
    is_guess = not as_type and is_named_tuple(kind)
    convert = stored.tuple_restorer(kind) if is_guess else stored.restorer(kind, "the checkpoint")

    def restore(value: object) -> object:
        # The type of a default applies only to a checkpoint that has its JSON form.
        json_type = list if isinstance(default, tuple) else dict
        return convert(value) if as_type or isinstance(value, json_type) else value

    job = running_job()
    if as_type or kind not in (None, tuple):
        job.restore_checkpoint = restore
        job.has_checkpoint_type = bool(as_type) or not isinstance(default, tuple)

    text = call(job, "last_checkpoint")
    if text is None:
        return default
    job.has_resumed = True
    return restore(json.loads(text))


@overload
def once(
    name: str | int | UUID,
    work: Callable[[], T],
    *,
    as_type: "TypeForm[T]",
    in_doubt: Callable[[], T | None] | None = None,
    lifetime: timedelta | float = ...,
    doubt_on: Exceptions = (),
    scope: Scope = "client",
) -> T: ...
@overload
def once(
    name: str | int | UUID,
    work: Callable[[], PlainT],
    *,
    in_doubt: Callable[[], PlainT | None] | None = None,
    lifetime: timedelta | float = ...,
    doubt_on: Exceptions = (),
    scope: Scope = "client",
) -> PlainT: ...
@overload
def once(
    name: str | int | UUID,
    work: Callable[[], object],
    *,
    in_doubt: Callable[[], object] | None = None,
    lifetime: timedelta | float = ...,
    doubt_on: Exceptions = (),
    scope: Scope = "client",
) -> object: ...
def once(
    name: str | int | UUID,
    work: Callable[[], object],
    *,
    as_type: object = None,
    in_doubt: Callable[[], object] | None = None,
    lifetime: timedelta | float = _MONTH,
    doubt_on: Exceptions = (),
    scope: Scope = "client",
) -> object:
    """Runs `work` once for this name, and returns its first result to every later caller.

    The result is stored as JSON, and every caller gets it back as `as_type`. Without that, every caller gets the stored
    form: a tuple becomes a list, a dataclass becomes a dict, and keys become strings.

    If `work` raises an exception, it may run again. It is in doubt instead if the exception is one of `doubt_on`, or if
    its run died. The next caller then calls `in_doubt`, which returns the result, or None if the step had no effect.
    Without `in_doubt`, it raises `InDoubt`.

    Tasks with the same tenant and gateway client share the name. `scope` can widen that to "tenant" or "global".
    """
    step = Step(name, work, in_doubt, lifetime, doubt_on, scope, as_type)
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
    return step.restore(step.result)


@overload
async def once_async(
    name: str | int | UUID,
    work: Callable[[], Awaitable[T]],
    *,
    as_type: "TypeForm[T]",
    in_doubt: Callable[[], Awaitable[T | None] | T | None] | None = None,
    lifetime: timedelta | float = ...,
    doubt_on: Exceptions = (),
    scope: Scope = "client",
) -> T: ...
@overload
async def once_async(
    name: str | int | UUID,
    work: Callable[[], T],
    *,
    as_type: "TypeForm[T]",
    in_doubt: Callable[[], Awaitable[T | None] | T | None] | None = None,
    lifetime: timedelta | float = ...,
    doubt_on: Exceptions = (),
    scope: Scope = "client",
) -> T: ...
@overload
async def once_async(
    name: str | int | UUID,
    work: Callable[[], Awaitable[PlainT]],
    *,
    in_doubt: Callable[[], Awaitable[PlainT | None] | PlainT | None] | None = None,
    lifetime: timedelta | float = ...,
    doubt_on: Exceptions = (),
    scope: Scope = "client",
) -> PlainT: ...
@overload
async def once_async(
    name: str | int | UUID,
    work: Callable[[], PlainT],
    *,
    in_doubt: Callable[[], Awaitable[PlainT | None] | PlainT | None] | None = None,
    lifetime: timedelta | float = ...,
    doubt_on: Exceptions = (),
    scope: Scope = "client",
) -> PlainT: ...
@overload
async def once_async(
    name: str | int | UUID,
    work: Callable[[], object],
    *,
    in_doubt: Callable[[], object] | None = None,
    lifetime: timedelta | float = ...,
    doubt_on: Exceptions = (),
    scope: Scope = "client",
) -> object: ...
async def once_async(
    name: str | int | UUID,
    work: Callable[[], object],
    *,
    as_type: object = None,
    in_doubt: Callable[[], object] | None = None,
    lifetime: timedelta | float = _MONTH,
    doubt_on: Exceptions = (),
    scope: Scope = "client",
) -> object:
    """`once` for `async def` tasks. `work` and `in_doubt` are called on the event loop, and may return an awaitable."""
    step = Step(name, work, in_doubt, lifetime, doubt_on, scope, as_type)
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
    return step.restore(step.result)
