"""The ORM thread that the async tasks of a process share, because SQLite fails a transaction that meets another one."""

import contextlib
import contextvars
import functools
import os
import threading
from collections.abc import Callable
from concurrent.futures import Future, ThreadPoolExecutor
from typing import Any

from .._common import django_connections
from .._common.job import without_time_limits
from . import started_work


class _Call:
    """One call that is queued for the shared thread, and can move to another."""

    def __init__(self, share: "SQLiteShare", function: Callable[[], Any]) -> None:
        self.share = share
        self.future: Future[Any] = Future()
        #: Ends when the call starts or is withdrawn.
        self.waiting = contextlib.ExitStack()
        self._function = function

    def queue(self, thread: ThreadPoolExecutor) -> None:
        self.turn = _submit(thread, self._run)

    def _run(self) -> None:
        if not self.future.set_running_or_notify_cancel():
            return
        try:
            self.waiting.close()
            self.future.set_result(self._function())
        except BaseException as error:
            self.future.set_exception(error)


class _Shared:
    """The process's SQLite thread, with its calls and its users."""

    def __init__(self) -> None:
        self.lock = threading.RLock()
        self.thread = _new_thread()
        #: The calls that it is running or has yet to run, oldest first.
        self.calls: dict[_Call, None] = {}
        #: The running tasks that have made a call.
        self.users: set[SQLiteShare] = set()
        #: How many tasks have used its connections.
        self.uses = 0


class SQLiteShare:
    """One task's use of the thread."""

    def __init__(self, reuse_max: int) -> None:
        self._reuse_max = reuse_max
        self._has_ended = False
        #: The thread that the other tasks have left to this one.
        self._own: ThreadPoolExecutor | None = None

    def submit(self, function: Callable[..., Any], /, *args: Any) -> "Future[Any]":
        """Queues a call. The task's time limits are paused while it waits behind only other tasks' calls."""
        if self._own:
            return self._own.submit(function, *args)
        shared = _shared()
        call = _Call(self, functools.partial(function, *args))
        ahead = shared.calls.copy()
        # Behind a call of its own, the task's limits must still apply.
        if ahead and all(queued.share is not self for queued in ahead):
            call.waiting.enter_context(without_time_limits())
        if work := started_work.current.get():
            work.add(call.future)

        with shared.lock:
            if not self._has_ended:
                shared.users.add(self)
            shared.calls[call] = None
            call.future.add_done_callback(lambda _: _forget(call))
            call.queue(shared.thread)
        return call.future

    def abandon(self) -> None:
        """The other tasks move to a new thread. Otherwise they would wait for this task, and its child for them."""
        shared = _shared()
        with shared.lock:
            if not any(queued.share is self and queued.future.running() for queued in shared.calls):
                return
            self._own = shared.thread
            shared.thread = _new_thread()
            shared.calls = {queued: None for queued in shared.calls if queued.share is not self}
            for call in shared.calls:
                if call.turn.cancel():
                    call.queue(shared.thread)

    def end(self, subtasks: list[Any]) -> None:
        shared = _shared()
        with shared.lock:
            self._has_ended = True
            if self in shared.users:
                shared.users.remove(self)
                _submit(shared.thread, self._close_unless_in_use)

    def _close_unless_in_use(self) -> None:
        shared = _shared()
        shared.uses += 1
        if shared.users or shared.uses < self._reuse_max:
            return django_connections.close_broken()
        shared.uses = 0
        django_connections.close_all()


@functools.cache
def _shared() -> _Shared:
    return _Shared()


def _new_thread() -> ThreadPoolExecutor:
    return ThreadPoolExecutor(1, "chard-orm", django_connections.read_default_at_once)


def _submit(thread: ThreadPoolExecutor, function: Callable[[], None]) -> "Future[None]":
    """Submits a function in an empty context, so that it does not count as the current task's work."""
    return contextvars.Context().run(thread.submit, function)


def _forget(call: _Call) -> None:
    with _shared().lock:
        _shared().calls.pop(call, None)
    call.waiting.close()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_shared.cache_clear)
