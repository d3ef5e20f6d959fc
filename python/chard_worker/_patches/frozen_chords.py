"""Counts a quick part of a frozen chord as a slower worker would.

A frozen chord that is applied again has the same IDs. Its sender removes the earlier run's mark "done" only before it
sends the last part, and Celery 5.7 drops a part that ends before that. The faster a worker is, the more it would drop.

The mark also stops the leftover parts of runs that overlap. Those should not wait, because they would hold their slots
and could count for the next run.
"""

import contextlib
import functools
import time
from collections.abc import Callable
from typing import Any

from celery.exceptions import SoftTimeLimitExceeded

from .._common import times
from .._common.job import Job, current_job

#: The first value of the reply to a part whose chord is done.
_DONE = -1
#: Seconds after its start at which such a part is dropped.
_MAX_WAIT_SECONDS = 0.5
#: Seconds for which the other parts of its chord are then dropped at once.
_DROP_WINDOW_SECONDS = 2
#: When this process last dropped a part of each chord.
_dropped: dict[str, float] = {}


def install(backend: Any) -> None:
    script = getattr(backend, "_chord_part_return_script", None)
    if script and not isinstance(script, functools.partial):
        backend._chord_part_return_script = functools.partial(_count_when_open, script)


def _count_when_open(script: Callable[..., Any], *args: Any, **kwargs: Any) -> Any:
    """Runs Celery's script that counts a part, and repeats it briefly while the chord is still marked done."""
    reply = script(*args, **kwargs)
    job = current_job.get()
    if reply[0] != _DONE or not (job and job.is_traced):
        return reply

    now = time.monotonic()
    group = job.request.get("group", "")
    for old in [group_id for group_id, dropped in list(_dropped.items()) if dropped < now - _DROP_WINDOW_SECONDS]:
        _dropped.pop(old, None)

    # The task has ended, so its soft limit only ends the wait.
    with contextlib.suppress(SoftTimeLimitExceeded):
        if group not in _dropped and _may_be_early(job):
            deadline = now + _remaining_wait(job)
            while reply[0] == _DONE and time.monotonic() < deadline:
                time.sleep(0.02)
                reply = script(*args, **kwargs)

    if reply[0] == _DONE:
        _dropped[group] = time.monotonic()
    return reply


def _may_be_early(job: Job) -> bool:
    """Returns whether the part may belong to a new run of its chord.

    Leftover parts start before the callback ends, and a second delivery belongs to the finished run.
    """
    callback = (job.request.get("chord") or {}).get("options", {}).get("task_id")
    if not callback or job.request["delivery_info"].get("redelivered"):
        return False
    ended = job.task.backend.get_task_meta(callback, cache=False).get("date_done")
    return bool(ended and times.aware(ended).timestamp() < job.began)


def _remaining_wait(job: Job) -> float:
    """Returns the seconds that the part may still wait, within half of its shortest time limit."""
    limits = (*(job.request.get("timelimit") or ()), job.task.time_limit, job.task.soft_time_limit)
    return min([_MAX_WAIT_SECONDS, *(float(limit) / 2 for limit in limits if limit)]) - max(0, time.time() - job.began)
