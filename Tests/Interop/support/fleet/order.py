"""Finds the tasks that started before more urgent ones, which were in the broker when their worker fetched them.

On Redis, kombu fetches by priority over all queues, and then by `queue_order_strategy`. RabbitMQ compares priorities
only within a queue. Neither reorders what a worker has prefetched.
"""

import math
from collections.abc import Iterator

from .history import Task
from .record import Record, Run


class Order:
    def __init__(self, record: Record, broker: str) -> None:
        self._record = record
        self._broker = broker
        self._app = record.history.app
        # A countdown or a rate limit holds a task back, and the time at which a task sends another is not known.
        tasks = (one for one in record.history.tasks.values() if not (one.after or one.countdown or one.batch.limited))
        #: In the order in which they were sent.
        self._tasks = {task.tag: task for task in tasks}

    def misordered(self) -> Iterator[str]:
        record = self._record
        # An accident leaves tasks with workers that cannot start them.
        end = min(record.accident[0], *(line.at for line in record.all("flushed") + record.all("killed")), math.inf)
        for worker in record.workers:
            runs = sorted((run for run in record.runs_on(worker) if run.tag in self._tasks), key=lambda run: run.start)
            for number, run in enumerate(runs):
                if run.start < end and (detail := self._check(run, runs[:number])):
                    yield detail

    def _check(self, run: Run, earlier: list[Run]) -> str | None:
        record = self._record
        task = self._tasks[run.tag]
        fetched = self._earliest_fetch(run, earlier)
        sent_before = list(self._tasks)[: list(self._tasks).index(task.tag)]
        passed = [
            other.tag
            for other in self._tasks.values()
            if self._is_more_urgent(other, task)
            and (other.tag in sent_before or record.accepted(other) < fetched)
            and record.left(other) > run.start
        ]
        # Other workers may have prefetched some, and this worker's other slots may be about to start some.
        others = (name for name in record.holders(fetched, run.start) if name != run.worker)
        allowed = sum(record.workers[name].capacity for name in others) + record.workers[run.worker].slots - 1
        if len(passed) <= allowed:
            return None
        return f"task {task.tag} started before {len(passed)} more urgent ones, such as {passed[0]}; {allowed} may wait"

    def _earliest_fetch(self, run: Run, earlier: list[Run]) -> float:
        """A worker starts tasks in the order of their arrival, so at most a full window starts in between."""
        if self._broker == "rabbitmq":
            earlier = [one for one in earlier if self._tasks[one.tag].queue == self._tasks[run.tag].queue]
        capacity = self._record.workers[run.worker].capacity
        return earlier[-capacity - 1].start if len(earlier) > capacity else self._record.launched(run.worker)

    def _is_more_urgent(self, one: Task, other: Task) -> bool:
        if self._broker == "rabbitmq":
            return one.queue == other.queue and (one.priority or 0) > (other.priority or 0)
        return self._rank_on_redis(one) < self._rank_on_redis(other)

    def _rank_on_redis(self, task: Task) -> tuple[int, int]:
        """The priority steps are 0, 3, 6 and 9. The app lists its queues from the last to the first."""
        places = {"round_robin": 0, "priority": -task.queue, "sorted": task.queue}
        return (task.priority or 0) // 3, places[self._app.queue_order]
