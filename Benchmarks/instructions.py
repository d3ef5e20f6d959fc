"""Instructions per task in a worker. Unlike times, they are stable.

    make bench-instructions

Runs over prefilled queues of two lengths, three times each; the difference leaves out start and end. Smaller batches
only add instructions, so the cheapest run of each length counts. Exit status 1 when the result is more than 5 % above
LAST, which you update after a deliberate change in cost.
"""
import json
import os
import re
import signal
import subprocess
import sys
import tempfile
import time
import uuid
from pathlib import Path

import pika
import redis
import yaml

#: On x86-64 with Swift 6.3.1 and RabbitMQ 3.10. With RabbitMQ 4.0, it is 3% more.
LAST = 32_500
ROOT = Path(__file__).resolve().parent.parent
WORKER = os.environ.get("CHARD_WORKER") or str(ROOT / ".build/release/example-worker")
BROKER = os.environ["CELERY_BROKER_URL"]
BACKEND = os.environ["CELERY_RESULT_BACKEND"]
LINKS = {"callbacks": None, "errbacks": None, "chain": None, "chord": None}


def message() -> pika.BasicProperties:
    """As Celery 5.7 sends it."""
    task = str(uuid.uuid4())
    headers = {"lang": "py", "task": "examples.add", "id": task, "shadow": None, "eta": None, "expires": None,
               "group": None, "group_index": None, "retries": 0, "timelimit": [None, None], "root_id": task,
               "parent_id": None,
               "argsrepr": "(1, 2)", "kwargsrepr": "{}", "origin": "gen1@host", "ignore_result": False,
               "replaced_task_nesting": 0, "stamped_headers": None, "stamps": {}}
    return pika.BasicProperties(content_type="application/json", content_encoding="utf-8", headers=headers,
                                correlation_id=task, reply_to=task, delivery_mode=2)


def instructions(worker: Path, folder: Path, tasks: int) -> int:
    queue = f"instructions-{uuid.uuid4().hex[:8]}"
    config = folder / f"{queue}.yaml"
    config.write_text(yaml.safe_dump({"queues": {queue: {"routes": ["*"], "concurrency": 8, "prefetch": 1000}}}))
    # Celery's URL of the virtual host / ends with //.
    channel = pika.BlockingConnection(pika.URLParameters(BROKER.removesuffix("//") + "/%2F")).channel()
    channel.queue_declare(queue, durable=True)
    for _ in range(tasks):
        channel.basic_publish("", queue, json.dumps([[1, 2], {}, LINKS]), message())
    results = redis.Redis.from_url(BACKEND)
    before = results.dbsize()
    process = subprocess.Popen(
        ["valgrind", "--tool=callgrind", f"--callgrind-out-file={folder}/out", str(worker), "--config", str(config),
         "-b", BROKER, "--result-backend", BACKEND, "-l", "warning", "-n", f"{queue}@host"],
        stderr=subprocess.PIPE, text=True)
    try:
        end = time.monotonic() + 120
        while results.dbsize() - before < tasks:
            assert time.monotonic() < end and process.poll() is None, "the worker has not done its tasks"
            time.sleep(0.2)
        process.send_signal(signal.SIGTERM)
        said = process.communicate(timeout=60)[1]
    finally:
        process.kill()
        channel.queue_delete(queue)
    counted = re.search(r"refs:\s+([\d,]+)", said)
    assert counted, said
    return int(counted[1].replace(",", ""))


def main() -> None:
    with tempfile.TemporaryDirectory() as name:
        folder = Path(name)
        worker = folder / "worker"
        # valgrind cannot read Swift's debug information.
        subprocess.run(["strip", "--strip-debug", "-o", worker, WORKER], check=True)
        long, short = (min(instructions(worker, folder, tasks) for _ in range(3)) for tasks in (15_000, 3_000))
    found = (long - short) / 12_000
    print(f"{found:,.0f} instructions a task; last time {LAST:,}")
    if found > LAST * 1.05:
        sys.exit(f"error: a task costs {found / LAST - 1:.0%} more: find the cause, or update LAST if it is deliberate")


if __name__ == "__main__":
    main()
