"""make soak: tasks of every kind under random faults, with a ledger that accounts for all of them.

Ends with status 0 when each task that the broker accepted has finished or is a dead letter. Only a task that is
acknowledged early may end with its child or its worker, and only a Python chord may fail because Redis is unavailable.
"""
import argparse
import contextlib
import itertools
import os
import random
import subprocess
import sys
import tempfile
import time
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
sys.path.insert(0, str(ROOT / "Tests" / "Interop"))

import pika  # noqa: E402
from brokers import Broker, RabbitMQ, RedisBroker  # noqa: E402
from faults import Faults  # noqa: E402
from fleet import PythonWorker, Worker  # noqa: E402
from jobs import BUILT_IN, DRAIN, EARLY, MAIN, ONCE, PYTHON, PYTHON_EARLY  # noqa: E402
from ledger import Ledger  # noqa: E402
from mocks import MODEL, Mock  # noqa: E402
from pressure import Pressure  # noqa: E402
from redis.exceptions import RedisError  # noqa: E402
from support import catalogue  # noqa: E402
from support.ports import own_port  # noqa: E402
from support.services import Services  # noqa: E402
from support.waiting import eventually  # noqa: E402

#: Seconds for the last tasks after the faults have ended. It covers the longest countdown and a frozen worker's tasks.
LAST = 300


def arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="make soak", description=__doc__.splitlines()[0])
    parser.add_argument("--minutes", type=float, default=30)
    parser.add_argument("--tasks", type=int, help="until so many are accepted, spread over the minutes or, where the "
                                                  "troubles cost time, more (default: 100 a second)")
    parser.add_argument("--seed", type=int, default=random.randrange(10 ** 6), help="repeats tasks and troubles")
    parser.add_argument("--workers", type=int, default=3, help="with Swift tasks only")
    parser.add_argument("--python-workers", type=int, default=2,
                        help="that run a Python app, with the prefork and the threads pool in turn")
    parser.add_argument("--built-in-workers", type=int, default=2,
                        help="whose tasks call a mock of a model server and of a vector store")
    parser.add_argument("--faults", nargs="+", default=[], metavar="WORD",
                        help="only the troubles with one of these words in their name, in turn")
    parser.add_argument("--pause", type=float, default=8, help="seconds between two troubles, on average")
    parser.add_argument("--redis", action="store_true", help="the result backend's Redis is also the broker")
    parser.add_argument("--type", choices=["classic", "quorum"],
                        help="of the queues; default: quorum from RabbitMQ 4 on")
    return parser.parse_args()


def settings(folder: Path, broker: Broker) -> Path:
    """`max_deliveries` is high, because workers die here through no fault of their tasks."""
    queue = {**broker.queue_settings, "concurrency": 8, "prefetch": 100, "max_deliveries": 50}
    queues = {MAIN: catalogue.queue(["examples.*"], **queue), ONCE: catalogue.queue(delivery="at_most_once", **queue)}
    tasks = {"examples.echo": {"leased": True}, "examples.nothing": {"rate_limit": "50/s"}}
    return catalogue.write(folder / "queues.yaml", queues, tasks=tasks)


def look(ledger: Ledger) -> bool:
    try:
        ledger.remove_finished()
        return True
    except (RedisError, pika.exceptions.AMQPError, OSError):
        ledger.bare.forget()
        return False


def balance(ledger: Ledger, faults: Faults, broker: Broker) -> str:
    """One line of the ledger. Every accepted task that has not finished must be in the broker or leased."""
    missing = 0
    with faults.between_faults:
        # A broker that has just started does not know all its queues yet.
        for _ in range(20):
            look(ledger)
            earlier = {one for one, task in list(ledger.open.items()) if task.kind not in EARLY}
            held = broker.holds()
            leased = sum(ledger.redis.zcard(name) for name in ledger.redis.scan_iter("chard-leases-*", count=10_000))
            missing = len(earlier & ledger.open.keys()) - held - leased if look(ledger) else 0
            if missing <= 0:
                return ledger.line()
            time.sleep(1)
    return f"{ledger.line()}; {missing} OF THESE ARE NOWHERE"


