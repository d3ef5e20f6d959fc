"""Faults of `chard -A` that the soak and Celery's own suite have found."""

import os
import signal

import pytest
from celery import chord, group
from celery.exceptions import ChordError
from support.python_apps import WAIT, ended
from support.waiting import eventually

pytestmark = pytest.mark.chard


@pytest.mark.parametrize("victim", ["child", "worker"])
def test_a_chord_ends_although_its_last_part_is_killed_before_it_sends_the_callback(proj, victim):
    worker = proj.write(
        """
        @app.task(name="total")
        def total(parts):
            return sum(parts)

        @signals.before_task_publish.connect
        def hang_once(sender, **_):
            if sender == "total" and not is_open():
                note("sends", os.getpid())
                gate("never")
        """,
        task_acks_late=True,
        task_reject_on_worker_lost=True,
    ).start("-c", "1")
    parts = group([proj.s("add", n, n) for n in range(3)], app=proj.client)
    result = chord(parts, app=proj.client)(proj.s("total"))
    [[child]] = proj.noted("sends")
    proj.open()
    if victim == "child":
        os.kill(child, signal.SIGKILL)
    else:
        worker.kill()
        proj.start("-c", "1")
    assert result.get(timeout=WAIT) == 6


@pytest.mark.parametrize("ending", ["expired", "revoked", "terminated"])
def test_a_chord_fails_if_a_chain_in_its_header_is_revoked_before_its_last_task(proj, ending):
    proj.write().start("-c", "2")
    first = proj.s("held").set(task_id="first", expires=-1 if ending == "expired" else None)
    if ending == "revoked":
        assert proj.client.control.revoke("first", reply=True, limit=1, timeout=WAIT)
    steps = first | proj.s("add", 1) | proj.s("add", 2).set(task_id="last")
    result = chord(group([steps, proj.s("add", 1, 2)], app=proj.client), app=proj.client)(proj.s("pid"))
    if ending == "terminated":
        proj.noted("held")
        proj.client.control.revoke("first", terminate=True)
    assert isinstance(ended(result).result, ChordError) and "TaskRevokedError" in str(result.result)
    assert [proj.client.AsyncResult(name).state for name in ("first", "last")] == ["REVOKED", "REVOKED"]


def test_a_task_fails_if_result_extended_cannot_store_its_arguments(proj):
    proj.write(result_extended=True, accept_content=["json", "pickle"]).start("-c", "1")
    result = proj.send("add", {"a set"}, {"is not JSON"}, serializer="pickle")
    eventually(lambda: result.state == "FAILURE", WAIT)
    assert "not JSON serializable" in str(result.result)


def test_a_late_retry_state_does_not_overwrite_the_success_of_the_next_attempt(proj):
    proj.write("""
        from celery.backends.redis import RedisBackend

        def slow_set(self, key, value, state, original=RedisBackend._set_with_state):
            if state == "RETRY":
                note("has read the state")
                gate()
            original(self, key, value, state)
            note("stored", state)
        RedisBackend._set_with_state = slow_set

        @app.task(name="again", bind=True)
        def again(self):
            if not self.request.retries:
                raise self.retry(countdown=0)
            gate("second")
    """).start("-c", "2")
    result = proj.send("again")
    proj.noted("has read the state")
    proj.open("second")
    result.get(timeout=WAIT)
    proj.open()
    eventually(lambda: ["RETRY"] in proj.notes("stored"))
    backend = proj.client.backend
    assert backend.decode(backend.get(backend.get_key_for_task(result.id)))["status"] == "SUCCESS"
