"""Keeps an event loop running while one of its own coroutines blocks, as it does in `apply()` or an eager `delay()`."""

import asyncio
import collections
from collections.abc import Callable
from typing import Any

#: Each level adds about 20 frames to the stack.
_MAX_DEPTH = 16
_depths: collections.Counter[asyncio.AbstractEventLoop] = collections.Counter()


def is_possible(loop: asyncio.AbstractEventLoop) -> bool:
    """Returns whether the loop can be run from inside one of its callbacks. uvloop cannot."""
    return isinstance(loop, asyncio.BaseEventLoop) and _depths[loop] < _MAX_DEPTH


def run_until(loop: Any, is_done: Callable[[], bool]) -> None:
    """Runs iterations of a loop that is already running on this thread, until `is_done` returns True."""
    task = asyncio.current_task(loop)
    pending = len(loop._ready)
    if task:
        asyncio._leave_task(loop, task)

    _depths[loop] += 1
    try:
        while not is_done():
            loop._run_once()
    finally:
        _depths[loop] -= 1
        if not _depths[loop]:
            del _depths[loop]
        if task:
            asyncio._enter_task(loop, task)
        # The interrupted iteration has counted its callbacks, and takes that many from the queue.
        skipped = asyncio.Handle(int, (), loop)
        skipped.cancel()
        loop._ready.extendleft([skipped] * pending)
