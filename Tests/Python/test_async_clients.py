"""The methods that end in `_async`. `Tests/Interop/python_apps/test_python_types.py` stalls a real server."""

import asyncio
import contextvars
import inspect
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta

import pytest
from chard_worker import checkpoint_async, last_checkpoint_async
from chard_worker._common.job import Job, current_job
from chard_worker._runtime.async_calls import Threads
from chard_worker._storage import connection
from chard_worker.processes import Processes, ProcessHandle, ResultTimeout
from chard_worker.state import Document, Metric, NotFound, State, Watch, Weights, current_session
from chard_worker.testing import Chard
from support import WAIT
from support.tasks import define, deliver
from test_processes import Driver, success
from test_state import run_under_celery


@pytest.fixture
def state(app, redis):
    connection.connect = lambda _: redis
    return State(app, url="redis://redis.invalid")


class Stall:
    """A blocking call that ends when the test says so."""

    def __init__(self):
        self.started = 0
        self.ended = 0
        self.may_end = threading.Event()

    def __call__(self):
        self.started += 1
        assert self.may_end.wait(WAIT)
        self.ended += 1


async def until(condition):
    async with asyncio.timeout(WAIT):
        while not condition():
            await asyncio.sleep(0.001)


def test_every_blocking_method_has_an_async_form_with_the_same_parameters():
    local = {State: {"session", "agent", "weights", "metric", "close"}, Processes: {"handle", "signature"}}
    for kind in Document, Metric, Weights, Watch, State, Processes, ProcessHandle:
        names = {name for name in vars(kind) if name[0] != "_" and not name.endswith("_async")} - local.get(kind, set())
        for name in names:
            blocking = getattr(kind, name)
            other = getattr(kind, f"{name}_async")
            assert inspect.iscoroutinefunction(other) and inspect.signature(other) == inspect.signature(blocking)


def test_a_session_works_while_the_default_executor_is_full(state):
    async def main():
        loop = asyncio.get_running_loop()
        stall = Stall()
        session = state.session("s")
        loop.set_default_executor(ThreadPoolExecutor(1))
        busy = loop.run_in_executor(None, stall)
        with pytest.raises(NotFound):
            await session.update_async(lambda count: count + 1)
        await asyncio.gather(*(session.update_async(lambda count: count + 1, default=0) for _ in range(5)))
        assert (await session.read_async()).value == 5
        stall.may_end.set()
        await busy

    asyncio.run(main())


def test_stalled_calls_use_few_threads_and_can_be_cancelled_at_once():
    async def main():
        threads = Threads(2)
        stall = Stall()
        variable = contextvars.ContextVar("variable")
        calls = [asyncio.create_task(threads.run(stall)) for _ in range(5)]
        await until(lambda: stall.started == 2)
        for call in calls:
            call.cancel()
        await asyncio.wait(calls)
        variable.set("the caller's")
        later = asyncio.create_task(threads.run(lambda: (variable.get(), stall.ended > 0)))
        await asyncio.sleep(0.01)
        stall.may_end.set()
        assert await later == ("the caller's", True) and stall.started == 2
        with pytest.raises(RuntimeError, match="StopIteration"):
            await threads.run(iter(()).__next__)

    asyncio.run(main())


def test_a_cancelled_task_waits_for_its_call():
    async def main():
        job = Job(None, None)
        stall = Stall()
        current_job.set(job)
        call = asyncio.create_task(Threads(belongs_to_task=True).run(stall))
        await until(lambda: stall.started)
        call.cancel()
        await asyncio.sleep(0.01)
        assert not call.done() and job.step_calls
        stall.may_end.set()
        await asyncio.wait([call])
        assert call.cancelled() and stall.ended and not job.step_calls

    asyncio.run(main())


def test_a_redelivery_under_celery_does_not_repeat_an_async_write(app, state):
    session = state.session("s")
    task = define(app)(lambda: asyncio.run(session.update_async(lambda count: count + 1, default=0)).value)
    delivery = deliver(task.s())
    assert [run_under_celery(app, one) for one in (delivery, delivery.again())] == [1, 1]


def test_an_async_task_resumes_after_a_crash_in_memory(app):
    @app.task
    async def export(session_id):
        for page in range(await last_checkpoint_async(0), 3):
            await current_session().update_async(lambda count: count + 1, default=0)
            await checkpoint_async(page + 1)

    with Chard() as chard:
        with chard.crash(before_checkpoint=2):
            export.apply(("s",))
        chard.redeliver().get()
        assert (chard.checkpoints, chard.session("s").read().value) == ([1, 2, 3], 3)


def test_a_cancelled_watch_loses_no_change(state):
    async def main():
        async with await state.watch_async("session") as changes:
            with pytest.raises(TimeoutError):
                await asyncio.wait_for(anext(changes), 0.01)
            await state.session("s").create_async(1)
            assert (await anext(changes)).kind == "created"
            assert await changes.poll_async(timedelta(0)) is None
        assert [change async for change in changes] == []

    asyncio.run(main())


def test_a_process_is_started_and_awaited(redis_app, redis):
    async def main():
        order = await client.start_async("order", id="order-7")
        with pytest.raises(ResultTimeout, match="within 0 s"):
            await order.result_async(timedelta(0))
        return await order.result_async()

    driver = Driver(redis_app, redis, time)
    client = driver.client(*[success()] * 3, success(status="completed", output=[1]), timeout=timedelta(seconds=5))
    assert asyncio.run(main()) == [1] and len(driver.requests) == 4
