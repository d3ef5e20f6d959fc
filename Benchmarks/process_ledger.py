"""A durable process whose tasks write a ledger, and the check of that ledger.

Each process has a file. Each step and each compensation that takes effect adds a line to it, with `context.once`. That
fails while Redis is unavailable, so steps have retries.
"""
from collections import Counter
from pathlib import Path
from typing import Any

#: Steps that run tasks. Between the second and the third a process waits, so that many are running at once.
STEPS = ["s0", "s1", "s2", "s3", "s4"]


def definition(name: str, queue: str, folder: Path, wait: float) -> dict[str, Any]:
    """With the input `fails`, the last step fails and the earlier ones are compensated."""
    def write(line: str) -> dict[str, Any]:
        return {"task": "examples.charge", "queue": queue, "args": [f"{folder}/{{{{process.id}}}}", line, 0]}

    steps: dict[str, Any] = {}
    for before, step in zip([None, *STEPS], STEPS, strict=False):
        steps[step] = {**write(step), "retries": 8, "idempotent": True, "undo": write(f"undo-{step}")}
        if before:
            steps[step]["after"] = before
    steps["rest"] = {"wait": f"{wait}s", "after": "s1"}
    steps["s2"]["after"] = "rest"
    steps["s4"]["when"] = "not {{input.fails}}"
    steps["fail"] = {"task": "examples.fail", "args": ["as it was told"], "queue": queue, "after": "s3",
                     "when": "{{input.fails}}"}
    return {"process": name, "version": "1.0.0", "input": {"fails": "bool"}, "steps": steps}


def check(folder: Path, started: dict[str, bool], ends: dict[str, str]) -> dict[str, int]:
    """Counts the wrong outcomes. `started` says which processes should fail, and `ends` how they ended."""
    wrong: Counter[str] = Counter({"not completed": 0, "steps twice": 0, "steps missing": 0, "undone twice": 0,
                                   "not undone": 0, "undone in another order": 0})
    for process, fails in started.items():
        wrong["not completed"] += ends.get(process) != ("failed" if fails else "completed")
        file = folder / process
        lines = [line.split()[0] for line in file.read_text().splitlines()] if file.exists() else []
        steps = Counter(line for line in lines if not line.startswith("undo-"))
        undone = [line.removeprefix("undo-") for line in lines if line.startswith("undo-")]
        due = STEPS[:4] if fails else STEPS
        wrong["steps twice"] += sum(count > 1 for count in steps.values())
        wrong["steps missing"] += sum(step not in steps for step in due)
        wrong["undone twice"] += len(undone) - len(set(undone))
        wrong["not undone"] += len(set(due) - set(undone)) if fails else len(undone)
        wrong["undone in another order"] += undone != sorted(undone, reverse=True)
    return dict(wrong)
