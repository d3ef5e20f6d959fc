"""Reads and restores the last runs of Celery's standard schedulers. Times are microseconds since 1970."""

from datetime import datetime, timedelta, timezone
from typing import Any

from celery.beat import PersistentScheduler, Scheduler

_EPOCH = datetime.fromtimestamp(0, timezone.utc)
_MICROSECOND = timedelta(microseconds=1)


def are_local(scheduler: Any) -> bool:
    """Returns whether a scheduler keeps its entries in memory or in a file, where another beat cannot read them."""
    return getattr(type(scheduler), "schedule", None) in (Scheduler.schedule, PersistentScheduler.schedule)


def restore(scheduler: Any, shared: dict[str, int], is_stale: bool) -> dict[str, int]:
    """Makes each entry count from its last run under any beat, and returns these times by the entries' names.

    With `is_stale`, another beat may have sent runs that `shared` lacks, so the entries count from now.
    """
    times = {}
    for entry in scheduler.schedule.values():
        name = str(entry.name)
        own = microseconds(entry.last_run_at)
        time = microseconds(entry.default_now()) if is_stale else shared.get(name, own)
        # The file is newer if `celery beat` has used it meanwhile. An entry without runs only has its creation time.
        if entry.total_run_count:
            time = max(time, own)
        if time != own:
            entry.last_run_at = _moment(time, like=entry.default_now())
        times[name] = time
    return times


def microseconds(moment: datetime) -> int:
    """Converts a time. As in Celery, one without a zone is in UTC."""
    aware = moment if moment.tzinfo else moment.replace(tzinfo=timezone.utc)
    return (aware - _EPOCH) // _MICROSECOND


def _moment(time: int, like: datetime) -> datetime:
    """A crontab reads the fields of its last run, so that time must be in the schedule's zone."""
    moment = _EPOCH + time * _MICROSECOND
    return moment.astimezone(like.tzinfo) if like.tzinfo else moment.replace(tzinfo=None)
