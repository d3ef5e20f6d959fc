"""What a type checker must accept and reject. `test_docs_types.py` checks this file with mypy, and nothing runs it.

A line that must be rejected has an ignore comment, and an unused comment is an error. To check it with pyright too:

    PYTHONPATH=python pyright Tests/Python/typed/usage.py
"""
# pyright: reportUnnecessaryTypeIgnoreComment=true

from collections import deque
from collections.abc import AsyncIterator
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Any, assert_type

from chard_worker import Options, last_checkpoint, last_checkpoint_async, lifespan, once, once_async, shared_task
from chard_worker.options import Concurrency, Debounce, Unique
from chard_worker.outbox import enqueue
from chard_worker.processes import Processes, ProcessHandle, ProcessSummary
from chard_worker.state import Change, Document, State, Versioned, current_session


@dataclass
class Receipt:
    amount: int


def options() -> None:
    Options(concurrency=3, unique=True, debounce=timedelta(seconds=5), leased=True, rate_limit_scope="cluster")
    Options(concurrency={"limit": 2, "key": ["a", 0]}, unique={"while": "waiting", "for": "10m"}, debounce=0.5)
    Options(concurrency=Concurrency(limit=2, key="a"), unique=Unique(key="a"), debounce=Debounce(wait=5, at_most=60))
    Options({"async": True, "max_deliveries": 2})

    Options(uniqe=True)  # type: ignore
    Options(leased="yes")  # type: ignore
    Options(concurrency="3")  # type: ignore
    Options(concurrency={"limit": 2, "kye": "a"})  # type: ignore
    Options(concurrency={"key": "a"})  # type: ignore
    Options(unique={"while": "wating"})  # type: ignore
    Options(unique={"whle": "waiting"})  # type: ignore
    Options(debounce={"wait": [5]})  # type: ignore
    Options(rate_limit_scope="global")  # type: ignore
    Options({"async": "yes"})  # type: ignore
    Debounce(key="a")  # type: ignore


def shared_tasks() -> None:
    @shared_task(chard=Options(unique=True), acks_late=True)
    def plain(order: int) -> str:
        return ""

    @shared_task(bind=True, chard={"concurrency": 2})
    def bound(self: object, order: int) -> str:
        return ""

    assert_type(plain(1), str)
    bound.delay(1)
    bound.delay("1")  # type: ignore
    shared_task(chard={"uniqe": True})  # type: ignore


def steps(
    text: str,
    rows: list[dict[str, datetime | None]],
    pairs: list[tuple[int, int]],
    by_number: dict[int, str],
    queue: deque[int],
    maybe: Receipt | None,
) -> None:
    assert_type(once("a", lambda: text, in_doubt=lambda: None, lifetime=timedelta(days=1)), str)
    assert_type(once("a", lambda: rows), list[dict[str, datetime | None]])
    assert_type(once("a", lambda: Receipt(1), as_type=Receipt, in_doubt=lambda: maybe), Receipt)
    assert_type(once("a", lambda: pairs, as_type=list[tuple[int, int]]), list[tuple[int, int]])
    assert_type(once("a", lambda: maybe, as_type=Receipt | None), Receipt | None)

    # JSON would change these.
    assert_type(once("a", lambda: (1, 2)), object)
    assert_type(once("a", lambda: pairs), object)
    assert_type(once("a", lambda: by_number), object)
    assert_type(once("a", lambda: queue), object)
    assert_type(once("a", lambda: Receipt(1)), object)
    once("a", lambda: 1, scope="all")  # type: ignore


def checkpoints(page: int, place: tuple[int, str], by_number: dict[int, str]) -> None:
    assert_type(last_checkpoint(), Any)
    assert_type(last_checkpoint(page), int)
    assert_type(last_checkpoint(place), tuple[int, str])
    assert_type(last_checkpoint(Receipt(0)), Receipt)
    assert_type(last_checkpoint(as_type=Receipt), Receipt | None)
    assert_type(last_checkpoint(by_number), object)
    assert_type(last_checkpoint(by_number, as_type=dict[int, str]), dict[int, str])
    for number in range(last_checkpoint(0), 5):
        assert_type(number, int)


def sessions(state: State, untyped: Document) -> None:
    assert_type(untyped.read(), Versioned[Any] | None)
    assert_type(state.session("a").read(), Versioned[Any] | None)
    typed = current_session(as_type=Receipt)
    assert_type(typed.update(lambda old: Receipt(old.amount + 1), default=Receipt(0)).value, Receipt)
    typed.write({"amount": 1})  # type: ignore


class Signature:
    def apply_async(self, **options: object) -> Receipt:
        return Receipt(1)


def outbox() -> None:
    assert_type(enqueue(Signature(), countdown=timedelta(minutes=1)), Receipt)


async def coroutines(state: State, processes: Processes, page: int) -> None:
    async def count() -> int:
        return 1

    async def pay() -> Receipt:
        return Receipt(1)

    assert_type(await once_async("a", count, in_doubt=count), int)
    assert_type(await once_async("a", lambda: page), int)
    assert_type(await once_async("a", pay, as_type=Receipt), Receipt)
    assert_type(await once_async("a", lambda: Receipt(1), as_type=Receipt), Receipt)
    assert_type(await once_async("a", pay), object)
    assert_type(await last_checkpoint_async(page), int)

    session = state.session("a", as_type=Receipt)
    assert_type(await session.read_async(), Versioned[Receipt] | None)
    assert_type(await session.update_async(lambda old: Receipt(old.amount + 1)), Versioned[Receipt])
    await session.write_async(Receipt(1), ttl=timedelta(hours=1))
    await session.write_async(1)  # type: ignore
    await session.write_async(Receipt(1), tll=5)  # type: ignore
    async with await session.watch_async() as changes:
        async for change in changes:
            assert_type(change, Change)

    order = await processes.start_async("order", {"amount": 1})
    assert_type(order, ProcessHandle)
    assert_type(await order.approve_async("check", by="ann"), ProcessSummary)
    await order.result_async(timedelta(minutes=1))
    await order.approve_async("check")  # type: ignore


@lifespan
async def receipts() -> AsyncIterator[list[Receipt]]:
    yield []


@shared_task
async def count_receipts(at_least: int) -> int:
    assert_type(receipts.value, list[Receipt])
    count_receipts.delay_on_commit(at_least)
    count_receipts.delay_on_commit("1")  # type: ignore
    return len(receipts.value)
