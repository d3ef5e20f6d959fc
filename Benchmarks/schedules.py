"""`chard beat` beside RedBeat: the share of punctual runs, their cost, and the failover time after a kill.

    pip install celery-redbeat; eval "$(scripts/services dev env)"
    .run/venv/bin/python Benchmarks/schedules.py --entries 500 --redbeat python-with-redbeat
"""
import argparse
import os
import subprocess
import sys
import tempfile
import time
import uuid
from pathlib import Path

import pika
import yaml
from observe import cpu_seconds

ROOT = Path(__file__).resolve().parent.parent
CHARD = os.environ.get("CHARD") or str(ROOT / ".build/release/chard")
BROKER = os.environ["CELERY_BROKER_URL"]
BACKEND = os.environ["CELERY_RESULT_BACKEND"]
REDBEAT = '''
from celery import Celery
app = Celery("r", broker="{broker}", backend="{backend}")
app.conf.update(redbeat_redis_url="{backend}", redbeat_key_prefix="{queue}", beat_max_loop_interval=1,
                redbeat_lock_timeout=5,
                beat_schedule={{str(n): {{"task": "nothing", "schedule": 1.0, "options": {{"queue": "{queue}"}}}}
                               for n in range({entries})}})
'''


def measure(command: list[str], folder: Path, queue: str, entries: int, seconds: float) -> str:
    # Celery's URL of the virtual host / ends with //.
    channel = pika.BlockingConnection(pika.URLParameters(BROKER.removesuffix("//") + "/%2F")).channel()
    channel.queue_declare(queue, durable=True)

    def count() -> int:
        return channel.queue_declare(queue, passive=True).method.message_count

    def start() -> subprocess.Popen[bytes]:
        with open(folder / "log", "ab") as log:
            return subprocess.Popen(command, cwd=folder, stdout=log, stderr=log)
    first = start()
    end = time.monotonic() + 60
    while not count():
        assert time.monotonic() < end, (folder / "log").read_text()[-3000:]
        time.sleep(0.01)
    time.sleep(3)
    second = start()
    before = count()
    used = cpu_seconds(first.pid)
    began = time.monotonic()
    time.sleep(seconds)
    sent = count() - before
    took = time.monotonic() - began
    used = cpu_seconds(first.pid) - used
    first.kill()
    first.wait()
    at = count()
    killed = time.monotonic()
    while count() <= at + 1 and time.monotonic() < killed + 60:
        time.sleep(0.01)
    away = time.monotonic() - killed
    second.kill()
    second.wait()
    channel.queue_delete(queue)
    return (f"{sent / took / entries:.0%} of the runs left in time, {used / max(1, sent) * 1e6:,.0f} µs of CPU each; "
            f"{away:.1f} s without runs after a kill")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--entries", type=int, default=500)
    parser.add_argument("--seconds", type=float, default=15)
    parser.add_argument("--redbeat", default=sys.executable, help="a Python that has celery-redbeat")
    options = parser.parse_args()
    with tempfile.TemporaryDirectory() as name:
        folder = Path(name)
        queue = f"beat-{uuid.uuid4().hex[:8]}"
        entries = {str(n): {"task": "nothing", "schedule": "1s", "queue": queue} for n in range(options.entries)}
        settings = {"key_prefix": queue, "lock_ttl": "5s", "entries": entries}
        (folder / "beat.yaml").write_text(yaml.safe_dump({"beat": settings}))
        command = [CHARD, "beat", "--config", "beat.yaml", "-b", BROKER, "--result-backend", BACKEND, "-l", "warning"]
        print("chard beat:", measure(command, folder, queue, options.entries, options.seconds), flush=True)
        queue = f"redbeat-{uuid.uuid4().hex[:8]}"
        (folder / "redbeat_app.py").write_text(
            REDBEAT.format(broker=BROKER, backend=BACKEND, queue=queue, entries=options.entries))
        command = [options.redbeat, "-m", "celery", "-A", "redbeat_app", "beat", "-S", "redbeat.RedBeatScheduler"]
        print("RedBeat:", measure(command, folder, queue, options.entries, options.seconds), flush=True)


if __name__ == "__main__":
    main()
