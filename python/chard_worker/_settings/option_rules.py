"""The rules for the task option `chard`, so that a test finds a mistake without the executable.

`TaskSettings` and `FlowKeyCheck` are the counterparts in Swift. The fixture `task_options.json` keeps both the same.
"""

from collections.abc import Mapping
from typing import Any

from .._common import parameters
from .option_reader import Reader, is_none, nearest, plain_number, quoted, text_of, unit_text
from .report import Unsupported
from .values import DAY

KEYS = (
    "rate_limit", "rate_limit_scope", "time_limit", "soft_time_limit", "delivery", "max_deliveries", "ignore_result",
    "reject_on_worker_lost", "leased", "concurrency", "unique", "debounce",
)  # fmt: skip
_OWNER_HEADERS = ("tenant_id", "chard_client")
_WAITS = (0.05, 7 * DAY)
_TIME_LIMITS = (0.001, 30 * DAY)


def check_values(entries: Mapping[str, Mapping[str, Any]]) -> None:
    """Takes the entries of `tasks.translate`, and reports all mistakes at once."""
    problems: list[str] = []
    for name, entry in entries.items():
        task = Reader(entry, f"tasks.{name}", KEYS, problems)
        _execution(task)
        for rule, check in ("concurrency", _concurrency), ("unique", _unique), ("debounce", _debounce):
            if isinstance(entry.get(rule), dict) or not _is_off(task.text(rule)):
                check(task)
    if problems:
        raise Unsupported("\n".join(f"the Celery app: {problem}" for problem in dict.fromkeys(problems)))


def check_keys(name: str, task: Any, entry: Mapping[str, Any]) -> None:
    """Rejects a key that no call can have. A worker does this in Swift, because queues.yaml may replace the rule."""
    keys = [(rule, key) for rule in ("concurrency", "unique", "debounce") for key in _keys(entry.get(rule))]
    found = parameters.of_task(task) if keys else []
    names = [one.name for one in parameters.positional(found)]
    if not names or len(names) < len(found):
        return
    for rule, key in keys:
        first = key.partition(".")[0]
        if first in names or key in _OWNER_HEADERS or first.isdecimal() and int(first) < len(names):
            continue
        hint = f'did you mean "{near}"?' if (near := nearest(key, names)) else "use one of these, or its position"
        raise Unsupported(
            f'the {rule} key "{key}" of task {name} is not one of its parameters ({", ".join(names)}); {hint}'
        )


def _keys(rule: object) -> list[str]:
    given = rule.get("key") if isinstance(rule, dict) else None
    return [] if given is None else [text_of(one) for one in (given if isinstance(given, list) else [given])]


def _is_off(text: str | None) -> bool:
    return text is None or text == "false" or is_none(text)


def _execution(task: Reader) -> None:
    rate = task.text("rate_limit")
    if rate is not None and rate != "0" and not is_none(rate):
        count, slash, unit = rate.partition("/")
        if (plain_number(count.strip()) or 0) <= 0 or slash and unit.strip() not in ("s", "m", "h"):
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


def _concurrency(task: Reader) -> None:
    rule = task.section("concurrency", "limit", "key")
    if rule is None:
        task.integer("concurrency", 1, 1_000_000)
    elif rule.requires("limit", "set the number of tasks that can run at once, e.g. limit: 3"):
        if rule.integer("limit", 1, 1_000_000):
            rule.values("key")


def _unique(task: Reader) -> None:
    rule = task.section("unique", "key", "while", "for")
    if rule is None:
        task.flag("unique")
    else:
        rule.values("key")
        rule.choice("while", "waiting", "running", "period")
        rule.duration("for", 1, 365 * DAY)


def _debounce(task: Reader) -> None:
    rule = task.section("debounce", "key", "wait", "at_most")
    if rule is None:
        task.duration("debounce", *_WAITS)
    elif rule.requires("wait", "set the quiet period, e.g. wait: 5s") and (wait := rule.duration("wait", *_WAITS)):
        rule.values("key")
        if (rule.duration("at_most", *_WAITS) or wait) < wait:
            rule.problem("at_most", "must not be shorter than wait")
