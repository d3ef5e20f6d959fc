"""Runs tasks in the main process: the solo, threads and gevent pools."""

import os
import sys
import traceback
from typing import Any

from celery.app import trace

from .._child import children, stacks
from .._child.children import Setup
from .._child.execution import Executor
from .._child.pools.exclusive import ExclusivePool
from .._child.pools.shared import SharedPool
from .._common import own_threads
from .._protocol.channel import Channel, Role
from .._protocol.loader import Loader
from .._runtime import async_tasks, startup_context
from . import worker_state
from .main_loop import MainLoop


class InProcess:
    """Starts the worker's roles inside the main process, where `Forks` would start a child.

    Create it when the pool starts. A role ends with the process, because its tasks may run until then.
    """

    def __init__(self, setup: Setup, loader: Loader, loop: MainLoop) -> None:
        self._setup = setup
        self._loader = loader
        self._loop = loop
        app = setup.worker.app
        async_tasks.prepare(app)
        startup_context.capture()
        build_tracers(setup.worker)
        stop_worker = None if setup.pool == "threads" else worker_state.begin_shutdown
        self._executor = Executor(app, setup.worker.hostname, stop_worker)

    def start(self, number: int, role: Role, index: int, descriptor: int) -> None:
        self._loader.report_fork(number, os.getpid())
        channel = Channel(descriptor)
        if role is Role.TASKS and self._setup.pool == "solo":
            self._start_solo(channel)
        elif self._setup.pool == "gevent":
            # The app may have left threads unpatched.
            sys.modules["gevent"].spawn(self._serve, number, role, channel)
        else:
            own_threads.start(self._serve, number, role, channel)

    def _start_solo(self, channel: Channel) -> None:
        """As in Celery, a task runs on the main thread, and timers wait for it."""
        pool = ExclusivePool(channel, self._executor, shares_process=self._setup.has_async_tasks)
        is_first = True

        def run() -> None:
            nonlocal is_first
            if is_first:
                # Record the handlers only now, because a `worker_ready` receiver may have installed one for the whole
                # worker.
                pool.remember_handlers()
                is_first = False
            while pool.run_next():
                if not channel.buffer:
                    return
            self._loop.unwatch(channel.socket.fileno())

        stacks.serve(channel, Role.TASKS, pool)
        pool.begin()
        self._loop.watch(channel.socket.fileno(), run)

    def _serve(self, number: int, role: Role, channel: Channel) -> None:
        """Runs the pool for a role on this thread or greenlet, and reports a crash as the role's exit."""
        try:
            if role is Role.ASYNC_TASKS:
                children.serve_async_tasks(channel, self._executor, self._setup.async_connections)
            elif self._setup.pool == "gevent":
                from .._child.pools.green import GeventPool

                _serve_tasks(GeventPool(channel, self._executor), channel)
            else:
                from .._child.pools.threads import ThreadPool

                _serve_tasks(ThreadPool(channel, self._executor), channel)
        except Exception:
            traceback.print_exc(file=sys.__stderr__)
            self._loader.report_exit(number, 1)


def _serve_tasks(pool: SharedPool, channel: Channel) -> None:
    stacks.serve(channel, Role.TASKS, pool)
    pool.serve()


def build_tracers(worker: Any) -> None:
    """Builds or rebuilds Celery's tracer for each of the app's tasks."""
    app = worker.app
    for name, task in app.tasks.items():
        task.__trace__ = trace.build_tracer(name, task, app.loader, worker.hostname, app=app)
