"""What a history consists of: an app, and steps that send work, operate the fleet or cause an accident."""

import uuid
from dataclasses import dataclass, fields
from functools import cached_property

BROKERS = ("redis", "rabbitmq")
#: The length of a task that runs until a `release` step.
HELD = "held"
#: Seconds between a retry and its second attempt.
RETRY_COUNTDOWN = 2


def task_id(tag):
    """The same in every run, and in the second app. Both attempts of a retry share it."""
    return str(uuid.uuid5(uuid.NAMESPACE_URL, tag.removesuffix("/retry")))


def describe(value):
    """The fields of a dataclass that differ from their defaults."""
    pairs = ((field, getattr(value, field.name)) for field in fields(value))
    return " ".join(f"{field.name}={one}" for field, one in pairs if one != field.default)


@dataclass(frozen=True)
class Options:
    """What a deploy can change."""

    acks_late: bool
    prefetch_multiplier: int
    pool: str
    concurrency: int
    #: Tasks per second, for batches that are `limited`.
    rate_limit: int | None

    @property
    def slots(self):
        return 1 if self.pool == "solo" else self.concurrency

    @property
    def window(self):
        """The number of unacknowledged messages that Celery's worker may hold."""
        return self.concurrency * self.prefetch_multiplier

    @property
    def capacity(self) -> int:
        """The number of unstarted tasks that a worker may have, with those that its slots are about to start."""
        return self.window + self.slots


@dataclass(frozen=True)
class App:
    workers: int
    queues: int
    results: bool
    #: What separates a second app on the same servers from this one: "database", "prefix", or None without one.
    second_app: str | None
    #: Seconds for which a worker remembers a revocation. A few seconds stand for a task that waits for hours.
    revocation_lifetime: int
    #: Its `queue_order_strategy` on Redis.
    queue_order: str = "round_robin"
    #: Whose `purge` command the operator uses: "celery", or "own" for that of the fleet's workers.
    purge_command: str = "celery"


@dataclass(frozen=True)
class Batch:
    """Tasks or workflows of one kind, which are sent together."""

    number: int
    kind: str
    count: int
    shape: str = "plain"
    #: Seconds, or HELD.
    length: float | str = 0
    #: The batch uses these queues in turn.
    queues: tuple[int, ...] = (0,)
    priorities: tuple[int | None, ...] = (None,)
    countdown: int = 0
    expires: int | None = None
    limited: bool = False
    size: int = 0


@dataclass(frozen=True)
class Accident:
    kind: str
    #: None if it lasts until the end of the history.
    seconds: float | None
    #: "broker" or "results", for a stall or a flush.
    server: str | None = None


@dataclass(frozen=True)
class Step:
    """`action` names a method of `Fleet`. `pause` is the time between its end and the next step."""

    action: str
    subject: Batch | Accident | Options | tuple[str, ...] | None = None
    pause: float = 0

    def __str__(self):
        subject = " ".join(self.subject) if isinstance(self.subject, tuple) else self.subject and describe(self.subject)
        return " ".join(filter(None, [self.action, subject])) + (f", then wait {self.pause:g} s" if self.pause else "")


@dataclass(frozen=True)
class Task:
    """One execution that the history asks for."""

    tag: str
    batch: Batch
    #: The number of the step that sends it, or that sends its workflow.
    step: int
    queue: int
    priority: int | None
    #: The tasks that send it.
    after: tuple[str, ...] = ()

    @property
    def id(self):
        return task_id(self.tag)

    @property
    def countdown(self):
        return RETRY_COUNTDOWN if self.tag.endswith("/retry") else 0 if self.after else self.batch.countdown

    @property
    def is_held(self):
        return self.batch.length == HELD and not self.after


def tasks_of(batch, step):
    for number in range(batch.count):
        tag = f"{batch.number}.{number}"
        members = (f"{tag}/a", f"{tag}/b")
        parts = {
            "plain": {tag: ()},
            "retry": {tag: (), f"{tag}/retry": (tag,)},
            "chain": {tag: (), f"{tag}/next": (tag,)},
            "subtasks": {tag: (), f"{tag}/first": (tag,), f"{tag}/last": (tag,)},
            "chord": {**dict.fromkeys(members, ()), f"{tag}/body": members},
        }[batch.shape]
        queue = batch.queues[number % len(batch.queues)]
        priority = batch.priorities[number % len(batch.priorities)]
        yield from (Task(part, batch, step, queue, priority, after) for part, after in parts.items())


@dataclass(frozen=True)
class History:
    seed: int
    app: App
    options: Options
    steps: tuple[Step, ...]

    @cached_property
    def tasks(self):
        """By tag. A task comes after those that send it."""
        sends = ((step.subject, number) for number, step in enumerate(self.steps) if step.action == "send")
        return {task.tag: task for send in sends for task in tasks_of(*send)}

    @cached_property
    def accident(self):
        return next((step.subject for step in self.steps if isinstance(step.subject, Accident)), None)

    def has(self, *actions, after=-1):
        """Whether one of these actions follows the step with the number `after`."""
        return any(step.action in actions for step in self.steps[after + 1 :])

    def __str__(self):
        steps = (f"  {number:2}. {step}" for number, step in enumerate(self.steps))
        return "\n".join([f"History {self.seed}: {describe(self.app)} {describe(self.options)}", *steps])
