"""Measures how much later than under Celery a task started, without counting the delays that are a matter of chance.

Neither worker promises an order across queues or workers, and both prefetch tasks that then wait behind a long one.
So a task is late only while a worker could have started it, and the busy workers cannot have prefetched it.
"""

#: Seconds between two looks at the workers.
RESOLUTION = 0.25


class Lateness:
    def __init__(self, history, broker, control, chard):
        self.history = history
        #: Without Redis, both workers keep a countdown until it has run, even if they are busy when it is due.
        self.keeps_countdowns = broker == "rabbitmq" and not history.app.results
        self.control = control
        self.chard = chard
        #: For each task, the times between which it was overdue under Chard.
        self.overdue = {
            task.tag: (self.expected_start(task), self.end_of_wait(task)) for task in history.tasks.values()
        }

    def expected_start(self, task):
        """Celery's start on the clock of Chard's fleet. Each step synchronizes the clocks, since its length varies."""
        start = self.control.start(task.tag)
        step = self.control.step_at(start)
        expected = self.chard.steps[step] + start - self.control.steps[step]
        return max(expected, self.chard.due(task))

    def end_of_wait(self, task):
        chard = self.chard
        if task.tag in chard.runs:
            return chard.start(task.tag)
        return min(chard.discarded(task), chard.expiry(task), chard.lines[-1].at)

    def seconds(self, task, at_least):
        """Returns 0 without measuring if the whole delay is less than `at_least`."""
        begin, end = self.overdue[task.tag]
        if end - begin < at_least:
            return 0
        moments = (begin + number * RESOLUTION for number in range(int((end - begin) / RESOLUTION)))
        return RESOLUTION * sum(self.could_start(task, moment) for moment in moments)

    def could_start(self, task, moment):
        begin, end = self.chard.accident
        if begin <= moment < end:
            return False
        has_free_worker = False
        may_be_prefetched = 0
        for worker, options in self.chard.workers.items():
            running = self.chard.running(worker, moment)
            is_ready = self.chard.is_ready(worker, moment)
            ahead = [run for run in running if not self.has_overtaken(run, task)]
            is_held_up = self.is_throttled(worker, task, moment) or self.is_full_of_countdowns(worker, moment)
            if is_ready and len(ahead) < options.slots and not is_held_up:
                has_free_worker = True
            elif (is_ready or running) and task.countdown and self.keeps_countdowns:
                return False
            elif is_ready or running:
                may_be_prefetched += max(0, options.window - len(running) * options.acks_late)
        return has_free_worker and sum(a <= moment < b for a, b in self.overdue.values()) > may_be_prefetched

    def has_overtaken(self, run, task):
        """It was sent later to the same queue with the same priority, and Celery kept that order."""
        other = self.history.tasks[run.tag]
        is_behind = other.step > task.step and self.control.start(other.tag) > self.control.start(task.tag)
        return is_behind and not other.is_held and (other.queue, other.priority) == (task.queue, task.priority)

    def is_full_of_countdowns(self, worker, moment):
        """After a rollback. Celery's own worker may fetch nothing more until one of them is due."""
        if not worker.startswith("celery"):
            return False
        chard = self.chard
        tasks = self.history.tasks.values()
        delayed = [task for task in tasks if task.countdown and chard.sent(task) <= moment < chard.due(task)]
        return len(delayed) >= chard.workers[worker].window

    def is_throttled(self, worker, task, moment):
        """Whether its rate limit is used up by a task that may go first."""
        rate = self.chard.workers[worker].rate_limit
        if not rate or not task.batch.limited:
            return False
        runs = (run for run in self.chard.runs_on(worker) if self.history.tasks[run.tag].batch.limited)
        return any(0 <= moment - run.start < 1.2 / rate and not self.has_overtaken(run, task) for run in runs)
