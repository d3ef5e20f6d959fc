"""Runs a client's blocking calls on threads, for its methods that end in `_async`.

The loop's default executor is not used: it may be full of the app's own calls that wait for these.
"""

import asyncio
import contextlib
import contextvars
import functools
from collections.abc import Callable, Coroutine
from typing import Any, Concatenate, ParamSpec, TypeVar

from .._common import own_threads
from .._common.job import current_job

P = ParamSpec("P")
R = TypeVar("R")
S = TypeVar("S")


class Threads:
    """The calls to one kind of server. While it stalls, each loop uses at most `limit` threads, and other calls wait.

    A cancelled caller returns at once, and a call that has started continues. With `belongs_to_task`, a task instead
    waits for its calls, so that no write arrives after the task has ended. `prepare` runs on the loop, in the call's
    copy of the context variables.
    """

    def __init__(
        self, limit: int = 64, *, belongs_to_task: bool = False, prepare: Callable[[], object] = lambda: None
    ) -> None:
        self._limit = limit
        self._belongs_to_task = belongs_to_task
        self._prepare = prepare
        self._slots: dict[asyncio.AbstractEventLoop, asyncio.Semaphore] = {}

    def method(self, blocking: Callable[Concatenate[S, P], R]) -> Callable[Concatenate[S, P], Coroutine[Any, Any, R]]:
        """Returns the async form of a blocking method, with `_async` added to its name."""

        @functools.wraps(blocking)
        async def run(this: S, /, *args: P.args, **kwargs: P.kwargs) -> R:
            return await self.run(lambda: blocking(this, *args, **kwargs))

        run.__name__ = f"{run.__name__}_async"
        run.__qualname__ = f"{run.__qualname__}_async"
        return run

    async def run(self, call: Callable[[], R]) -> R:
        """Runs `call` on a thread, and returns its result."""
        job = current_job.get() if self._belongs_to_task else None
        if job is None:
            return await asyncio.shield(await self._start(call))

        token = object()
        job.step_calls[token] = asyncio.current_task()
        try:
            ended = await self._start(call)
            try:
                return await asyncio.shield(ended)
            except asyncio.CancelledError:
                await asyncio.wait([ended])
                raise
        finally:
            del job.step_calls[token]

    async def _start(self, call: Callable[[], R]) -> "asyncio.Future[R]":
        """Waits for a free slot, starts the call's thread, and returns a future of its result."""
        loop = asyncio.get_running_loop()
        context = contextvars.copy_context()
        context.run(self._prepare)
        ended: asyncio.Future[R] = loop.create_future()

        def work() -> None:
            report: Callable[[], None]
            try:
                report = functools.partial(ended.set_result, context.run(call))
            except StopIteration as error:
                # A future rejects `StopIteration`, and would then never complete.
                report = functools.partial(ended.set_exception, RuntimeError(f"the call raised {error!r}"))
            except BaseException as error:
                report = functools.partial(ended.set_exception, error)
            with contextlib.suppress(RuntimeError):  # The loop is closed.
                loop.call_soon_threadsafe(report)

        def release(_: object) -> None:
            slots.release()
            # Otherwise asyncio logs the error of a call whose caller was cancelled.
            ended.exception()

        slots = self._slots_of(loop)
        await slots.acquire()
        ended.add_done_callback(release)
        try:
            own_threads.start(work)
        except RuntimeError as error:
            ended.set_exception(error)
        return ended

    def _slots_of(self, loop: asyncio.AbstractEventLoop) -> asyncio.Semaphore:
        if loop not in self._slots:
            for closed in [other for other in list(self._slots) if other.is_closed()]:
                self._slots.pop(closed, None)
            self._slots[loop] = asyncio.Semaphore(self._limit)
        return self._slots[loop]
