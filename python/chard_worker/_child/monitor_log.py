"""Sends the lines that a task logs to the worker, which shows them on the task's page in the monitor.

It copies the text that the app's own handlers write. So their levels, filters and masking apply, and none of the app's
code runs a second time.
"""

import io
import logging
from collections.abc import Callable
from contextvars import ContextVar
from typing import NamedTuple

from .._common.job import current_job
from .._protocol.channel import EVENTS

_LEVELS = (
    (logging.CRITICAL, "critical"),
    (logging.ERROR, "error"),
    (logging.WARNING, "warning"),
    (logging.INFO, "info"),
)
#: These loggers report task states, which the monitor already has.
_CELERY_LOGGERS = ("celery.app.trace", "celery.worker")
#: The worker truncates lines to less than this length anyway.
_MAX_CHARACTERS = 4000


class _Line(NamedTuple):
    """The text that one of the app's handlers wrote for a log record."""

    record: logging.LogRecord
    text: str
    #: Whether a formatter has changed the message, for example to mask a value.
    is_changed: bool


_written: ContextVar[_Line | None] = ContextVar("chard_log_line", default=None)


def _is_shown(record: logging.LogRecord) -> bool:
    job = current_job.get()
    return job is not None and bool(job.order.flags & EVENTS) and not str(record.name).startswith(_CELERY_LOGGERS)


class _Copier:
    """Replaces a handler's `format` method, and saves the formatted text for `_Sender`."""

    def __init__(self, format: Callable[[logging.LogRecord], str]) -> None:
        self._format = format

    def __call__(self, record: logging.LogRecord) -> str:
        text = self._format(record)
        earlier = _written.get()
        # If several handlers format a record, keep the text of the one that changed it, since it may mask a secret.
        is_settled = earlier is not None and earlier.record is record and earlier.is_changed
        if isinstance(text, str) and not is_settled and _is_shown(record):
            message = getattr(record, "message", None)
            if isinstance(message, str) and message in text:
                _written.set(_Line(record, message, is_changed=False))
            else:
                _written.set(_Line(record, text, is_changed=True))
        return text


class _Sender(logging.Handler):
    """The last handler of a logger. It sends the text that `_Copier` saved to the worker."""

    def handle(self, record: logging.LogRecord) -> bool:
        line = _written.get()
        job = current_job.get()
        if line is None or job is None:
            return False
        _written.set(None)
        if line.record is record:
            level = next((name for least, name in _LEVELS if record.levelno >= least), "debug")
            text = line.text[:_MAX_CHARACTERS].encode(errors="replace").decode()
            job.pool.post(job, {"name": "log", "level": level, "text": text})
        return True


_sender = _Sender()


def _writes_what_it_formats(handler: logging.Handler) -> bool:
    """Returns whether the handler and its stream are standard ones. Others may mask the formatted text."""
    stream = getattr(handler, "stream", None)
    is_plain = stream is None or (isinstance(stream, io.TextIOWrapper) and type(stream).write is io.TextIOWrapper.write)
    return is_plain and getattr(handler.emit, "__module__", "") in ("logging", "logging.handlers")


def attach() -> None:
    """Starts copying the log. Call it before each task, because the app may have replaced its handlers."""
    # Celery's task logger does not propagate to the root logger, unless the app has set up logging itself.
    for logger in logging.getLogger(), logging.getLogger("celery.task"):
        handlers = logger.handlers
        propagates = logger.parent is not None and logger.propagate
        if not handlers or handlers[-1] is _sender or propagates:
            continue
        app_handlers = [handler for handler in handlers if handler is not _sender]
        # A queue's listener applies its own formatters later.
        copied = [
            handler for handler in app_handlers if _writes_what_it_formats(handler) and not hasattr(handler, "enqueue")
        ]
        for handler in copied:
            if not isinstance(handler.format, _Copier):
                vars(handler)["format"] = _Copier(handler.format)
        if copied:
            logger.handlers = [*app_handlers, _sender]
