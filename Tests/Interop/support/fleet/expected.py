"""Known faults, whose findings do not fail the test. The list must end up empty.

An entry names the rules that the fault breaks, and what the history and the task must contain.
Delete the entry when you fix the fault.
"""

from collections.abc import Callable
from dataclasses import dataclass

from .history import History, Task


@dataclass(frozen=True)
class Fault:
    name: str
    rules: tuple[str, ...]
    applies: Callable[[History, Task], object]
    brokers: tuple[str, ...] = ("redis", "rabbitmq")


def follows_rolled_back_backlog(history, task):
    """Whether a long task follows a rate-limited backlog, and a rollback follows that."""
    tasks = history.tasks.values()
    backlogs = [one.step for one in tasks if one.batch.kind == "backlog" and one.batch.limited and one.step < task.step]
    held = [one.step for one in tasks if one.is_held and backlogs and one.step > min(backlogs)]
    return held and history.has("roll_back", after=min(held))


FAULTS = (
    Fault(
        "a long task passes a rate-limited backlog, which then fills Celery's prefetch window after a rollback",
        ("late",),
        follows_rolled_back_backlog,
    ),
)


def fault_of(history, broker, finding):
    """The name of the known fault that explains the finding, or None."""
    for fault in FAULTS:
        if finding.rule in fault.rules and broker in fault.brokers and fault.applies(history, finding.task):
            return fault.name
    return None
