"""The life of a child of the prefork pool."""

import atexit
import contextlib
import ctypes
import functools
import os
import signal
import sys
import traceback
from dataclasses import dataclass
from typing import Any, NoReturn

from celery import platforms
from celery.concurrency import prefork

from .._common.job import current_job
from .._protocol.channel import Channel, Role
from .._protocol.exiting import exit_process
from .._runtime import async_tasks, startup_context
from . import stacks
from .execution import Executor
from .pools.exclusive import ExclusivePool

_PR_SET_PDEATHSIG = 1
_EXIT_SECONDS = 60


@dataclass
class Setup:
    """What a process needs to know in order to run the app's tasks."""

    #: Celery's worker.
    worker: Any
    pool: str
    has_async_tasks: bool
    runs_beat: bool
    #: How many async tasks of one process may have Django's connections open.
    async_connections: int


def die_with_parent(parent: int) -> None:
    """Makes the kernel kill this process when its parent exits. Exits at once if the parent is already gone."""
    ctypes.CDLL(None).prctl(_PR_SET_PDEATHSIG, int(signal.SIGKILL), 0, 0, 0)
    if os.getppid() != parent:
        os._exit(1)


def allow_setsid() -> None:
    """Patches `os.setsid` so that a task can still call it.

    A child leads a process group, so that it can be killed with its subprocesses. `setsid` fails for a leader.
    """
    setsid = os.setsid

    @functools.wraps(setsid)
    def leave_group_first() -> None:
        if os.getpgrp() != os.getpid() or os.getsid(0) == os.getpid():
            return setsid()
        os.setpgid(0, os.getpgid(os.getppid()))
        try:
            setsid()
        finally:
            if os.getsid(0) != os.getpid():
                os.setpgid(0, 0)

    os.setsid = leave_group_first


def run_forked(setup: Setup, role: Role, channel: Channel) -> NoReturn:
    """Runs tasks in a newly forked child until the worker closes the socket, and then exits."""
    # The main process runs the handlers that were registered before the fork.
    atexit._clear()
    _forget_sentry_events()
    status = 0
    try:
        _run_tasks(setup, role, channel)
    except BaseException:
        traceback.print_exc(file=sys.__stderr__)
        status = 1

    # Celery's children run no exit handlers, so ours must neither delay the replacement child nor hang.
    with contextlib.suppress(OSError):
        channel.post_finished()
    signal.signal(signal.SIGALRM, signal.SIG_DFL)
    signal.alarm(_EXIT_SECONDS)
    exit_process(status)


def _forget_sentry_events() -> None:
    """Drops the Sentry events inherited from the main process, which sends them itself.

    Otherwise the child would wait at its exit for an event that was being sent during the fork.
    """
    if sentry := sys.modules.get("sentry_sdk"):
        with contextlib.suppress(AttributeError):
            sender = sentry.get_client().transport._worker
            sender._queue = type(sender._queue)(sender._queue.maxsize)


def _run_tasks(setup: Setup, role: Role, channel: Channel) -> None:
    """Initializes the child as Celery would, serves the pool for its role, and sends the shutdown signal."""
    app = setup.worker.app
    hostname = setup.worker.hostname
    if role is Role.ASYNC_TASKS:
        # Imported here, because asyncio takes memory that most apps can save.
        from .._runtime import event_loop

        event_loop.offer()

    async_tasks.prepare(app)
    inherited_handlers = {number: signal.getsignal(number) for number in (signal.SIGTERM, signal.SIGHUP)}
    # `die_with_parent` has set the death signal. Celery's version imports cffi if it is installed, which costs each
    # child several megabytes.
    set_pdeathsig = platforms.set_pdeathsig
    platforms.set_pdeathsig = lambda _: None
    prefork.process_initializer(app, hostname)
    platforms.set_pdeathsig = set_pdeathsig
    for number, handler in inherited_handlers.items():
        if signal.getsignal(number) is signal.SIG_DFL:
            signal.signal(number, handler)

    _reset_signals_in_forks(channel)
    executor = Executor(app, hostname)
    exit_code = 0
    if role is Role.ASYNC_TASKS:
        startup_context.capture()
        serve_async_tasks(channel, executor, setup.async_connections, is_child=True)
    else:
        pool = ExclusivePool(channel, executor)
        stacks.serve(channel, role, pool)
        pool.serve()
        exit_code = pool.exit_code
    prefork.process_destructor(os.getpid(), exit_code)


def _reset_signals_in_forks(channel: Channel) -> None:
    """A process that a task forks, as `multiprocessing` does, must end on SIGTERM and must not use the socket."""

    def reset() -> None:
        for number in signal.SIGTERM, signal.SIGQUIT:
            signal.signal(number, signal.SIG_DFL)
        current_job.set(None)
        channel.socket.close()

    os.register_at_fork(after_in_child=reset)


def serve_async_tasks(channel: Channel, executor: Executor, connections: int, is_child: bool = False) -> None:
    """Runs the pool of async tasks on this thread until the worker closes the socket."""
    from .pools.event_loop import EventLoopPool

    pool = EventLoopPool(channel, executor, connections, is_child)
    stacks.serve(channel, Role.ASYNC_TASKS, pool)
    pool.serve()
