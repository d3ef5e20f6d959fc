"""Runs the app's consumer bootsteps. They start when the worker has connected, and again after each reconnection."""

import contextlib
import time
from collections.abc import Callable
from typing import Any

from celery import bootsteps, signals
from celery.utils.log import get_logger
from celery.worker import state
from celery.worker.heartbeat import Heart
from kombu import Queue
from kombu.asynchronous import Hub

from .._common import redis_transport
from .._common.instrumentation import is_instrumented
from .._protocol.worker_calls import worker_calls
from . import reloading
from .in_process import build_tracers
from .main_loop import MainLoop
from .stand_ins import Unavailable, add_properties, is_celerys, replace_step

logger = get_logger("celery.worker.consumer.consumer")


class ConsumerSteps:
    """Replaces the built-in steps of Celery's consumer, and runs the app's steps between them.

    The consumer has a broker connection and an event dispatcher of its own only if the app uses them.
    """

    def __init__(self, worker: Any, loop: MainLoop, check_shutdown: Callable[[], None]) -> None:
        self._worker = worker
        self._consumer = worker.consumer
        self._loop = loop
        self._check_shutdown = check_shutdown
        # With gevent, Celery has no event loop.
        self._hub = worker.hub or Hub()
        self._is_connected = False
        self._has_lost_connection = False
        self._heartbeat_interval = 0.0
        self._heartbeat: Any = None
        self._socket = -1
        #: What kombu's Redis transport has added to the event loop.
        self._redis_ticks: set[Any] = set()
        self._redis_timers: set[Any] = set()
        #: The timers that were set before the steps started, and those that the steps have set.
        self._older_timers: set[Any] = set()
        self._step_timers: set[Any] = set()

    def install(self, runs_tasks: bool, report_late_tasks: Callable[[], None]) -> None:
        """Replaces the consumer's built-in steps and the attributes that need a broker."""
        consumer = self._consumer
        consumer.update_strategies = report_late_tasks
        for step in filter(is_celerys, consumer.steps):
            name = type(step).__name__
            if name == "Connection":
                replace_step(step, self._wait_for_connection)
                step.shutdown = lambda _: self._close_connection()
            elif name == "Heart":
                replace_step(step, self._start_heart, self._stop_heart)
            elif name == "Tasks" and runs_tasks:
                # Build the tracers again, because a bootstep may have changed a task.
                replace_step(step, lambda: build_tracers(self._worker))
            elif name == "Evloop":
                replace_step(step, self._run_loop)
            elif name != "Agent":
                replace_step(step)

        for name in ("connection", "event_dispatcher"):
            vars(consumer).pop(name, None)
        opened = {"connection": self._open_connection, "event_dispatcher": self._open_dispatcher}
        add_properties(consumer, **{name: _Lazy(name, make) for name, make in opened.items()})
        for name in ("qos", "strategies", "on_task_message", "on_task_request", "gossip"):
            setattr(consumer, name, Unavailable(f"consumer.{name}"))

        consumer.start = self._start
        consumer.blueprint.on_close = None
        consumer.add_task_queue = _add_queue
        consumer.cancel_task_queue = _cancel_queue
        consumer.task_consumer = _TaskConsumer(self._worker.app)

    def connected(self, heartbeat_interval: float) -> None:
        self._is_connected = True
        self._heartbeat_interval = heartbeat_interval

    def disconnected(self) -> None:
        self._is_connected = False
        self._has_lost_connection = True

    def _start(self) -> None:
        """Replaces `Consumer.start`: starts the steps, and restarts them after each lost connection."""
        consumer = self._consumer
        while True:
            self._check_shutdown()
            consumer.restart_count += 1
            self._older_timers = self._timers()
            self._step_timers = set()
            try:
                consumer.blueprint.start(consumer)
            except consumer.connection_errors as error:
                # Celery does this for every `OSError`, whichever connection has failed.
                logger.warning("Connection error in a consumer bootstep (%r); starting the steps again", error)
                self._pause()
            self._check_shutdown()
            for entry in self._step_timers or self._timers() - self._older_timers:
                entry.cancel()
            consumer.blueprint.restart(consumer)
            self._close_connection()

    def _pause(self) -> None:
        """Waits a second before a restart. If the broker is unavailable, the worker reports that meanwhile."""
        end = time.monotonic() + 1
        self._loop.wait(lambda: time.monotonic() >= end)

    def _timers(self) -> set[Any]:
        return {scheduled.entry for scheduled in self._consumer.timer.queue} if self._worker.hub else set()

    def _wait_for_connection(self) -> None:
        def is_connected() -> bool:
            self._check_shutdown()
            return self._is_connected

        self._loop.wait(is_connected)
        self._has_lost_connection = False

    def _run_loop(self) -> None:
        """Sends `worker_ready`, lets the worker consume, and runs the event loop until the connection is lost."""
        consumer = self._consumer
        if self._worker.hub:
            self._worker.register_with_event_loop(self._hub)
            consumer.register_with_event_loop(self._hub)

        self._step_timers = self._timers() - self._older_timers
        # Run the callback only at the first start. Celery's own would also log "ready.", before the worker consumes.
        if callback := consumer.init_callback:
            consumer.init_callback = None
            if callback == self._worker.on_consumer_ready:
                signals.worker_ready.send(sender=consumer)
            else:
                callback(consumer)
            reloading.remember_startup_threads()

        consumer.update_strategies()
        self._check_shutdown()
        worker_calls.ask("ready", is_instrumented=is_instrumented())

        def is_over() -> bool:
            self._check_shutdown()
            consumer.perform_pending_operations()
            return self._has_lost_connection

        self._loop.run(self._hub, is_over)

    # The worker sends the heartbeats. The signal comes from the main process's timer, so it stops if that hangs.

    def _start_heart(self) -> None:
        if signals.heartbeat_sent.receivers and self._heartbeat_interval:
            consumer = self._consumer
            eventer = Unavailable("consumer.heart.eventer", on_enabled=set(), on_disabled=set())
            consumer.heart = Heart(consumer.timer, eventer, self._heartbeat_interval)
            self._send_heartbeat()
            self._heartbeat = consumer.timer.call_repeatedly(self._heartbeat_interval, self._send_heartbeat)

    def _stop_heart(self) -> None:
        if self._heartbeat:
            self._heartbeat.cancel()
            self._heartbeat = None
            self._send_heartbeat()

    def _send_heartbeat(self) -> None:
        signals.heartbeat_sent.send(sender=self._consumer.heart)

    def _open_connection(self) -> Any:
        if self._consumer.blueprint.state != bootsteps.RUN or state.should_terminate:
            return None
        connection = self._consumer.connection_for_read(heartbeat=0)
        if redis_transport.is_used_by(connection):
            self._register_redis(connection)
            return connection
        connection.transport.register_with_event_loop(connection.connection, self._hub)
        self._socket = connection.connection.sock.fileno()
        return connection

    def _register_redis(self, connection: Any) -> None:
        """Adds a Redis connection to the event loop, and records what `_close_redis` must remove."""
        hub = self._hub
        ticks = set(hub.on_tick)
        timers = {scheduled.entry for scheduled in hub.timer.queue}
        connection.transport.register_with_event_loop(connection.connection, hub)
        self._redis_ticks = set(hub.on_tick) - ticks
        self._redis_timers = {scheduled.entry for scheduled in hub.timer.queue} - timers

    def _close_redis(self, connection: Any) -> None:
        self._hub.on_tick.difference_update(self._redis_ticks)
        for entry in self._redis_timers:
            entry.cancel()
        for descriptor in list(connection.transport.cycle.fds):
            self._hub.remove(descriptor)
        # Closing a channel returns its messages, which needs the server.
        with contextlib.suppress(*connection.connection_errors, *connection.channel_errors):
            connection.collect(socket_timeout=1)

    def _open_dispatcher(self) -> Any:
        consumer = self._consumer
        if consumer.connection is None:
            return None
        groups = None if self._worker.task_events else ["worker"]
        return consumer.app.events.Dispatcher(consumer.connection, hostname=consumer.hostname, groups=groups)

    def _close_connection(self) -> None:
        vars(self._consumer).pop("event_dispatcher", None)
        if connection := vars(self._consumer).pop("connection", None):
            if redis_transport.is_used_by(connection):
                return self._close_redis(connection)
            self._hub.remove(self._socket)
            # Drop the connection without waiting for a broker that may be unavailable.
            connection.collect(socket_timeout=1)


