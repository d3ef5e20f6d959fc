"""A monitor beside a worker in a vhost of their own, with a Celery client, for tests that look at pages."""
import json
from collections.abc import Iterable

from celery import Celery
from conftest import CHARD, Workers, clean_environment, close
from redis import Redis

from . import catalogue
from .broker import Bare
from .monitor import Monitor
from .waiting import eventually

QUEUE = "looked"
SLOTS = 4
WAIT = 30
# How busy the machine of the tests is must not show on a page while a test looks at it.
MACHINE = {"worker-cpu": {"enabled": False}, "worker-memory": {"enabled": False}}


class House:
    """`.monitor`, `.node` (the worker's name), `.app`, `.bare`, `.redis`; `send("add", 1, 2)` returns the task's id.

    `settings` and `top` are the monitor's, as `Monitor` takes them, `basic` whoever asks it; `worker` has more settings
    of the worker's queue.
    """

    def __init__(self, folder, broker, backend, management, settings=None, top=None, worker=None,
                 basic=None):
        self.broker, self.backend, self.more = broker, backend, worker or {}
        alerts = {**(settings or {}).get("alerts", {})}
        alerts["rules"] = {**MACHINE, **alerts.get("rules", {})}
        self.workers = Workers(folder / "workers", broker, backend)
        (folder / "workers").mkdir()
        self.monitor = Monitor(CHARD, folder / "monitor", clean_environment(), broker, backend, management,
                               {"broker_interval": "500ms", "access": {"unauthenticated_api": True},
                                **(settings or {}), "alerts": alerts},
                               {QUEUE: catalogue.queue(["examples.*"], concurrency=SLOTS)}, top)
        self.monitor.basic = basic
        self.bare = Bare(broker)
        self.redis = Redis.from_url(backend, decode_responses=True, socket_timeout=30)
        self.app = Celery("looking", broker=broker, backend=backend, set_as_current=False)
        self.app.conf.update(task_default_queue=QUEUE, task_send_sent_event=True)
        self.node = self.start(QUEUE)
        self.url = self.monitor.url.rstrip("/")

    def start(self, queue, *options, **top):
        """Another worker, with events; returns its name when the monitor has heard of it."""
        settings = {"concurrency": SLOTS, "prefetch": 8, **self.more}
        process = self.workers(queue, options=["-E", *options], top=top, **settings)
        name = process.command[process.command.index("-n") + 1]
        self.processes = {**getattr(self, "processes", {}), name: process}
        self.monitor.eventually("/workers", lambda answer: name in answer.text, WAIT, f"the worker {name}")
        return name

    def signature(self, name, *args, **kwargs):
        return self.app.signature(f"examples.{name}", args=args, kwargs=kwargs, queue=QUEUE)

    def send(self, name, *args, **options):
        return self.app.send_task(f"examples.{name}", args, queue=options.pop("queue", QUEUE), **options).id

    def seen(self, task_id, *states):
        """Waits until the history has the task in one of these states.

        The task's page is no signal for that: it also reads the result backend, which can be ahead of the events.
        """
        self.monitor.eventually(f"/api/task/info/{task_id}",
                                lambda answer: answer.status == 200 and json.loads(answer.text)["state"] in states, WAIT,
                                f"{task_id} as {' or '.join(states)}")
        return task_id

    def all_seen(self, task_ids: Iterable[str], *states: str) -> None:
        """The last task says nothing of the others: even a chord's member may tell of its end after the body."""
        for task_id in task_ids:
            self.seen(task_id, *states)

    def result(self, task_id):
        return self.app.AsyncResult(task_id)

    def inspect(self):
        return self.app.control.inspect([self.node], timeout=WAIT)

    def eventually(self, condition, what):
        return eventually(condition, WAIT, every=0.1, what=what)

    def close(self):
        self.monitor.stop()
        self.workers.end()
        self.bare.close()
        self.redis.close()
        close(self.app)
