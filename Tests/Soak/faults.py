"""The faults that a soak injects into workers and servers, one at a time, chosen from a seed."""
import itertools
import random
import signal
import threading
import time
from collections import Counter
from collections.abc import Callable

from brokers import Broker
from fleet import PythonWorker, Worker, kill
from pressure import Pressure
from redis.exceptions import RedisError


class Faults(threading.Thread):
    def __init__(self, workers: list[Worker], broker: Broker, pressure: Pressure, seed: int, pause: float,
                 words: list[str]) -> None:
        """With `words`, it injects only the faults that have one of them in their name, and in turn."""
        super().__init__(daemon=True)
        self.workers = workers
        self.services = broker.services
        self.pause = pause
        self.broker = broker
        self.rng = random.Random(f"{seed}.troubles")
        weights: dict[Callable[[], None], int] = {
            self.kill_worker: 5, self.restart_worker: 4, self.freeze_worker: 3, self.hang_up: 2, self.end_log_reader: 2,
            self.cut_connections: 4, self.restart_broker: 1, self.kill_broker: 1, self.restart_redis: 1,
            self.freeze_redis: 1,
        }
        self.python_workers = [worker for worker in workers if isinstance(worker, PythonWorker)]
        if self.python_workers:
            weights |= {self.kill_child: 4, self.kill_all_children: 3, self.kill_loader: 4, self.reload_app: 4}
        self.kinds = {fault.__name__.replace("_", " "): fault for fault in weights} | pressure.faults
        self.weights = [weights.get(fault, 1) for fault in self.kinds.values()]
        selected = [name for name in self.kinds if any(word in name for word in words)]
        assert selected or not words, f"--faults matches none of these: {', '.join(self.kinds)}"
        self.selected = itertools.cycle(selected)
        self.done = Counter[str]()
        self.error: Exception | None = None
        self.between_faults = threading.Lock()
        self.ending = threading.Event()

    def run(self) -> None:
        while not self.ending.wait(self.rng.uniform(0.5, 1.5) * self.pause):
            name = next(self.selected, None) or self.rng.choices(list(self.kinds), self.weights)[0]
            with self.between_faults:
                print(f"  {time.strftime('%H:%M:%S')} {name}", flush=True)
                self.done[name] += 1
                try:
                    self.kinds[name]()
                except (AssertionError, OSError, RedisError) as error:       # a server or the work did not come back
                    self.error = error
                    return

    def worker(self) -> Worker:
        return self.rng.choice(self.workers)

    def kill_worker(self) -> None:
        worker = self.worker()
        worker.kill()
        worker.start()

    def restart_worker(self) -> None:
        worker = self.worker()
        status = worker.stop()
        assert status == 0, f"a worker that was told to stop ended with {status}; its log is {worker.log}"
        worker.start()

    def freeze_worker(self) -> None:
        worker = self.worker()
        seconds = self.rng.choice([1, 8, 20])
        worker.signal(signal.SIGSTOP)
        time.sleep(seconds)
        worker.signal(signal.SIGCONT)

    def hang_up(self) -> None:
        self.worker().signal(signal.SIGHUP)

    def python_children(self) -> list[int]:
        return [child for worker in self.python_workers for child in worker.pool()]

    def kill_child(self) -> None:
        # Drawn even if there is no child, so that the seed repeats the later faults.
        position = self.rng.random()
        children = self.python_children()
        kill(children[int(position * len(children)):][:1])

    def kill_all_children(self) -> None:
        kill(self.python_children())

    def kill_loader(self) -> None:
        worker = self.rng.choice(self.python_workers)
        loaders = worker.loaders()
        if worker.has_started():
            kill(loaders)

    def reload_app(self) -> None:
        self.rng.choice(self.python_workers).signal(signal.SIGHUP)

    def end_log_reader(self) -> None:
        self.worker().end_reader()

    def cut_connections(self) -> None:
        self.broker.cut_connections()

    def restart_broker(self) -> None:
        self.services("restart", self.broker.server)

    def kill_broker(self) -> None:
        self.services("kill", self.broker.server)
        self.services("start", self.broker.server)

    def restart_redis(self) -> None:
        self.services("restart", "redis")

    def freeze_redis(self) -> None:
        self.services("freeze", "redis")
        time.sleep(self.rng.choice([1, 5, 12]))
        self.services("thaw", "redis")

    def end(self) -> None:
        self.ending.set()
        self.join(300)
        if self.error is not None:
            raise self.error
