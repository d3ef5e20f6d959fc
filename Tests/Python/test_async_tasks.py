"""Which tasks run on the event loop, as docs/guides/async.md describes."""

import asyncio
import contextlib
import functools
import queue
import signal
import threading
from unittest.mock import Mock

import pytest
from billiard.pool import soft_timeout_sighandler
from celery import Task, signals
from celery.app import trace
from celery.exceptions import SoftTimeLimitExceeded
from chard_worker import ChardError, lifespan
from chard_worker._runtime import (  # noqa: F401
    async_tasks,
    celery_worker,
    orm_connections,
    started_work,
    task_kinds,
)
from chard_worker._runtime.coroutine_run import CoroutineRun
from chard_worker.testing import Chard
from support.tasks import Child, define, deliver


async def body():
    return 42


@functools.wraps(body)
def decorated():
    return body()


def logged(function):
    def call():
        result = function()
        print(function.__name__)
        return result

    return call


def run_at_once(function):
    @functools.wraps(function)
    def call(*args):
        return asyncio.run(function(*args))

    return call


def adaptive(function):
    @functools.wraps(function)
    def call():
        result = function()
        return result if asyncio._get_running_loop() else asyncio.run(result)

    return call


class OwnCall(Task):
    def __call__(self):
        return self.run()


def test_which_tasks_are_async(app):
    tasks = {
        "plain": (lambda: 1, {}, False),
        "async": (body, {}, True),
        "autoretry": (body, {"autoretry_for": [OSError]}, True),
        "own call": (body, {"base": OwnCall}, False),
        "decorated": (decorated, {}, True),
        "logged twice": (logged(logged(body)), {}, True),
        "run by its decorator": (logged(run_at_once(body)), {}, False),
        "run if no loop runs": (adaptive(body), {}, False),
        "lambda": (functools.wraps(body)(lambda: body()), {}, False),
        "own call, opted in": (body, {"base": OwnCall, "chard": {"async": True}}, True),
        "opted out": (body, {"chard": {"async": False}}, False),
    }
    for name, (function, options, expected) in tasks.items():
        define(app, name, **options)(function)
        assert task_kinds.is_async(app.tasks[name]) is expected, name


def test_the_coroutine_of_a_decorated_task_is_run_and_not_dropped(app):
    delivery = deliver(define(app)(decorated).s())
    async_tasks.prepare(app)
    Child(app).run(delivery)
    assert app.AsyncResult(delivery.id).result == 42


@pytest.mark.parametrize("runner", ["chard", "celery", "fixture", "none"])
def test_celerys_inline_calls_run_the_coroutine_on_one_loop(app, runner):
    loops = set()
    failures = []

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

    @app.task
    async def outer_loop():
        return asyncio.get_running_loop()

    failing = define(app)(lambda: 1 / 0)
    wrapped = define(app, "wrapped")(decorated)
    if runner == "chard":
        async_tasks.prepare(app)
    elif runner == "celery":
        signals.worker_init.send(Mock(app=app, pool_cls="solo"))
    elif runner == "fixture":
        Chard().__enter__()
    assert [double.apply([1]).get(), wrapped.apply().get()] == [2, 42]
    assert [one.apply().get() for one in (double.map([1, 2]), double.starmap([[3]]))] == [[2, 4], [6]]
    assert double.chunks([[1], [2], [3]], 2).group().apply().get() == [[2, 4], [6]]
    failing.apply(link_error=errback.s())
    assert failures == [[ZeroDivisionError, 8]] and len(loops) == 1
    assert outer.apply().get() == 10 and loops == {outer_loop.apply().get()} and asyncio.run(double(6)) == 12


def test_a_coroutine_that_applies_tasks_keeps_its_loop_running(app):
    @app.task
    async def depth(left):
        await asyncio.sleep(0)
        return [asyncio.get_running_loop(), *(depth.apply([left - 1]).get() if left else [])]

    async def main():
        async def caller():
            return depth.apply([2]).get()

        assert await asyncio.gather(*(caller() for _ in range(4))) == [[asyncio.get_running_loop()] * 3] * 4
        assert len(depth.apply([25]).get()) == 26, "beyond the limit of nesting, on another loop"

    asyncio.run(main())


def test_the_first_async_task_leaves_the_request_of_a_running_eager_task(app):
    inner = define(app, "inner")(body)
    outer = define(app, "outer", bind=True)(lambda self: [inner.apply().result, self.request.id])
    assert outer.apply(task_id="a").get() == [42, "a"] and outer.request.id is None


def start_celery(app, *receivers):
    """Returns a function that runs a task as a child of Celery's worker does."""
    signals.worker_init.send(Mock(app=app, pool_cls="prefork"))
    for receiver in receivers:
        signals.worker_process_init.connect(receiver, weak=False)
    signals.worker_process_init.send(None)
    return lambda task: trace.build_tracer("", app.tasks[task.name], app=app)("id", (), {}, {"id": "id"}).retval


@pytest.mark.parametrize("origin", ["offered", "created", "imported", "closed"])
def test_under_celery_ordinary_tasks_can_run_the_loop_that_the_app_has_saved(app, origin):
    saved = []

    async def current():
        return id(asyncio.get_running_loop())

    def save(**_):
        if origin == "closed":
            asyncio.get_event_loop().close()
        if origin in ("created", "closed"):
            asyncio.set_event_loop(asyncio.new_event_loop())
        saved.append(asyncio.get_event_loop())

    def ordinary():
        assert saved[0] is asyncio.get_event_loop()
        return saved[0].run_until_complete(asyncio.gather(current()))[0]

    if origin == "imported":
        asyncio.set_event_loop(asyncio.new_event_loop())
    tasks = [define(app, "async")(current), define(app, "ordinary")(ordinary)]
    run = start_celery(app, save)
    loops = [run(task) for task in tasks * 2]
    assert loops[1] == loops[3] == id(saved[0]) and loops[0] == loops[2]
    assert (loops[0] == loops[1]) == (origin == "offered"), "clients from worker_process_init belong to that loop"


