"""The one event loop of a process: under Chard, under `celery worker` and in tests.

It runs on a thread of its own from the first coroutine on, unless Chard's pool of async tasks serves it.
"""

import asyncio
import atexit
import contextlib
import os
import sys
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from .._common import own_threads
from . import started_work


class _State:
    """The loop of this process and who runs it. A forked child starts with a new state."""

    def __init__(self) -> None:
        self.lock = threading.RLock()
        self.loop: asyncio.AbstractEventLoop | None = None
        #: While a thread runs the loop, an event that it sets when it has stopped.
        self.stopped: threading.Event | None = None
        self.is_stopping = False
        #: The loop's reference count when it was offered to the app. A higher count means that the app kept it.
        self.references = 0
        self.is_shared: bool | None = None


_state = _State()
#: A forked process must neither use its parent's loop nor close it, which would change the parent's selector.
_inherited: list[_State] = []


def offer() -> None:
    """Lets `worker_process_init` receivers attach their clients to the loop."""
    asyncio.set_event_loop(_loop())
    _state.references = sys.getrefcount(_state.loop)


def has_thread_loop() -> bool:
    """Whether the app has set a loop for this thread. Asking asyncio would create one."""
    with contextlib.suppress(AttributeError):
        policy = getattr(asyncio.events, "_event_loop_policy")  # noqa: B009
        return policy._local._loop is not None
    return False


def is_shared() -> bool:
    """Whether the app has kept the offered loop, so that its ordinary tasks may run it. Call it on the main thread."""
    if _state.is_shared is None:
        _state.is_shared = 0 < _state.references < sys.getrefcount(_state.loop)
        if _state.references and not _state.is_shared and has_thread_loop() and asyncio.get_event_loop() is _state.loop:
            asyncio.set_event_loop(asyncio.new_event_loop())
    return _state.is_shared


def running() -> asyncio.AbstractEventLoop:
    """Returns the loop, after starting a thread for it if none is running it."""
    with _state.lock:
        if _state.stopped is None:
            own_threads.start(_run, *_claim())
        assert _state.loop is not None
        return _state.loop


@contextlib.contextmanager
def serving() -> Iterator[tuple[asyncio.AbstractEventLoop, Callable[[], None]]]:
    """Yields the loop, and a function that runs it on this thread until `pause` is called."""
    with _state.lock:
        pause()
        loop, stopped = _claim()
    try:
        yield loop, lambda: _run(loop, stopped)
    finally:
        stopped.set()
        with _state.lock:
            if _state.stopped is stopped:
                _state.stopped = None


def pause() -> bool:
    """Stops the loop, and leaves its tasks as they are. Returns whether it was running."""
    with _state.lock:
        if (stopped := _state.stopped) is None or (loop := _state.loop) is None:
            return False

        def stop() -> None:
            _state.is_stopping = True
            loop.stop()

        loop.call_soon_threadsafe(stop)
        stopped.wait()
        _state.stopped = None
        return True


def reset() -> None:
    """Cancels what a test has left running. The loop stays, so that a module's client works in the next test."""

    async def cancel_others() -> None:
        if left := asyncio.all_tasks() - {asyncio.current_task()}:
            for task in left:
                task.cancel()
            await asyncio.wait(left, timeout=10)
        # The old one ends its threads when it is collected.
        asyncio.get_running_loop().set_default_executor(ThreadPoolExecutor(thread_name_prefix="asyncio"))

    if _state.stopped and _state.loop and asyncio._get_running_loop() is not _state.loop:
        with contextlib.suppress(Exception):
            asyncio.run_coroutine_threadsafe(cancel_others(), _state.loop).result(15)
            pause()


def _loop() -> asyncio.AbstractEventLoop:
    # The app may have closed the offered loop, or may run it on a thread of its own.
    if _state.loop is None or _state.loop.is_closed() or _state.loop.is_running():
        _state.loop = asyncio.new_event_loop()
        started_work.watch(_state.loop)
    return _state.loop


def _claim() -> tuple[asyncio.AbstractEventLoop, threading.Event]:
    """Marks the loop as running. Returns it with the event to set when it has stopped."""
    loop = _loop()
    _state.stopped = threading.Event()
    _state.is_stopping = False
    return loop, _state.stopped


def _run(loop: asyncio.AbstractEventLoop, stopped: threading.Event) -> None:
    state = _state
    try:
        asyncio.set_event_loop(loop)
        with _hidden_from_other_greenlets():
            while not state.is_stopping:
                # A subtask that calls `sys.exit` must not end the other tasks.
                with contextlib.suppress(SystemExit, KeyboardInterrupt):
                    loop.run_forever()
    finally:
        stopped.set()


@contextlib.contextmanager
def _hidden_from_other_greenlets() -> Iterator[None]:
    """Gives each greenlet its own idea of the running loop.

    gevent's threads share one real thread. If they saw a running loop, Django and `asyncio.run` would fail.
    """
    if not own_threads.are_green():
        yield
        return

    greenlet = sys.modules["greenlet"]

    def switch(event: str, greenlets: tuple[Any, Any]) -> None:
        origin, target = greenlets
        origin._chard_loop = asyncio._get_running_loop()
        asyncio._set_running_loop(getattr(target, "_chard_loop", None))
        if earlier:
            earlier(event, greenlets)

    earlier = greenlet.settrace(switch)
    try:
        yield
    finally:
        greenlet.settrace(earlier)


def _forget_in_child() -> None:
    global _state
    _inherited.append(_state)
    _state = _State()


@atexit.register
def _close_if_idle() -> None:
    """Closes an unused loop at exit, because asyncio would warn about it."""
    if _state.loop and _state.stopped is None and not _state.references and not _state.loop.is_running():
        _state.loop.close()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_forget_in_child)
