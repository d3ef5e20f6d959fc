"""When a periodic task is due: intervals, crontabs, solar events and the time zone."""

import re
from datetime import timedelta
from typing import Any
from zoneinfo import ZoneInfo, ZoneInfoNotFoundError

from celery import Celery
from celery.schedules import crontab, schedule, solar

from .report import Report, Unsupported
from .values import DAY, number

#: A crontab's fields, and the values that Chard and Celery read alike.
_FIELDS = {
    "minute": "[0-9]+",
    "hour": "[0-9]+",
    "day_of_month": "[0-9]+",
    "month_of_year": "[0-9]+|jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec",
    "day_of_week": "[0-9]+|sun|mon|tue|wed|thu|fri|sat",
}
_LONGEST_MONTHS = (31, 29, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31)


def translate(when: object, is_relative: bool) -> tuple[dict[str, Any], bool]:
    """An entry's `schedule` and `relative`. Celery applies the entry's `relative` only to numbers and timedeltas."""
    if isinstance(when, int | float | timedelta):
        return _interval(when), is_relative
    return _schedule(when)


def _schedule(when: schedule) -> tuple[dict[str, Any], bool]:
    if type(when) not in (schedule, crontab, solar):
        raise Unsupported(f"Chard's beat has no schedule of the type {type(when).__name__}")
    if when.nowfun:
        raise Unsupported("its schedule has its own clock (nowfun)")
    if isinstance(when, crontab):
        return {"crontab": _crontab(when)}, False
    if isinstance(when, solar):
        return {"solar": {"event": when.event, "latitude": number(when.lat), "longitude": number(when.lon)}}, False
    return _interval(when.run_every), bool(when.relative)


def _interval(every: object) -> dict[str, Any]:
    seconds = number(every)
    if seconds is None or not 0.1 <= seconds <= 3650 * DAY:
        raise Unsupported("its interval is not between 0.1 seconds and 3650 days")
    return {"every": seconds}


def _crontab(when: crontab) -> dict[str, str] | str:
    """Returns the fields of a crontab that are not `*`, or the whole expression if all of them are."""
    fields = {}
    for name, value in _FIELDS.items():
        values = getattr(when, name)
        text = str(getattr(when, f"_orig_{name}"))
        if not values:
            raise Unsupported(f"its crontab has no {name}")
        if text != "*":
            # The app's own text is easier to read. Lists, sets and ranges are written out.
            part = rf"({value}|(\*|({value})-({value}))(/[0-9]+)?)"
            is_plain = re.fullmatch(rf"{part}(,{part})*", text)
            fields[name] = text if is_plain else ",".join(str(item) for item in sorted(values))

    if min(when.day_of_month) > max(_LONGEST_MONTHS[month - 1] for month in when.month_of_year):
        raise Unsupported("its crontab names a day that never comes")
    return fields or "* * * * *"


def zone(app: Celery, report: Report) -> str | None:
    """The name of the app's time zone; None for Chard's default, UTC."""
    given = app.conf.timezone
    if not given and app.conf.enable_utc:
        return None
    name = str(given or "")
    try:
        ZoneInfo(name)
    except (ZoneInfoNotFoundError, ValueError, OSError):
        report.note("the app's time zone has no name, so Chard's beat would use UTC; set timezone, e.g. Europe/Berlin")
        return None
    return name
