"""The task option `chard`, for editors and type checkers. At run time, each of these types is a plain dict.

    @app.task(chard=Options(concurrency={"limit": 2, "key": "customer_id"}, leased=True))
"""

from collections.abc import Mapping, Sequence
from datetime import timedelta
from typing import Literal, TypedDict

from celery import Celery

__all__ = ["Concurrency", "Debounce", "Fair", "InvalidOptions", "Options", "Throttle", "Unique", "check_app"]

#: Seconds, a timedelta, or a string such as "30s" or "10m".
Duration = float | timedelta | str
#: The name, the path or the position of an argument, or several of these.
Key = str | int | Sequence[str | int]


class _Limit(TypedDict):
    """The required key of `Concurrency`."""

    limit: int


class Concurrency(_Limit, total=False):
    """At most `limit` of these tasks run at once across all workers, for each value of `key`."""

    key: Key
    name: str
    """Tasks with the same name share the limit."""


class Throttle(TypedDict, total=False):
    """Limits the starts across all workers, for each value of `key`."""

    rate: str | Sequence[str]
    """Such as "10/s", or ["10/s", "5000/h"]."""
    key: Key
    name: str
    """Tasks with the same name share the budget."""
    cost: int | str
    """What one start uses: a number, or the name of an argument."""


class _FairKey(TypedDict):
    """The required key of `Fair`."""

    key: Key


class Fair(_FairKey, total=False):
    """Shares the queue's run time between the values of `key`, equally or by their `weights`."""

    weights: Mapping[str, float] | Mapping[int, float]


# `while`, `for` and `async` are reserved words, so a class cannot declare them.
_Stage = TypedDict("_Stage", {"while": Literal["waiting", "running", "period"], "for": Duration}, total=False)
_Async = TypedDict("_Async", {"async": bool}, total=False)


class Unique(_Stage, total=False):
    """Tasks with the same `key` are duplicates `while` the first is waiting or running, or `for` a period."""

    key: Key


class _Wait(TypedDict):
    """The required key of `Debounce`."""

    wait: Duration


class Debounce(_Wait, total=False):
    """The last task with each `key` runs when none has arrived for `wait`, or after `at_most`."""

    key: Key
    at_most: Duration | None


class Options(_Async, total=False):
    """The value of `@app.task(chard=…)`. queues.yaml takes precedence."""

    concurrency: int | Concurrency | None
    """How many of these tasks may run at once across all workers."""
    unique: bool | Unique | None
    """Drops a task if a duplicate is waiting or running. With True, duplicates have identical arguments."""
    debounce: Duration | Debounce | None
    """Runs only the last task of a burst, after this quiet period."""
    throttle: str | Sequence[str] | Throttle | None
    """How many of these tasks may start in a span of time across all workers."""
    fair: Key | Fair | None
    """The argument that identifies a customer, so that none can slow down the others."""
    leased: bool
    """For long tasks: a lease in Redis replaces the unacknowledged message."""
    max_deliveries: int
    """How often a task that kills its process may start before it is dead-lettered."""
    rate_limit_scope: Literal["worker", "cluster"]
    """Whether `rate_limit` applies to each worker or to all of them together."""

    # These override Celery's options with the same purpose, under Chard only.
    rate_limit: str | float | None
    time_limit: Duration | None
    soft_time_limit: Duration | None
    delivery: Literal["at_least_once", "at_most_once"]
    ignore_result: bool
    reject_on_worker_lost: bool


class InvalidOptions(ValueError):
    """A worker would not start with these options. The message is the worker's, with one line for each mistake."""


def check_app(app: Celery) -> None:
    """Raises `InvalidOptions` for mistakes in the option `chard` of the tasks that have been imported."""
    # Imported late, because every app that uses the types imports this module.
    from ._settings import Unsupported, option_rules, tasks
    from ._settings.report import Report

    try:
        _, entries = tasks.translate(app, Report(for_file=False))
        option_rules.check_values(entries)
        option_rules.check_shared(entries)
        for name, entry in entries.items():
            option_rules.check_keys(name, app.tasks[name], entry)
    except Unsupported as error:
        raise InvalidOptions(str(error)) from None
