"""A Python app on a Redis broker, with Chard's and Celery's workers, for the tests of the guarantees."""
import contextlib
import json
from collections.abc import Callable, Iterator

import pytest
from celery import Celery
from redis import Redis
from redis.backoff import NoBackoff
from redis.retry import Retry

from .private_redis import PrivateRedis
from .process import WorkerProcess
from .python_apps import PYTHON, PythonApp
from .waiting import eventually

#: Enough for a lease to end, and for an overloaded machine.
WAIT = 60
APP = """
    WORKER = os.environ["WORKER"]
    app.conf.task_acks_late = True
    if WORKER.startswith("celery"):
        # By default, it looks for overdue messages only every 100 s.
        app.conf.broker_transport_options.update(unacked_restore_interval=0.2, unacked_restore_throttle=1)

    @app.task(name="job")
    def job(label, is_held=False):
        note("start", label, WORKER, time.time())
        while is_held and not (is_open(label) or is_open(f"{label} in {WORKER}") or is_open()):
            time.sleep(0.05)
        note("end", label)
        return label
"""


class RedisSite:
    """A task is known by its label, which is also its ID. A worker consumes `celery` and a queue with its own name."""

    def __init__(self, proj: PythonApp, server: PrivateRedis) -> None:
        self.proj = proj
        self.server = server
        self.bare = proj.bare
        self.workers: dict[str, WorkerProcess] = {}
        # Under a sentinel, the results are on the current `server`.
        self._backend = None
        if not proj.backend.startswith("sentinel"):
            self._backend = Redis.from_url(proj.backend, socket_timeout=30, retry=Retry(NoBackoff(), 1))
        self.configure()

    def configure(self, **conf: object) -> None:
        self.proj.write(APP, **conf)
        # Without a result backend, sending subscribes to nothing that an outage could break.
        self._sender = Celery(broker=self.proj.broker, set_as_current=False)
        self._sender.conf.update(conf)

    def close(self) -> None:
        self._sender.close()
        if self._backend:
            self._backend.close()

    # Workers

    def start(self, *names: str, options: tuple[str, ...] = ("-c", "2"), **variables: str) -> None:
        """Starts them at the same time. A name that begins with `celery` is Celery's own worker."""
        for name in names:
            words = ["-Q", f"celery,{name}", *options]
            if name.startswith("celery"):
                command = [PYTHON, "-m", "celery", "-A", "proj", "worker", "-n", f"{name}@test", "-l", "INFO",
                           "--without-mingle", "--without-gossip", "--without-heartbeat", *words]
                environment = {**self.proj.environment, **variables, "WORKER": name}
                self.workers[name] = WorkerProcess(command, self.proj.folder / f"{name}.log", environment, True)
                self.proj.workers.append(self.workers[name])
            else:
                self.workers[name] = self.proj.start(*words, wait=False, WORKER=name, **variables)
        for name in names:
            self.workers[name].wait_ready()

    def kill(self, name: str) -> None:
        """As if its machine had failed."""
        self.workers[name].kill_all()

    # Tasks

    def send(self, label: str, queue: str = "celery", is_held: bool = False, **options: object) -> None:
        # A new connection each time, because an older one may lead to a former master.
        with self._sender.connection_for_write() as connection:
            options.update(task_id=label, queue=queue, connection=connection)
            self._sender.send_task("job", (label, is_held), **options)

    def hold(self, label: str, queue: str = "celery") -> None:
        """Returns when the task runs. It ends after `finish`."""
        self.send(label, queue, is_held=True)
        self.wait_for_start(label)

    def finish(self, *labels: str) -> None:
        for label in labels:
            self.proj.open(label)
        self.wait_for_results(*labels)

    def run(self, label: str, queue: str = "celery") -> None:
        self.send(label, queue)
        self.wait_for_results(label)

    def runners(self, label: str) -> list[str]:
        """The worker of each start."""
        return [worker for one, worker, _ in self.proj.notes("start") if one == label]

    def started_at(self, label: str) -> float:
        """The time of its last start."""
        return [time for one, _, time in self.proj.notes("start") if one == label][-1]

    def ended(self) -> list[str]:
        return [label for label, in self.proj.notes("end")]

    def receipts(self) -> set[str]:
        """The fields of `unacked`. A message that is returned and delivered again gets another one."""
        return set(self.server.client.hkeys("unacked"))

    # Waiting

    def wait(self, condition: Callable[[], object], what: str) -> None:
        eventually(condition, WAIT, what=what)

    def wait_for_start(self, label: str, count: int = 1) -> None:
        self.wait(lambda: len(self.runners(label)) >= count, f"start {count} of {label}")

    def wait_for_results(self, *labels: str) -> None:
        def states() -> list[str | None]:
            stored = (self._backend or self.server.client).mget(f"celery-task-meta-{label}" for label in labels)
            return [one and json.loads(one)["status"] for one in stored]

        self.wait(lambda: set(states()) == {"SUCCESS"}, f"the results of {labels}")

    def wait_until_empty(self) -> None:
        """After this, no task can start again."""
        queues = ["celery", *self.workers]
        self.wait(lambda: not any(map(self.bare.ready, queues)) and not self.receipts(), "no message in Redis")
        assert not any(self.bare.ready(f"{queue}.dead") for queue in queues)


@pytest.fixture
def site(redis_proj: PythonApp, redis_broker: PrivateRedis) -> Iterator[RedisSite]:
    with contextlib.closing(RedisSite(redis_proj, redis_broker)) as site:
        yield site
