"""Opens an app's shared clients on the event loop before its first async task, and closes them at shutdown."""

import asyncio
import atexit
import concurrent.futures
import contextlib
import contextvars
import functools
import inspect
import logging
import os
from collections.abc import AsyncIterator, Callable, Mapping
from contextlib import AbstractAsyncContextManager
from typing import Any, Generic, TypeVar

from celery import current_app

from .._common.errors import ChardError
from . import nested_loop, startup_context

T = TypeVar("T")
logger = logging.getLogger("chard_worker")
_SLOW_SECONDS = 10
_is_opening = contextvars.ContextVar("chard_is_opening", default=False)


class Lifespan(Generic[T]):
    """What `@lifespan` returns. `FastAPI(lifespan=…)` accepts it too."""

    def __init__(self, function: Callable[..., Any]) -> None:
        self._name = getattr(function, "__name__", repr(function))
        self._takes_app = bool(inspect.signature(function).parameters)
        self._open = contextlib.asynccontextmanager(function) if inspect.isasyncgenfunction(function) else function
        self._values: dict[asyncio.AbstractEventLoop, T] = {}

    @property
    def value(self) -> T:
        """What the function has yielded."""
        values = self._values.copy()
        loop = asyncio._get_running_loop()
        if loop in values or (loop is None and values):
            return values[loop or next(reversed(values))]
        raise ChardError(
            f"the lifespan {self._name} is not open here; it is open for async tasks in a worker and with the pytest "
            f"fixture `chard`. Elsewhere, use `FastAPI(lifespan={self._name})` or `async with {self._name}():`"
        )

    @contextlib.asynccontextmanager
    async def __call__(self, app: object = None) -> AsyncIterator[Any]:
        """Opens it on the running loop, unless it is open. Like Starlette's, it yields only a mapping."""
        async with contextlib.AsyncExitStack() as stack:
            if (loop := asyncio.get_running_loop()) not in self._values:
                arguments = [current_app if app is None else app] if self._takes_app else []
                self._values[loop] = await stack.enter_async_context(self._open(*arguments))
                stack.callback(self._values.pop, loop, None)
            yield value if isinstance(value := self._values[loop], Mapping) else None


def lifespan(function: Callable[..., AsyncIterator[T]] | Callable[..., AbstractAsyncContextManager[T]]) -> Lifespan[T]:
    """Runs the code before the `yield` once in each process that runs async tasks, and the rest at its shutdown."""
    is_plain = inspect.iscoroutinefunction(function) or inspect.isgeneratorfunction(inspect.unwrap(function))
    if is_plain or not callable(function):
        raise TypeError("@lifespan needs an `async def` function that has one `yield`")
    resource = Lifespan[T](function)
    registered.append(resource)
    return resource


registered: list[Lifespan[Any]] = []


class _Holder:
    """Keeps one lifespan open in an asyncio task of its own, because a task group must end where it has begun."""

    def __init__(self, resource: Lifespan[Any], loop: asyncio.AbstractEventLoop) -> None:
        self.opened: asyncio.Future[None] = loop.create_future()
        self.closed: concurrent.futures.Future[None] = concurrent.futures.Future()
        # Start in an empty context, not in that of the task that happens to need the lifespan first.
        self.task = contextvars.Context().run(loop.create_task, self._hold(resource))
        self.task.add_done_callback(functools.partial(self._ended, (loop, resource)))

    async def _hold(self, resource: Lifespan[Any]) -> None:
        startup_context.apply()
        _is_opening.set(True)
        async with resource():
            self.opened.set_result(None)
            # The code after the `yield` runs without a `finally`.
            with contextlib.suppress(asyncio.CancelledError):
                await asyncio.Event().wait()

    def _ended(self, key: tuple[asyncio.AbstractEventLoop, Lifespan[Any]], task: "asyncio.Task[None]") -> None:
        _, resource = key
        _holders.pop(key, None)
        error = None if task.cancelled() else task.exception()
        if not self.opened.done():
            self.opened.set_exception(
                error or ChardError(f"the lifespan {resource._name} was cancelled while it opened")
            )
            # Mark the error as retrieved. The tasks that wait for the lifespan report it, if there are any.
            self.opened.exception()
        elif error:
            logger.error("the lifespan %s has failed: %r", resource._name, error, exc_info=error)
        self.closed.set_result(None)


#: The open lifespans, in the order in which they were opened.
_holders: dict[tuple[asyncio.AbstractEventLoop, Lifespan[Any]], _Holder] = {}


async def open_all() -> None:
    """Opens the lifespans that are not open on the running loop. After a failure, the next call tries again."""
    loop = asyncio.get_running_loop()
    for resource in registered:
        if loop not in resource._values and not _is_opening.get():
            if (loop, resource) not in _holders:
                _holders[loop, resource] = _Holder(resource, loop)
            await asyncio.shield(_holders[loop, resource].opened)


async def open_at_startup() -> None:
    """Opens the lifespans, and only logs a failure. Each task opens any that is missing, and fails if it cannot."""
    text = "a lifespan is still opening after %d s, and async tasks wait for it; check the servers that it connects to"
    timer = asyncio.get_running_loop().call_later(_SLOW_SECONDS, logger.warning, text, _SLOW_SECONDS)
    try:
        await open_all()
    except Exception as error:
        logger.error("a lifespan has failed to open: %r; each async task tries again", error, exc_info=error)
    finally:
        timer.cancel()


@atexit.register
def close_all(timeout: float | None = None) -> None:
    """Closes the lifespans in reverse order, and blocks until they are closed. `timeout` applies to each."""
    for (loop, resource), holder in reversed(_holders.copy().items()):
        if loop.is_closed():
            _holders.pop((loop, resource), None)
            resource._values.pop(loop, None)
        else:
            _close(loop, holder, timeout)


def _close(loop: asyncio.AbstractEventLoop, holder: _Holder, timeout: float | None) -> None:
    def cancel_once() -> None:
        if not holder.closed.running() and not holder.closed.done():
            holder.closed.set_running_or_notify_cancel()
            holder.task.cancel()

    loop.call_soon_threadsafe(cancel_once)
    if loop is asyncio._get_running_loop():
        if nested_loop.is_possible(loop):
            nested_loop.run_until(loop, holder.closed.done)
    elif loop.is_running():
        concurrent.futures.wait([holder.closed], timeout)
    elif asyncio._get_running_loop() is None:
        loop.run_until_complete(asyncio.wait([holder.task], timeout=timeout))


def _forget_in_child() -> None:
    """Forgets the parent's lifespans. They stay referenced, because their finalizers would use its connections."""
    _inherited.append((_holders.copy(), [resource._values for resource in registered]))
    _holders.clear()
    for resource in registered:
        resource._values = {}


_inherited: list[object] = []
if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_forget_in_child)
