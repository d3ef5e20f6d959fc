"""What async tasks do wherever they run. `test_async_runtime.py` runs this file once for each worker, and without one.

SHOP_RUNNER is `fixture`, `eager` (no fixture), or the kind of a worker that is running.
"""

import os
import time

import async_shop as shop
import psycopg
import pytest
import redis

RUNNER = os.environ["SHOP_RUNNER"]
#: Whether many async tasks run at once.
IS_CONCURRENT = RUNNER in ("chard", "chard threads")
store = redis.Redis.from_url(shop.REDIS, decode_responses=True)


@pytest.fixture
def send(request):
    if RUNNER == "fixture":
        request.getfixturevalue("chard")
    shop.app.conf.task_always_eager = RUNNER in ("fixture", "eager")
    return lambda name, *args: shop.app.tasks[name].delay(*args)


@pytest.mark.parametrize("name", ["plain", "decorated", "hidden", "own call", "inline", "ordinary"])
def test_shared_clients_work_in_every_call_whatever_wraps_the_task(send, name):
    assert [send(name).get(30) for _ in range(3)] == [[1, True, "ok"]] * 3


def test_a_pydantic_task_gets_and_returns_a_model(send):
    assert [send("model", {"amount": one}).get(30) for one in (1, 2)] == [{"amount": 2}, {"amount": 3}]


def test_a_task_has_the_context_of_the_startup(send):
    assert send("cents").get(30) == "2.67"


def test_tenants_keep_their_own_session(send):
    results = [send("tenant", f"tenant{number}", 3 if IS_CONCURRENT else 1) for number in range(7)]
    assert [one.get(30) for one in results] == [f"tenant{number}" for number in range(7)]


def test_many_tasks_use_the_orm_at_once_within_the_limit_of_connections(send):
    results = [send("reader", 12 if IS_CONCURRENT else 1) for _ in range(12)]
    counts = [0]
    deadline = time.monotonic() + 30
    with psycopg.connect(shop.POSTGRES, autocommit=True) as database:
        query = "SELECT count(*) FROM pg_stat_activity WHERE application_name = 'async_shop' AND datname = %s"
        while not all(one.ready() for one in results) and time.monotonic() < deadline:
            counts.append(database.execute(query, [database.info.dbname]).fetchone()[0])
            time.sleep(0.02)
    assert all(one.get(30) for one in results)
    # A connection that is closed stays listed for a moment, and the ordinary task has one.
    assert sorted(counts)[len(counts) // 2] <= 4


@pytest.mark.parametrize("name", ["divide", "divide ordinarily"])
@pytest.mark.parametrize(("by", "handler"), [(1, "on_success ok"), (0, "on_failure ZeroDivisionError")])
def test_async_handlers_run(send, name, by, handler):
    id = send(name, by).id
    calls = [store.blpop([id], 30) for _ in range(3)]
    assert calls == [(id, "before_start"), (id, handler), (id, "after_return")]


if RUNNER == "fixture":

    @pytest.mark.asyncio
    async def test_an_async_test_shares_its_loop_with_the_tasks(send):
        assert await shop.plain() == send("decorated").get() == send("inline").get() == await shop.use_clients()
