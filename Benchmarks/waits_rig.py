"""One run of waits.py: sending tasks, running workers, and reading the tasks' start times and costs."""

import contextlib
import json
import os
import signal
import tempfile
import time
import uuid
from collections.abc import Callable, Iterator
from datetime import UTC, datetime
from pathlib import Path
from typing import NamedTuple

from celery import Celery
from celery.canvas import Signature
from observe import children_seconds, cpu_seconds
from redis_rig import Command, Rig
from servers import HERE, log_tail, management
from waiting import wait_until


class Start(NamedTuple):
    time: float
    #: Seconds since the task could have started.
    wait: float


class Costs(NamedTuple):
    #: In all processes of the workers.
    cpu_ms: float
    redis_cpu_ms: float
    #: Including those inside scripts.
    redis_commands: float


class Trial:
    """One workload under one kind of worker. Without a RabbitMQ URL, the rig's Redis is also the broker."""

    def __init__(self, rig: Rig, program: Command, rabbitmq: str | None, timeout: float) -> None:
        self.rig = rig
        self.program = program
        self.timeout = timeout
        self.broker = rabbitmq or rig.url
        self.queue = f"waits-{uuid.uuid4().hex[:8]}"
        self.ids: list[str] = []
        self.pids: list[int] = []
        self.cleanup = contextlib.ExitStack()
        self.starts_file = rig.folder / "starts"
        self.starts_file.touch()
        # Without a backend, the sender does not subscribe to results.
        self.app = Celery(broker=self.broker, set_as_current=False)
        self.app.conf.task_default_queue = self.queue
        self.producer = self.app.amqp.Producer(self.app.connection_for_write(), auto_declare=False)

    def send(self, task: str, key: str, seconds: float = 0, due: float | None = None, delayed: bool = False) -> None:
        """The task's wait counts from `due`, or else from `begin`. A delayed task has `due` as its ETA."""
        eta = datetime.fromtimestamp(due, UTC) if due and delayed else None
        self.ids.append(self.app.send_task(task, (key, seconds, due), eta=eta, producer=self.producer).id)

    def send_signature(self, signature: Signature) -> None:
        """Of a chain, only the last result is awaited."""
        self.ids.append(signature.apply_async(producer=self.producer).id)

    def start_workers(self, count: int = 1, slots: int = 4) -> None:
        """Returns when all are ready. They run no task until they are released."""
        commands = [
            ["env", f"BENCH_HOLD={self._hold(number)}", *self.program, "-A", "waits_app", "worker",
             "-n", f"w{number}@waits", "-c", slots, "--without-mingle"]
            for number in range(count)
        ]  # fmt: skip
        variables = {
            "BENCH_BROKER": self.broker,
            "BENCH_QUEUE": self.queue,
            "BENCH_STARTS": str(self.starts_file),
            "PYTHONPATH": os.pathsep.join(filter(None, [str(HERE), os.environ.get("PYTHONPATH")])),
            "PYTHONDONTWRITEBYTECODE": "1",
        }
        self.pids = self.cleanup.enter_context(self.rig.running(commands, **variables))
        self.until(lambda: all(self._hold(number).exists() for number in range(count)), "the workers' startup")

    def begin(self, workers: int | None = None) -> None:
        """Begins the measurement, and releases this many workers. The default is all."""
        self.initial_costs = self._total_costs()
        self.began = time.time()
        for number in range(workers or len(self.pids)):
            self.release(number)

    def release(self, number: int) -> None:
        self._hold(number).unlink()

    def kill_worker(self) -> None:
        """Its costs are lost."""
        os.killpg(self.pids[-1], signal.SIGKILL)
        self.pids = self.pids[:-1]

    def finish(self) -> float:
        """Waits for every result. Returns the seconds since `begin`."""
        left = self._result_keys()

        def all_stored() -> bool:
            # TOUCH counts keys as EXISTS does. No worker uses it, so it can be left out of the costs.
            while left and self.rig.broker.touch(*left[:50]) == len(left[:50]):
                del left[:50]
            return not left

        self.until(all_stored, "the results")
        return time.time() - self.began

    def drain(self) -> float:
        """Runs the queued tasks on one worker. Returns the seconds that it took."""
        self.start_workers()
        self.begin()
        return self.finish()

    def until(self, condition: Callable[[], object], what: str) -> None:
        def holds() -> object:
            if any(os.waitid(os.P_PID, pid, os.WEXITED | os.WNOHANG | os.WNOWAIT) for pid in self.pids):
                raise RuntimeError(f"a worker exited:\n{log_tail(self.rig.folder / 'workers.log')}")
            return condition()

        wait_until(holds, self.timeout, what, every=0.01)

    def starts(self, prefix: str = "") -> list[Start]:
        """Of the tasks whose key has the prefix, in order."""
        # The last line may be incomplete.
        lines = (line.split() for line in self.starts_file.read_text().split("\n")[:-1])
        return sorted(
            Start(float(at), float(at) - (float(due) or self.began)) for key, at, due in lines if key.startswith(prefix)
        )

    def wait_ms(self, prefix: str, quantile: float) -> float:
        waits = sorted(start.wait for start in self.starts(prefix))
        return waits[int(quantile * (len(waits) - 1) + 0.5)] * 1000

    def costs(self) -> Costs:
        """Per started task, since `begin`."""
        totals = self._total_costs()
        tasks = len(self.starts())
        return Costs(*((now - initial) / tasks for now, initial in zip(totals, self.initial_costs, strict=True)))

    def check_results(self) -> None:
        """Every stored result must be a success. Call it after `costs`, which would count its commands."""
        for stored in filter(None, self.rig.broker.mget(self._result_keys())):
            if json.loads(stored)["status"] != "SUCCESS":
                raise RuntimeError(f"a task did not succeed: {stored.decode()[:300]}")

    def delete_queues(self) -> None:
        """Also the queues that Chard declared for this one, such as holding queues."""
        with management("/api/queues?columns=name") as response:
            names = [queue["name"] for queue in json.load(response) if self.queue in queue["name"]]
        for name in names:
            self.producer.channel.queue_delete(name)
        self.producer.channel.exchange_delete(self.queue)

    def _hold(self, number: int) -> Path:
        return self.rig.folder / f"hold-{number}"

    def _result_keys(self) -> list[str]:
        return [f"celery-task-meta-{task}" for task in self.ids]

    def _total_costs(self) -> Costs:
        seconds = sum(cpu_seconds(pid) + children_seconds(pid) for pid in self.pids)
        counters = self.rig.broker.info("commandstats")
        own = ("cmdstat_touch", "cmdstat_info")
        commands = sum(counter["calls"] for name, counter in counters.items() if name not in own)
        return Costs(seconds * 1000, cpu_seconds(self.rig.server.pid) * 1000, commands)


@contextlib.contextmanager
def new_trial(program: Command, rabbitmq: str | None, timeout: float) -> Iterator[Trial]:
    """A trial with a Redis and a queue of its own."""
    with tempfile.TemporaryDirectory() as folder, contextlib.closing(Rig(Path(folder))) as rig:
        # Chard reads settings from these variables.
        rig.environment = {name: value for name, value in rig.environment.items() if not name.startswith("CHARD_")}
        trial = Trial(rig, program, rabbitmq, timeout)
        with trial.cleanup:
            trial.cleanup.callback(trial.producer.connection.release)
            if rabbitmq:
                trial.cleanup.callback(trial.delete_queues)
            yield trial
