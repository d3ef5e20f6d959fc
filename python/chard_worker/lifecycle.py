"""The helper's part in startup and shutdown: the worker's signals, the app's bootsteps, and Celery's embedded beat."""

from types import SimpleNamespace
from typing import Any

from celery import signals
from celery.beat import EmbeddedService
from celery.utils.timer2 import Timer

from .compatibility import own_steps


class Lifecycle:
    def __init__(self, worker: Any, runs_beat: bool) -> None:
        self._worker = worker
        self._runs_beat = runs_beat
        self._beat: Any = None
        self._started: list[Any] | None = None

    def ready(self) -> None:
        if self._started is not None:
            return
        worker, self._started = self._worker, []
        # Celery's timer needs its event loop. This one has a thread.
        worker.timer = worker.consumer.timer = Timer(max_interval=1.0)
        self._connect_consumer()
        for step in own_steps(worker.steps):
            step.start(worker)
            self._started.append(step)
        if self._runs_beat:
            self._beat = EmbeddedService(
                worker.app, thread=True, schedule_filename=worker.schedule_filename, scheduler_cls=worker.scheduler
            )
            self._beat.start()
        signals.worker_ready.send(sender=worker.consumer)

    def _connect_consumer(self) -> None:
        """Celery's consumer does not run. Its methods for queues become control commands to this worker."""
        consumer, app, own = self._worker.consumer, self._worker.app, [self._worker.hostname]

        def add(
            queue: str,
            exchange: str | None = None,
            exchange_type: str | None = None,
            routing_key: str | None = None,
            **options: Any,
        ) -> None:
            app.control.add_consumer(queue, exchange, exchange_type or "direct", routing_key, options, destination=own)

        consumer.add_task_queue = add
        consumer.cancel_task_queue = lambda queue: app.control.cancel_consumer(queue, destination=own)
        consumer.task_consumer = SimpleNamespace(queues=list(app.amqp.queues.consume_from.values()))

    def heartbeat(self) -> None:
        signals.heartbeat_sent.send(sender=self._worker.consumer)

    def shutting_down(self, how: str) -> None:
        signals.worker_shutting_down.send(sender=self._worker.hostname, sig="SIGTERM", how=how, exitcode=0)

    def stop(self) -> None:
        worker = self._worker
        if self._beat:
            self._beat.stop()
        for step in reversed(self._started or []):
            step.close(worker)
            step.stop(worker)
        worker.app.loader.shutdown_worker()
        signals.worker_shutdown.send(sender=worker)
