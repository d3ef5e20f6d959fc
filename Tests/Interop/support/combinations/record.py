"""The ledger of a run: one line of JSON for each thing that a task did or that the test saw, in their true order."""

import json
import os
import time
from collections import defaultdict
from dataclasses import dataclass
from types import SimpleNamespace

#: In every task's arguments, results, checkpoints and session writes.
SECRET = "confidential"
#: A task's tag is the key of its case and one of these.
POSITIONS = "abc"
FINAL = ("SUCCESS", "FAILURE", "REVOKED")


def note(folder, event, **fields):
    """A single write, so that the lines of several processes do not mix."""
    file = os.open(folder / "ledger", os.O_WRONLY | os.O_APPEND | os.O_CREAT)
    try:
        os.write(file, json.dumps({"at": time.time(), "event": event, **fields}).encode() + b"\n")
    finally:
        os.close(file)


class Line(SimpleNamespace):
    def __str__(self):
        rest = (f"{name}={value}" for name, value in vars(self).items() if name not in ("number", "at", "event"))
        return f"{self.at % 1000:7.3f} {self.event} {' '.join(rest)}"


@dataclass
class Execution:
    """One start of a task's code. A message has several if it is delivered again."""

    start: Line
    lines: list[Line]

    def line(self, event):
        return next((line for line in self.lines if line.event == event), None)

    @property
    def is_on_chard(self):
        return self.start.worker != "celery"


class Ledger:
    def __init__(self, lines=()):
        self.lines = []
        self._executions = {}
        self._events = defaultdict(list)
        for fields in lines:
            self._add(fields)

    def read(self, folder):
        """Adds the lines that are new in the file."""
        path = folder / "ledger"
        for text in path.read_text().split("\n")[len(self.lines) : -1] if path.exists() else []:
            self._add(json.loads(text))
        return self

    def _add(self, fields):
        self.lines.append(line := Line(number=len(self.lines), **fields))
        self._events[line.event].append(line)
        if line.event == "start":
            self._executions[line.run] = Execution(line, [])
        if execution := self._executions.get(fields.get("run")):
            execution.lines.append(line)

    def find(self, event, prefix=""):
        """`prefix` is a task's tag, or the key of a case."""
        return [line for line in self._events[event] if _belongs(line, prefix)]

    def last(self, event, prefix=""):
        return next(reversed(self.find(event, prefix)), None)

    def executions(self, prefix=""):
        return [one for one in self._executions.values() if _belongs(one.start, prefix)]

    def excerpt(self, key):
        """The lines of one case, and those of the whole run."""
        return "\n".join(str(line) for line in self.lines if not hasattr(line, "tag") or _belongs(line, key))


def _belongs(line, prefix):
    tag = getattr(line, "tag", "")
    return not prefix or prefix in (tag, tag.rstrip(POSITIONS))
