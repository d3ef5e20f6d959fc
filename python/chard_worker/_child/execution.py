"""Runs one task with Celery's own tracer, so that handlers, signals and instrumentation work unchanged."""

import contextlib
import contextvars
import logging
import os
import threading
import time
import traceback
from collections.abc import Callable
from datetime import datetime, timezone
from typing import Any

from billiard.einfo import ExceptionInfo
from celery import signals, states
from celery.app import trace
from celery.backends.base import Backend
from celery.exceptions import (
    InvalidTaskError,
    NotRegistered,
    Reject,
    SoftTimeLimitExceeded,
    WorkerShutdown,
    WorkerTerminate,
)
from celery.utils.log import get_logger
from kombu import Exchange, Queue
from kombu.exceptions import ContentDisallowed
from kombu.serialization import prepare_accept_content
from kombu.utils.encoding import safe_repr

from .. import signing
from .._common.job import Job, current_job
from .._common.throttled import Throttled
from .._patches import (
    caught_throttles,
    chords,
    full_server,
    outages,
    owner,
    raised_classes,
    retry_state,
    shortcuts,
    waits,
)
from .._protocol import channel
from .._protocol.channel import End
from . import gateway_ends, handover, ignored_steps, monitor_log, publishing, rejections
from .celery_request import RecordedRequest, has_own_request
from .message import Message

logger = get_logger("celery.worker.request")
# Celery's logger for "Task ... received".
_received_logger = get_logger("celery.worker.strategy")
#: The kind of `End` for each tracer state other than a success or a failure.
_END_KINDS = {states.RETRY: channel.RETRIED, states.REJECTED: channel.REJECTED, states.IGNORED: channel.IGNORED}
_STORES_ANY_EXCEPTION = "BaseException" in Backend.encode_result.__code__.co_names


class Executor:
    """Runs jobs for a pool. Create one per process, after the tracers have been built."""

    def __init__(self, app: Any, hostname: str, stop_worker: Callable[[SystemExit], None] | None = None) -> None:
        self._app = app
        #: Set if a task can raise `WorkerShutdown`, as in Celery's solo and gevent pools.
        self._stop_worker = stop_worker
        self._hostname = hostname
        self._tasks = app.tasks
        self._queues = app.amqp.queues
        self._accept = prepare_accept_content(app.conf.accept_content) | signing.opened_types()
        self._own_requests = {name for name, task in app.tasks.items() if has_own_request(task)}
        self._handover = handover.Handover(app)
        publishing.install(app)
        outages.install(app)
        owner.install()
        raised_classes.install()
        retry_state.install(app.backend)
        full_server.install(app.backend)
        shortcuts.install()
        waits.install()
        for task in app.tasks.values():
            caught_throttles.watch(task.__trace__)

    def run(self, job: Job) -> End:
        """Decodes the job's message, runs its task, and returns the outcome for the worker."""
        order = job.order
        job.thread = threading.get_ident()
        message = Message(order.value(), order.body)
        try:
            message.unpack(self._accept)
            job.task = task = self._tasks[message.headers["task"]]
        except Exception as error:
            return self._undecodable(message, error)

        flags = order.flags
        if flags & channel.EVENTS:
            monitor_log.attach()
        if flags & channel.IGNORE_RESULT:
            message.headers["ignore_result"] = True

        job.request = request = message.request(self._hostname)
        job.has_next_step = bool(request.get("chain"))
        owner.task_starts(request)
        if waits.HEADER in request:
            waits.hide(request)

        job.waits_in_place = bool(flags & channel.WAITS_IN_PLACE)
        job.is_broker_blocked = bool(flags & channel.BROKER_IS_BLOCKED)
        job.acks_late = bool(flags & channel.LATE)
        job.may_hand_over = bool(flags & channel.MAY_HAND_OVER) and self._handover.allows(task)
        info = message.delivery_info
        if not info["exchange"] and info["routing_key"] not in self._queues:
            self._register_queue(info["routing_key"])
        if _received_logger.isEnabledFor(logging.INFO):
            # In an empty context: libraries such as structlog still have the previous task's variables in this one.
            contextvars.Context().run(_log_received, request)

        token = current_job.set(job)
        try:
            if info["redelivered"] and job.acks_late and request.get("chord"):
                chords.release_claim(task.backend, request.get("group"))
            return self._trace(job, message)
        except Exception as error:
            # The tracer raises only when it can store neither the outcome nor that error.
            logger.exception("Task %s[%s] could not be completed: %r", task.name, request["id"], error)
            return End(channel.UNSTORED, text=safe_repr(error), traceback=traceback.format_exc())
        except (SystemExit, KeyboardInterrupt) as error:
            if self._stop_worker and isinstance(error, (WorkerShutdown, WorkerTerminate)):
                self._stop_worker(error)
            return exited(error)
        except BaseException as error:
            # Celery's pool reports exceptions such as `asyncio.CancelledError` to the request, not to the tracer.
            recorded = RecordedRequest(task, message, self._hostname, bool(flags & channel.LATE))
            _call_hook(recorded.request.on_failure, _storable_info(error))
            return End(channel.FAILED, recorded.answer, safe_repr(error), traceback.format_exc())
        finally:
            job.has_ended = True
            current_job.reset(token)

    def _trace(self, job: Job, message: Message) -> End:
        """Calls Celery's tracer, and translates what it returns into an `End`."""
        task = job.task
        request = job.request
        flags = job.order.flags
        recorded = None
        if task.name in self._own_requests:
            recorded = RecordedRequest(task, message, self._hostname, bool(flags & channel.LATE))
            _call_hook(recorded.request.on_accepted, os.getpid(), time.monotonic())

        try:
            try:
                job.is_traced = True
                job.pool.enter(job)
                value, info, runtime, text = task.__trace__(request["id"], request["args"], request["kwargs"], request)
                if job.step_calls:
                    _wait_for_steps(job)
                # From here on, other threads send by themselves.
                job.is_traced = False
                if job.sends:
                    with contextlib.suppress(SoftTimeLimitExceeded):
                        job.sends.finish(job)
            finally:
                job.is_traced = False
                job.pool.leave(job)
        except Reject as error:
            value = ExceptionInfo()
            info = trace.TraceInfo(states.REJECTED, error)
            runtime = None

        if gateway_ends.is_unstored(task, request):
            gateway_ends.store(task, request, value, info)
        if info is None:
            if recorded:
                _call_hook(recorded.request.on_success, (0, text, runtime))
            result_text = (text or "") if flags & channel.EVENTS else ""
            return End(channel.SUCCEEDED, channel.ACKNOWLEDGE, result_text, "", job.result, 0)

        recorded = recorded or RecordedRequest(task, message, self._hostname, bool(flags & channel.LATE))
        _call_hook(recorded.request.on_success, (1, value, runtime))
        kind = _END_KINDS.get(info.state, channel.FAILED)
        cause = info.retval
        if kind == channel.IGNORED:
            ignored_steps.report(task, request, cause)
        if kind == channel.REJECTED:
            _call_hook(rejections.report, recorded, cause)
        if kind == channel.RETRIED and isinstance(cause, Throttled):
            milliseconds = int(cause.seconds * 1000)
            return End(channel.THROTTLED, recorded.answer, repr(cause), value.traceback, delay=milliseconds)
        if kind == channel.RETRIED:
            return End(kind, recorded.answer, safe_repr(cause.exc), value.traceback, delay=_seconds_until(cause.when))
        # Without late acknowledgement Celery drops a rejected message. Chard keeps it as a dead letter.
        acknowledgement = channel.REJECT if kind == channel.REJECTED and not cause.requeue else recorded.answer
        return End(kind, acknowledgement, safe_repr(cause), value.traceback)

    def _register_queue(self, name: str) -> None:
        """Adds a queue to the app without declaring it.

        A retry must not declare a queue that only queues.yaml knows: its arguments would differ.
        """
        self._queues[name] = Queue(name, Exchange(name, "direct"), name, no_declare=True)

    def _undecodable(self, message: Message, error: Exception) -> End:
        """Logs and stores the failure of a message that cannot be decoded, or whose task is unknown."""
        if isinstance(error, NotRegistered):
            logger.error("Task %s was registered after this child started; register it at import", error.args[0])
        else:
            logger.error("Can't decode message body: %r [type:%r]", error, message.content_type, exc_info=True)
        try:
            if task_id := message.headers.get("id"):
                backend = self._tasks.get(message.headers.get("task"), self._app).backend
                backend.mark_as_failure(task_id, error, request=trace.Context(message.request(self._hostname)))
        except Exception as failure:
            return End(channel.UNSTORED, text=safe_repr(failure))
        if isinstance(error, (ContentDisallowed, InvalidTaskError)):
            signals.task_rejected.send(sender=None, message=message, exc=error)
        return End(channel.UNDECODABLE, channel.REJECT, safe_repr(error))


