"""How late tasks with random countdowns and priorities start.

eval "$(scripts/services dev env)"
.run/venv/bin/python Benchmarks/delays.py --count 10000
"""

import argparse
import os
import random
import subprocess
import tempfile
import time
import uuid
from datetime import UTC, datetime, timedelta
from pathlib import Path

from celery import Celery

ROOT = Path(__file__).resolve().parent.parent
WORKER = os.environ.get("CHARD_WORKER") or str(ROOT / ".build/release/example-worker")


def lateness(app: Celery, count: int, span: float, longest: float) -> list[float]:
    """Sends the tasks evenly over `span` seconds. Each is a no-op, so its end stands for its start."""
    chance = random.Random(1)
    due: dict[str, datetime] = {}
    began = time.monotonic()
    for index in range(count):
        time.sleep(max(0, began + span * index / count - time.monotonic()))
        eta = datetime.now(UTC) + timedelta(seconds=chance.uniform(0, longest))
        due[app.send_task("examples.add", (1, 2), eta=eta, priority=chance.randrange(10)).id] = eta
    time.sleep(longest)
    late: list[float] = []
    for task_id, eta in due.items():
        result = app.AsyncResult(task_id)
        result.get(timeout=300)
        late.append((result.date_done - eta).total_seconds())
    return sorted(late)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--count", type=int, default=10_000)
    parser.add_argument("--span", type=float, default=50, help="seconds over which the tasks are sent")
    parser.add_argument("--longest", type=float, default=40, help="the longest countdown, in seconds")
    parser.add_argument("--prefetch", type=int, help="of the queue")
    options = parser.parse_args()
    prefetch = f", prefetch: {options.prefetch}" if options.prefetch else ""
    queue = f"delays-{uuid.uuid4().hex[:8]}"
    app = Celery(broker=os.environ["CELERY_BROKER_URL"], backend=os.environ["CELERY_RESULT_BACKEND"])
    app.conf.update(task_default_queue=queue, task_queue_max_priority=9)
    with tempfile.TemporaryDirectory() as folder:
        Path(folder, "queues.yaml").write_text(f"queues: {{{queue}: {{max_priority: 9{prefetch}}}}}\n")
        with subprocess.Popen([WORKER, "-l", "warning"], cwd=folder) as worker:
            try:
                app.send_task("examples.add", (1, 2)).get(timeout=60)
                late = lateness(app, options.count, options.span, options.longest)
            finally:
                worker.terminate()
    share = sum(0 <= seconds <= 1 for seconds in late) / len(late)
    print(f"{share:.2%} within a second, {sum(seconds < 0 for seconds in late)} early")
    print(f"median {late[len(late) // 2]:.3f} s, 99.9 % {late[int(len(late) * 0.999)]:.3f} s, latest {late[-1]:.3f} s")


if __name__ == "__main__":
    main()
