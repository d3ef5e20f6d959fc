"""Which tasks run on the event loop, as "Async tasks" in docs/python.md describes."""

import functools

from celery import Task
from chard_worker import async_tasks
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