def start_workers(folder: Path, broker: Broker, count: int) -> list[Worker]:
    command = [os.environ["CHARD_WORKER"], "--config", str(settings(folder, broker)), "-b", broker.url,
               "--result-backend", broker.services.backend, "-l", "warning"]
    return [Worker([*command, "-n", f"soak{number}@%h"], folder / f"worker-{number}.log")
            for number in range(1, count + 1)]


def start_python_workers(folder: Path, broker: Broker, count: int) -> list[PythonWorker]:
    queue = catalogue.queue(**broker.queue_settings, max_deliveries=50)
    config = catalogue.write(folder / "python.yaml", {PYTHON: queue})
    command = [os.environ["CHARD_WORKER"], "-A", "soak_app", "--python", sys.executable, "--config", str(config),
               "-b", broker.url, "--result-backend", broker.services.backend, "-Q", PYTHON,
               "-c", str(PythonWorker.CONCURRENCY), "--async-concurrency", str(PythonWorker.ASYNC_CONCURRENCY)]
    return [PythonWorker([*command, "-P", pool, "-n", f"python{number}@%h"], folder / f"python-{number}.log")
            for number, pool in zip(range(1, count + 1), itertools.cycle(["prefork", "threads"]))]


def start_drainer(folder: Path, broker: Broker) -> Worker:
    queues = {DRAIN: catalogue.queue(["examples.*"], **broker.queue_settings, concurrency=4, prefetch=4)}
    config = catalogue.write(folder / "drain.yaml", queues, tasks={"examples.append": {"concurrency": 1}})
    command = [os.environ["CHARD_WORKER"], "--config", str(config), "-b", broker.url,
               "--result-backend", broker.services.backend, "-l", "warning", "-n", "drainer@%h"]
    return Worker(command, folder / "drainer.log")


