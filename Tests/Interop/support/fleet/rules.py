"""Compares the records of the two fleets. Tests/README.md lists the rules and what they allow."""

import math
from collections.abc import Iterator
from dataclasses import dataclass

from .history import Task
from .lateness import Lateness
from .looks import Looks
from .order import Order

#: Seconds by which a task may be late, and by which it may be late if it then expires.
LATE = 12
LATE_AND_EXPIRED = 6
#: A lease lasts 10 s and is renewed every 2 s, so it can end 8 s after a cut begins.
SHORTEST_FATAL_CUT = 7.5
#: Seconds between a worker's last check of a task and the task's first line, or between its end and its ack.
SLACK = 3


@dataclass(frozen=True)
class Finding:
    rule: str
    detail: str
    task: Task | None = None

    def __str__(self):
        return f"{self.rule}: {f'task {self.task.tag} ' if self.task else ''}{self.detail}"


def findings(history, broker, control, chard):
    return list(Comparison(history, broker, control, chard).findings())


class Comparison:
    def __init__(self, history, broker, control, chard):
        self.history = history
        self.broker = broker
        self.control = control
        self.chard = chard
        self.lateness = Lateness(history, broker, control, chard)

    def findings(self):
        tasks = self.history.tasks.values()
        if not self.control.all("stuck"):
            yield from (Finding("stuck", f"{line.worker} did not {line.what}") for line in self.chard.all("stuck"))
        for task in tasks:
            if self.control.ran_once(task.tag) and not self.met_kill(task):
                for rule in self.lost, self.repeated, self.killed, self.stranded, self.hidden, self.late:
                    if detail := rule(task):
                        yield Finding(rule.__name__, detail, task)
            for rule in self.vanished, self.started_again, self.misreported:
                if detail := rule(task):
                    yield Finding(rule.__name__, detail, task)
        discarded = [task for task in tasks if task.tag not in self.control.runs and task.tag in self.chard.runs]
        for rule in self.revoked, self.expired, self.purged:
            yield from (Finding(rule.__name__, detail, task) for task, detail in rule(discarded))
        yield from self.observed()

    def observed(self) -> Iterator[Finding]:
        """What others see. A rule counts only if Celery's fleet has kept it in this history."""
        for checks, rule in (Looks, Looks.miscounted), (Looks, Looks.mislisted), (Order, Order.misordered):
            if not any(rule(checks(self.control, self.broker))):
                yield from (Finding(rule.__name__, detail) for detail in rule(checks(self.chard, self.broker)))

    # Chard's own guarantees, whatever Celery did

    @property
    def has_redis(self) -> bool:
        return self.broker == "redis" or self.history.app.results

    def vanished(self, task: Task) -> str | None:
        """A task that dies with its worker runs again, or is a dead letter whose caller knows."""
        chard = self.chard
        if chard.is_dead_letter(task):
            is_unknown = chard.needs_result(task) and task.tag not in chard.last("finish").stored
            return "is a dead letter without a final state" if is_unknown else None
        if chard.has_ended(task.tag) or not any(chard.was_killed(run, 0) for run in chard.runs.get(task.tag, ())):
            return None
        if self.can_report and chard.is_wanted(task) and chard.discarded(task) == math.inf:
            return "died with its worker, and was not reported"
        return None

    @property
    def can_report(self) -> bool:
        """A flush deletes the records of running tasks, and Celery's workers do not read them."""
        return self.has_redis and not self.history.has("flush", "roll_back")

    def started_again(self, task: Task) -> str | None:
        """A task that was acknowledged early starts once. On RabbitMQ, that needs a worker that reaches Redis."""
        chard = self.chard
        first, *others = chard.runs.get(task.tag) or [None]
        if not others or chard.workers[first.worker].acks_late or not self.can_report:
            return None
        accident = self.history.accident
        if self.broker == "rabbitmq" and accident and accident.server != "broker":
            return None
        if any(len(chard.runs.get(tag, ())) > 1 for tag in task.after):
            return None
        return f"was acknowledged early, and started {1 + len(others)} times"

    def misreported(self, task: Task) -> str | None:
        if self.chard.is_dead_letter(task) and not self.chard.all("killed"):
            return "is a dead letter, although no worker has died"
        return None

    # Tasks that Celery ran once and to their end

    def met_kill(self, task: Task) -> bool:
        """Chance decides which tasks a killed worker has."""
        chard = self.chard
        if chard.is_dead_letter(task) or chard.follows_dead_letter(task):
            return True
        return any(chard.was_killed(run, SLACK) for tag in (task.tag, *task.after) for run in chard.runs.get(tag, ()))

    def lost(self, task):
        chard = self.chard
        # If the task that sends it is missing, only that one is reported.
        if task.tag in chard.runs or not all(map(chard.has_succeeded, task.after)):
            return None
        if chard.is_wanted(task) and chard.discarded(task) == math.inf:
            return "never started"

    def repeated(self, task):
        count = len(self.chard.runs.get(task.tag, ()))
        # If Celery repeats tasks too, chance decides which ones.
        if count < 2 or any(len(runs) > 1 for runs in self.control.runs.values()):
            return None
        if not any(len(self.chard.runs.get(tag, ())) > 1 for tag in task.after) and not self.was_cut_off(task):
            return f"started {count} times"

    def was_cut_off(self, task):
        """Late acknowledgement repeats the tasks of a worker that loses its lease or its AMQP connection."""
        accident = self.history.accident
        (begin, end) = self.chard.accident
        if begin == math.inf:
            return False
        is_on_rabbitmq = self.broker == "rabbitmq"
        ends_with_reset = accident.kind in ("broken_link", "lost_reply")
        is_cut = accident.kind == "cut" or ends_with_reset or is_on_rabbitmq and accident.server == "broker"
        is_reset = is_on_rabbitmq and ends_with_reset
        return (is_reset or is_cut and end - begin > SHORTEST_FATAL_CUT) and any(
            run.worker in self.chard.last("begin").workers
            and self.chard.workers[run.worker].acks_late
            and run.start < end + SLACK
            and (run.end or math.inf) > begin - SLACK
            for run in self.chard.runs[task.tag]
        )

    def killed(self, task):
        if task.tag in self.chard.runs and not self.chard.has_succeeded(task.tag):
            error = self.chard.runs[task.tag][-1].error
            return f"failed with {error}" if error else "started, but never ended"

    def stranded(self, task):
        is_missing = task.tag in self.control.last("finish").stored and task.tag not in self.chard.last("finish").stored
        if is_missing and self.chard.has_succeeded(task.tag) and self.chard.needs_result(task):
            return "ended, but has no final state"

    def hidden(self, task):
        """An autoscaler starts the first worker only if it sees a queued message."""
        control = self.control.last("scale_from_zero")
        chard = self.chard.last("scale_from_zero")
        if chard and control.queued and not chard.queued and self.control.start(task.tag) > control.at:
            if self.chard.due(task) + SLACK < chard.at < self.lateness.end_of_wait(task):
                return "was due while no worker ran, but the queues were empty"

    def late(self, task):
        chard = self.chard
        end = self.lateness.end_of_wait(task)
        has_expired = task.tag not in chard.runs and end == chard.expiry(task)
        if has_expired or task.tag in chard.runs or chard.discarded(task) < math.inf:
            limit = LATE_AND_EXPIRED if has_expired else LATE
            if (seconds := self.lateness.seconds(task, limit)) >= limit:
                return f"waited at least {seconds:.0f} s longer than under Celery" + ", and expired" * has_expired

    # Tasks that Celery never started, and Chard did

    def revoked(self, tasks):
        """Without mingle, only a worker that has confirmed a revocation knows it, and only until it restarts."""
        for task in tasks:
            run = self.chard.runs[task.tag][0]
            if any(
                task.tag in line.tags
                and run.worker in line.workers
                and self.chard.last_ready(run.worker, run.start) < line.at < run.start - SLACK
                for line in self.chard.all("revoked")
            ):
                yield task, "ran after its worker had confirmed the revocation"

    def expired(self, tasks):
        for task in tasks:
            if (seconds := self.chard.start(task.tag) - self.chard.expiry(task)) > 2 * SLACK:
                yield task, f"ran {seconds:.0f} s after its expiry"

    def purged(self, tasks):
        """Prefetched tasks survive a purge under both workers, and chance decides which ones those are."""
        chard = self.chard
        for purge in chard.all("purged"):
            step = chard.step_at(purge.at)
            survivors = [
                task
                for task in tasks
                if task.step < step and not task.after and chard.start(task.tag) > purge.at + SLACK
            ]
            alive = (name for name in chard.workers if chard.is_ready(name, purge.at) or chard.running(name, purge.at))
            if len(survivors) > (window := sum(chard.workers[name].window for name in alive)):
                detail = f"ran after a purge, as one of {len(survivors)}; the workers may prefetch {window}"
                yield from ((task, detail) for task in survivors)
