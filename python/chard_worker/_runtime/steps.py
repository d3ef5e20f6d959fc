"""One call of `once`. `PythonStepCalls.swift` is the other side, or `_storage/run.py` without a Chard worker."""

import asyncio
import contextlib
import functools
import inspect
from collections.abc import Callable, Iterator
from contextvars import ContextVar
from datetime import timedelta
from typing import Any, Literal, TypeVar, get_args

from celery.exceptions import SoftTimeLimitExceeded
from kombu.utils import json

from .._common import own_threads
from .._common.errors import ChardError, Superseded
from .._common.job import Job, current_job
from . import stored
from .calls import call, call_ids, running_job, step_name

T = TypeVar("T")
Scope = Literal["client", "tenant", "global"]
Exceptions = type[BaseException] | tuple[type[BaseException], ...]

#: The steps that the running code is inside of, outermost first. As `TaskContext.enclosingSteps` in Swift.
_enclosing: ContextVar[tuple[str, ...]] = ContextVar("chard_steps", default=())
_MAX_SECONDS = 1e9


class InDoubt(ChardError):
    """An earlier run of a step was interrupted, so the step may or may not have taken effect."""

    # Stored failures name the module.
    __module__ = "chard_worker.features"


class NotStarted(TypeError):
    """A step's function returned a coroutine that nothing runs."""


def enclosing_step(job: Job) -> str:
    """The innermost step of the running code. A thread without the task's context gets the task's latest open step."""
    steps = _enclosing.get() if current_job.get() is job else job.open_steps
    return steps[-1] if steps else ""


class Step:
    """The state of one call of `once`. It checks the arguments, and reports each transition to the worker."""

    def __init__(
        self,
        name: object,
        work: object,
        check: object,
        lifetime: object,
        doubt_on: Exceptions,
        scope: Scope,
        as_type: object,
    ) -> None:
        self.name = step_name(name)
        if not self.name:
            raise ValueError("the name of a step must not be empty")

        _check_function("work", work)
        if check is not None:
            _check_function("in_doubt", check)
        if scope not in get_args(Scope):
            raise ValueError(f"scope must be 'client', 'tenant' or 'global', not {scope!r}")
        if f"work {self.name}" in _enclosing.get():
            raise ChardError(f"the step {self.name!r} would wait for itself; give the inner step another name")

        self._doubt_on = _exception_types(doubt_on)
        self._can_check = check is not None
        self._fields = {"step": self.name, "lifetime": _seconds(lifetime), "scope": scope}
        self._job = running_job()
        self._number = next(call_ids)
        self._is_typed = as_type is not None
        self.restore = stored.restorer(as_type, f"the step {self.name!r} is done, but its result")
        self._has_started = self._has_returned = self._had_no_effect = False
        self._delay = 0.025
        self.state = "new"
        self.result: Any = None

    @contextlib.contextmanager
    def in_progress(self, caller: "asyncio.Task[Any] | None" = None) -> Iterator[None]:
        """Wraps the whole call of `once`. The task does not end before the block does."""
        self._job.step_calls[self] = caller
        try:
            yield
        finally:
            del self._job.step_calls[self]

    def begin(self) -> None:
        """Tries to claim the step, and sets `state` to "run", "wait", "doubt" or "done"."""
        had_no_effect = self._had_no_effect
        self._had_no_effect = False
        self._apply_reply(self._call("begin", had_no_effect=had_no_effect, **self._fields))
        if self.state == "doubt" and not self._can_check:
            raise InDoubt(
                f"the step {self.name!r} was interrupted and may have taken effect; pass in_doubt= to check it, "
                "or check it yourself and run `chard once resolve`"
            )

    def pause(self) -> float:
        """Seconds until the next `begin`, while another run is working on the step."""
        self._delay = min(self._delay * 2, 0.5)
        return self._delay

    @contextlib.contextmanager
    def running(self) -> Iterator[None]:
        """Wraps the call of `work` or `in_doubt`, whichever `state` asks for."""
        self._has_started = self.state == "run"
        label = f"{'work' if self._has_started else 'check'} {self.name}"
        token = _enclosing.set((*_enclosing.get(), label))
        self._job.open_steps.append(label)
        try:
            yield
            self._has_returned = self._has_started
        finally:
            self._job.open_steps.remove(label)
            _enclosing.reset(token)

    def report(self, result: Any) -> None:
        """Sends the worker what `work` or `in_doubt` has returned."""
        if self.state == "doubt" and result is None:
            self._had_no_effect = True
            return
        try:
            text = stored.dumps(result)
            json.loads(text)
            if self._is_typed:
                # Every caller rejects a result that does not fit, so it is kept for a corrected type.
                with contextlib.suppress(stored.Mismatch):
                    stored.check(result, text, self.restore, "its result")
        except SoftTimeLimitExceeded:
            raise
        except Exception as error:
            self._call("finish", json="")
            self.state = "done"
            reason = error if isinstance(error, stored.Changed) else f"its result is not JSON: {error}"
            raise TypeError(f"the step {self.name!r} is done and will not run again, but {reason}") from error
        self._apply_reply(self._call("finish", json=text))

    def give_up(self, error: BaseException) -> None:
        """Releases the step after an error. It may then run again, unless it may have taken effect."""
        if self.state == "done":
            return
        # The step then expires into doubt, and the caller raises the original error.
        with contextlib.suppress(ChardError):
            if self._has_returned or (self._has_started and self._is_doubtful(error)):
                self._call("doubt", cause=type(error).__name__)
            else:
                self._call("leave")

    def _is_doubtful(self, error: BaseException) -> bool:
        """Returns whether the step may have taken effect although it raised this error."""
        if isinstance(error, NotStarted):
            return False
        if isinstance(error, (SoftTimeLimitExceeded, Superseded, *self._doubt_on)) or not isinstance(error, Exception):
            return True
        # A task group wraps its errors.
        is_group = any(kind.__name__ == "BaseExceptionGroup" for kind in type(error).__mro__)
        return is_group and any(map(self._is_doubtful, getattr(error, "exceptions", ())))

    def _call(self, action: str, **fields: Any) -> Any:
        return call(self._job, "once", attempt=self._number, action=action, **fields)

    def _apply_reply(self, reply: dict[str, Any]) -> None:
        self.state = reply["state"]
        if self.state == "done":
            if not reply["json"]:
                raise ChardError(f"the step {self.name!r} is done, but its result could not be stored as JSON")
            self.result = json.loads(reply["json"])


