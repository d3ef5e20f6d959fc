"""Runs the tasks of a test in its own process, on state in memory."""

import contextlib
import copy
import functools
import inspect
import unittest
from collections.abc import Callable, Coroutine, Iterator
from dataclasses import dataclass
from typing import Any, Literal
from unittest import mock
from uuid import UUID, uuid4

from celery import Celery, Task, _state, current_app, states
from celery.app import trace
from celery.backends.cache import CacheBackend
from celery.canvas import Signature
from celery.exceptions import Retry
from kombu.utils import json

from .._common.job import current_job
from .._patches import owner, request_stacks, waits
from .._runtime import async_tasks, event_loop, inline_calls, lifespans
from .._runtime.calls import step_name
from .._runtime.coroutine_run import CoroutineRun
from .._storage.attempt import answer_text
from .._storage.settings import session_ttl
from .._storage.store import Store
from ..options import check_app
from ..state import Document, State
from .memory import Memory, MemoryConnection
from .outbox import Message, Outbox
from .pool import Crash, MemoryPool

Name = str | int | UUID


@dataclass(frozen=True)
class Step:
    """A step of `once`. One whose function has raised an exception had no effect, and is not stored."""

    name: str
    state: Literal["running", "in doubt", "done"]
    result: Any = None
    tenant: str | None = None
    client: str | None = None


