"""The process that has imported the app. It starts children when the worker orders them, and opens no connection.

`Sources/ChardChildProcesses/ForkServer.swift` is the other side.
"""

import contextlib
import gc
import json
import os
import queue
import select
import signal
import socket
import struct
import sys
import threading
import traceback
from multiprocessing.process import AuthenticationString  # type: ignore[attr-defined]
from typing import Any, NoReturn

import billiard
from celery import signals

from . import children
from .channel import Channel, Role
from .children import Setup

_DESCRIPTOR = 3
_ORDER = struct.Struct(">BII")
_FORK, _SIGNAL = 1, 2
_REPORT = struct.Struct(">IBIi")
_FORKED, _EXITED = 0xF1, 0xF2


class Loader:
    def __init__(self) -> None:
        self._parent = os.getppid()
        self._socket = socket.socket(fileno=_DESCRIPTOR)
        self._socket.set_inheritable(False)
        self._sending = threading.Lock()

    def report(self, manifest: dict[str, Any]) -> None:
        text = json.dumps(manifest).encode()
        self._send(struct.pack(">I", len(text)) + text)

    def exit(self) -> NoReturn:
        children.exit_process(0)

    def serve(self, manifest: dict[str, Any], setup: Setup) -> None:
        """Reports the app, and serves orders until the worker closes the socket."""
        # Again, because switching the user clears it.
        children.die_with_parent(self._parent)
        worker = setup.worker
        if not worker._custom_logging and worker.redirect_stdouts:
            worker.app.log.redirect_stdouts(worker.redirect_stdouts_level)
        (self._serve_forks if setup.pool == "prefork" else self._serve_in_process)(manifest, setup)

    def _send(self, frame: bytes) -> None:
        with self._sending:
            self._socket.sendall(frame)

    def _tell(self, kind: int, number: int, value: int) -> None:
        self._send(_REPORT.pack(_REPORT.size - 4, kind, number, value))

    def _receive(self) -> tuple[int, int, int, list[int]] | None:
        """Kind, number, argument and descriptors of the next order; None when the worker has closed the socket."""
        data, descriptors, _, _ = socket.recv_fds(self._socket, _ORDER.size, 1)
        if not data:
            return None
        kind, number, argument = _ORDER.unpack(data)
        return kind, number, argument, descriptors

    # The prefork pool

    def _serve_forks(self, manifest: dict[str, Any], setup: Setup) -> None:
        if django := sys.modules.get("django.db"):
            django.connections.close_all()
        # The collector would otherwise write to every object, and so copy the app's memory into each child.
        gc.collect()
        gc.freeze()
        self._wakeup = os.pipe2(os.O_NONBLOCK | os.O_CLOEXEC)
        signal.signal(signal.SIGCHLD, lambda *_: None)
        signal.set_wakeup_fd(self._wakeup[1], warn_on_full_buffer=False)
        poll = select.poll()
        for descriptor in _DESCRIPTOR, self._wakeup[0]:
            poll.register(descriptor, select.POLLIN)
        processes: dict[int, Any] = {}
        self.report(manifest)
        while True:
            for descriptor, _ in poll.poll():
                if descriptor != _DESCRIPTOR:
                    os.read(descriptor, 4096)
                    self._reap(processes)
                elif order := self._receive():
                    self._obey(order, processes, setup)
                else:
                    return

    def _obey(self, order: tuple[int, int, int, list[int]], processes: dict[int, Any], setup: Setup) -> None:
        kind, number, argument, descriptors = order
        if kind == _SIGNAL:
            if (process := processes.get(number)) and process.exitcode is None:
                if argument == signal.SIGKILL:
                    _kill_group(process.pid)
                os.kill(process.pid, argument)
            return
        try:
            processes[number] = process = self._fork(setup, Role(argument & 0xFF), argument >> 8, descriptors[0])
            self._tell(_FORKED, number, process.pid)
        except (OSError, IndexError):
            traceback.print_exc(file=sys.__stderr__)
            self._tell(_EXITED, number, 1)
        for descriptor in descriptors:
            os.close(descriptor)

    def _fork(self, setup: Setup, role: Role, index: int, descriptor: int) -> Any:
        """Through billiard, which resets the connection pools of Celery and kombu, and names the process for logs."""
        parent = os.getpid()

        def become_child() -> None:
            os.setpgid(0, 0)
            children.die_with_parent(parent)
            signal.set_wakeup_fd(-1)
            signal.signal(signal.SIGCHLD, signal.SIG_DFL)
            # billiard's process stands in for multiprocessing's here, and "spawn" can pickle only its own type of key.
            process._config["authkey"] = AuthenticationString(process.authkey)
            self._socket.close()
            for end in self._wakeup:
                os.close(end)
            children.run_forked(setup, role, Channel(descriptor))

        name = {Role.TASKS: f"ForkPoolWorker-{index + 1}", Role.ASYNC_TASKS: f"AsyncWorker-{index + 1}"}
        process = billiard.get_context("fork").Process(target=become_child, name=name.get(role, "MainProcess"))
        if role is not Role.HELPER:
            process.index = index
            signals.worker_before_create_process.send(sender=setup.worker.pool)
        process.start()
        return process

    def _reap(self, processes: dict[int, Any]) -> None:
        for number, process in list(processes.items()):
            if process.exitcode is not None:
                del processes[number]
                self._tell(_EXITED, number, process.exitcode)
                process._popen.close()

    # The solo, threads and gevent pools

    def _serve_in_process(self, manifest: dict[str, Any], setup: Setup) -> None:
        """Each child is a thread. The tasks role gets the main thread, where signal handlers run."""
        serve = children.prepare_in_process(setup)
        main: queue.Queue[tuple[int, Role, int] | None] = queue.Queue()

        def run(number: int, role: Role, descriptor: int) -> None:
            status, channel = 0, Channel(descriptor)
            try:
                serve(role, channel)
            except Exception:
                traceback.print_exc(file=sys.__stderr__)
                status = 1
            self._tell(_EXITED, number, status)

        def obey() -> None:
            while order := self._receive():
                kind, number, argument, descriptors = order
                if kind != _FORK:
                    continue
                self._tell(_FORKED, number, os.getpid())
                child = number, Role(argument & 0xFF), descriptors[0]
                if child[1] is Role.TASKS:
                    main.put(child)
                else:
                    threading.Thread(target=run, args=child, daemon=True).start()
            main.put(None)

        self.report(manifest)
        threading.Thread(target=obey, daemon=True).start()
        while started := main.get():
            run(*started)


def _kill_group(pid: int) -> None:
    """Kills the processes that a task has started. A child that is still starting has no group yet."""
    with contextlib.suppress(ProcessLookupError):
        os.killpg(pid, signal.SIGKILL)
