"""What a child does in each role, whether it is a forked process or a thread of the loader."""

import asyncio
import atexit
import ctypes
import os
import signal
import sys
import traceback
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any, NoReturn

from celery.app import trace
from celery.concurrency import prefork

from . import async_tasks, request_stacks
from .channel import Channel, Role
from .execution import Executor
from .helper import Helper
from .job import current_job
from .pools.event_loop import EventLoopPool
from .pools.exclusive import ExclusivePool
from .pools.threads import ThreadPool

_PR_SET_PDEATHSIG = 1


@dataclass
class Setup:
    #: Celery's worker, built but never started.
    worker: Any
    pool: str
    async_tasks: list[str]
    runs_beat: bool


def die_with_parent(parent: int) -> None:
    ctypes.CDLL(None).prctl(_PR_SET_PDEATHSIG, int(signal.SIGKILL), 0, 0, 0)
    if os.getppid() != parent:
        os._exit(1)


def run_forked(setup: Setup, role: Role, channel: Channel) -> NoReturn:
    """The life of a process that the loader has forked."""
    # The loader runs the handlers that were registered before the fork.
    atexit._clear()
    status = 0
    try:
        if role is Role.HELPER:
            _reset_signals_in_forks(channel)
            Helper(setup.worker, setup.runs_beat).serve(channel)
        else:
            _run_tasks(setup, role, channel)
    except BaseException:
        traceback.print_exc(file=sys.__stderr__)
        status = 1
    exit_process(status)


def _run_tasks(setup: Setup, role: Role, channel: Channel) -> None:
    app, hostname = setup.worker.app, setup.worker.hostname
    request_stacks.install(app)
    loop = None
    if role is Role.ASYNC_TASKS:
        # First, so that `worker_process_init` handlers can attach their clients to it.
        asyncio.set_event_loop(loop := asyncio.new_event_loop())
        async_tasks.prepare(app, setup.async_tasks)
    else:
        async_tasks.prepare_wrapped(app)
    inherited = {number: signal.getsignal(number) for number in (signal.SIGTERM, signal.SIGHUP)}
    prefork.process_initializer(app, hostname)
    for number, handler in inherited.items():
        if signal.getsignal(number) is signal.SIG_DFL:
            signal.signal(number, handler)
    _reset_signals_in_forks(channel)
    executor = Executor(app, hostname)
    (EventLoopPool(channel, executor, loop) if loop else ExclusivePool(channel, executor)).serve()
    prefork.process_destructor(os.getpid(), 0)


def _reset_signals_in_forks(channel: Channel | None) -> None:
    """A process that a task forks, as `multiprocessing` does, must end on SIGTERM and must not use the socket."""

    def reset() -> None:
        signal.signal(signal.SIGTERM, signal.SIG_DFL)
        current_job.set(None)
        if channel:
            channel.socket.close()

    os.register_at_fork(after_in_child=reset)


def prepare_in_process(setup: Setup) -> Callable[[Role, Channel], None]:
    """For the pools that do not fork: returns the function that serves a role on the calling thread."""
    app, hostname = setup.worker.app, setup.worker.hostname
    request_stacks.install(app)
    async_tasks.prepare_wrapped(app)
    async_tasks.prepare(app, setup.async_tasks)
    for name, task in app.tasks.items():
        task.__trace__ = trace.build_tracer(name, task, app.loader, hostname, app=app)
    executor = Executor(app, hostname)
    _reset_signals_in_forks(None)

    def serve(role: Role, channel: Channel) -> None:
        if role is Role.HELPER:
            Helper(setup.worker, setup.runs_beat).serve(channel)
        elif role is Role.ASYNC_TASKS:
            EventLoopPool(channel, executor, asyncio.new_event_loop()).serve()
        elif setup.pool == "gevent":
            from .pools.green import GeventPool

            GeventPool(channel, executor).serve()
        else:
            (ExclusivePool if setup.pool == "solo" else ThreadPool)(channel, executor).serve()

    return serve


def exit_process(status: int) -> NoReturn:
    """Exits without waiting for the app's threads, but only after buffered errors and traces have been sent."""
    try:
        if sentry := sys.modules.get("sentry_sdk"):
            sentry.flush()
        if telemetry := sys.modules.get("opentelemetry.trace"):
            getattr(telemetry.get_tracer_provider(), "force_flush", lambda _: None)(5000)
        atexit._run_exitfuncs()
        for stream in sys.__stdout__, sys.__stderr__:
            if stream:
                stream.flush()
    finally:
        os._exit(status)
