"""One awaitable on an event loop, such as a task's body. Every worker and the test fixture run them this way."""

import asyncio
import concurrent.futures
import contextlib
import inspect
from collections.abc import Awaitable, Callable
from typing import Any

from .._common.job import Job, Stopped
from . import lifespans, orm_threads, started_work
from .started_work import StartedWork

#: When the worker replaces the child of a task that was stopped and is still running. `exitLimit` in Swift.
_STOP_SECONDS = 10.0


class CoroutineRun:
    """Runs one awaitable as an asyncio task, and lets another thread cancel it and read its outcome.

    It lasts until the calls that it has left in threads have ended, unless it is stopped.

    `orm` runs the calls of `sync_to_async`. Without it, they run where those of the caller would. `cancels_subtasks` is
    for a process that is not replaced after a stop.
    """

    __slots__ = (
        "task", "work", "is_stopped", "_job", "_orm", "_cancels_subtasks", "_value", "_error", "_cancellations",
        "_is_stopping", "_has_begun", "_has_ended",
    )  # fmt: skip

    def __init__(
        self,
        job: Job | None,
        loop: asyncio.AbstractEventLoop,
        orm: orm_threads.ORMThread | None,
        cancels_subtasks: bool = False,
    ) -> None:
        #: The asyncio task, while the body is running.
        self.task: asyncio.Task[None] | None = None
        self.work = StartedWork(loop, job and job.task)
        self._job = job
        self._orm = orm
        self._cancels_subtasks = cancels_subtasks
        #: Whether the stop has reached the loop.
        self._is_stopping = False
        self._value: Any = None
        self._error: BaseException | None = None
        self._cancellations = 0
        self.is_stopped = False
        self._has_begun = False
        self._has_ended = False

    @classmethod
    async def awaited(cls, job: Job | None, body: Awaitable[Any]) -> Any:
        """Runs the body in the caller's own asyncio task."""
        run = cls(job, asyncio.get_running_loop(), None)
        await run._perform(body)
        if run._error is not None:
            raise run._error
        return run._value

    @property
    def is_interrupted(self) -> bool:
        """Whether a stop or a soft time limit has ended the body.

        False if the coroutine has handled a soft limit and returned.
        """
        return self.is_stopped or (self._cancellations > 0 and self._error is not None)

    @property
    def has_left_work(self) -> bool:
        """Whether a stopped task still has subtasks, threads or subprocesses running.

        After a soft limit, the task's subtasks and subprocesses may be meant to go on.
        """
        return self.is_stopped and self.work.is_running()

    def start(self, body: Awaitable[Any], on_end: Callable[[object], object]) -> None:
        """Schedules the body on the loop.

        The body gets a copy of the caller's context variables. `on_end` is called on the loop.

        A caller that was interrupted may call it again. The body starts once.
        """
        if not self._has_begun:
            self.work.loop.call_soon_threadsafe(self._create_task, body, on_end)

    def cancel(self, stops: bool) -> None:
        """Cancels the body, from any thread. With `stops`, its outcome no longer counts."""
        if self._has_ended:
            return
        self.is_stopped |= stops
        self.work.loop.call_soon_threadsafe(self._cancel, stops)

    def result(self, interruption: BaseException | None = None) -> Any:
        """Returns the body's value, or raises its exception.

        Raises `interruption` in place of the `CancelledError` that it has caused.
        """
        value = self._value
        error = self._error
        if interruption and self.is_stopped:
            raise interruption from error
        if isinstance(error, asyncio.CancelledError):
            # Unlike asyncio's, this one is an `Exception`, which Celery can store.
            raise interruption or concurrent.futures.CancelledError() from error
        if error is not None:
            raise error
        return value

    def _create_task(self, body: Awaitable[Any], on_end: Callable[[object], object]) -> None:
        if self._has_begun:
            return
        self._has_begun = True
        self._error = _NOT_STARTED
        self.work.loop.create_task(self._perform(body)).add_done_callback(on_end)

    def _cancel(self, stops: bool) -> None:
        self._cancellations += 1
        if inner := self.work.inner:
            inner.cancel(self.is_stopped)
        # The worker repeats a stop. That must not withdraw the call with which the coroutine cleans up.
        if self.task and not (self._is_stopping and self.work.calls()):
            self.task.cancel()
        # After the first cancellation, the coroutine may still end its subprocesses itself.
        if self.is_stopped and self._cancellations > 1:
            self.work.kill_subprocesses()
        if stops and not self._is_stopping:
            self._is_stopping = True
            self.work.loop.call_later(_STOP_SECONDS, self._abandon)

    def _abandon(self) -> None:
        """Keeps the work of a stopped task from holding up other tasks for ever."""
        if self._orm:
            self._orm.abandon()
        for subtask in self.work.subtasks() if self._cancels_subtasks else ():
            subtask.cancel()
        if self.task or self.has_left_work:
            self.work.loop.call_later(_STOP_SECONDS, self._abandon)

    async def _perform(self, body: Awaitable[Any]) -> None:
        """Awaits the body, records its outcome, and waits for the steps and calls that it has left running.

        It catches `SystemExit` too, which would otherwise stop the loop.
        """
        self.task = asyncio.current_task()
        self._error = None
        if self._cancellations and self.task:
            self.work.loop.call_soon(self.task.cancel)

        token = started_work.current.set(self.work)
        if self._orm:
            orm_threads.use(self._orm)

        try:
            if lifespans.registered:
                await lifespans.open_all()
            self._value = await body
        except BaseException as error:
            self._error = error
            if inspect.iscoroutine(body) and inspect.getcoroutinestate(body) == inspect.CORO_CREATED:
                body.close()

        if self._job and self._job.step_calls:
            await self._wait_for_steps(self._job)
        if self._orm:
            self._orm.end(self.work.subtasks())

        # A signal raises `Stopped` in a coroutine that blocks.
        if not isinstance(self._error, Stopped):
            for call in self.work.calls():
                await self._wait_for_call(call)

        self.task = None
        self._has_ended = True
        if self.is_stopped:
            self.work.kill_subprocesses()
        started_work.current.reset(token)

    async def _wait_for_call(self, call: "concurrent.futures.Future[Any]") -> None:
        ended = asyncio.Event()

        def wake(_: object) -> None:
            with contextlib.suppress(RuntimeError):  # The loop is closed.
                self.work.loop.call_soon_threadsafe(ended.set)

        call.add_done_callback(wake)
        while not (call.done() or self.is_stopped):
            with contextlib.suppress(asyncio.CancelledError):
                await ended.wait()

    async def _wait_for_steps(self, job: Job) -> None:
        """Waits for the job's `once` steps, and cancels them if the job is interrupted.

        `gather` leaves its other steps running when one fails. A retry must not take them for interrupted.
        """
        cancelled: set[Any] = set()
        while job.step_calls:
            if job.interruption:
                for caller in {*job.step_calls.copy().values()} - cancelled - {None}:
                    caller.get_loop().call_soon_threadsafe(caller.cancel)
                    cancelled.add(caller)
            try:
                await asyncio.sleep(0.01)
            except asyncio.CancelledError as error:
                self._error = error


#: The outcome if something cancels all of the loop's tasks before this one's first step.
_NOT_STARTED = asyncio.CancelledError()