class _Lazy:
    """An attribute that is made on its first use, and kept unless it is None."""

    def __init__(self, name: str, make: Callable[[], Any]) -> None:
        self._name = name
        self._make = make

    def __get__(self, instance: Any, _owner: type) -> Any:
        if instance is not None and (value := self._make()) is not None:
            return vars(instance).setdefault(self._name, value)
        return None


class _TaskConsumer(Unavailable):
    """The part of kombu's consumer that lists and changes the queues."""

    def __init__(self, app: Any) -> None:
        methods = {"add_queue": _add_kombu_queue, "consume": lambda: None, "cancel_by_queue": _cancel_queue}
        super().__init__("consumer.task_consumer", _app=app, **methods)

    @property
    def queues(self) -> list[Any]:
        app_queues = vars(self)["_app"].amqp.queues
        return [
            app_queues.get(entry["name"]) or Queue(entry["name"], entry["exchange"]["name"], entry["routing_key"])
            for entry in worker_calls.command("active_queues") or []
        ]

    def consuming_from(self, queue: Any) -> bool:
        return getattr(queue, "name", queue) in {active.name for active in self.queues}


def _add_queue(
    queue: str,
    exchange: str | None = None,
    exchange_type: str | None = None,
    routing_key: str | None = None,
    **options: Any,
) -> None:
    worker_calls.command(
        "add_consumer", queue=queue, exchange=exchange, exchange_type=exchange_type, routing_key=routing_key, **options
    )


def _add_kombu_queue(queue: Any) -> None:
    exchange = queue.exchange
    name, kind = (exchange.name, exchange.type) if exchange else (None, None)
    _add_queue(queue.name, name, kind, queue.routing_key, queue_arguments=queue.queue_arguments)


def _cancel_queue(queue: Any) -> None:
    worker_calls.command("cancel_consumer", queue=getattr(queue, "name", queue))
