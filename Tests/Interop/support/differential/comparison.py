"""Splits a run's events into sequences whose order Celery fixes, and finds the differences between two runs."""

import json
import re
from collections import Counter, defaultdict
from difflib import SequenceMatcher
from typing import NamedTuple

#: These have no fixed place among the other events of their task or process, so each has a sequence of its own.
CONCURRENT = {
    "task_received",
    "task_revoked",
    "worker_before_create_process",
    "worker_process_init",
    "worker_shutting_down",
}
#: These repeat or happen on a timer. They count once, and only in scenarios that wait for them.
TIMED = {"heartbeat_sent", "timer"}


class Difference(NamedTuple):
    #: A task's name, or "worker". A child's own events belong to the last task that it ran.
    subject: str
    #: "- role event" if only Celery has it, "+ role event" if only Chard has it, or "role event.detail: old -> new".
    text: str
    details: str

    def __str__(self):
        return f"{self.subject}: {self.text} {self.details}".rstrip()


def sequences(run):
    """Maps (subject, name of the sequence) to a list of (role and event, details)."""
    text = json.dumps(with_causes(run.events()) + run.observed).replace(f"{run.token}-", "")
    # billiard numbers its jobs, and Chard adds the memory of a lost child.
    events = json.loads(re.sub(r" Job: \d+| The (parent )?process had used up to \d+ MiB of memory\.", "", text))
    found = defaultdict(list)
    children = defaultdict(list)
    for one in events:
        event = one["event"]
        task = one["task"]
        role = one.get("role", "final")
        if task in run.unstored:
            one["details"].pop("stored", None)
        entry = f"{role} {event}", one["details"]
        if event in run.ignored:
            continue
        if event in TIMED:
            if run.has_timers:
                found["worker", event] = [entry]
        elif role == "child" and not task:
            children[one["pid"]].append(entry)
        elif event.startswith("Request."):
            found[task, "Request"].append(entry)
        else:
            found[task or "worker", event if event in CONCURRENT else role].append(entry)
    for name in run.unordered:
        found[name, "main"].sort(key=lambda entry: entry[0])
    last_tasks = {one["pid"]: one["task"] for one in events if one["event"] == "task_prerun"}
    for pid, entries in children.items():
        found[last_tasks.get(pid, "worker"), "life of the child"] += entries
    return found


def with_causes(events):
    """Adds the orders that hold across processes and threads, as details of the later event."""
    seen = Counter()
    initialized = set()
    for one in events:
        event = one["event"]
        task = one["task"]
        details = one["details"]
        seen[event, task] += 1
        if event == "worker_process_init":
            initialized.add(one["pid"])
        elif event == "task_received":
            details["after_worker_ready"] = seen["worker_ready", None] > 0
        elif event == "task_prerun":
            details["after_worker_ready"] = seen["worker_ready", None] > 0
            details["after_task_received"] = seen["task_received", task] >= seen[event, task]
            details["after_worker_process_init"] = one["pid"] in initialized
        elif event == "worker_shutting_down":
            details["before_steps_close"] = not seen["TimerStep.close", None]
        elif event in ("task_postrun", "worker_process_shutdown"):
            details["before_worker_shutdown"] = not seen["worker_shutdown", None]
    return events


def differences(celery, chard):
    expected = sequences(celery)
    actual = sequences(chard)
    for key in {**expected, **actual}:
        yield from (Difference(key[0], *found) for found in compare(expected[key], actual[key]))


def compare(expected, actual):
    matcher = SequenceMatcher(None, [name for name, _ in expected], [name for name, _ in actual], autojunk=False)
    for operation, start, end, actual_start, actual_end in matcher.get_opcodes():
        old = expected[start:end]
        new = actual[actual_start:actual_end]
        if operation != "equal":
            yield from ((f"- {name}", json.dumps(details)) for name, details in old)
            yield from ((f"+ {name}", json.dumps(details)) for name, details in new)
            continue
        changes = [
            f"{name}.{key}: {shown(before, key)} -> {shown(after, key)}"
            for (name, before), (_, after) in zip(old, new, strict=True)
            for key in {**before, **after}
            if shown(before, key) != shown(after, key)
        ]
        # An event may repeat, with the same change each time.
        yield from ((change, "") for change in dict.fromkeys(changes))


def shown(details, key):
    return json.dumps(details[key], sort_keys=True) if key in details else "absent"
