"""Sends the tasks of shop.py and prints their results. The exit status is 1 if a result is wrong.

    python send.py
    python send.py --celery      # for `celery worker`: no `async def` task, and no check of the concurrency limit
"""

import sys
import time
from collections.abc import Callable
from itertools import pairwise
from typing import Any

from celery import group
from celery.canvas import Signature
from shop import charge, receipt, total, track, update_account

TIMEOUT = 60


def show(title: str, work: Signature, expected: object, summary: Callable[[Any], object] = lambda value: value) -> bool:
    started = time.monotonic()
    try:
        result = summary(work.delay().get(timeout=TIMEOUT))
    except Exception as error:
        result = error
    mark = "✓" if result == expected else "✗"
    print(f" {mark} {title}\n     after {(time.monotonic() - started) * 1000:.0f} ms: {result!r}", flush=True)
    return result == expected


def order(runs: list[list[float]]) -> str:
    overlap = any(start < end for (_, end), (start, _) in pairwise(sorted(runs)))
    return "at the same time" if overlap else "one after the other"


def main() -> int:
    updates = group(update_account.s("ada") for _ in range(3))
    right = [
        show("a task: total([12, 30])", total.s([12, 30]), 42),
        show("a retry: charge(42)", charge.s(42), {"amount": 42, "attempts": 2}),
        show(
            "a chain: total | charge | receipt",
            total.s([12, 30]) | charge.s() | receipt.s(),
            "Thank you for paying 42 EUR.",
        ),
    ]
    if "--celery" in sys.argv:
        right.append(show("3 × update_account('ada'), without a concurrency limit", updates, 3, len))
    else:
        parcels = group(track.s(parcel) for parcel in range(50))
        right += [
            show("async def: 50 × track(parcel), each waits 200 ms", parcels, 50, lambda texts: len(set(texts))),
            show("a concurrency limit per customer: 3 × update_account('ada')", updates, "one after the other", order),
        ]
    print(f"{sum(right)} of {len(right)} results are right")
    return 0 if all(right) else 1


if __name__ == "__main__":
    sys.exit(main())
