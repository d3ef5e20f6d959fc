"""The memory of a Python app under the wheel's `chard` and under Celery's worker, with Redis as the broker.

    .run/venv/bin/python Benchmarks/python_memory.py

Other programs that use the same interpreter or libraries lower PSS, because they share pages with the worker.
"""

import contextlib
import signal
import sys
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path

import installed
import report
from observe import pss_mb
from redis_rig import QUEUE, Rig, until
from servers import HERE

#: Title, whether it is the Django app, and the number of children.
CASES = [("Minimal, -c 1", False, 1), ("Minimal, -c 2", False, 2), ("Django, -c 8", True, 8)]
TASKS = 500


def work(rig: Rig) -> None:
    stored = len(rig.results.keys("celery-task-meta-*"))
    rig.fill(TASKS, "python.add")
    until(lambda: len(rig.results.keys("celery-task-meta-*")) == stored + TASKS, 120)


@contextlib.contextmanager
def working(rig: Rig, program: Path, django: bool, children: int) -> Iterator[int]:
    """The pid of a worker that has just run tasks."""
    rig.broker.flushall()
    variables = {
        "CELERY_BROKER_URL": f"{rig.url}/0",
        "CELERY_RESULT_BACKEND": f"{rig.url}/1",
        "BENCH_QUEUE": QUEUE,
        "BENCH_DJANGO": "1" if django else "",
        "PYTHONPATH": str(HERE),
        "PYTHONDONTWRITEBYTECODE": "1",
    }
    with rig.running([[program, "-A", "python_app", "worker", "-c", children]], **variables) as (pid,):
        work(rig)
        # Chard unmaps its code once more within 5 s. The second batch maps again what tasks need.
        time.sleep(5)
        work(rig)
        yield pid


def main() -> None:
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    programs = {"Chard": installed.chard(), "Celery": installed.celery()}
    rows = []
    with tempfile.TemporaryDirectory() as folder, contextlib.closing(Rig(Path(folder))) as rig:
        for title, django, children in CASES:
            for name, program in programs.items():
                with working(rig, program, django, children) as pid:
                    rows.append([title, name, *(f"{size:.1f}" for size in pss_mb(pid))])
    print(report.drawn(["app", "worker", "PSS, MiB", "anonymous, MiB"], rows))


if __name__ == "__main__":
    main()