async def in_own_thread(function: Callable[..., T], *args: Any) -> T:
    """Runs a short blocking call to its end, even if the caller is cancelled meanwhile.

    The loop's default executor may be full of calls that wait for this one.
    """
    loop = asyncio.get_running_loop()
    ended: asyncio.Future[Callable[[], T]] = loop.create_future()

    def fail(error: BaseException) -> T:
        raise error

    def run() -> None:
        outcome: Callable[[], T]
        try:
            value = function(*args)
            outcome = lambda: value  # noqa: E731
        except BaseException as error:
            outcome = functools.partial(fail, error)
        with contextlib.suppress(RuntimeError):  # The loop is closed.
            loop.call_soon_threadsafe(ended.set_result, outcome)

    own_threads.start(run)
    try:
        return (await asyncio.shield(ended))()
    except asyncio.CancelledError:
        await asyncio.shield(ended)
        raise


def _check_function(parameter: str, function: object) -> None:
    if inspect.iscoroutine(function):
        function.close()
    if not callable(function):
        raise TypeError(f"{parameter} must be a function, such as `lambda: pay(order)`, not {type(function).__name__}")
    if inspect.isgeneratorfunction(function) or inspect.isasyncgenfunction(function):
        raise TypeError(f"{parameter} must not be a generator function, because calling it runs none of its code")


def _exception_types(given: Any) -> tuple[type[BaseException], ...]:
    types = tuple(given) if isinstance(given, tuple | list | set) else (given,)
    if not all(isinstance(kind, type) and issubclass(kind, BaseException) for kind in types):
        raise TypeError(f"doubt_on must be an exception class or a tuple of them, not {given!r}")
    return types


def _seconds(lifetime: object) -> float:
    seconds = lifetime.total_seconds() if isinstance(lifetime, timedelta) else lifetime
    if isinstance(seconds, bool) or not isinstance(seconds, int | float):
        raise TypeError(f"lifetime must be a timedelta or a number of seconds, not {type(lifetime).__name__}")
    if not seconds > 0:
        raise ValueError(f"lifetime must be positive, not {lifetime}")
    return float(min(seconds, _MAX_SECONDS))
