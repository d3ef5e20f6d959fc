"""Draws the history of a seed.

A history has up to three rounds. Each sends some work, and then has one event: an operation, an accident or a long
wait. An event therefore meets tasks that are queued, prefetched or running. Each history uses only three kinds of work,
so that features meet more often than if every batch were drawn from the whole table.
"""

import random
from dataclasses import replace

from . import table
from .history import HELD, Accident, App, Batch, History, Options, Step, tasks_of


def generate(seed):
    return Generator(seed).history()


class Generator:
    def __init__(self, seed):
        self.seed = seed
        self.random = random.Random(seed)
        self.app = App(**self.draw(table.APP))
        self.options = Options(**self.draw(table.OPTIONS))
        self.steps = []
        self.batches = []
        work = [kind for kind in (*table.WORK, *table.COMMON_WORK) if self.app.results or kind != "chords"]
        self.work = self.random.sample(work, 3)

    def draw(self, choices):
        return {name: self.random.choice(values) for name, values in choices.items()}

    def chance(self, probability):
        return self.random.random() < probability

    def add(self, action, subject=None, pause=None):
        self.steps.append(Step(action, subject, self.random.choice(table.PAUSES) if pause is None else pause))

    def history(self):
        events = [event for event, chance in (("accident", 0.75), ("wait", 0.35)) if self.chance(chance)]
        if self.app.second_app:
            events.append(self.random.choice(("revoke", "purge")))
        events += self.random.sample(table.OPERATIONS, min(3 - len(events), self.random.choice((1, 1, 2))))
        self.random.shuffle(events)
        # After a rollback, both fleets would have Celery's workers.
        events.sort(key=lambda event: event == "roll_back")
        for number, event in enumerate(events):
            if number and self.chance(0.6):
                self.add("release", pause=0.5)
            for kind in self.random.sample(self.work, self.random.choice((1, 2) if number else (2, 3))):
                self.send(kind)
            getattr(self, event, lambda event=event: self.add(event))()
        # One last task for each queue shows that the workers still consume.
        self.add("release", pause=0)
        self.add("send", Batch(len(self.batches), "last", self.app.queues, queues=tuple(range(self.app.queues))), 0)
        app = replace(self.app, **self.draw(table.LATE_APP))
        steps = [self.with_priorities(step) for step in self.steps]
        variants = self.draw(table.VARIANTS)
        return History(self.seed, app, self.options, tuple(self.as_variant(step, variants) for step in steps))

    def as_variant(self, step: Step, variants: dict[str, str]) -> Step:
        if isinstance(step.subject, Accident):
            kind = step.subject.kind
            return replace(step, subject=replace(step.subject, kind=variants.get(kind, kind)))
        return replace(step, action=variants.get(step.action, step.action))

    def with_priorities(self, step: Step) -> Step:
        if step.action != "send" or step.subject.kind != "backlog":
            return step
        return replace(step, subject=replace(step.subject, priorities=self.random.choice(table.BACKLOG_PRIORITIES)))

    def send(self, kind=None):
        kind = kind or self.random.choice(self.work)
        batch = Batch(len(self.batches), kind, **self.draw(table.WORK[kind]))
        if batch.expires:
            batch = replace(batch, expires=batch.countdown + batch.expires)
        if self.chance(0.7):
            batch = replace(batch, queues=tuple(self.random.sample(range(self.app.queues), self.app.queues)))
        if self.options.rate_limit and batch.shape == "plain" and batch.length != HELD and self.chance(0.7):
            batch = replace(batch, limited=True, length=0)
        if kind == "backlog" and any(one.kind == kind for one in self.batches):
            # A second slow backlog would only make the history longer.
            batch = replace(batch, limited=False, length=0)
        elif kind == "backlog":
            # A slow backlog keeps a fleet of any size busy for about half a minute.
            batch = replace(batch, length=batch.length * self.options.slots * self.app.workers)
        self.batches.append(batch)
        self.add("send", batch, pause=self.random.choice((0.3, 1)))

    def wait(self):
        self.steps[-1] = replace(self.steps[-1], pause=table.LONG_PAUSE)

    def scale_to_zero(self):
        self.add("scale_to_zero", pause=self.random.choice((2, 8, table.LONG_PAUSE)))
        if self.chance(0.3):
            self.send()
        self.add("scale_from_zero")

    def deploy(self):
        names = [name for name in table.OPTIONS if name != "rate_limit" or self.options.rate_limit]
        changes = {}
        for name in self.random.sample(names, 3):
            changes[name] = self.random.choice([v for v in table.OPTIONS[name] if v != getattr(self.options, name)])
        self.add("deploy", replace(self.options, **changes))

    def revoke(self):
        """Revokes tasks that are likely to be waiting: the last ones of recent batches."""
        batches = [one for one in self.batches if one.shape == "plain"][-3:] or self.batches
        tags = [task.tag for batch in batches for task in list(tasks_of(batch, 0))[-3:] if not task.after]
        self.random.shuffle(tags)
        action = self.in_either_app("revoke")
        count = self.random.choice((1, 2))
        for part in filter(None, (tuple(sorted(tags[number::2][:2])) for number in range(count))):
            self.add(action, part)

    def purge(self):
        self.add(self.in_either_app("purge"))

    def in_either_app(self, action):
        return f"{action}_in_second_app" if self.app.second_app and self.chance(0.7) else action

    def accident(self):
        kind = self.random.choice(list(table.ACCIDENTS))
        server = "results" if self.app.results and self.chance(0.3) else "broker"
        seconds = self.random.choice(table.ACCIDENTS[kind])
        accident = Accident(kind, seconds, server if kind in ("stall", "flush") else None)
        if kind == "flush":
            return self.add("flush", accident)
        self.add("begin", accident, pause=0.3)
        # A stalled server would block the sender too.
        if kind != "stall" and self.chance(0.6):
            self.send()
        if self.chance(0.7):
            self.add("release", pause=0)
        if seconds is not None:
            self.add("recover")
