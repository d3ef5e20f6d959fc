"""Sends the lines that a task logs to the worker, which shows them on the task's page in the monitor."""

import logging

from .channel import EVENTS
from .job import current_job

_LEVELS = (logging.CRITICAL, "critical"), (logging.ERROR, "error"), (logging.WARNING, "warning"), (logging.INFO, "info")
#: The monitor has the task's states already.
_CELERY = ("celery.app.trace", "celery.worker")
#: The worker cuts lines shorter than this.
_MOST_CHARACTERS = 4000


class _MonitorHandler(logging.Handler):
    def handle(self, record: logging.LogRecord) -> bool:
        job = current_job.get()
        if job is None or not job.order.flags & EVENTS or record.name.startswith(_CELERY):
            return False
        try:
            text = record.getMessage()[:_MOST_CHARACTERS]
        except (TypeError, ValueError, KeyError):
            return False  # The app's own handler reports the wrong format.
        level = next((name for least, name in _LEVELS if record.levelno >= least), "debug")
        job.pool.send(job, {"name": "log", "level": level, "text": text.encode(errors="replace").decode()})
        return True


def install() -> None:
    handler = _MonitorHandler()
    # Celery's task logger does not propagate to the root logger, unless the app has set up logging itself.
    for logger in logging.getLogger(), logging.getLogger("celery.task"):
        if logger.handlers and (logger.parent is None or not logger.propagate):
            logger.addHandler(handler)
