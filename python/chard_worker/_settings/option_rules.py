"""The rules for the task option `chard`, so that a test finds a mistake without the executable.

`TaskSettings`, `FlowKeyCheck` and `SharedRuleCheck` are the counterparts in Swift. The fixture `task_options.json`
keeps both the same.
"""

import re
from collections.abc import Mapping
from typing import Any

from .._common import parameters
from .option_reader import Reader, is_none, nearest, plain_number, quoted, seconds_of, text_of, unit_text
from .report import Unsupported
from .values import DAY

KEYS = (
    "rate_limit", "rate_limit_scope", "time_limit", "soft_time_limit", "delivery", "max_deliveries", "ignore_result",
    "reject_on_worker_lost", "leased", "concurrency", "unique", "debounce", "throttle", "fair",
)  # fmt: skip
_OWNER_HEADERS = ("tenant_id", "chard_client")
_WAITS = (0.05, 7 * DAY)
_TIME_LIMITS = (0.001, 30 * DAY)
_MAX_COUNT = 10**12
_RATE_FORM = "a rate such as 10/s, 5000/h or 150/15m, with a whole number and a period of 100ms to 31d"
_FAIR_ADVICE = "name the argument that identifies a customer, e.g. key: customer_id"


def check_values(entries: Mapping[str, Mapping[str, Any]]) -> None:
    """Takes the entries of `tasks.translate`, and reports all mistakes at once."""
    problems: list[str] = []
    for name, entry in entries.items():
        task = Reader(entry, f"tasks.{name}", KEYS, problems)
        _check_execution(task)
        for rule, check in _RULES.items():
            # Only these two can be a list.
            if rule in ("throttle", "fair") and isinstance(entry.get(rule), list):
                check(task)
            elif isinstance(entry.get(rule), dict) or not _is_off(task.text(rule)):
                check(task)
    if problems:
        raise Unsupported("\n".join(f"the Celery app: {problem}" for problem in dict.fromkeys(problems)))


def check_keys(name: str, task: Any, entry: Mapping[str, Any]) -> None:
    """Rejects a key that no call can have. A worker does this in Swift, because queues.yaml may replace the rule."""
    fair = entry.get("fair")
    throttle = entry.get("throttle")
    if not isinstance(fair, dict | None) and not _is_off(text_of(fair)):
        entry = {**entry, "fair": {"key": fair}}

    keys = [(rule, key) for rule in _RULES for key in _keys(entry.get(rule))]
    if isinstance(throttle, dict) and isinstance(cost := throttle.get("cost"), str) and plain_number(cost) is None:
        keys.append(("cost", cost))

    task_parameters = parameters.of_task(task) if keys else []
    names = [parameter.name for parameter in parameters.positional(task_parameters)]
    if not names or len(names) < len(task_parameters):
        return

    for rule, key in keys:
        first = key.partition(".")[0]
        if first in names or key in _OWNER_HEADERS or (first.isdecimal() and int(first) < len(names)):
            continue
        hint = f'did you mean "{near}"?' if (near := nearest(key, names)) else "use one of these, or its position"
        raise Unsupported(
            f'the {rule} key "{key}" of task {name} is not one of its parameters ({", ".join(names)}); {hint}'
        )


def check_shared(entries: Mapping[str, Mapping[str, Any]]) -> None:
    """Rejects tasks that share a rule by its name, but do not agree on it."""
    first: dict[str, tuple[str, str]] = {}
    for name, entry in sorted(entries.items()):
        for rule, form in _shared_forms(name, entry):
            other, expected = first.setdefault(rule, (name, form))
            if form != expected:
                raise Unsupported(
                    f"the tasks {other} and {name} share the {rule}, but one has {expected} and the other {form}; "
                    "make them equal, or use two names"
                )


def _shared_forms(task: str, entry: Mapping[str, Any]) -> list[tuple[str, str]]:
    """Returns the label and a comparable description of each rule that the task can share by name."""

    def with_keys(limit: object, rule: object) -> str:
        return f"{limit} with {len(_keys(rule))} key{'' if len(_keys(rule)) == 1 else 's'}"

    forms = []
    throttle = entry.get("throttle")
    limit = entry.get("concurrency")
    if throttle and not _is_off(text_of(throttle)):
        rule = throttle if isinstance(throttle, dict) else {"rate": throttle}
        rates = sorted(_rates(Reader(rule, "", list(rule), []), "rate").items())
        texts = [f"{count}/{re.sub(r'^1(?=[a-z]$)', '', unit_text(period))}" for period, count in rates]
        forms.append((f'throttle "{rule.get("name") or task}"', with_keys(f"[{', '.join(texts)}]", rule)))
    if isinstance(limit, dict) and limit.get("name"):
        forms.append((f'concurrency limit "{limit["name"]}"', with_keys(int(limit["limit"]), limit)))
    return forms


