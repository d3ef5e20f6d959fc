"""The ledger of a soak: the tasks that the broker accepted, and their outcomes."""
import json
import re
import threading
import time
from collections import Counter
from collections.abc import Iterable
from dataclasses import dataclass
from urllib.parse import urlsplit

import amqp
import pika
from jobs import EARLY, MAIN, ONCE, PYTHON, PYTHON_EARLY, REJECTED, Job, Jobs, Message
from redis import Redis
from redis.exceptions import RedisError
from support.broker import Bare
from support.ledger import key

ENDS = {b"SUCCESS", b"FAILURE", b"REVOKED"}
REDIS_ERRORS = re.compile("BusyLoadingError|ConnectionError|TimeoutError")


class Channel:
    """Publishes in batches, and records which messages the broker has confirmed."""

    def __init__(self, url: str) -> None:
        self.broker = urlsplit(url)
        self.connection: amqp.Connection | None = None
        self.waiting: dict[int, Message] = {}
        self.confirmed: list[str] = []
        self.count = 0

    def connect(self) -> None:
        connection = amqp.Connection(f"{self.broker.hostname}:{self.broker.port}", self.broker.username,
                                     self.broker.password, connect_timeout=5, read_timeout=30, write_timeout=30)
        connection.connect()
        self.channel = connection.channel()
        self.channel.confirm_select()
        self.channel.events["basic_ack"].add(self.take)
        self.connection, self.waiting, self.count = connection, {}, 0

    def take(self, tag: int, multiple: bool) -> None:
        for one in [one for one in self.waiting if one <= tag] if multiple else [tag]:
            self.confirmed.append(self.waiting.pop(one).id)

    def publish(self, messages: Iterable[Message]) -> set[str]:
        """Returns the IDs of the confirmed messages. The outcome of the others is unknown."""
        self.confirmed = []
        try:
            if self.connection is None:
                self.connect()
            for message in messages:
                self.count += 1
                self.waiting[self.count] = message
                self.channel.basic_publish(
                    amqp.Message(message.body, application_headers=message.headers, content_type="application/json",
                                 content_encoding="utf-8", correlation_id=message.id, delivery_mode=2),
                    "", message.queue)
            while self.waiting:
                self.connection.drain_events(timeout=30)
        except (amqp.AMQPError, OSError):
            self.close()
            time.sleep(0.2)
        return set(self.confirmed)

    def close(self) -> None:
        # Without the closing handshake, which would block on a frozen broker.
        if self.connection is not None:
            self.connection.collect()
        self.connection = None


@dataclass
class Open:
    kind: str
    since: float


class Ledger(threading.Thread):
    """Sends until it is stopped, and removes the tasks that have finished."""

    #: The most unfinished tasks. Above that, sending pauses.
    MOST_OPEN = 20_000

    def __init__(self, broker: str, backend: str, seed: int, rate: float, has_python: bool) -> None:
        super().__init__(daemon=True)
        self.redis = Redis.from_url(backend, socket_timeout=20)
        self.jobs = Jobs(f"{seed}.tasks", self.prepare_chord, has_python)
        self.channel, self.bare, self.rate = Channel(broker), Bare(broker), rate
        self.open: dict[str, Open] = {}
        # By kind.
        self.accepted, self.finished, self.failed, self.dead = Counter(), Counter(), Counter(), Counter()
        # Acknowledged early: failed because their child was killed, and gone because their worker was.
        self.killed, self.gone = Counter(), Counter()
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
        began, sent = time.monotonic(), 0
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
        for queue in (MAIN, ONCE, PYTHON):
            self.take_dead(f"{queue}.dead")

    def counter_of_failure(self, task_id: str) -> Counter[str]:
        kind, stored = self.open[task_id].kind, json.loads(self.redis.get(key(task_id)))
        if kind in PYTHON_EARLY and stored["result"] and stored["result"]["exc_type"] == "WorkerLostError":
            return self.killed
        if kind == "python chord" and REDIS_ERRORS.search(str(stored["result"])):
            return self.failed_by_celery
        print(f"FAILED: {task_id}, {kind}: {stored['result']}", flush=True)
        return self.failed

    def take_dead(self, queue: str) -> None:
        while True:
            try:
                method, properties, _ = self.bare.channel.basic_get(queue)
            except pika.exceptions.ChannelClosedByBroker:       # the queue does not exist yet
                return
            if method is None:
                return
            task_id = (properties.headers or {}).get("id")
            with self.entering:
                task = self.open.pop(task_id, None)
                if task is not None:
                    self.dead[task.kind] += 1
                elif task_id:                                     # or it is a duplicate, or a part of a workflow
                    self.early.add(task_id)
            self.bare.channel.basic_ack(method.delivery_tag)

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
