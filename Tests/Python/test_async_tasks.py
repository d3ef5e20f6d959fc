"""Which tasks run on the event loop, as docs/guides/async.md describes."""

import asyncio
import functools
from unittest.mock import Mock

import pytest
from celery import Task, signals
from chard_worker._patches import request_stacks  # noqa: F401
from chard_worker._runtime import async_tasks, celery_worker  # noqa: F401
from chard_worker.testing import Chard
from support.tasks import Child, define, deliver


async def body():
    return 42


@functools.wraps(body)
def decorated():
    return body()


class OwnCall(Task):
    def __call__(self):
        return self.run()


def test_which_tasks_are_async(app):
    tasks = {
        "plain": (lambda: 1, {}, False),
        "async": (body, {}, True),
        "autoretry": (body, {"autoretry_for": [OSError]}, True),
        "own call": (body, {"base": OwnCall}, False),
        "decorated": (decorated, {}, False),
        "own call, opted in": (body, {"base": OwnCall, "chard": {"async": True}}, True),
        "opted out": (body, {"chard": {"async": False}}, False),
    }
    for name, (function, options, expected) in tasks.items():
        define(app, name, **options)(function)
        assert async_tasks.is_async(app.tasks[name]) is expected, name


def test_the_coroutine_of_a_decorated_task_is_run_and_not_dropped(app):
    delivery = deliver(define(app)(decorated).s())
    async_tasks.prepare_wrapped(app)
    Child(app).run(delivery)
    assert app.AsyncResult(delivery.id).result == 42


@pytest.mark.parametrize("runner", ["chard", "celery", "fixture"])
def test_celerys_inline_calls_run_the_coroutine_on_one_loop(app, runner):
    loops, failures = set(), []

    @app.task(bind=True, autoretry_for=[KeyError])
    async def double(self, number):
        loops.add(asyncio.get_running_loop())
        if self.request.is_eager and not self.request.retries:
            raise KeyError
        return 2 * number

    @app.task
    async def errback(request, exc, traceback):
        failures.append([type(exc), await double(4)])

    @app.task
    async def outer():
        return double.apply([5]).get()

    failing, wrapped = define(app)(lambda: 1 / 0), define(app, "wrapped")(decorated)
    if runner == "chard":
        request_stacks.install(app)
        async_tasks.prepare_wrapped(app)
        async_tasks.prepare(app, [double.name, errback.name, outer.name])
    elif runner == "celery":
        signals.worker_init.send(Mock(app=app, pool_cls="solo"))
    else:
        Chard().__enter__()
    assert [double.apply([1]).get(), wrapped.apply().get()] == [2, 42]
    assert [one.apply().get() for one in (double.map([1, 2]), double.starmap([[3]]))] == [[2, 4], [6]]
    assert double.chunks([[1], [2], [3]], 2).group().apply().get() == [[2, 4], [6]]
    failing.apply(link_error=errback.s())
    assert failures == [[ZeroDivisionError, 8]] and len(loops) == 1
    assert outer.apply().get() == 10 and asyncio.run(double(6)) == 12