def _keys(rule: object) -> list[str]:
    given = rule.get("key") if isinstance(rule, dict) else None
    return [] if given is None else [text_of(key) for key in (given if isinstance(given, list) else [given])]


def _is_off(text: str | None) -> bool:
    return text is None or text == "false" or is_none(text)


def _check_execution(task: Reader) -> None:
    """Checks the options that override Celery's own: the rate limit, the time limits and the delivery."""
    rate = task.text("rate_limit")
    if rate is not None and rate != "0" and not is_none(rate):
        count, slash, unit = rate.partition("/")
        if (plain_number(count.strip()) or 0) <= 0 or (slash and unit.strip() not in ("s", "m", "h")):
            task.problem("rate_limit", f"must be a rate such as 10/s, 100/m or 1000/h, or none, not {quoted(rate)}")

    task.choice("rate_limit_scope", "worker", "cluster")
    soft, hard = (task.duration(key, *_TIME_LIMITS, or_none=True) for key in ("soft_time_limit", "time_limit"))
    if soft and hard and soft >= hard:
        task.problem("time_limit", f"must be longer than soft_time_limit, {unit_text(soft)}")

    delivery = task.choice("delivery", "at_least_once", "at_most_once")
    task.integer("max_deliveries", 1, 1000)
    task.flag("ignore_result")
    task.flag("reject_on_worker_lost")
    if task.flag("leased") and delivery == "at_most_once":
        task.problem("leased", "cannot be combined with `delivery: at_most_once`; remove one")


def _check_concurrency(task: Reader) -> None:
    rule = task.section("concurrency", "limit", "key", "name")
    if rule is None:
        task.integer("concurrency", 1, 1_000_000)
    elif rule.requires("limit", "set the number of tasks that can run at once, e.g. limit: 3"):
        if rule.integer("limit", 1, 1_000_000):
            rule.values("key")
            _check_name(rule)


def _check_name(rule: Reader) -> None:
    if (name := rule.text("name")) is not None and not re.fullmatch(r"[A-Za-z0-9._-]{1,100}", name):
        rule.problem("name", f"must be 1 to 100 letters, digits, dots, hyphens or underscores, not {quoted(name)}")


def _check_throttle(task: Reader) -> None:
    rule = task.section("throttle", "rate", "key", "name", "cost")
    if rule is None:
        _rates(task, "throttle")
        return
    _check_name(rule)
    rule.values("key")
    most = min(_rates(rule, "rate").values(), default=_MAX_COUNT)
    if (cost := rule.text("cost")) is not None and plain_number(cost.strip()) is not None:
        if not re.fullmatch(r"[+-]?[0-9]+", cost.strip()) or not 0 <= int(cost) <= most:
            text = f"must be the name of an argument, or a whole number from 0 to {most}, not {quoted(cost)}"
            rule.problem("cost", text)


def _rates(reader: Reader, key: str) -> dict[float, int]:
    """The counts by their periods, in seconds."""
    rates: dict[float, int] = {}
    for text in reader.values(key):
        parts = re.fullmatch(r"\s*(\+?[0-9]{1,19})\s*/\s*(\S*?)([a-z]+)\s*", text)
        period = parts and seconds_of((parts[2] or "1") + parts[3])
        if not parts or not period or not 0.1 <= period <= 31 * DAY or not 1 <= int(parts[1]) <= _MAX_COUNT:
            reader.problem(key, f"must be {_RATE_FORM}, not {quoted(text)}")
            continue
        if period in rates:
            reader.problem(key, f"has two rates with the period of {quoted(text)}; remove one")
        rates[period] = int(parts[1])
    return rates


def _check_fair(task: Reader) -> None:
    rule = task.section("fair", "key", "weights")
    if rule is None:
        if task.values("fair") in ([], ["true"]):
            task.problem("fair", f"needs a key; {_FAIR_ADVICE}")
        return
    if not rule.values("key") and not rule.is_empty:
        rule.problem("key", f"is missing; {_FAIR_ADVICE}")
    rule.numbers("weights", 0.001, 1000.0)


def _check_unique(task: Reader) -> None:
    rule = task.section("unique", "key", "while", "for")
    if rule is None:
        task.flag("unique")
    else:
        rule.values("key")
        rule.choice("while", "waiting", "running", "period")
        rule.duration("for", 1, 365 * DAY)


def _check_debounce(task: Reader) -> None:
    rule = task.section("debounce", "key", "wait", "at_most")
    if rule is None:
        task.duration("debounce", *_WAITS)
    elif rule.requires("wait", "set the quiet period, e.g. wait: 5s") and (wait := rule.duration("wait", *_WAITS)):
        rule.values("key")
        if (rule.duration("at_most", *_WAITS) or wait) < wait:
            rule.problem("at_most", "must not be shorter than wait")


_RULES = {
    "concurrency": _check_concurrency,
    "unique": _check_unique,
    "debounce": _check_debounce,
    "throttle": _check_throttle,
    "fair": _check_fair,
}
