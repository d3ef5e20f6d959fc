"""Checks the observer's looks at one fleet against that fleet's own ledger.

The fleets are not in lockstep, so their looks cannot be compared directly. rules.py applies these checks to both.
"""

import itertools
import math
from collections import Counter
from collections.abc import Callable, Iterator

from ..combinations.record import Line
from .history import Task
from .record import Record

#: Seconds for which every look must be wrong. A task that is on its way to or from a worker is seen nowhere.
LASTING = 3


class Looks:
    def __init__(self, record: Record, broker: str) -> None:
        self._record = record
        self._broker = broker
        self._tasks = record.history.tasks

    def miscounted(self) -> Iterator[str]:
        """A queue's length counts its waiting tasks, except those that are prefetched or have a countdown."""
        for check in self._too_short, self._too_long:
            yield from self._lasting(check, self._record.all("look"))

    def mislisted(self) -> Iterator[str]:
        """`inspect` lists the running and the delayed tasks, none that has ended, and only a window as reserved."""
        looks = [look for look in self._record.all("look") if look.lists]
        for check in self._not_active, self._not_scheduled, self._listed_after_end, self._too_many_reserved:
            yield from self._lasting(check, looks)

    def _lasting(self, check: Callable[[Line], dict[str, str]], looks: list[Line]) -> Iterator[str]:
        """`check` returns a description for each subject that is wrong in a look."""
        wrong_since: dict[str, float] = {}
        for look in looks:
            wrong = check(look)
            wrong_since = {subject: wrong_since.get(subject, look.at) for subject in wrong}
            for subject, since in wrong_since.items():
                if look.since - since >= LASTING:
                    yield f"at {look.at - self._record.steps[0]:.0f} s, {wrong[subject]}"
                    return

    # Queue lengths

    def _too_short(self, look: Line) -> dict[str, str]:
        record = self._record
        waiting = Counter(task.queue for task in self._waiting(look) if not task.countdown)
        missing = [max(0, waiting[queue] - length) for queue, length in enumerate(look.lengths)]
        capacity = sum(record.workers[name].capacity for name in record.holders(look.since, look.at))
        # RabbitMQ 4 has a window for each queue.
        count = max(missing) if self._broker == "rabbitmq" else sum(missing)
        if count <= capacity:
            return {}
        return {"queues": f"the lengths {look.lengths} lacked {count} waiting tasks; the workers may hold {capacity}"}

    def _too_long(self, look: Line) -> dict[str, str]:
        record = self._record
        sent = (task for task in self._tasks.values() if record.sent(task) < look.at)
        count = sum(task.tag not in record.runs or record.runs[task.tag][-1].start > look.since for task in sent)
        if sum(look.lengths) <= count:
            return {}
        return {"queues": f"the lengths were {look.lengths}, but only {count} tasks were waiting"}

    def _waiting(self, look: Line) -> list[Task]:
        """The tasks that were certainly waiting during the whole look."""
        record = self._record
        return [one for one in self._tasks.values() if record.accepted(one) < look.since < look.at < record.left(one)]

    # inspect

    def _not_active(self, look: Line) -> dict[str, str]:
        return {
            run.tag: f"`inspect active` lacked task {run.tag}, which ran on {worker}"
            for worker, tags in look.lists["active"].items()
            for run in self._record.running(worker, look.since)
            if (run.end or math.inf) > look.at and run.tag.removesuffix("/retry") not in tags
        }

    def _not_scheduled(self, look: Line) -> dict[str, str]:
        """A delayed task is still in its queue while all windows are full."""
        record = self._record
        replies = look.lists["scheduled"]
        # A worker that is shutting down is not asked.
        if set(record.holders(look.since, look.at)) != set(replies):
            return {}
        listed = set(itertools.chain(*replies.values()))
        delayed = (task for task in self._waiting(look) if task.countdown and record.due(task) > look.at + LASTING)
        unlisted = Counter(task.queue for task in delayed if task.tag not in listed)
        return {
            f"queue-{queue}": f"`inspect scheduled` lacked {count} delayed tasks of queue-{queue}"
            for queue, count in unlisted.items()
            if count > look.lengths[queue]
        }

    def _listed_after_end(self, look: Line) -> dict[str, str]:
        def has_ended(tag: str) -> bool:
            last = f"{tag}/retry" if f"{tag}/retry" in self._tasks else tag
            runs = self._record.runs.get(last)
            return bool(runs) and all((run.end or math.inf) < look.since for run in runs)

        return {
            tag: f"`inspect {command}` listed task {tag}, which had ended"
            for command, replies in look.lists.items()
            for tag in itertools.chain(*replies.values())
            if has_ended(tag)
        }

    def _too_many_reserved(self, look: Line) -> dict[str, str]:
        """Celery's worker holds due countdowns in addition to its window."""
        wrong = {}
        for worker, tags in look.lists["reserved"].items():
            tasks = (self._tasks[tag] for tag in tags)
            counts = Counter(task.queue for task in tasks if not task.countdown and task.batch.shape != "retry")
            count = max(counts.values(), default=0) if self._broker == "rabbitmq" else counts.total()
            if count > (capacity := self._record.workers[worker].capacity):
                wrong[worker] = f"`inspect reserved` listed {count} tasks for {worker}, which may hold {capacity}"
        return wrong
