"""What an async task has started that cancelling its coroutine does not stop.

Calls in executors always count. Subtasks, threads and subprocesses count only if the app's own code has started them,
because those of a library may serve a client that other tasks share. So may the app's, which is why its subtasks are
cancelled only if the process cannot be replaced.
"""

import asyncio
import contextlib
import functools
import importlib
import os
import signal
import subprocess
import sys
import threading
import weakref
from collections.abc import Callable
from concurrent.futures import Future, ThreadPoolExecutor
from contextvars import ContextVar
from types import FrameType
from typing import Any

#: Their frames may stand between the app's call and this module.
_INSTRUMENTATION = {"chard_worker", "ddtrace", "opentelemetry", "sentry_sdk", "wrapt"}


class StartedWork:
    """The subtasks, executor calls, threads and subprocesses that one task has started."""

    __slots__ = ("loop", "package", "inner", "_items")

    def __init__(self, loop: asyncio.AbstractEventLoop, task: Any) -> None:
        self.loop = loop
        #: The module of the task, whose package counts as the app even if pip has installed it.
        self.package: str = type(task).__module__
        #: The run of an `apply` that the task's coroutine is blocked in.
        self.inner: Any = None
        #: The references are weak, because anything that is still running is referenced elsewhere.
        self._items: set[weakref.ref[Any]] | None = None

    def add(self, item: Any) -> None:
        if self._items is None:
            self._items = set()
        self._items.add(weakref.ref(item, self._items.discard))

    def subtasks(self) -> list[Any]:
        return [item for item in self._running() if asyncio.isfuture(item)]

    def calls(self) -> list["Future[Any]"]:
        """Returns the executor calls that are running or queued."""
        return [item for item in self._running() if isinstance(item, Future)]

    def is_running(self) -> bool:
        return bool(self._running())

    def kill_subprocesses(self) -> None:
        for item in self._running():
            if hasattr(item, "returncode"):
                # Not `kill`, which would reap it before asyncio does.
                with contextlib.suppress(OSError):
                    os.kill(item.pid, getattr(signal, "SIGKILL", signal.SIGTERM))

    def _running(self) -> list[Any]:
        items = [reference() for reference in (self._items or set()).copy()]
        return [item for item in items if item is not None and _is_running(item)]


current: ContextVar[StartedWork | None] = ContextVar("chard_started_work", default=None)


def watch(loop: asyncio.AbstractEventLoop) -> None:
    """Starts recording the work that tasks start on this loop.

    This wraps `create_task`, because the app or its instrumentation may replace a task factory.
    """

    def create_task(*args: Any, **options: Any) -> Any:
        task = type(loop).create_task(loop, *args, **options)
        if (work := current.get()) and _is_app(work, _callers(sys._getframe(1))[-1]):
            work.add(task)
        return task

    vars(loop)["create_task"] = create_task
    _install()


@functools.cache
def _install() -> None:
    processes = sys.modules.get("concurrent.futures.process")
    for executor in ThreadPoolExecutor, *([processes.ProcessPoolExecutor] if processes else []):
        _after(executor, "submit", lambda work, _, future, *__: work.add(future))
    _after(threading.Thread, "start", _thread_started)
    _after(subprocess.Popen, "__init__", _subprocess_started)
    if "anyio" in sys.modules:
        _watch_anyio(importlib.import_module("anyio.to_thread"))


def _after(kind: Any, name: str, note: Callable[[StartedWork, Any, Any, FrameType, dict[str, Any]], None]) -> None:
    """Patches a method, so that `note` is called after each call that a task makes."""
    if not isinstance(kind, type):
        return
    original = getattr(kind, name)

    @functools.wraps(original)
    def call(self: Any, /, *args: Any, **options: Any) -> Any:
        result = original(self, *args, **options)
        if work := current.get():
            note(work, self, result, sys._getframe(1), options)
        return result

    setattr(kind, name, call)


def _thread_started(work: StartedWork, thread: threading.Thread, _: None, frame: FrameType, __: object) -> None:
    # An executor's thread outlasts its call.
    callers = [caller for caller in _callers(frame) if _package(caller) not in _INSTRUMENTATION]
    if not thread.daemon and callers and _is_app(work, callers[0]):
        work.add(thread)


def _subprocess_started(work: StartedWork, process: Any, _: None, frame: FrameType, options: dict[str, Any]) -> None:
    caller = _callers(frame)[-1]
    # A thread may have been given `subprocess.run` itself.
    if not options.get("start_new_session") and (_is_app(work, caller) or _package(caller) == "threading"):
        work.add(process)


def _watch_anyio(to_thread: Any) -> None:
    """Records the calls on anyio's own threads, which FastAPI's `run_in_threadpool` uses."""
    run_sync = to_thread.run_sync

    @functools.wraps(run_sync)
    async def run_watched(func: Callable[..., Any], *args: Any, **options: Any) -> Any:
        def call(*args: Any) -> Any:
            running: Future[None] = Future()
            if work := current.get():
                work.add(running)
            try:
                return func(*args)
            finally:
                running.set_result(None)

        return await run_sync(call, *args, **options)

    to_thread.run_sync = run_watched


def _is_running(item: Any) -> bool:
    # Check attributes instead of classes, because a test may have replaced the classes with mocks.
    if hasattr(item, "is_alive"):
        return bool(item.is_alive())
    if not hasattr(item, "returncode"):
        return not item.done()
    # Check the subprocess without reaping it. An `OSError` means that something else has reaped it.
    with contextlib.suppress(OSError, AttributeError):
        return item.returncode is None and not os.waitid(os.P_PID, item.pid, os.WEXITED | os.WNOHANG | os.WNOWAIT)
    return False


def _callers(frame: FrameType) -> list[FrameType]:
    """Returns the frames from `frame` up to the first one outside the standard library, or up to the loop."""
    frames = [frame]
    while frame.f_back and frame.f_globals.get("__name__") != "asyncio.events":
        if (package := _package(frame)) not in sys.stdlib_module_names and package not in _INSTRUMENTATION:
            break
        frames.append(frame := frame.f_back)
    return frames


def _package(frame: FrameType) -> str:
    return str(frame.f_globals.get("__name__")).partition(".")[0]


def _is_app(work: StartedWork, frame: FrameType) -> bool:
    """Returns whether the frame is the app's code: in the task's package, or in a file that is not installed."""
    package = _package(frame)
    file = frame.f_code.co_filename
    if package in sys.stdlib_module_names or package in _INSTRUMENTATION:
        return False
    return package == work.package.partition(".")[0] or ("site-packages" not in file and "dist-packages" not in file)
