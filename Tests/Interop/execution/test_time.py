"""Delays wait in the broker, and time limits end tasks."""
import re
import time

import pytest
from celery.exceptions import TimeLimitExceeded
from celery.result import AsyncResult

from support import catalogue, loglines
from support.waiting import eventually

WAIT = 30
pytestmark = pytest.mark.chard


def waiting(bare, level):
    """Messages on the detour of 2**level seconds; None before anybody needed it."""
    return bare.ready(f"chard.delay.level.{level}") or 0


def test_a_long_countdown_waits_in_the_broker(services, worker, queue, bare, make_app):
    """An hour from now costs the worker nothing: no unacknowledged message, no memory."""
    worker(queue)
    app = make_app(queue)
    before = waiting(bare, 11)
    for _ in range(50):
        app.send_task("examples.add", (1, 2), countdown=3600)
    eventually(lambda: waiting(bare, 11) == before + 50, WAIT, what="all in the delay queue of 2048 s")
    assert bare.ready(queue) == 0
    eventually(lambda: services.queue_count(queue, "messages_unacknowledged") == 0, WAIT, what="nothing held")
    bare.channel.queue_purge("chard.delay.level.11")


def test_a_countdown_takes_the_detour_and_comes_back(worker, queue, bare, make_app):
    """Six seconds are four on the detour and two held; the task survives the worker that sent it there."""
    process = worker(queue)
    app = make_app(queue)

    def on_its_detour():
        """On a stalled machine, a task can take a shorter detour, or be back before the test looks."""
        begin, result = time.monotonic(), app.send_task("examples.add", (20, 22), countdown=6)
        eventually(lambda: waiting(bare, 2) >= 1 or result.ready(), WAIT, what="the message on its detour")
        return not result.ready() and (begin, result)
    begin, result = eventually(on_its_detour, WAIT, what="a message on its detour")
    process.kill()
    worker(queue)
    assert result.get(timeout=WAIT) == 42
    assert time.monotonic() - begin >= 6


def test_a_soft_time_limit_cancels_the_task(worker, queue, make_app):
    process = worker({queue: catalogue.queue(soft_time_limit=1)})
    app = make_app(queue)
    result = app.send_task("examples.sleep", (60,))
    with pytest.raises(Exception) as caught:
        result.get(timeout=WAIT)
    assert type(caught.value).__name__ == "SoftTimeLimitExceeded"
    process.wait_for_log(re.compile(r"Soft time limit \(1s\) exceeded for examples.sleep"))


def test_a_message_may_carry_its_own_limit(worker, queue, make_app):
    worker(queue)
    app = make_app(queue)
    result = app.send_task("examples.burn", (60,), soft_time_limit=1, time_limit=20)
    with pytest.raises(Exception) as caught:
        result.get(timeout=WAIT)
    assert type(caught.value).__name__ == "SoftTimeLimitExceeded"


def test_a_hard_time_limit_settles_the_task(worker, queue, bare, make_app):
    """The sender is told and the message is gone, although a thread cannot be killed."""
    process = worker({queue: catalogue.queue(time_limit=1)})
    app = make_app(queue)
    result = app.send_task("examples.sleep", (60,))
    with pytest.raises(TimeLimitExceeded):
        result.get(timeout=WAIT)
    process.wait_for_log(re.compile(r"Hard time limit \(1s\) exceeded for examples.sleep"))
    assert app.send_task("examples.add", (1, 2)).get(timeout=WAIT) == 3
    process.stop()
    assert bare.ready(queue) == 0


def test_waiting_for_redis_is_not_running_time(services, worker, queue, bare, redis, make_app):
    """A redelivered task asks Redis whether it may run. No limit passes until Redis counts as down and the task starts."""
    app = make_app(queue)
    bare.declare(queue)
    task_id = bare.send_task(queue, "examples.add", (1, 2))
    delivery = eventually(lambda: bare.channel.basic_get(queue)[0], WAIT, what="the message")
    bare.channel.basic_nack(delivery.delivery_tag)
    services("freeze", "redis")
    try:
        process = worker(queue, soft_time_limit=1, time_limit=2, top={"result_backend": {"timeout": 4}})
        process.wait_for_log(loglines.received(task_id))                      # 3 s after its arrival: both limits would have passed
    finally:
        services("thaw", "redis")
    assert AsyncResult(task_id, app=app).get(timeout=WAIT) == 3
    assert "time limit" not in process.log()
    process.stop()
    assert bare.ready(queue) == 0
