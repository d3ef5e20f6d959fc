"""Leaves storing a plain success to the worker, which writes many results to Redis at once.

That is allowed only if no code of the app runs between the store and the end of the task, because such code may rely on
the result being there.
"""

import sys
import weakref
from typing import Any

from celery import signals, states
from celery.app.trace import task_has_custom

from .._common.job import current_job
from .._patches import shortcuts, tracer

#: Packages whose `task_success` and `task_postrun` receivers never look at the stored result.
_INSTRUMENTATION = ("celery.fixups.", "ddtrace.", "django_structlog.", "opentelemetry.", "sentry_sdk.")
#: Larger results take the usual way, which reports Redis's size limit.
_MAX_RESULT_BYTES = 64 << 20


class Handover:
    """Decides for each task whether the worker may store its result."""

    def __init__(self, app: Any) -> None:
        self._receivers = signals.task_success.receivers, signals.task_postrun.receivers
        self._receiver_counts = (-1, -1)
        self._receivers_allow = False
        self._tasks = (
            set() if app.conf.result_extended else {name for name, task in app.tasks.items() if _is_plain(task)}
        )
        self._app = app
        self._is_installed = False

    def allows(self, task: Any) -> bool:
        """Returns whether no handler or signal receiver could read this task's result before the worker stores it."""
        success, postrun = self._receivers
        if self._receiver_counts != (len(success), len(postrun)):
            self._receiver_counts = len(success), len(postrun)
            self._receivers_allow = all(_is_instrumentation(receiver) for _, receiver in success + postrun)
        if not self._is_installed:
            self._is_installed = True
            _intercept(type(self._app.backend))
        return self._receivers_allow and task.name in self._tasks


def _is_plain(task: Any) -> bool:
    """Returns whether the task uses the app's backend, without success handlers or `track_started`."""
    has_handlers = task_has_custom(task, "on_success") or task_has_custom(task, "after_return")
    return not (has_handlers or task.track_started or task.backend is not task.app.backend)


def _is_instrumentation(receiver: Any) -> bool:
    function = receiver() if isinstance(receiver, weakref.ReferenceType) else receiver
    return function is None or str(getattr(function, "__module__", "")).startswith(_INSTRUMENTATION)


def _intercept(backend_class: Any) -> None:
    """Patches `mark_as_done` to put the encoded result on the job instead of writing it to the backend."""
    original = backend_class.mark_as_done

    def mark_as_done(
        self: Any,
        task_id: str,
        result: Any,
        request: Any = None,
        store_result: bool = True,
        state: str = states.SUCCESS,
    ) -> Any:
        job = current_job.get()
        if (
            job is not None
            and job.may_hand_over
            and store_result
            # Only the tracer's own call: a task may also store results itself.
            and sys._getframe(1).f_code.co_name in tracer.BODY_NAMES
            and task_id == job.request["id"]
            and not (request.chord or request.ignore_result or request.is_eager)
        ):
            text = shortcuts.dumps(self.prepare_value(result))
            if len(text) < _MAX_RESULT_BYTES:
                job.result = text
                if request._children:
                    children = shortcuts.dumps(self.current_task_children(request)).decode()
                    job.pool.send(job, {"name": "children", "json": children})
                return None
        return original(self, task_id, result, request, store_result, state)

    backend_class.mark_as_done = mark_as_done