def test_a_lifespan_opens_once_in_order_and_again_after_a_failure(app):
    events = []
    failures = [OSError("refused")]

    @lifespan
    async def first():
        events.append("open first")
        async with asyncio.TaskGroup():
            yield 1
        events.append("close first")

    @lifespan
    @contextlib.asynccontextmanager
    async def second(given):
        if failures:
            raise failures.pop()
        yield [first.value, given.main]
        events.append("close second")

    @app.task
    async def job():
        return await asyncio.to_thread(lambda: second.value)

    with pytest.raises(ChardError, match="first is not open here"):
        _ = first.value
    run = start_celery(app)
    assert "refused" in str(run(job)) and [run(job), run(job)] == [[1, "shop"]] * 2
    signals.worker_process_shutdown.send(None)
    assert events == ["open first", "close second", "close first"]
    with pytest.raises(TypeError, match="one `yield`"):
        lifespan(body)


def test_a_soft_limit_waits_for_the_tasks_threads_and_leaves_its_subtasks(app):
    events = []
    release = threading.Event()

    def work():
        signal.pthread_kill(threading.main_thread().ident, signal.SIGUSR1)
        release.wait(30)
        events.append("thread ended")

    @app.task
    async def job():
        events.append(shared := asyncio.create_task(asyncio.sleep(600)))
        try:
            await asyncio.gather(asyncio.shield(shared), asyncio.to_thread(work))
        finally:
            asyncio.get_running_loop().call_later(0.05, release.set)

    signal.signal(signal.SIGUSR1, soft_timeout_sighandler)
    assert "SoftTimeLimitExceeded" in str(start_celery(app)(job))
    assert events[1:] == ["thread ended"] and not events[0].done()


@pytest.mark.parametrize("is_on_its_way", [False, True])
def test_a_soft_limit_during_the_start_cancels_the_coroutine(app, monkeypatch, is_on_its_way):
    events = []
    start = CoroutineRun.start

    def interrupted(*args):
        monkeypatch.setattr(CoroutineRun, "start", start)
        if is_on_its_way:
            start(*args)
        raise SoftTimeLimitExceeded()

    @app.task
    async def job():
        try:
            await asyncio.sleep(30)
        except asyncio.CancelledError:
            events.append("cancelled")
            raise

    monkeypatch.setattr(CoroutineRun, "start", interrupted)
    assert "SoftTimeLimitExceeded" in str(start_celery(app)(job)) and events == ["cancelled"]


def test_a_librarys_subtask_is_not_the_tasks_work(app):
    library = {"__name__": "library", "asyncio": asyncio}
    exec(compile("def start(): return asyncio.create_task(asyncio.sleep(600))", "site-packages/a.py", "exec"), library)

    @app.task
    async def job():
        tasks = library["start"](), asyncio.ensure_future(asyncio.sleep(600))
        return [one in started_work.current.get().subtasks() for one in tasks]

    assert job.apply().get() == [False, True]


class RunsInHelper(Task):
    is_async = True

    def __call__(self):
        if self.is_async:
            return asyncio.run(self.call_async())
        return super().__call__()

    async def call_async(self):
        return await self.run()

    @run_at_once
    async def before_start(self, *_): ...


class RunsInDecorator(Task):
    @run_at_once
    async def __call__(self):
        return await self.run()


class TriesAgain(Task):
    def __call__(self):
        for _ in range(2):
            with contextlib.suppress(IndexError):
                return self.run()


@pytest.mark.parametrize("base", [RunsInHelper, RunsInDecorator, TriesAgain])
def test_a_task_class_can_run_the_coroutine_in_its_own_way(app, base):
    values = [[42], []] if base is TriesAgain else [[42]]

    @app.task(base=base)
    async def job():
        return values.pop()[0]

    assert not task_kinds.is_async(app.tasks[job.name]) and start_celery(app)(job) == 42


def test_no_connection_is_granted_beyond_djangos_pool(monkeypatch):
    monkeypatch.setattr(orm_connections, "install", lambda: None)
    monkeypatch.setattr(orm_connections, "_STUCK_SECONDS", 0)
    warnings = queue.SimpleQueue()
    monkeypatch.setattr(orm_connections.logger, "warning", lambda text, *values: warnings.put(text % values))
    limit = orm_connections.ConnectionLimit(1, pool_size=2)
    first, extra, last = (orm_connections.Permit(limit, None) for _ in range(3))
    limit.acquire(first)
    limit.acquire(extra)
    threading.Thread(target=limit.acquire, args=[last], daemon=True).start()
    assert "another one" in warnings.get(timeout=30) and "others wait" in warnings.get(timeout=30)
    assert not last.is_held
    limit.release(first)
    assert last.is_held


def test_a_task_lasts_until_the_call_that_its_own_timeout_has_left(app):
    events = []
    started = threading.Event()
    release = threading.Event()

    def work():
        started.set()
        events.append(release.wait(30))

    @app.task
    async def job():
        call = asyncio.get_running_loop().run_in_executor(None, work)
        started.wait(30)
        call.cancel()
        asyncio.get_running_loop().call_later(0.05, release.set)
        return 42

    assert job.apply().get() == 42 and events == [True]
