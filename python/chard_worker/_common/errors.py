"""The exceptions that steps, checkpoints and the outbox share."""

from celery.exceptions import Ignore


class ChardError(Exception):
    """The worker could not do what the task asked for."""

    # Stored failures name the module.
    __module__ = "chard_worker.features"


class Superseded(Ignore):  # type: ignore[misc]
    """Under Celery, ends a run that a later start has replaced. `Stopped` would store a failure, or stop the worker."""
