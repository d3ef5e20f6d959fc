"""Starts and reaps the children of the prefork pool. The worker sends them its signals directly."""

import contextlib
import gc
import os
import signal
import sys
import traceback
from collections.abc import Callable
from multiprocessing.process import AuthenticationString  # type: ignore[attr-defined]
from typing import Any

import billiard
from celery import signals

from .._child import children
from .._child.children import Setup
from .._common import django_connections
from .._protocol.channel import Channel, Role
from .._protocol.loader import Loader
from . import inherited_sockets
from .main_loop import MainLoop


class Forks:
    """Forks a child for each order of the worker, and reports its exit. Create it when the pool starts."""

    def __init__(self, setup: Setup, loader: Loader, loop: MainLoop, leave_main: Callable[[], None]) -> None:
        self._setup = setup
        self._loader = loader
        self._leave_main = leave_main
        self._processes: dict[int, Any] = {}
        self._backend = setup.worker.app.backend
        self._unused_backend = dict(vars(self._backend))
        self._first_sockets = set(inherited_sockets.open_sockets().values())
        loop.on_turn = self._reap
        signal.signal(signal.SIGCHLD, lambda *_: loop.wake())
        signal.siginterrupt(signal.SIGCHLD, False)
        # The collector would otherwise write to every object, and so copy the app's memory into each child.
        gc.collect()
        gc.freeze()

    def start(self, number: int, role: Role, index: int, descriptor: int) -> None:
        try:
            self._processes[number] = process = self._fork(role, index, descriptor)
        except OSError:
            traceback.print_exc(file=sys.__stderr__)
            self._loader.report_exit(number, 1)
        else:
            self._loader.report_fork(number, process.pid)
        os.close(descriptor)

    def _fork(self, role: Role, index: int, descriptor: int) -> Any:
        """Forks a child through billiard, which resets the pools of Celery and kombu and names the process for logs."""
        parent = os.getpid()

        def become_child() -> None:
            os.setpgid(0, 0)
            children.die_with_parent(parent)
            signal.set_wakeup_fd(-1)
            signal.signal(signal.SIGCHLD, signal.SIG_DFL)
            # billiard's process stands in for multiprocessing's here, and "spawn" can pickle only its own type of key.
            process._config["authkey"] = AuthenticationString(process.authkey)
            self._leave_main()
            inherited_sockets.disconnect(keep=self._first_sockets)
            # Forgets the clients that the backend has made in the main process, without running their finalizers.
            self._used_backend = vars(self._backend)
            self._backend.__dict__ = self._unused_backend
            children.run_forked(self._setup, role, Channel(descriptor))

        name = "ForkPoolWorker" if role is Role.TASKS else "AsyncWorker"
        process = billiard.get_context("fork").Process(target=become_child, name=f"{name}-{index + 1}")
        process.index = index
        signals.worker_before_create_process.send(sender=self._setup.worker.pool)
        django_connections.close_all()
        # billiard would reap the children that have exited, and discard their resource usage.
        siblings = set(self._processes.values())
        billiard.process._children -= siblings
        try:
            process.start()
        finally:
            billiard.process._children |= siblings

        # Set the group in the parent too, because the worker stops guarding a group that it finds empty.
        with contextlib.suppress(OSError):
            os.setpgid(process.pid, process.pid)
        return process

    def _reap(self) -> None:
        """Reports the status of each child that has exited, and its peak memory if it failed."""
        for number, process in list(self._processes.items()):
            popen = process._popen
            try:
                pid, status, usage = os.wait4(process.pid, os.WNOHANG)
            except ChildProcessError:
                # The app has reaped it. gevent's `waitpid` still knows the status.
                if popen.poll() is None:
                    popen.returncode = 1
            else:
                if pid:
                    popen.returncode = os.waitstatus_to_exitcode(status)
                    if popen.returncode:
                        self._loader.report_peak(number, usage.ru_maxrss)
            if popen.returncode is not None:
                del self._processes[number]
                self._loader.report_exit(number, popen.returncode)
                popen.close()
