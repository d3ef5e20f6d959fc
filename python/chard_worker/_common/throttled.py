"""The exception with which a task reports that a server has throttled it."""

import contextlib
from contextvars import ContextVar
from datetime import datetime, timedelta, timezone
from email.utils import parsedate_to_datetime
from typing import Any

from celery.exceptions import Retry

_MAX_SECONDS = 31 * 86_400.0
#: The `Throttled` exceptions that the running task has created, for `_patches/caught_throttles.py`.
created: "ContextVar[list[Throttled] | None]" = ContextVar("chard_throttled", default=None)


class Throttled(Retry):  # type: ignore[misc]
    """Raise it when a server reports too many requests.

    The task starts again after `delay`, without using a retry. No task with the key of its throttle starts until then.
    `delay` is a number of seconds, a timedelta, or the value of the header `Retry-After`. It is at most 31 days.

    It also takes effect if `except Exception` catches it. To handle it yourself, catch it by name.
    """

    __module__ = "chard_worker"

    def __init__(self, delay: float | timedelta | str) -> None:
        self.seconds = max(_seconds(delay), 0.0)
        if self.seconds > _MAX_SECONDS:
            raise ValueError(f"Throttled waits for at most 31 days, not {delay!r:.60}; from a timestamp, subtract now")
        super().__init__(when=self.seconds)
        self.args = (self.seconds,)
        if (errors := created.get()) is not None:
            errors.append(self)

    def __str__(self) -> str:
        return f"throttled for {self.seconds:g}s"

    def __reduce__(self) -> tuple[Any, ...]:
        return type(self), (self.seconds,)


def _seconds(delay: object) -> float:
    """Converts a timedelta, a number, or a `Retry-After` value (seconds or an HTTP date) to seconds."""
    if isinstance(delay, timedelta):
        return delay.total_seconds()
    if isinstance(delay, int | float | str) and not isinstance(delay, bool):
        with contextlib.suppress(ValueError, OverflowError):
            # NaN differs from itself.
            if (seconds := float(delay)) == seconds:
                return seconds
        with contextlib.suppress(ValueError, OverflowError):
            date = parsedate_to_datetime(str(delay))
            return (date.replace(tzinfo=date.tzinfo or timezone.utc) - datetime.now(timezone.utc)).total_seconds()
    raise ValueError(f"Throttled needs seconds, a timedelta or the value of Retry-After, not {delay!r:.60}")
