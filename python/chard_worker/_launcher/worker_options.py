"""Turns the options of `celery worker` into Chard's."""

import logging
import os
from collections.abc import Iterator
from typing import Any

import click
from click.core import ParameterSource

from .._settings import consumed_queues
from . import detach

#: Chard has these under the same name.
_SAME_NAMED_OPTIONS = (
    "hostname",
    "prefetch_multiplier",
    "task_events",
    "time_limit",
    "soft_time_limit",
    "max_tasks_per_child",
    "max_memory_per_child",
    "purge",
    "without_gossip",
    "without_mingle",
    "without_heartbeat",
    "heartbeat_interval",
)


def unused_daemon_options() -> list[str]:
    """Returns a note for each given option that needs `--detach`."""
    given = click.get_current_context().params
    names = [] if detach.is_detached() else [name for name in ("umask", "executable") if given[name] is not None]
    return [f"--{name} has no effect without --detach, as in Celery" for name in names]


class WorkerOptions:
    """The options of `celery worker`, as arguments, settings and notes for Chard.

    Options on the command line outrank queues.yaml. Their defaults become settings of the app, below that file.
    """

    def __init__(self, worker: Any, pool: str) -> None:
        context = click.get_current_context()
        self._worker = worker
        self._pool = pool
        self._given = {
            name: value
            for name, value in context.params.items()
            if context.get_parameter_source(name) is not ParameterSource.DEFAULT
        }
        self.concurrency: int = 1 if pool == "solo" else worker.max_concurrency or worker.concurrency
        self._queues = consumed_queues(worker.app) + list(self._given.get("exclude_queues") or [])
        #: For the `worker` section.
        self.settings = {
            "concurrency": self.concurrency,
            "queues": self._queues,
            "hostname": worker.hostname,
            "log_level": self._level(),
        }

    def _level(self) -> str:
        """Returns Chard's name for the log level.

        Celery's default is WARNING. Chard's `notice` adds the few lines about startup and shutdown.
        """
        names = {logging.DEBUG: "debug", logging.INFO: "info", logging.ERROR: "error", logging.CRITICAL: "critical"}
        return names.get(self._worker.loglevel, "notice")

    def arguments(self) -> Iterator[str]:
        """Yields Chard's argument for each option that was given on the command line."""
        given = self._given
        worker = self._worker
        for name in _SAME_NAMED_OPTIONS:
            # Zero turns an option off, except for the multiplier, where Celery takes the app's setting instead.
            if value := given.get(name):
                yield f"--{name.replace('_', '-')}" + ("" if value is True else f"={value}")

        if "concurrency" in given or self._pool == "solo":
            yield f"--concurrency={self.concurrency}"
        if worker.autoscale and self._pool != "solo":
            yield f"--autoscale={worker.max_concurrency},{worker.min_concurrency}"
        if "loglevel" in given:
            yield f"--loglevel={self._level()}"
        if given.get("queues"):
            yield f"--queues={','.join(self._queues)}"
        if given.get("exclude_queues"):
            yield f"--exclude-queues={','.join(given['exclude_queues'])}"

    def notes(self) -> Iterator[str]:
        yield from unused_daemon_options()
        if self._pool == "prefork" and self._given.get("pool_start_method") == "spawn":
            yield (
                "--pool-start-method spawn is not supported, so the children are forked; if the app is not safe to "
                "fork, use -P threads or -P solo"
            )
        if os.environ.get("CELERY_WORKER_BEAT", "").lower() in ("1", "true", "yes", "on") and not self._worker.beat:
            yield "CELERY_WORKER_BEAT has no effect, as in this version of Celery; pass -B"
        if self._pool != "prefork" and (self._worker.max_tasks_per_child or self._worker.max_memory_per_child):
            yield "max tasks and max memory per child have no effect: as in Celery, only the prefork pool has children"
