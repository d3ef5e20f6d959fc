"""The ledger of a soak: the tasks that the broker accepted, and their outcomes."""
import json
import re
import threading
import time
from collections import Counter
from dataclasses import dataclass

from brokers import Broker
from jobs import EARLY, PYTHON_EARLY, QUEUES, REJECTED, Job, Jobs
from redis import Redis
from redis.exceptions import RedisError
from support.ledger import key

ENDS = {b"SUCCESS", b"FAILURE", b"REVOKED"}
REDIS_ERRORS = re.compile("BusyLoadingError|ConnectionError|TimeoutError")


@dataclass
class Open:
    kind: str
    since: float


class Ledger(threading.Thread):
    """Sends until it is stopped, and removes the tasks that have finished."""

    #: The most unfinished tasks. Above that, sending pauses.
    MOST_OPEN = 20_000

    def __init__(self, broker: Broker, seed: int, rate: float, queues: list[str]) -> None:
        super().__init__(daemon=True)
        self.redis = Redis.from_url(broker.services.backend, socket_timeout=20)
        self.jobs = Jobs(f"{seed}.tasks", self.prepare_chord, queues)
        self.broker = broker
        self.channel = broker.new_channel()
        self.bare = broker.bare
        self.rate = rate
        self.open: dict[str, Open] = {}
        # By kind.
        self.accepted = Counter()
        self.finished = Counter()
        self.failed = Counter()
        self.dead = Counter()
        # Acknowledged early: failed because their child was killed, and gone because their worker was.
        self.killed = Counter()
        self.gone = Counter()
        # Celery's own backend does not retry the bookkeeping of a chord: it fails the chord if Redis is unavailable.
        self.failed_by_celery = Counter()
        self.unknown = 0
        # Dead letters of tasks that the broker had not confirmed yet.
        self.early: set[str] = set()
        self.entering = threading.Lock()
        self.ending = threading.Event()

    def prepare_chord(self, group: str, parts: int) -> None:
        self.redis.set(f"celery-taskset-meta-{group}.s", parts, ex=86400)

    def run(self) -> None:
        began = time.monotonic()
        sent = 0
        while not self.ending.is_set():
            due = min(500, int((time.monotonic() - began) * self.rate) - sent)
            if due <= 0 or len(self.open) > self.MOST_OPEN:
                self.ending.wait(0.1)
                continue
            sent += due
            try:
                jobs = [self.jobs.next() for _ in range(due)]
            except RedisError:
                self.ending.wait(0.2)
                continue
            self.enter(jobs, self.channel.publish(message for job in jobs for message in job.messages))
        self.channel.close()

    def enter(self, jobs: list[Job], confirmed: set[str]) -> None:
        now = time.time()
        for job in jobs:
            if all(message.id in confirmed for message in job.messages):
                self.accepted[job.kind] += 1
                with self.entering:
                    if job.last in self.early:
                        self.early.remove(job.last)
                        self.dead[job.kind] += 1
                    else:
                        self.open[job.last] = Open(job.kind, now)
            else:
                self.unknown += 1

    def remove_finished(self) -> None:
        """Raises RedisError or an AMQP error while a server is unavailable, and keeps what it has read until then."""
        ids = list(self.open)
        for start in range(0, len(ids), 1000):
            part = ids[start:start + 1000]
            pipeline = self.redis.pipeline(transaction=False)
            for one in part:
                pipeline.getrange(key(one), 12, 18)
            for one, state in zip(part, pipeline.execute(), strict=True):
                if state.split(b'"')[0] in ENDS and self.open[one].kind not in REJECTED:
                    counter = self.finished if state == b"SUCCESS" else self.counter_of_failure(one)
                    counter[self.open.pop(one).kind] += 1
        for queue in QUEUES:
            self.take_dead(f"{queue}.dead")

    def counter_of_failure(self, task_id: str) -> Counter[str]:
        kind = self.open[task_id].kind
        stored = json.loads(self.redis.get(key(task_id)))
        if kind in PYTHON_EARLY and stored["result"] and stored["result"]["exc_type"] == "WorkerLostError":
            return self.killed
        if kind == "python chord" and REDIS_ERRORS.search(str(stored["result"])):
            return self.failed_by_celery
        print(f"FAILED: {task_id}, {kind}: {stored['result']}", flush=True)
        return self.failed

    def take_dead(self, queue: str) -> None:
        for task_id in self.broker.dead_letters(queue):
            with self.entering:
                task = self.open.pop(task_id, None)
                if task is not None:
                    self.dead[task.kind] += 1
                elif task_id:                                     # or it is a duplicate, or a part of a workflow
                    self.early.add(task_id)

    def write_off(self, age: float) -> None:
        """Writes off at-most-once tasks without an outcome, because their worker was killed."""
        before = time.time() - age
        gone = [one for one, task in list(self.open.items()) if task.kind in EARLY and task.since < before]
        for one in gone:
            self.gone[self.open.pop(one).kind] += 1

    def line(self) -> str:
        failed = self.failed.total() + self.failed_by_celery.total()
        counts = {"finished": self.finished.total(), "failed": failed, "dead-lettered": self.dead.total(),
                  "killed after an early ack": self.killed.total() + self.gone.total(), "waiting": len(self.open)}
        return f"{self.accepted.total():,} accepted = " + " + ".join(f"{n:,} {name}" for name, n in counts.items())