class Chard:
    """Replaces the worker, Redis and the outbox's database with memory, for one test.

    Within `with Chard() as chard:`, `task.apply()`, eager mode and direct calls need no worker and no server.
    """

    def __init__(self) -> None:
        #: Every checkpoint that a task has stored, oldest first, also after the task has succeeded.
        self.checkpoints: list[Any] = []
        self._memory = Memory()
        self._store = Store(MemoryConnection(self._memory))
        self._outbox = Outbox()
        self._patches = contextlib.ExitStack()
        #: Where the next crash happens, and the step's name or the number of checkpoints that are left.
        self._plan: tuple[str, str | int] | None = None
        self._last: MemoryPool | None = None
        self._is_redelivering = False
        self._own_id = str(uuid4())

    @property
    def steps(self) -> list[Step]:
        """The stored steps, in the order in which they began."""
        with self._store.connection.use("") as memory:
            return [
                _step(stored)
                for key, stored in memory.values.items()
                if key.startswith("chard-once") and _is_step(stored)
            ]

    def step(self, name: Name, *, tenant: object = None, client: object = None) -> Step:
        """Raises `LookupError` if the step is not stored for this tenant and client."""
        keys = self._store.step_keys(step_name(name), owner.of({owner.TENANT: tenant, owner.CLIENT: client}))
        with self._store.connection.use(keys[0]) as memory:
            if not _is_step(stored := memory.get(memory.place(keys))):
                raise LookupError(f"there is no step {name!r} with this tenant and client; the steps are {self.steps}")
            return _step(stored)

    def session(self, id: Name) -> Document:
        """The session, to read it or to prepare it."""
        return State(current_app).session(id)

    def agent(self, id: Name) -> Document:
        """The agent's state, to read it or to prepare it."""
        return State(current_app).agent(id)

    @property
    def outbox(self) -> list[Message]:
        """The tasks that `outbox.enqueue` has written, without those whose transaction was rolled back."""
        return self._outbox.messages

    @contextlib.contextmanager
    def crash(
        self,
        *,
        before_step: Name | None = None,
        after_step: Name | None = None,
        before_checkpoint: int | None = None,
        after_checkpoint: int | None = None,
    ) -> Iterator[None]:
        """Crashes the task in the block at one place, and fails the test if no task gets there.

        A step is in doubt afterwards: its function has not started (`before_step`), or has returned (`after_step`).
        Checkpoints count from 1, and the crash comes just before or after that one is stored.
        """
        steps = {"before_step": before_step, "after_step": after_step}
        counts = {"before_checkpoint": before_checkpoint, "after_checkpoint": after_checkpoint}
        plans: list[tuple[str, str | int]] = [(at, step_name(name)) for at, name in steps.items() if name is not None]
        plans += [(at, count) for at, count in counts.items() if count is not None]
        if len(plans) != 1:
            raise TypeError(f"pass exactly one of {', '.join([*steps, *counts])}")
        if any(count is not None and (type(count) is not int or count < 1) for count in counts.values()):
            raise ValueError(f"{plans[0][0]} must be the number of a checkpoint, counting from 1")

        self._plan = plans[0]
        try:
            with contextlib.suppress(Crash):
                yield
        finally:
            is_missed = self._plan is not None
            self._plan = None
            if self._own.crash:
                self._own.end(None)
                self._begin_own_job()
        if is_missed:
            raise AssertionError(f"no task reached {plans[0][0]}={plans[0][1]!r}; the steps are {self.steps}")

    def redeliver(self) -> Any:
        """Runs the task that ended last again, as a broker would after a crash. Returns its `EagerResult`."""
        if self._last is None:
            raise LookupError("no task has run yet, so there is nothing to redeliver")
        task = self._last.job.task
        request = self._last.job.context
        self._is_redelivering = True
        try:
            return task.apply(
                *_copy((request.args, request.kwargs)),
                task_id=request.id,
                retries=request.retries,
                headers=request.headers,
                link=request.callbacks,
                link_error=request.errbacks,
            )
        finally:
            self._is_redelivering = False

    def __enter__(self) -> "Chard":
        # Install this before the patches below, because undoing them would otherwise undo it too.
        waits.install()
        build_tracer = trace.build_tracer
        call = Task.__call__
        backend = Celery.backend
        memory = self._memory
        memory_backend = functools.cache(lambda app: CacheBackend(app=app, backend="memory"))

        def patch(target: Any, name: str, value: Any) -> None:
            self._patches.enter_context(mock.patch.object(target, name, value))

        @functools.wraps(build_tracer)
        def build(name: str, task: Any, *args: Any, **options: Any) -> Any:
            if not options.get("eager"):
                return build_tracer(name, task, *args, **options)
            self._prepare(task)
            return functools.partial(self._trace, task, build_tracer(name, task, *args, **options))

        def call_as_job(task: Any, /, *args: Any, **kwargs: Any) -> Any:
            return self._call(call, task, args, kwargs)

        def backend_of(app: Any) -> Any:
            is_redis = str(app.backend_cls or app.conf.result_backend).startswith(("redis", "sentinel", "socket"))
            return memory_backend(app) if is_redis else backend.__get__(app)

        def connection_of(self: State) -> MemoryConnection:
            return MemoryConnection(memory, session_ttl(self._app))

        self._patches.callback(current_job.set, current_job.get())
        self._begin_own_job()
        patch(trace, "build_tracer", build)
        patch(Task, "__call__", functools.wraps(call)(call_as_job))
        patch(Celery, "backend", property(backend_of))
        patch(State, "_connection", connection_of)
        patch(Task, "signature_from_request", Task.signature_from_request)
        patch(Signature, "__call__", inline_calls.completing_errbacks(Signature.__call__))
        owner.install()
        self._outbox.install(self._patches)
        return self

    def __exit__(self, *_: object) -> None:
        with self._patches:
            lifespans.close_all(10)
            event_loop.reset()

    def _begin_own_job(self) -> None:
        """Starts a job for the test's own calls of `once`, and for functions that it calls without their task."""
        self._own = self._pool(None, {"id": self._own_id})
        current_job.set(self._own.job)

    def _prepare(self, task: Any) -> None:
        """Checks the app's options, and makes the task await its awaitables until the test ends."""
        # Only before the outermost task, while the stacks are empty.
        if not _state._task_stack.top:
            if vars(task.app).get("_chard_checked_tasks") != len(task.app.tasks):
                check_app(task.app)
                task.app._chard_checked_tasks = len(task.app.tasks)
            self._patches.callback(request_stacks.install(task.app))
        self._patches.callback(async_tasks.prepare_task(task))
        if task.name in inline_calls.MAPS:
            self._patches.enter_context(mock.patch.object(task, "run", inline_calls.completing_items(task.run)))

    def _trace(self, task: Any, tracer: Callable[..., Any], id: str, args: Any, kwargs: Any, request: Any) -> Any:
        """Runs the tracer of an eager task as a job of its own."""
        if (job := current_job.get()) and job.task:
            headers = dict(request.get("headers") or {})
            owner.inherit(job.context, headers)
            request = {**request, "headers": headers or None}

        # A worker's request has the custom headers as attributes too.
        request = {**(request.get("headers") or {}), "task": task.name, **request}
        if self._is_redelivering:
            self._is_redelivering = False
            request["delivery_info"]["redelivered"] = True

        pool = self._pool(task, request, args, kwargs)
        with self._running(pool):
            outcome = tracer(id, args, kwargs, request)
            pool.end(outcome.info.state if outcome.info else states.SUCCESS)
            return outcome

    def _call(self, call: Callable[..., Any], task: Any, args: Any, kwargs: Any) -> Any:
        """Runs a direct call of a task as a job of its own.

        A task that another one calls belongs to the job of its caller.
        """
        if (job := current_job.get()) and job.task:
            return call(task, *args, **kwargs)
        self._prepare(task)
        pool = self._pool(task, {"id": str(uuid4()), "task": task.name}, args, kwargs)
        # The caller gets the coroutine of an async task.
        pool.job.is_called = True
        with self._running(pool):
            result = call(task, *args, **kwargs)
            if inspect.iscoroutine(result):
                return self._await(pool, result, args, kwargs)
            pool.end(states.SUCCESS)
            return result

    async def _await(self, pool: MemoryPool, body: Coroutine[Any, Any, Any], args: Any, kwargs: Any) -> Any:
        task = pool.job.task
        # Celery has removed the request before the coroutine starts.
        _state._task_stack.push(task)
        task.push_request(args=args, kwargs=kwargs)
        try:
            with self._running(pool):
                value = await CoroutineRun.awaited(pool.job, body)
                pool.end(states.SUCCESS)
                return value
        finally:
            task.pop_request()
            _state._task_stack.pop()

    @contextlib.contextmanager
    def _running(self, pool: MemoryPool) -> Iterator[None]:
        """Makes the pool's job the current one, and ends it if the block raises an exception."""
        token = current_job.set(pool.job)
        try:
            yield
        except BaseException as error:
            if not pool.job.has_ended:
                pool.end(states.RETRY if isinstance(error, Retry) else None)
            if not pool.crash:
                raise
        finally:
            current_job.reset(token)
            self._last = pool
        # Raise the crash even if the task has caught it, or a task group has wrapped it.
        if pool.crash:
            raise pool.crash

    def _pool(self, task: Any, request: dict[str, Any], args: Any = (), kwargs: Any = None) -> MemoryPool:
        context = trace.Context(request, args=_copy(args), kwargs=_copy(kwargs))
        return MemoryPool(task, context, self._store, self._reach)

    def _reach(self, crash_point: str, subject: str) -> bool:
        """Records that a task has reached a possible crash point, and returns whether it must crash there."""
        if crash_point == "after_checkpoint":
            self.checkpoints.append(json.loads(subject))
        if self._plan is None or self._plan[0] != crash_point:
            return False
        target = self._plan[1]
        if target in (1, subject):
            self._plan = None
        elif isinstance(target, int):
            self._plan = crash_point, target - 1
        return self._plan is None


class ChardMixin(unittest.TestCase):
    """Gives each test of a `TestCase`, also of Django's, a new `self.chard`. Put it first among the base classes."""

    chard: Chard

    def run(self, result: unittest.TestResult | None = None) -> unittest.TestResult | None:
        with Chard() as self.chard:
            return super().run(result)


def _is_step(stored: Any) -> bool:
    return isinstance(stored, dict) and "name" in stored


def _step(stored: dict[str, Any]) -> Step:
    headers = stored["tenant"] or None, stored["client"] or None
    if "answer" in stored:
        return Step(stored["name"], "done", json.loads(answer_text(stored["answer"]) or "null"), *headers)
    return Step(stored["name"], "in doubt" if "reason" in stored else "running", None, *headers)


def _copy(arguments: Any) -> Any:
    """A task may change its arguments, but a redelivery has the original ones."""
    with contextlib.suppress(Exception):
        return copy.deepcopy(arguments)
    return arguments
