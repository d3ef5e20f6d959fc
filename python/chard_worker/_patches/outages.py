"""Keeps a task's outcome while its result backend is unavailable, and stores it when the backend is back.

Otherwise Celery's tracer would take the error for the task's own: a success would become a failure, and its
errbacks would run.
"""

import errno
import functools
import socket
import sys
import time
from collections.abc import Callable
from typing import Any

from celery import states
from celery.app import trace
from kombu.utils.encoding import safe_repr

from .._common import django_connections
from .._common.job import current_job
from . import chord_parts, chords, frozen_chords

#: The states that Celery stores itself. A task that stores its own gets the error, as under Celery.
_STATES = states.READY_STATES | {states.STARTED, states.RETRY}
#: The errors of an outage. They are matched by name, because each client library has classes of its own.
_OUTAGE_ERRORS = {
    "ClusterDownError",
    "ConnectionError",
    "ConnectionFailure",
    "NoPermissionError",
    "OutOfMemoryError",
    "ReadOnlyError",
    "TimeoutError",
    "TryAgainError",
}
_REDIS_REPLIES = ("MISCONF", "NOREPLICAS", "OOM ", "BUSY ")
#: A database raises these during an outage, but also for a statement that will never work.
_AMBIGUOUS_ERRORS = {"InterfaceError", "OperationalError"}
#: Seconds for which an ambiguous error is retried although the backend can be read.
_AMBIGUOUS_RETRY_SECONDS = 60


def disable_tracer_retries() -> None:
    """Turns off the retries that tracers have after Celery 5.7.0. Call it before the tracers are built.

    They would hide an outage from the worker for 20 seconds, while the task's time limits keep running.
    """
    if hasattr(trace, "_STORE_RETRY_TIMEOUT"):
        trace._STORE_RETRY_TIMEOUT = 0


def install(app: Any) -> None:
    """Makes the backends of the app's tasks retry their writes during an outage."""
    kinds = {type(task.backend) for task in app.tasks.values()}
    redis = sys.modules.get("celery.backends.redis")
    # Install this first, because it makes counting a part safe to repeat.
    chord_parts.install()
    for kind in kinds:
        if not hasattr(kind.store_result, "waits_for_backend"):
            kind.store_result = _store_result(kind.store_result)
        # Other backends count with an increment, which must not be repeated.
        if redis and issubclass(kind, redis.RedisBackend):
            kind.on_chord_part_return = _count_part(kind.on_chord_part_return)


def is_unavailable(error: BaseException | None) -> bool:
    """Whether the error will pass when the backend is back, or when an operator has fixed it."""
    # Follow only `__cause__`, because `__context__` may be the task's own exception.
    while error is not None:
        if _class_names(error) & _OUTAGE_ERRORS or isinstance(error, socket.gaierror):
            return True
        if isinstance(error, OSError) and error.errno in (errno.ENOSPC, errno.EHOSTUNREACH, errno.ENETUNREACH):
            return True
        if "ResponseError" in _class_names(error) and any(reply in str(error) for reply in _REDIS_REPLIES):
            return True
        error = error.__cause__
    return False


def _class_names(error: BaseException) -> set[str]:
    return {kind.__name__ for kind in type(error).__mro__}


def _store_result(original: Callable[..., Any]) -> Callable[..., Any]:
    """Wraps a backend's `store_result`, so that it waits out an outage for the states that Celery stores."""

    @functools.wraps(original)
    def store_result(backend: Any, task_id: str, result: Any, state: str, *args: Any, **kwargs: Any) -> Any:
        def store() -> Any:
            return original(backend, task_id, result, state, *args, **kwargs)

        def store_late() -> Any:
            # The next attempt may have ended meanwhile.
            is_outdated = state == states.RETRY and backend.get_state(task_id) in states.READY_STATES
            return result if is_outdated else store()

        return _until_stored(backend, store, store_late) if state in _STATES else store()

    vars(store_result)["waits_for_backend"] = True
    return store_result


def _count_part(original: Callable[..., Any]) -> Callable[..., Any]:
    """Wraps the Redis backend's `on_chord_part_return`, so that it waits out an outage."""

    @functools.wraps(original)
    def on_chord_part_return(backend: Any, request: Any, *args: Any, **kwargs: Any) -> Any:
        frozen_chords.install(backend)
        count = functools.partial(original, backend, request, *args, **kwargs)

        def count_late() -> Any:
            # The count whose reply was lost may have claimed the callback, and nobody would send it. Releasing the
            # claim could send the callback twice, because it may be another part's. It expires in a few seconds.
            while chords.is_claimed(backend, request.group):
                time.sleep(0.2)
            return count()

        return _until_stored(backend, count, count_late)

    return on_chord_part_return


def _until_stored(backend: Any, attempt: Callable[[], Any], repeat: Callable[[], Any]) -> Any:
    """Calls `attempt`, and then `repeat` with backoff for as long as the backend is unavailable.

    The worker is notified of the outage and of its end. Outside a job, errors are raised at once.
    """
    job = current_job.get()
    delay = 0.0
    ambiguous_seconds = 0.0
    try:
        while True:
            try:
                return repeat() if delay else attempt()
            except Exception as error:
                if job is None:
                    raise
                if not is_unavailable(error):
                    if not _class_names(error) & _AMBIGUOUS_ERRORS or ambiguous_seconds > _AMBIGUOUS_RETRY_SECONDS:
                        raise
                    django_connections.close_old()
                    ambiguous_seconds = ambiguous_seconds + delay if _is_readable(backend, job.request["id"]) else 0
                job.pool.send(job, {"name": "backend_unavailable", "text": safe_repr(error)})
            delay = min(max(2 * delay, 0.1), 2)
            time.sleep(delay)
    finally:
        if job and delay:
            job.pool.send(job, {"name": "backend_available"})


def _is_readable(backend: Any, task_id: str) -> bool:
    try:
        backend.get_task_meta(task_id, cache=False)
    except Exception:
        return False
    return True
