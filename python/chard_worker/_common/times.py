"""Times as Celery stores and sends them."""

from datetime import datetime, timedelta, timezone


def aware(time: str | datetime) -> datetime:
    """Returns an aware datetime for a datetime or an ISO 8601 string.

    A time without a zone is in UTC, whatever the zone of this machine is.
    """
    moment = datetime.fromisoformat(time.replace("Z", "+00:00")) if isinstance(time, str) else time
    return moment if moment.tzinfo else moment.replace(tzinfo=timezone.utc)


def seconds(duration: float | timedelta) -> float:
    return duration.total_seconds() if isinstance(duration, timedelta) else duration
