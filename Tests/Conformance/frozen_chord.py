"""Recognises a race in Celery's own sender, which can lose a part of a frozen chord that is applied again.

The sender removes the earlier run's mark only before its last part, and Celery's script drops a part that ends sooner.
"""

import traceback

TEST = "test_canvas.py::test_chord::test_reapplying_frozen_chord_dispatches_body_again"


def has_lost_a_part(error):
    """Whether the first run has worked, and the second waits for a part although the worker has finished them all."""
    frames = (frame.f_locals for frame, _ in traceback.walk_tb(error.__traceback__))
    second = next((variables["second"] for variables in frames if "second" in variables), None)
    if second is None:
        return False
    backend = second.backend
    group = second.parent.id

    def ended(result):
        return str(backend.get_task_meta(result.id, cache=False).get("date_done") or "")

    if not all(ended(part) > ended(second) for part in second.parent.results):
        return False
    size = backend.client.get(backend.get_key_for_group(group, ".s"))
    return bool(size) and 0 < backend.client.zcard(backend.get_key_for_group(group, ".j")) < int(size)
