"""Ends chords that Celery would leave waiting.

The last part may die between storing its result and sending the callback. Celery 5.7's Redis backend lets that part
claim the callback. A second run finds the claim and sends nothing, so the chord would never end. If the claim's holder
is alive after all, the callback runs twice, as late acks allow.
"""

from typing import Any

from celery import states
from celery.exceptions import TaskRevokedError

from .._common.redis_scripts import RELEASE_CHORD_CLAIM


def release_claim(backend: Any, group: str | None) -> None:
    if group and _has_claims(backend):
        backend.client.eval(RELEASE_CHORD_CLAIM, 1, backend.get_key_for_group(group, ".c"))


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
    """For a revoked task in a chain that is a chord's part, or replaces a task. Celery ends those only on failure."""
    options = [step.get("options", {}) for step in request.chain or ()]
    if not request.chord and any(step.get("chord") or step.get("replaced_task_nesting") for step in options):
        error = TaskRevokedError(reason)
        backend.mark_as_failure(
            request.id, error, request=request, store_result=stores, call_errbacks=False, state=states.REVOKED
        )


def _has_claims(backend: Any) -> bool:
    return hasattr(type(backend), "_chord_claim_extend_script")
