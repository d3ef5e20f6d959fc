"""Connects the beat process of `worker -B` to the worker. Celery's bootstep still forks and stops it."""

import contextlib
import os
import signal
from typing import Any

from celery import platforms

from .._child import children
from .._protocol.loader import Loader
from . import celery_beat
from .main_loop import MainLoop


class EmbeddedBeat:
    """Reports the start and the exit of Celery's beat process, and puts its scheduler under the worker's lock."""

    def __init__(self, process: Any, loader: Loader, loop: MainLoop, number: int, descriptor: int) -> None:
        self._process = process
        self._loader = loader
        self._loop = loop
        self._number = number
        self._descriptor = descriptor
        self._parent = os.getpid()
        #: The end of a pipe that only the beat process keeps open.
        self._exit_writer = -1
        self._start_process = process.start
        self._run_process = process.run

    def install(self) -> None:
        """Call it before the bootsteps start."""
        os.set_inheritable(self._descriptor, False)
        self._process.start = self._start
        self._process.run = self._run

    def _start(self) -> None:
        exit_reader, self._exit_writer = os.pipe()
        self._start_process()
        os.close(self._exit_writer)
        os.close(self._descriptor)
        # Set the group in the parent too, because the worker stops guarding a group that it finds empty.
        with contextlib.suppress(OSError):
            os.setpgid(self._process.pid, self._process.pid)
        self._loader.report_fork(self._number, self._process.pid)
        self._loop.watch(exit_reader, lambda: self._report_exit(exit_reader))

    def _report_exit(self, exit_reader: int) -> None:
        self._loop.unwatch(exit_reader)
        os.close(exit_reader)
        self._process.join()
        # There is no status if the app has reaped the process.
        status = self._process.exitcode
        self._loader.report_exit(self._number, 1 if status is None else status)

    def _run(self) -> None:
        """The body of the beat process."""
        os.setpgid(0, 0)
        children.die_with_parent(self._parent)
        signal.signal(signal.SIGCHLD, signal.SIG_DFL)
        signal.signal(signal.SIGINT, signal.SIG_IGN)

        close_open_fds = platforms.close_open_fds
        platforms.close_open_fds = lambda keep: close_open_fds([*keep, self._descriptor, self._exit_writer])
        celery_beat.supervise(self._process.service, self._descriptor)
        self._run_process()
