"""Celery's main process: runs Celery's own `Worker.start`, with Chard in place of the pool and the consumer.

So the app's bootsteps and signals have Celery's order, thread and exit status. The steps that Chard replaces wait here
for the worker's orders. `Sources/Worker/ChardEngine/Python/PythonMainProcess.swift` is the other side.
"""

import contextlib
import functools
import os
import signal
import socket
from collections.abc import Callable, Iterator
from typing import Any

from celery.apps.worker import install_cry_handler, install_rdb_handler
from celery.exceptions import WorkerShutdown, WorkerTerminate
from celery.utils.log import get_logger
from celery.worker import state
from celery.worker.worker import WorkController

from .._child import body_size, children, gateway_ends
from .._child.children import Setup
from .._common import own_threads
from .._patches import outages, replies
from .._protocol import loader
from .._protocol.channel import Channel, Role
from .._protocol.loader import Loader
from .._protocol.worker_calls import worker_calls
from . import compatibility, stand_ins, worker_state
from .consumer import ConsumerSteps
from .embedded_beat import EmbeddedBeat
from .forks import Forks
from .helper import Helper
from .in_process import InProcess
from .late_tasks import LateTasks
from .main_loop import MainLoop
from .main_signals import MainSignals

logger = get_logger("celery.worker")


