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


def waits_for_its_time(task):
    return task.countdown or task.batch.limited


def has_later_backlog(history, task):
    return any(one.step > task.step and is_slow_backlog(one) for one in history.tasks.values())


def is_slow_backlog(task):
    return task.batch.kind == "backlog" and task.batch.length


def follows_limited_backlog(history, task, *actions):
    """Whether one of the actions lies between a rate-limited backlog and the task."""
    backlogs = {one.step for one in history.tasks.values() if one.batch.kind == "backlog" and one.batch.limited}
    return any(step.action in actions for first in backlogs for step in history.steps[first : task.step])


def has_busy_worker(history):
    return any(one.is_held or is_slow_backlog(one) for one in history.tasks.values())


def revocations(history):
    return sum(step.action == "revoke" for step in history.steps)


def has_several_workers(history):
    """After a deploy, an old worker may still run beside the new one."""
    return history.app.workers > 1 or history.has("add_worker", "deploy")


FAULTS = (
    Fault(
        "a rate-limited backlog keeps its schedule when the limit or the number of workers changes",
        ("late", "lost"),
        lambda history, task: task.batch.limited and history.has("deploy", "add_worker", after=task.step),
    ),
    Fault(
        "a rate limit stays booked for a backlog that was flushed or purged",
        ("late", "lost"),
        lambda history, task: task.batch.limited and follows_limited_backlog(history, task, "flush", "purge"),
    ),
    Fault(
        "a rate-limited backlog falls behind later tasks, and then fills Celery's prefetch window after a rollback",
        ("late",),
        lambda history, task: follows_limited_backlog(history, task, "roll_back"),
    ),
    Fault(
        "a delayed task that is due waits behind the tasks that were sent after it",
        ("late",),
        lambda history, task: waits_for_its_time(task) and has_later_backlog(history, task),
    ),
    Fault(
        "a later revocation deletes an expired one whose task is still waiting",
        ("revoked",),
        lambda history, task: history.app.revocation_lifetime < 60 and revocations(history) > 1,
    ),
    Fault(
        "a purge misses a rate-limited backlog",
        ("purged",),
        lambda history, task: task.batch.limited,
    ),
    Fault(
        "without a worker, due tasks do not return to their Redis list",
        ("hidden",),
        lambda history, task: waits_for_its_time(task),
        ("redis",),
    ),
    Fault(
        "after a rollback, Celery's workers find delayed tasks on Redis late or never",
        ("late", "lost"),
        lambda history, task: waits_for_its_time(task) and history.has("roll_back", after=task.step),
        ("redis",),
    ),
    Fault(
        "the prefetch limit applies to each queue, so a busy worker keeps tasks from an idle one",
        ("late",),
        lambda history, task: history.app.queues > 1 and has_several_workers(history) and has_busy_worker(history),
    ),
    Fault(
        "the prefetch limit applies to each queue, so more tasks survive a purge",
        ("purged",),
        lambda history, task: history.app.queues > 1,
    ),
)


def fault_of(history, broker, finding):
    """The name of the known fault that explains the finding, or None."""
    for fault in FAULTS:
        if finding.rule in fault.rules and broker in fault.brokers and fault.applies(history, finding.task):
            return fault.name
    return None