def start_built_in_workers(folder: Path, broker: Broker, mocks: dict[str, Mock], count: int) -> list[Worker]:
    """With the stack's 24 slots and its time limits, but without retries."""
    queue = catalogue.queue(["ai.inference.*", "data.processing.*"], **broker.queue_settings, max_deliveries=50,
                            concurrency=max(24 // count, 1), soft_time_limit=30, time_limit=60,
                            retry={"max_retries": 0})
    config = catalogue.write(
        folder / "built-in.yaml", {BUILT_IN: queue},
        inference={"instances": [f"http://{mocks['model server'].address}"], "embedding_model": MODEL},
        vectors={"stores": {"one": {"url": f"chroma://{mocks['vector store'].address}"}}},
        shards={"servers": {"a": {"url": broker.services.url("postgres1"), "tenants": "0..99"}}})
    subprocess.run([os.environ["CHARD"], "shards", "migrate", "--config", config], check=True,
                   stdout=subprocess.DEVNULL)
    command = [os.environ["CHARD"], "worker", "--config", str(config), "-b", broker.url,
               "--result-backend", broker.services.backend, "-l", "warning"]
    return [Worker([*command, "-n", f"built-in{number}@%h"], folder / f"built-in-{number}.log")
            for number in range(1, count + 1)]


def wait_for_consumers(ledger: Ledger, workers: list[Worker], queues: list[str]) -> None:
    def are_consumed() -> bool:
        for worker in workers:
            assert worker.process.poll() is None, f"a worker did not start; its log is {worker.log}"
        return all(ledger.bare.consumers(queue) for queue in queues)
    eventually(are_consumed, 120, 0.1, what=f"a consumer for each of {queues}")


def wait_for_the_last(ledger: Ledger, broker: Broker) -> None:
    end = time.monotonic() + LAST
    while time.monotonic() < end:
        # A task that is acknowledged early must not be written off while it is still in the broker.
        if look(ledger) and all(task.kind in EARLY for task in ledger.open.values()) and not broker.holds():
            return
        time.sleep(1)


def slots_left(ledger: Ledger) -> list[str]:
    """Those of a killed worker expire, but a running worker renews the ones that it has failed to release."""
    def held() -> list[str]:
        names = ledger.redis.scan_iter("*chard-flow-*slots:*", count=10_000)
        return [name.decode() for name in names if ledger.redis.zcount(name, time.time() * 1000, "+inf")]

    with contextlib.suppress(AssertionError):
        eventually(lambda: not held(), 90, 1)
    return held()


def main() -> int:
    options = arguments()
    if options.redis and options.type:
        sys.exit("--type is for RabbitMQ's queues; leave it out with --redis")
    broker = RedisBroker(Services()) if options.redis else RabbitMQ(Services(), options.type)
    rate = options.tasks / options.minutes / 60 if options.tasks else 100
    print(f"{broker}, {options.workers} Swift, {options.python_workers} Python and {options.built_in_workers} "
          "built-in workers, "
          f"{rate:.0f} tasks a second for {options.minutes:g} minutes; --seed {options.seed} repeats it", flush=True)
    folder = Path(tempfile.mkdtemp(prefix="chard-soak-"))
    drainer = start_drainer(folder, broker)
    workers = start_workers(folder, broker, options.workers)
    queues = [MAIN, ONCE, DRAIN]
    mocks = {}
    try:
        if options.python_workers:
            workers += start_python_workers(folder, broker, options.python_workers)
            queues.append(PYTHON)
        if options.built_in_workers:
            mocks = {"model server": Mock(own_port(), 429), "vector store": Mock(own_port(), 503)}
            workers += start_built_in_workers(folder, broker, mocks, options.built_in_workers)
            queues.append(BUILT_IN)
        ledger = Ledger(broker, options.seed, rate, queues)
        pressure = Pressure(broker, drainer, mocks, options.seed, folder)
        faults = Faults(workers, broker, pressure, options.seed, options.pause, options.faults)
        wait_for_consumers(ledger, [drainer, *workers], queues)
        status = soak(options, ledger, faults, [drainer, *workers], folder)
        assert not pressure.stalls, f"unrelated tasks stalled during these troubles: {dict(pressure.stalls)}"
        return status
    finally:
        for worker in drainer, *workers:
            worker.kill()


def soak(options: argparse.Namespace, ledger: Ledger, faults: Faults, workers: list[Worker], folder: Path) -> int:
    broker = ledger.broker
    ledger.start()
    faults.start()
    end = time.monotonic() + options.minutes * 60
    minute = 0
    while time.monotonic() < end or ledger.accepted.total() < (options.tasks or 0):
        if faults.error is not None:
            break
        left = end - time.monotonic()
        time.sleep(min(60, left if left > 0 else 10))
        minute += 1
        memory = max(worker.memory() for worker in workers)
        print(f"minute {minute}: {balance(ledger, faults, broker)}; largest worker {memory} MB", flush=True)
        ledger.write_off(LAST)
    faults.end()
    ledger.ending.set()
    ledger.join()
    wait_for_the_last(ledger, broker)
    held = slots_left(ledger)
    disorderly = [str(worker.log) for worker in workers if worker.stop() != 0]
    look(ledger)
    ledger.write_off(0)
    status = verdict(ledger, faults, folder)
    assert not held, f"slots are still held after the last task: {', '.join(held)}"
    assert not disorderly, f"a worker did not stop in order; see {', '.join(disorderly)}"
    return status


def verdict(ledger: Ledger, faults: Faults, folder: Path) -> int:
    print(f"in the end: {ledger.line()}; "
          f"of {ledger.unknown} more the sender does not know whether they were accepted")
    counts = {"troubles": faults.done, "failed": ledger.failed, "dead-lettered": ledger.dead,
              "failed by Celery's backend while Redis was unavailable": ledger.failed_by_celery,
              "failed with their child": ledger.killed, "gone with their worker": ledger.gone,
              "finished in Python": {kind: n for kind, n in ledger.finished.items() if kind.startswith("python")}}
    for name, counter in counts.items():
        if counter:
            print(f"{name}: " + ", ".join(f"{kind} {count}" for kind, count in sorted(counter.items())))
    for one, task in list(ledger.open.items())[:20]:
        print(f"LOST: {one}, {task.kind}, accepted at {time.strftime('%H:%M:%S', time.localtime(task.since))}")
    gone = sum(ledger.gone[kind] for kind in PYTHON_EARLY)
    slots = PythonWorker.CONCURRENCY + PythonWorker.ASYNC_CONCURRENCY
    most = slots * sum(worker.kills for worker in faults.python_workers)
    if gone > most:
        print(f"LOST: {gone} Python tasks with early acks, but the killed workers were running at most {most}")
    good = not ledger.open and not ledger.failed and gone <= most
    print(f"{'the books balance' if good else 'THE BOOKS DO NOT BALANCE'}; the workers' logs are in {folder}")
    return 0 if good else 1


if __name__ == "__main__":
    sys.exit(main())
