"""The main process's part for tasks that no child has ended: their state, errbacks, handlers and signals."""

import contextlib
import importlib
import json
import logging
import traceback
from collections.abc import Iterator
from datetime import datetime
from signal import Signals
from typing import Any

from billiard.einfo import ExceptionInfo
from celery import signals, states
from celery.app.trace import Context, task_has_custom
from celery.exceptions import InvalidTaskError, TimeLimitExceeded
from celery.utils.log import get_logger
from celery.worker.request import Request
from kombu.exceptions import DecodeError, EncodeError
from kombu.utils.encoding import safe_repr

from .._child.celery_request import RecordedRequest
from .._child.message import Message
from .._common import times
from .._patches import chords
from .._protocol import channel
from .._protocol.channel import End
from .._runtime import async_tasks, inline_calls
from .compatibility import pool_name

logger = get_logger("celery.worker.request")
#: Whether this version of Celery runs a task's failure handlers after a hard time limit.
_TIMEOUT_RUNS_HANDLERS = "on_failure" in Request.on_timeout.__code__.co_names


class Endings:
    """Handles the worker's requests to end a task as Celery's main process would.

    Each public method is a request, which `Helper` looks up by name.
    """

    def __init__(self, worker: Any, accept: set[str]) -> None:
        self._worker = worker
        self._app = worker.app
        self._accept = accept
        #: The tasks whose hard time limit is logged, but could not be stored.
        self._unstored: set[str] = set()
        inline_calls.install(self._app)
        if any(map(async_tasks.async_handlers, self._app.tasks.values())):
            async_tasks.prepare(self._app)

    def log_error(self, line: str) -> None:
        get_logger("celery.worker.consumer.consumer").error("%s", line)

    def received(self, message: Message) -> None:
        """Sends the signal `task_received`."""
        # The task of a message that cannot be decoded never starts.
        if self._unpack(message):
            signals.task_received.send(sender=self._worker.consumer, request=self._recorded(message, False).request)

    def soft_limit(self, message: Message, limit: float) -> None:
        self._request(message).request.on_timeout(True, limit)

    def hard_limit(self, message: Message, limit: float, late: bool, stack: str = "") -> End:
        """Ends a task that was killed at its hard time limit. `stack` shows where it was."""
        recorded = self._request(message, late)
        request = recorded.request
        error = TimeLimitExceeded(limit)
        text = f"Traceback (most recent call last):\n{stack}{''.join(traceback.format_exception_only(error))}"
        with _running(request, acks_late=late):
            if pool_name(self._worker) == "prefork" and request.id not in self._unstored:
                # Celery's prefork pool logs this in `on_failure`, which would also run the errbacks a second time.
                logger.error("Task handler raised error: %r", error, exc_info=_exception_info(error).exc_info)
            with _storing_traceback(request, text), _logging_limit_once(request.id, self._unstored):
                request.on_timeout(False, limit)
            if stack:
                logger.warning("Task %s[%s] was stopped at:\n%s", request.name, request.id, stack.rstrip())
            if not _TIMEOUT_RUNS_HANDLERS:
                _run_handlers(request, error, sends_signal=True)
            if late:
                chords.finish_stopped_part(request.task.backend, request._context)
        return End(channel.FAILED, recorded.answer, safe_repr(error), text)

    def lost(self, message: Message, exception: dict[str, Any], late: bool, requeues: bool, began: float) -> End:
        """Ends a task whose process died, or requeues it. An outcome that the task has already stored is kept."""
        recorded = self._request(message, late)
        request = recorded.request
        error = _exception(exception)
        # Without children, Celery's whole worker is lost, so the broker delivers its unacknowledged messages again.
        requeues = requeues or pool_name(self._worker) != "prefork"
        with _running(request, acks_late=late, reject_on_worker_lost=requeues):
            request.on_failure(_exception_info(error))
            if "task-succeeded" in recorded.events and _ended_before(request, began):
                # Celery has taken the result of an earlier message with this ID for this one's.
                if late and requeues:
                    return End(channel.FAILED, channel.REQUEUE, safe_repr(error))
                return self.failed(message, exception)
            if "task-succeeded" in recorded.events:
                if late:
                    chords.count_again(request.task.backend, request._context)
                return End(channel.SUCCEEDED, text=recorded.events["task-succeeded"]["result"])
            if "task-retried" in recorded.events:
                return End(channel.RETRIED, text=safe_repr(error), delay=int(request.task.default_retry_delay))
            if recorded.answer == channel.REQUEUE:
                return End(channel.FAILED, channel.REQUEUE, safe_repr(error))
            _run_handlers(request, error, sends_signal=False)
        return End(channel.FAILED, recorded.answer, safe_repr(error))

    def finish_lost(self, message: Message, began: float) -> End:
        """Returns the final state that a task of a dead worker has stored since the Unix time `began`, if any."""
        request = self._request(message).request
        backend = request.task.backend
        state = backend.get_task_meta(request.id, cache=False)["status"] if stores_states(backend) else None
        if state not in states.READY_STATES or _ended_before(request, began):
            state = None
        if state == states.SUCCESS:
            chords.count_again(backend, request._context)
        return End(channel.SUCCEEDED, result=json.dumps(state).encode())

    def failed(self, message: Message, exception: dict[str, Any], late: bool = False) -> End:
        """Stores a failure that the worker has decided on, and runs the task's handlers."""
        request = self._request(message).request
        error = _exception(exception)
        with _running(request):
            backend = request.task.backend
            try:
                backend.mark_as_failure(request.id, error, request=request._context, store_result=request.store_errors)
            except EncodeError:
                # `result_extended` stores the arguments, which the result serializer may be unable to write.
                context = Context(vars(request._context), args=None, kwargs=None)
                backend.mark_as_failure(request.id, error, request=context, store_result=request.store_errors)
            _run_handlers(request, error, sends_signal=True)
        return End(channel.FAILED, text=safe_repr(error))

    def revoked(self, message: Message, reason: str, signal: int | None = None, late: bool = False) -> End:
        """Ends a revoked or expired task, and the rest of its chain."""
        signum = next((member for member in Signals if member == signal), signal)
        request = self._request(message).request
        request._announce_revoked(reason, signal is not None, signum, reason == "expired")
        chords.revoke_chain(request.task.backend, request._context, reason, request.store_errors)
        if late and signal is not None:
            chords.finish_stopped_part(request.task.backend, request._context)
        return End(channel.REVOKED, text=reason)

    def mark_revoked(self, ids: list[str]) -> None:
        """Stores REVOKED for those of the tasks that have not started."""
        backend = self._app.backend
        if not stores_states(backend):
            return
        for task_id in ids:
            if backend.get_state(task_id) in (states.PENDING, states.RECEIVED, states.RETRY):
                backend.mark_as_revoked(task_id, reason="revoked")

    def unknown(self, message: Message, exception: dict[str, Any], task_id: str, stores: bool) -> None:
        """Ends a message for a task that the app does not have, and sends `task_unknown`."""
        self._reject(message, exception, task_id, stores)
        name = message.headers.get("task")
        # Celery stores `NotRegistered`, but sends the error of its lookup.
        error = KeyError(name)
        signals.task_unknown.send(sender=self._worker.consumer, message=message, exc=error, name=name, id=task_id)

    def invalid(self, message: Message, exception: dict[str, Any] | None, task_id: str | None, stores: bool) -> None:
        """Ends a malformed message, and sends `task_rejected` where Celery would."""
        error = self._reject(message, exception, task_id, stores) if exception else None
        # Celery sends no signal for a broken body, and no exception for a message that is not a task.
        if isinstance(error, DecodeError):
            return
        if isinstance(error, InvalidTaskError) and "task" not in message.headers:
            error = None
        signals.task_rejected.send(sender=self._worker.consumer, message=message, exc=error)

    def errback(self, task: str, args: list[Any], kwargs: dict[str, Any]) -> End:
        """Calls an errback of a task that is not Python's. The first arguments are request, exception and traceback."""
        if len(args) >= 3 and isinstance(args[0], dict) and isinstance(args[1], dict) and "exc_type" in args[1]:
            args[:2] = Context(args[0]), self._app.backend.exception_to_python(args[1])
        inline_calls.complete(self._app.tasks[task](*args, **kwargs))
        return End(channel.SUCCEEDED, result=b"null")

    def _reject(self, message: Message, exception: dict[str, Any], task_id: str | None, stores: bool) -> BaseException:
        error = _exception(exception)
        self._unpack(message)
        if stores:
            request = Context(message.request(self._worker.hostname), id=task_id)
            self._app.backend.mark_as_failure(task_id, error, request=request)
        return error

    def _unpack(self, message: Message) -> bool:
        # A message whose body is broken still has a caller to notify.
        try:
            message.unpack(self._accept)
        except Exception:
            return False
        return True

    def _request(self, message: Message, late: bool = False) -> RecordedRequest:
        self._unpack(message)
        return self._recorded(message, late)

    def _recorded(self, message: Message, late: bool) -> RecordedRequest:
        return RecordedRequest(self._app.tasks[message.headers["task"]], message, self._worker.hostname, late)


