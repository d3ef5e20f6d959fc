"""`broker_transport_options` of a Redis broker. Each option is translated, noted or rejected."""

import math
import re
from collections.abc import Iterable, Mapping
from typing import Any

import kombu
from celery import Celery

from .report import Report
from .values import DAY, bounded, number, present, reads_as_none

#: The option, Chard's key, and the default of both.
_NAMES = (
    ("global_keyprefix", "key_prefix", ""),
    ("sep", "separator", "\x06\x16"),
    ("unacked_key", "unacked_key", "unacked"),
    ("unacked_index_key", "unacked_index_key", "unacked_index"),
)
_TRANSLATED = {option for option, _, _ in _NAMES} | {
    "ack_emulation", "body_encoding", "deadletter_queue", "fanout_patterns", "fanout_prefix", "master_name",
    "polling_interval", "priority_steps", "queue_order_strategy", "sentinel_fanout_compat", "sentinel_kwargs",
    "socket_connect_timeout", "socket_timeout", "visibility_timeout",
}  # fmt: skip
_ONLY_PYTHON = {
    "callback", "client_name", "connect_retries_timeout", "errback", "health_check_interval", "interval_max",
    "interval_start", "interval_step", "max_connections", "max_retries", "min_other_sentinels",
    "reauth_check_interval", "retry_on_timeout", "socket_keepalive", "socket_keepalive_options",
    "unacked_mutex_expire", "unacked_mutex_key", "unacked_restore_interval", "unacked_restore_limit",
    "unacked_restore_throttle",
}  # fmt: skip
_FANOUT_PREFIX = "/{db}."
#: The default of `broker.redis.timeout`. With a longer one, a worker could not reconnect within its lease.
_TIMEOUT = 5
_DECADE = 3650 * DAY


def translate(app: Celery, is_sentinel: bool, report: Report) -> dict[str, Any]:
    """Returns `broker.connect_timeout` and `broker.redis`."""
    options = app.conf.broker_transport_options or {}
    section = {key: _name(option, options.get(option), usual, report) for option, key, usual in _NAMES}
    timeout = number(options.get("socket_timeout"))
    is_short = timeout is not None and 1 <= timeout <= _TIMEOUT
    polling = number(options.get("polling_interval"))
    redis = present(
        **section,
        visibility_timeout=_visibility_timeout(options.get("visibility_timeout"), report),
        priority_steps=_priority_steps(options.get("priority_steps"), report),
        fanout_prefix=_fanout_prefix(options.get("fanout_prefix", True), is_sentinel, report),
        fanout_patterns=None if options.get("fanout_patterns", True) else False,
        timeout=timeout if is_short else None,
        # Under Celery, a long interval delays no task. So it must not delay one by more than a second here.
        polling_interval=min(max(polling, 0.1), 1) if polling else None,
    )
    _note_others(options, _ONLY_PYTHON | (set() if is_short else {"socket_timeout"}), report)
    name = "broker_transport_options: socket_connect_timeout"
    limit = options.get("socket_connect_timeout")
    if not limit:
        name = "broker_connection_timeout"
        limit = app.conf.broker_connection_timeout or 600
    return present(connect_timeout=bounded(name, limit, 0.1, 600, report), redis=redis or None)


def queue_order(app: Celery) -> str | None:
    """Returns `round_robin`, `priority` or `sorted`, or None for a strategy of the app's own."""
    strategy = (app.conf.broker_transport_options or {}).get("queue_order_strategy") or "round_robin"
    name = f"{strategy.__module__}:{strategy.__name__}" if isinstance(strategy, type) else str(strategy)
    match = re.fullmatch(r"(?:kombu\.utils\.scheduling[:.])?(round_robin|priority|sorted)(?:_cycle)?", name)
    return match[1] if match else None


def _name(option: str, value: object, usual: str, report: Report) -> str | None:
    """Returns the value of an option that names a key or a prefix, or None if it has its default."""
    if value is None or value == usual or not (value or usual):
        return None
    if isinstance(value, str) and not reads_as_none(value):
        return value
    report.refuse(f"Chard cannot use this {option} in broker_transport_options; use a string other than none or blanks")
    return None


def _visibility_timeout(value: object, report: Report) -> float | None:
    # Apps use huge values to mean "never", and ten years does the same.
    if value == math.inf or (number(value) or 0) > _DECADE:
        return _DECADE
    return bounded("broker_transport_options: visibility_timeout", value, 1, _DECADE, report)


def _priority_steps(value: object, report: Report) -> list[int] | None:
    if value is None:
        return None
    steps = list(value) if isinstance(value, Iterable) else []
    if steps and all(type(step) is int for step in steps) and steps == sorted(steps) and 0 <= steps[0] <= 255:
        # No priority is higher, so the other lists stay empty.
        return [step for step in dict.fromkeys(steps) if step <= 255]
    report.refuse(
        "Chard cannot use these priority_steps in broker_transport_options; list ascending integers, such as "
        "list(range(10))"
    )
    return None


def _fanout_prefix(value: object, is_sentinel: bool, report: Report) -> str | None:
    if not value:
        return "none"
    prefix = value if isinstance(value, str) else _FANOUT_PREFIX
    if is_sentinel and tuple(kombu.VERSION[:2]) < (5, 4):
        # These versions do not insert the database's number.
        prefix = prefix.replace("{db}", "{{db}}")
    return _name("fanout_prefix", prefix, _FANOUT_PREFIX, report)


def _note_others(options: Mapping[str, Any], only_python: set[str], report: Report) -> None:
    """Notes or rejects the options that have no translation."""

    def note(text: str) -> None:
        report.note(f"broker_transport_options: {text}")

    if names := sorted(name for name in only_python if options.get(name) is not None):
        verb = "applies" if len(names) == 1 else "apply"
        note(f"{', '.join(names)} {verb} only to Python's connections, not to Chard's")
    if not options.get("ack_emulation", True):
        note("ack_emulation applies only to Celery's workers; Chard keeps unacknowledged messages in Redis")
    if options.get("deadletter_queue"):
        note("deadletter_queue applies only to Python's senders; Chard reports a message without a route as an error")
    if options.get("sentinel_fanout_compat"):
        note("sentinel_fanout_compat applies only to Python's connections; Chard does not reach kombu before 5.4")
    if options.get("body_encoding") not in (None, "base64"):
        report.refuse("Chard cannot decode this body_encoding in broker_transport_options; remove it")
    if options.get("credential_provider"):
        report.refuse("Chard cannot call the credential_provider in broker_transport_options; use a password")
    if names := sorted(map(str, options.keys() - _TRANSLATED - _ONLY_PYTHON)):
        note(f"Chard ignores {', '.join(names)}, which kombu 5.7 does not use with Redis")
