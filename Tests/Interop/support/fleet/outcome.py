"""The verdict on one history on one broker, and the reports on it."""

from collections import Counter
from dataclasses import dataclass, field
from pathlib import Path

from ..combinations.record import Ledger
from . import rules
from .history import History
from .record import Record

KINDS = ("celery", "chard")


@dataclass
class Outcome:
    history: History
    broker: str
    folder: Path
    records: dict[str, Record] = field(default_factory=dict)
    findings: list[rules.Finding] = field(default_factory=list)
    #: The second run, which follows a finding.
    replay: "Outcome | None" = None

    def judge(self):
        for kind in KINDS:
            self.records[kind] = record = Record(self.history, Ledger().read(self.folder / kind).lines)
            if not record.last("finish") or record.last("observer_failed"):
                log = (self.folder / kind / "driver.log").read_text()[-1500:]
                self.findings.append(rules.Finding("incomplete", f"the {kind} fleet did not finish: {log}"))
        if not self.findings and not self.records["celery"].all("ready"):
            self.findings.append(rules.Finding("incomplete", "Celery's worker did not start"))
        if not self.findings:
            self.findings += rules.findings(self.history, self.broker, *self.records.values())
        return self

    @property
    def name(self):
        return f"{self.history.seed} on {self.broker}"

    @property
    def broken_rules(self):
        return {finding.rule for finding in self.findings}

    @property
    def confirmed_rules(self):
        return self.broken_rules & self.replay.broken_rules if self.replay else set()

    def __str__(self):
        parts = [f"FAILED: {rule}" for rule in sorted(self.confirmed_rules)]
        parts += [f"not confirmed: {rule}" for rule in sorted(self.broken_rules - self.confirmed_rules)]
        return f"history {self.name}: {'; '.join(parts) or 'ok'}"

    def report(self):
        shown = [
            one for rule in sorted(self.broken_rules) for one in [f for f in self.findings if f.rule == rule][:3]
        ]
        lines = [str(self), str(self.history), f"Findings ({len(shown)} of {len(self.findings)}):"]
        lines += [f"  {finding}" for finding in shown]
        tags = [tag for one in shown if one.task for tag in (one.task.tag, *one.task.after)]
        for kind, record in self.records.items():
            if record.steps:
                lines += [f"Under {kind.title()}:", *(f"  {line}" for line in record.timeline(tags))]
        lines.append(f"The ledgers and the logs are in {self.folder}.")
        lines.append(f"To replay it: make test-fleet SEEDS={self.history.seed} BROKER={self.broker}")
        return "\n".join(lines)


def summary(outcomes):
    tasks = [(one, tag) for one in outcomes for tag in one.history.tasks]
    compared = sum(one.records["celery"].ran_once(tag) for one, tag in tasks)
    yield (
        f"{len({one.history.seed for one in outcomes})} histories in {len(outcomes)} runs, "
        f"{sum(bool(one.confirmed_rules) for one in outcomes)} failed; "
        f"Celery ran {compared} of their {len(tasks)} tasks exactly once"
    )
    for kind in KINDS:
        looks = [look for one in outcomes for look in one.records[kind].all("look")]
        answered = sum(bool(look.lists) for look in looks)
        yield f"looks at {kind.title()}'s fleets: {len(looks)}, and all workers replied in {answered}"
    for title, keys in (
        ("failed", lambda one: one.confirmed_rules),
        ("not confirmed by a replay", lambda one: one.broken_rules - one.confirmed_rules),
    ):
        for key, count in Counter(key for one in outcomes for key in keys(one)).most_common():
            yield f"{title}: {key}: {count} ({', '.join(one.name for one in outcomes if key in keys(one))})"
