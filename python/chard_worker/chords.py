"""Ends chords that Celery would leave waiting.

The last part may die between storing its result and sending the callback. Celery 5.7's Redis backend lets that part
claim the callback. A second run finds the claim and sends nothing, so the chord would never end. If the claim's holder
is alive after all, the callback runs twice, as late acks allow.

A frozen chord that is applied again has the same IDs. Its sender removes the earlier run's mark "done" only before it
sends the last part, and Celery 5.7 drops a part that ends before that. The faster a worker is, the more it would drop.
"""

import functools
import time
from collections.abc import Callable
from typing import Any

from celery import states
from celery.exceptions import TaskRevokedError

from .job import Job, current_job

_RELEASE = "if redis.call('GET', KEYS[1]) ~= 'done' then redis.call('DEL', KEYS[1]) end"
#: The first value of the reply to a part whose chord is done.
_DONE = -1
#: Seconds after its start at which such a part is dropped. They are few, because it may belong to an earlier run.
_PATIENCE = 0.5


def wait_for_sender(backend: Any) -> None:
    """Counts a quick part of a finished chord as a slower worker would, in case its sender is starting it again."""
    if _has_claims(backend) and not isinstance(script := backend._chord_part_return_script, functools.partial):
        backend._chord_part_return_script = functools.partial(_count_when_open, script)


def _count_when_open(script: Callable[..., Any], *args: Any, **kwargs: Any) -> Any:
    reply = script(*args, **kwargs)
    if reply[0] == _DONE:
        deadline = time.monotonic() + _patience(current_job.get())
        while reply[0] == _DONE and time.monotonic() < deadline:
            time.sleep(0.02)
            reply = script(*args, **kwargs)
    return reply


def _patience(job: Job | None) -> float:
    """A second delivery belongs to the run that has finished. The wait must not reach a time limit."""
    if not (job and job.is_traced) or job.request["delivery_info"].get("redelivered"):
        return 0
    limits = (*(job.request.get("timelimit") or ()), job.task.time_limit, job.task.soft_time_limit)
    return min([_PATIENCE, *(float(limit) / 2 for limit in limits if limit)]) - max(0, time.time() - job.began)


def release_claim(backend: Any, group: str | None) -> None:
    if group and _has_claims(backend):
        backend.client.eval(_RELEASE, 1, backend.get_key_for_group(group, ".c"))


def is_claimed(backend: Any, group: str | None) -> bool:
    """Whether a part has claimed the callback, and has not sent it yet."""
    if not (group and _has_claims(backend)):
        return False
    return backend.client.get(backend.get_key_for_group(group, ".c")) not in (None, b"done", "done")


def count_again(backend: Any, request: Any) -> None:
    """For a part that has stored its success and will not run again. A backend with claims counts each part once."""
    if request.chord and _has_claims(backend):
        release_claim(backend, request.group)
        backend.on_chord_part_return(request, states.SUCCESS, backend.get_task_meta(request.id)["result"])


def finish_stopped_part(backend: Any, request: Any) -> None:
    """A time limit or `terminate` can stop a part that has stored its success, while it is sending the callback."""
    if request.chord and _has_claims(backend) and backend.get_task_meta(request.id)["status"] == states.SUCCESS:
        count_again(backend, request)


def revoke_chain(backend: Any, request: Any, reason: str, stores: bool) -> None:
    """For a revoked task in a chain that is a chord's part. Celery counts such a part only after a failure."""
    if not request.chord and any(step.get("options", {}).get("chord") for step in request.chain or ()):
        error = TaskRevokedError(reason)
        backend.mark_as_failure(
            request.id, error, request=request, store_result=stores, call_errbacks=False, state=states.REVOKED
        )


def _has_claims(backend: Any) -> bool:
    return hasattr(type(backend), "_chord_claim_extend_script")