class MainProcess:
    """Drives Celery's worker object from its start to its shutdown, following the Swift worker's orders."""

    def __init__(self, worker: Any, connection: Loader) -> None:
        self._worker = worker
        self._loader = connection
        self._loop = MainLoop()
        self._signals = MainSignals(worker, self._loop)
        self._setup: Setup | None = None
        self._pool: Forks | InProcess | None = None
        self._requests: Channel | None = None
        #: The kinds of orders that have arrived.
        self._received: set[int] = set()
        self._is_closed = False
        self._is_stopping = False
        self._consumer = ConsumerSteps(worker, self._loop, self._check_shutdown)

    def run(self, describe: Callable[[], tuple[dict[str, Any], Setup]]) -> None:
        """Runs Celery's worker. `describe` returns the manifest and the setup, once the worker has been built.

        Returns after `worker_shutdown`. Python then joins the app's threads and runs its exit handlers.
        """
        worker = self._worker
        worker.blueprint.on_start = lambda: self._start(*describe())
        worker.stop = self._announcing(worker.stop, is_cold=False)
        worker.terminate = self._announcing(worker.terminate, is_cold=True)
        try:
            WorkController.start(worker)
        finally:
            self._finish()

    def _start(self, manifest: dict[str, Any], setup: Setup) -> None:
        """Replaces the pool and the consumer, reports the manifest, and waits for the order to start."""
        worker = self._worker
        self._setup = setup
        outages.disable_tracer_retries()
        replies.install()
        gateway_ends.install()
        stand_ins.replace_pool(worker, setup.runs_beat, start=self._start_pool, stop=self._stop_pool)
        self._consumer.install(setup.pool != "prefork", LateTasks(worker).report)
        compatibility.name_steps_in_errors(worker)
        # Set the death signal again, because switching the user clears it.
        children.die_with_parent(self._loader.parent)
        self._signals.install()
        install_cry_handler()
        install_rdb_handler()
        if not worker._custom_logging and worker.redirect_stdouts:
            worker.app.log.redirect_stdouts(worker.redirect_stdouts_level)

        self._loader.report(manifest)
        self._loop.watch(self._loader.socket.fileno(), self._handle_order)
        self._wait_for(loader.START)
        worker_state.connect(worker.app)
        self._signals.fetch_notices()
        self._check_shutdown()

    def _start_pool(self) -> None:
        assert self._setup is not None
        if self._setup.pool == "prefork":
            self._pool = Forks(self._setup, self._loader, self._loop, self._reset_in_child)
        else:
            self._pool = InProcess(self._setup, self._loader, self._loop)
        self._wait_for(loader.POOL_STARTED)

    def _stop_pool(self) -> None:
        hub = self._worker.hub
        self._wait_while_stopping(lambda: loader.POOL_STOPPED in self._received, hub.fire_timers if hub else None)

    def _finish(self) -> None:
        """Serves requests until the worker closes the socket. After a reload, old children may still be running."""
        if self._loader.has_reported:
            self._announce_shutdown(is_cold=False)
            worker_calls.ask("stopped")
            self._wait_while_stopping(lambda: False)
        if self._requests:
            with contextlib.suppress(OSError):
                self._requests.socket.shutdown(socket.SHUT_RD)
        own_threads.join()

    def _announcing(self, method: Callable[..., None], is_cold: bool) -> Callable[..., None]:
        """Wraps `stop` or `terminate`, so that the worker is notified first."""

        @functools.wraps(method)
        def stop(*args: Any, **kwargs: Any) -> None:
            self._announce_shutdown(is_cold)
            method(*args, **kwargs)

        return stop

    def _announce_shutdown(self, is_cold: bool) -> None:
        self._is_stopping = True
        worker_calls.ask("stopping", cold=is_cold)

    def _check_shutdown(self) -> None:
        state.maybe_shutdown()
        if self._is_closed:
            raise WorkerShutdown(0)

    def _wait_for(self, kind: int) -> None:
        self._loop.wait(lambda: kind in self._received or self._is_closed)

    def _wait_while_stopping(self, is_done: Callable[[], bool], fire_timers: Callable[[], float] | None = None) -> None:
        while not self._is_closed and not is_done():
            try:
                self._loop.wait(lambda: self._is_closed or is_done(), fire_timers)
            except WorkerTerminate:
                self._announce_shutdown(is_cold=True)
            except SystemExit:
                pass  # A handler asks for the shutdown that is in progress.

    # The worker's orders

    def _handle_order(self) -> None:
        """Reads one order from the worker, and carries it out or records that it has arrived."""
        order = self._loader.receive()
        if order is None:
            self._is_closed = True
            self._loop.unwatch(self._loader.socket.fileno())
        elif order.kind == loader.FORK and order.descriptors:
            # The lowest byte is the role, and the rest is the child's index in the pool.
            role = Role(order.argument & 0xFF)
            index = order.argument >> 8
            self._start_role(order.number, role, index, order.descriptors[0])
        elif order.kind == loader.FORK:
            logger.error("Could not start a child: the main process has too many open files")
            self._loader.report_exit(order.number, 1)
        elif order.kind == loader.CONNECTED:
            self._consumer.connected(heartbeat_interval=order.argument / 1000)
        elif order.kind == loader.DISCONNECTED:
            self._consumer.disconnected()
        else:
            if order.kind == loader.START and order.argument:
                body_size.limit = order.argument
            self._received.add(order.kind)

    def _start_role(self, number: int, role: Role, index: int, descriptor: int) -> None:
        """Connects a new socket to its user: the calls to the worker, the helper, or the pool."""
        if role is Role.CALLS:
            self._loader.report_fork(number, os.getpid())
            worker_calls.open(descriptor)
        elif role is Role.HELPER:
            self._loader.report_fork(number, os.getpid())
            self._serve_requests(number, Channel(descriptor))
        elif role is Role.BEAT:
            EmbeddedBeat(self._worker.beat, self._loader, self._loop, number, descriptor).install()
        elif self._pool and not self._is_stopping:
            self._pool.start(number, role, index, descriptor)
        else:
            # The worker would report an earlier exit as a crash.
            self._loop.watch(descriptor, lambda: self._end_role(number, descriptor))

    def _end_role(self, number: int, descriptor: int) -> None:
        self._loop.unwatch(descriptor)
        self._loader.report_exit(number, 0)

    def _serve_requests(self, number: int, channel: Channel) -> None:
        """Starts serving the helper's requests: on the main loop, or on a thread in the solo pool."""
        helper = Helper(self._worker)
        descriptor = channel.socket.fileno()
        self._requests = channel

        def serve_one() -> None:
            if not helper.serve_one(channel):
                self._end_role(number, descriptor)

        def serve_all() -> None:
            while True:
                with self._stopping_on_exit():
                    if not helper.serve_one(channel):
                        return self._loader.report_exit(number, 0)

        channel.send_ready()
        if self._setup and self._setup.pool == "solo":
            # The main thread may be in a task for hours.
            own_threads.start(serve_all)
        else:
            self._loop.watch(descriptor, serve_one)

    @contextlib.contextmanager
    def _stopping_on_exit(self) -> Iterator[None]:
        """Passes another thread's `WorkerShutdown` on to the main thread."""
        try:
            yield
        except SystemExit as end:
            worker_state.begin_shutdown(end)
            self._loop.wake()

    def _reset_in_child(self) -> None:
        """Removes the main process's signal handlers and sockets from a forked child."""
        # A service manager signals every process of the service, and the worker decides what ends when.
        for number in (signal.SIGTERM, signal.SIGINT, signal.SIGHUP):
            signal.signal(number, lambda *_: None)
        signal.signal(signal.SIGQUIT, signal.SIG_DFL)
        self._loader.socket.close()
        self._loop.close_in_child()
        worker_calls.close()
        if self._requests:
            self._requests.socket.close()
