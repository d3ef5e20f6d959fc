"""What the ledger of one fleet says about its tasks and its workers."""

import bisect
import math
from collections import defaultdict
from dataclasses import dataclass

from .history import Options, Task

NOT_IN_TIMELINE = ("launch", "accepted", "look", "finish")


@dataclass
class Run:
    """One execution of a task's code."""

    tag: str
    worker: str
    start: float
    end: float | None = None
    error: str | None = None


class Record:
    def __init__(self, history, lines):
        self.history = history
        self.lines = lines
        self._events = defaultdict(list)
        #: By tag, in the order of their starts.
        self.runs = {}
        by_name = {}
        for line in lines:
            self._events[line.event].append(line)
            if line.event == "start":
                run = by_name[line.run] = Run(line.tag, line.worker, line.at)
                self.runs.setdefault(line.tag, []).append(run)
            elif line.event in ("end", "error"):
                by_name[line.run].end = line.at
                by_name[line.run].error = getattr(line, "error", None)
        #: The time at which each step began.
        self.steps = [line.at for line in self.all("step")]
        self.workers = {line.worker: Options(**line.options) for line in self.all("launch")}

    def all(self, event):
        return self._events[event]

    def last(self, event):
        return next(reversed(self.all(event)), None)

    def step_at(self, moment):
        return bisect.bisect(self.steps, moment) - 1

    # Workers

    def launched(self, worker: str) -> float:
        return next(line.at for line in self.all("launch") if line.worker == worker)

    def holders(self, begin: float, end: float) -> list[str]:
        """The workers that may have held tasks between these times."""
        gone = {line.worker for line in self.all("stopped") if line.at < begin}
        return [name for name in self.workers if self.launched(name) <= end and name not in gone]

    def last_ready(self, worker, moment):
        return max(
            (one.at for one in self.all("ready") if one.worker == worker and one.at <= moment), default=-math.inf
        )

    def is_ready(self, worker, moment):
        """It has started, and has not been sent TERM or HUP since."""
        left = (line.at for line in self.all("leave") if line.worker == worker and line.at <= moment)
        return self.last_ready(worker, moment) > max(left, default=-math.inf)

    def runs_on(self, worker):
        return [run for runs in self.runs.values() for run in runs if run.worker == worker]

    def running(self, worker, moment):
        return [run for run in self.runs_on(worker) if run.start <= moment < (run.end or math.inf)]

    @property
    def accident(self):
        """The times of its beginning and its end. Both are infinite if there was none."""
        return tuple(line.at if (line := self.last(event)) else math.inf for event in ("begin", "recovered"))

    # Tasks

    def start(self, tag):
        return self.runs[tag][0].start if tag in self.runs else math.inf

    def has_ended(self, tag):
        return any(run.end for run in self.runs.get(tag, ()))

    def has_succeeded(self, tag):
        return any(run.end and not run.error for run in self.runs.get(tag, ()))

    def ran_once(self, tag):
        return self.has_succeeded(tag) and len(self.runs[tag]) == 1

    def is_dead_letter(self, task: Task) -> bool:
        return any(task.id in line.ids for line in self.all("dead_letters"))

    def follows_dead_letter(self, task: Task) -> bool:
        return any(self.is_dead_letter(self.history.tasks[tag]) for tag in task.after)

    def was_killed(self, run: Run, slack: float) -> bool:
        """Its worker was killed while it ran, or within `slack` seconds of its end."""
        return any(one.worker == run.worker and (run.end or math.inf) > one.at - slack for one in self.all("killed"))

    def sent(self, task):
        """The earliest time at which its message can have been sent."""
        return min(map(self.start, task.after), default=self.steps[task.step])

    def accepted(self, task: Task) -> float:
        """The time from which the broker certainly had it. Infinite if another task sends it."""
        lines = (line for line in self.all("accepted") if line.batch == task.batch.number and not task.after)
        return next((line.at for line in lines), math.inf)

    def left(self, task: Task) -> float:
        """The earliest time at which it can have stopped waiting."""
        return min(self.start(task.tag), self.discarded(task), self.expiry(task))

    def due(self, task):
        """The time from which it could run."""
        ends = (tag in self.runs and self.runs[tag][0].end or math.inf for tag in task.after)
        return max(ends, default=self.steps[task.step]) + task.countdown

    def expiry(self, task):
        return self.steps[task.step] + task.batch.expires if task.batch.expires else math.inf

    def discarded(self, task):
        """The beginning of the first step that may have revoked, purged or flushed it, or infinity."""
        lines = [one for one in self.all("revoked") if not {task.tag, *task.after}.isdisjoint(one.tags)]
        lines += [one for one in self.all("purged") if self.sent(task) < one.at]
        # Only the server has a task that is queued or waits for its time, and only the server has a chord's count.
        waits = task.countdown or len(task.after) > 1
        lines += [one for one in self.all("flushed") if task.id in one.queued or waits and self.sent(task) < one.at]
        return min((self.steps[self.step_at(line.at)] for line in lines), default=math.inf)

    def is_wanted(self, task):
        """Neither revoked, nor expired by the time of the last line."""
        is_revoked = any(not {task.tag, *task.after}.isdisjoint(line.tags) for line in self.all("revoked"))
        return not is_revoked and self.expiry(task) > self.lines[-1].at

    def needs_result(self, task):
        """A flush may delete results. The result of a retry's first attempt is that of its second."""
        flush = self.last("flushed")
        is_last_attempt = f"{task.tag}/retry" not in self.history.tasks
        return self.history.app.results and is_last_attempt and not (flush and self.start(task.tag) < flush.at)

    def timeline(self, tags):
        """The lines about these tasks and about the whole fleet, with seconds since the first step."""
        for line in self.lines:
            if getattr(line, "tag", None) in (None, *tags) and line.event not in NOT_IN_TIMELINE:
                fields = {name: value for name, value in vars(line).items() if name not in ("number", "at", "event")}
                details = " ".join(f"{name}={value}" for name, value in fields.items() if name != "run")
                yield f"{line.at - self.steps[0]:6.1f} {line.event} {details}"[:160]