def stores_states(backend: Any) -> bool:
    """Whether a state can be read and written by its task id alone."""
    return type(backend).__name__ not in ("DisabledBackend", "RPCBackend")


def _ended_before(request: Any, time: float) -> bool:
    """Returns whether the task's stored result is older than the Unix time `time`."""
    done = request.task.backend.get_task_meta(request.id, cache=False).get("date_done")
    if not isinstance(done, str | datetime):
        return False
    moment = times.aware(done)
    # A database may keep only whole seconds.
    return moment.timestamp() + (not moment.microsecond) < time


@contextlib.contextmanager
def _running(request: Any, **options: bool) -> Iterator[None]:
    """Gives handlers their `self.request`, and the task the options that queues.yaml has overridden."""
    task = request.task
    before = {name: getattr(task, name) for name, value in options.items() if bool(getattr(task, name)) != value}
    vars(task).update({name: options[name] for name in before})
    task.request_stack.push(request._context)
    try:
        yield
    finally:
        task.request_stack.pop()
        vars(task).update(before)


@contextlib.contextmanager
def _logging_limit_once(task_id: str, unstored: set[str]) -> Iterator[None]:
    """Hides the repeated log lines of one hard time limit.

    Celery logs a time limit before it stores it, which the worker repeats while the backend is unavailable.
    """

    def is_other(record: logging.LogRecord) -> bool:
        return not (str(record.msg).startswith("Hard time limit") and task_id in record.getMessage())

    if task_id in unstored:
        logger.addFilter(is_other)
    unstored.add(task_id)
    try:
        yield
        unstored.discard(task_id)
    finally:
        logger.removeFilter(is_other)