def exited(error: BaseException) -> End:
    """Returns the outcome of a task that raised `SystemExit` or `KeyboardInterrupt`."""
    code = getattr(error, "code", 1)
    return End(channel.EXITED, text=f"exitcode {code if isinstance(code, int) else int(code is not None)}")


def _wait_for_steps(job: Job) -> None:
    """Waits for `once` steps in threads that the task left running. The worker would otherwise mark them in doubt."""
    with contextlib.suppress(SoftTimeLimitExceeded):
        while job.step_calls and not job.interruption:
            time.sleep(0.01)


def _call_hook(hook: Any, *arguments: Any) -> None:
    """Calls a `Request` hook and only logs its errors, because the task's state is already stored."""
    try:
        hook(*arguments)
    except Exception as error:
        logger.exception("%s raised %r", hook.__qualname__, error)


def _storable_info(error: BaseException) -> Any:
    """Returns an `ExceptionInfo` for the exception that is being handled.

    Older versions of Celery can store only an `Exception`, and would leave the task pending.
    """
    if _STORES_ANY_EXCEPTION:
        return ExceptionInfo()
    kind = type(type(error).__name__, (Exception,), {"__module__": type(error).__module__})
    return ExceptionInfo((kind, kind(*error.args), error.__traceback__))


def _log_received(request: dict[str, Any]) -> None:
    context = {
        "id": request["id"],
        "name": request.get("shadow") or request["task"],
        "args": request.get("argsrepr", ""),
        "kwargs": request.get("kwargsrepr", ""),
        "eta": request.get("eta"),
    }
    _received_logger.info(trace.LOG_RECEIVED, context, extra={"data": context})


def _seconds_until(when: Any) -> int:
    """Converts a retry's countdown or ETA to whole seconds, rounded up."""
    if isinstance(when, datetime):
        when = (when.astimezone() - datetime.now(timezone.utc)).total_seconds()
    return int(min(max(when + 1, 0), 2**31)) if isinstance(when, (int, float)) else 0
