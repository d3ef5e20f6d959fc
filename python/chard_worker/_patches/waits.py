"""Makes `Throttled` a retry that does not count.

A message's `retries` still grows, because receipts, leases and checkpoints tell attempts apart by it. A header says how
many of them were only waits, and the task sees the rest. `ServerWait.swift` does the same for Swift tasks.
"""

import functools
from typing import Any

from celery import Task, states
from celery.app import trace

from .._common.job import current_job
from .._common.throttled import Throttled
from . import caught_throttles

#: Not `x-chard-waits`, because the worker hides its own headers from Python.
HEADER = "chard_waits"


def hide(request: Any) -> None:
    """Subtracts the waits from the request's `retries`.

    Call it once, before the task runs. `request` is Celery's `Context` or a dict.
    """
    if type(retries := request.get("retries")) is int and _wait_count(request):
        # A task may have copied its headers to a new one.
        waits = min(_wait_count(request), retries)
        request.update({"retries": retries - waits, HEADER: waits})


def _wait_count(request: Any) -> int:
    return max(0, waits) if type(waits := request.get(HEADER)) is int else 0


def attempt(request: Any) -> int:
    """The number of earlier attempts, including waits."""
    return int(request.get("retries") or 0) + _wait_count(request)


@functools.cache
def install() -> None:
    """Patches Celery, so that `Throttled` sends the task again and each retry keeps the count of waits."""
    caught_throttles.install()
    original_signature = Task.signature_from_request
    original_handler = trace.TraceInfo.handle_retry

    @functools.wraps(original_signature)
    def signature_from_request(self: Any, request: Any = None, *args: Any, **options: Any) -> Any:
        signature = original_signature(self, request, *args, **options)
        if waits := _wait_count(self.request if request is None else request):
            _add_waits(signature, waits, total=waits)
        return signature

    @functools.wraps(original_handler)
    def handle_retry(self: Any, task: Any, req: Any, *args: Any, **options: Any) -> Any:
        if isinstance(self.retval, Throttled) and req.is_eager:
            # An eager call does not wait, so it counts its attempts, or it would never end.
            if req.retries >= (3 if task.max_retries is None else task.max_retries):
                self.state = states.FAILURE
                return self.handle_failure(task, req, *args, **options)
            self.retval.sig = task.signature_from_request(req)
        elif isinstance(self.retval, Throttled) and not ((job := current_job.get()) and job.waits_in_place):
            signature = task.signature_from_request(req, countdown=self.retval.seconds)
            _add_waits(signature, 1, total=_wait_count(req) + 1)
            signature.apply_async()
        return original_handler(self, task, req, *args, **options)

    Task.signature_from_request = signature_from_request
    trace.TraceInfo.handle_retry = handle_retry


def _add_waits(signature: Any, waits: int, total: int) -> None:
    """Adds `waits` to the signature's `retries`, and sets its header to `total`."""
    headers = {**(signature.options.get("headers") or {}), HEADER: total}
    signature.options.update(retries=(signature.options.get("retries") or 0) + waits, headers=headers)
