"""Converts Python values to those that Chard's reader accepts."""

import math
from datetime import timedelta
from typing import Any

from celery import Celery

from .report import Report

DAY = 86400


def number(value: object) -> float | None:
    """A number, or the seconds of a timedelta; None for anything else. Whole numbers come out as int."""
    if isinstance(value, timedelta):
        value = value.total_seconds()
    try:
        # Strings are common, because settings often come from the environment.
        result = float(value)  # type: ignore[arg-type]
    except (TypeError, ValueError, OverflowError):
        return None
    if not math.isfinite(result):
        return None
    return int(result) if result.is_integer() else result


def bounded(name: str, value: object, low: float, high: float, report: Report) -> float | None:
    """The nearest number in Chard's range, with a note if that is not the value itself."""
    if value is None:
        return None
    given = number(value)
    if given is None:
        report.note(f"{name} is ignored: it is not a number")
        return None
    nearest = min(max(given, low), high)
    if nearest != given:
        report.note(f"{name} is {given}, outside Chard's range; Chard uses {nearest}")
    return nearest


def whole(name: str, value: object, low: int, high: int, report: Report) -> int | None:
    """Like `bounded`, but truncates the result to an integer."""
    result = bounded(name, value, low, high, report)
    return None if result is None else int(result)


def changed(app: Celery, name: str, usual: object) -> object:
    """The setting's value, or None if it is the usual one or this Celery does not have the setting."""
    value: object = app.conf.get(name)
    return None if value == usual else value


def present(**values: object) -> dict[str, Any]:
    """The values that are not None."""
    return {key: value for key, value in values.items() if value is not None}


def reads_as_none(text: str) -> bool:
    """Whether Chard's reader takes this text for a missing value, even in quotes."""
    return text.strip().lower() in ("", "none", "null", "~")


def is_key(name: str) -> bool:
    """Whether a name can be a key in queues.yaml, where `<<` merges maps."""
    return name.strip() not in ("", "<<")
