"""The `defaults` section, and each task's differences from it.

Celery copies the app's settings and `task_annotations` into a task's attributes, so only those are read here.
"""

import re
from collections.abc import Mapping
from datetime import timedelta
from typing import Any

from celery import Celery, Task
from celery.utils.time import rate

from .report import Report
from .values import DAY, number, present

_PLAIN_RATE = re.compile(r"[0-9]+(\.[0-9]+)?/[smh]")


def translate(app: Celery, report: Report) -> tuple[dict[str, Any], dict[str, dict[str, Any]]]:
    """Returns the `defaults` section, and each task's entry."""
    conf = app.conf
    soft = _limit("task_soft_time_limit", conf.task_soft_time_limit, report)
    hard = _limit("task_time_limit", conf.task_time_limit, report)
    defaults = _rules(conf.task_acks_late, conf.task_reject_on_worker_lost, soft, hard)
    entries = {}
    for name, task in sorted(app.tasks.items()):
        # A task without a limit of its own gets the pool's, which is the app's.
        own_soft = soft
        own_hard = hard
        if task.soft_time_limit and task.soft_time_limit != conf.task_soft_time_limit:
            own_soft = _limit(f"task {name}: soft_time_limit", task.soft_time_limit, report)
        if task.time_limit and task.time_limit != conf.task_time_limit:
            own_hard = _limit(f"task {name}: time_limit", task.time_limit, report)
        rules = _rules(task.acks_late, task.reject_on_worker_lost, own_soft, own_hard)
        entry = {key: "none" if value is None else value for key, value in rules.items() if value != defaults[key]}
        entry |= present(
            rate_limit=None if conf.worker_disable_rate_limits else _rate(name, task.rate_limit, report),
            ignore_result=bool(task.ignore_result) or None,
        )
        entry |= _chard_options(name, task, report)
        if entry.get("leased") is True and entry.get("delivery", defaults["delivery"]) != "at_least_once":
            entry["delivery"] = "at_least_once"
        if bool(task.track_started) != bool(conf.task_track_started) and not name.startswith("celery."):
            report.note_for_swift(f"task {name}: track_started is left out; worker.track_started applies to all tasks")
        entries[name] = entry
    return present(**defaults), entries


def _rules(acks_late: object, rejects: object, soft: float | None, hard: float | None) -> dict[str, Any]:
    # Chard rejects a soft limit that is not the shorter one. In Celery it never gets a chance to act.
    is_too_late = soft is not None and hard is not None and soft >= hard
    return {
        "delivery": "at_least_once" if acks_late else "at_most_once",
        "reject_on_worker_lost": bool(rejects),
        "soft_time_limit": None if is_too_late else soft,
        "time_limit": hard,
    }


def _limit(name: str, value: object, report: Report) -> float | None:
    """Returns a time limit in seconds, or None if it is unset or out of range."""
    if not value:
        return None
    seconds = number(value)
    if seconds is None or not 0 <= seconds <= 30 * DAY:
        report.note(f"{name} is ignored: Chard's time limits are numbers of seconds, up to 30 days")
        return None
    # Chard compares limits in whole milliseconds.
    return max(round(seconds, 3), 0.001) if seconds else None


def _rate(name: str, value: object, report: Report) -> str | None:
    try:
        per_second = number(rate(value))
    except (KeyError, ValueError):
        per_second = None
    if per_second is None or per_second < 0:
        report.note(f"task {name}: rate_limit is ignored; write a rate such as 10/s, 100/m or 1000/h")
        return None
    if per_second == 0:
        return None
    return value if isinstance(value, str) and _PLAIN_RATE.fullmatch(value) else f"{per_second}/s"


def _chard_options(name: str, task: Task, report: Report) -> dict[str, Any]:
    """The task option `chard={...}`. `option_rules` validates its keys and values."""
    options = getattr(task, "chard", None) or {}
    if not isinstance(options, Mapping):
        report.refuse(f'task {name}: the option chard must be a dict, such as {{"unique": True}}')
        return {}
    try:
        return {str(key): _plain(value) for key, value in options.items() if key != "async"}
    except TypeError as error:
        report.refuse(f"task {name}: the option chard holds {error}; use strings, numbers, timedeltas, lists and dicts")
        return {}


def _plain(value: object) -> object:
    """Converts the value of an option to JSON's types, or raises `TypeError`."""
    if value is None or isinstance(value, str | int):
        return value
    if isinstance(value, timedelta | float) and number(value) is not None:
        return number(value)
    if isinstance(value, Mapping):
        return {str(key): _plain(item) for key, item in value.items()}
    if isinstance(value, list | tuple):
        return [_plain(item) for item in value]
    raise TypeError(f"an unsupported {type(value).__name__}")
