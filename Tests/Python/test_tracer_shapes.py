"""Chard works whether Celery's tracer is one function, or a `trace_task` that wraps a `_trace_task`."""

import contextlib
import inspect

import pytest
from celery import Celery
from celery.app import trace
from chard_worker import Throttled, _patches
from chard_worker._patches import outages
from chard_worker._protocol import channel
from support.tasks import Child, define, deliver

WRAPPER = """\
    def trace_task(uuid, args, kwargs, request=None):
        return _trace_task(uuid, args, kwargs, request)

    return trace_task
"""


@pytest.fixture(autouse=True, params=["installed", "wrapped"])
def shape(request: pytest.FixtureRequest) -> None:
    source = inspect.getsource(trace.build_tracer)
    if request.param == "wrapped" and "def _trace_task(" not in source:
        source = source.replace("def trace_task(", "def _trace_task(").replace("    return trace_task\n", WRAPPER)
        exec(source, vars(trace))


def test_the_startup_check_passes() -> None:
    _patches.verify()


def test_the_worker_stores_a_plain_result(app: Celery) -> None:
    delivery = deliver(define(app)(lambda: 3).s())
    assert Child(app).run(delivery, channel.MAY_HAND_OVER).result == b"3"


def test_a_caught_throttle_ends_the_task(app: Celery) -> None:
    def body() -> None:
        with contextlib.suppress(Exception):
            raise Throttled(5)

    delivery = deliver(define(app)(body).s())
    assert Child(app).run(delivery, channel.WAITS_IN_PLACE).kind == channel.THROTTLED


def test_the_tracer_leaves_an_outage_to_chard() -> None:
    trace._STORE_RETRY_TIMEOUT = 20
    outages.disable_tracer_retries()
    assert not trace._STORE_RETRY_TIMEOUT