@contextlib.contextmanager
def _storing_traceback(request: Any, text: str) -> Iterator[None]:
    """Adds `text` as the traceback of the stored failure. Celery's `Request` stores a time limit without one."""
    backend = request.task.backend
    mark = backend.mark_as_failure
    own = vars(backend).get("mark_as_failure")

    def mark_with_traceback(task_id: str, *args: Any, **kwargs: Any) -> Any:
        if task_id == request.id and len(args) == 1:
            kwargs.setdefault("traceback", text)
        return mark(task_id, *args, **kwargs)

    backend.mark_as_failure = mark_with_traceback
    try:
        yield
    finally:
        del backend.mark_as_failure
        if own:
            backend.mark_as_failure = own


def _run_handlers(request: Any, error: BaseException, sends_signal: bool) -> None:
    """Calls `on_failure` and `after_return`, and with `sends_signal` sends `task_failure` between them."""
    task = request.task
    info = _exception_info(error)
    task.on_failure(error, request.id, request.args, request.kwargs, info)
    if sends_signal:
        signals.task_failure.send(
            sender=task,
            task_id=request.id,
            exception=error,
            args=request.args,
            kwargs=request.kwargs,
            traceback=error.__traceback__,
            einfo=info,
        )
    if task_has_custom(task, "after_return"):
        task.after_return(states.FAILURE, error, request.id, request.args, request.kwargs, None)


def _exception(record: dict[str, Any]) -> BaseException:
    """Builds an exception from the module, class name and arguments that the worker has sent."""
    error_class = getattr(importlib.import_module(record["exc_module"]), record["exc_type"])
    error: BaseException = error_class(*record["exc_message"])
    return error


def _exception_info(error: BaseException) -> Any:
    """Raises and catches the error, because `ExceptionInfo` reads the current exception."""
    try:
        raise error
    except BaseException:
        return ExceptionInfo()
