"""A hundred workers on one broker: all register, hear events and answer. What they cost is told at the end."""
import os
import time

import pytest

from support.waiting import eventually

WORKERS = int(os.environ.get("CHARD_TEST_WORKERS", "100"))
pytestmark = [pytest.mark.chard, pytest.mark.limit(900)]


def cpu_seconds(pid):
    """CPU time of a process with all its threads (clock_getcpuclockid(3))."""
    return time.clock_gettime((~pid << 3) | 2)


def memory(pid):
    """Resident and proportional memory in MB: pages that processes share count in part."""
    lines = open(f"/proc/{pid}/smaps_rollup").read().splitlines()
    found = {line.split()[0]: int(line.split()[1]) / 1024 for line in lines[1:]}
    return found["Rss:"], found["Pss:"]


class Costs:
    """What an idle fleet costs the broker, Redis, the monitor and its own machines."""

    def __init__(self, broker, management, redis, monitor, processes, seconds=20):
        self.count = count = len(processes)
        pids = [process.pid for process in processes]

        def totals():
            stats, info = management.call("GET", "/overview")["message_stats"], redis.info()
            return {"published": stats["publish"], "delivered": stats["deliver_get"],
                    "Redis commands": info["total_commands_processed"],
                    "Redis ms": 1000 * (info["used_cpu_sys"] + info["used_cpu_user"]),
                    "broker ms": 1000 * cpu_seconds(broker), "monitor ms": 1000 * cpu_seconds(monitor),
                    "worker ms": 1000 * sum(map(cpu_seconds, pids))}

        time.sleep(10)                                     # RabbitMQ's counters lag, and must not include the startup
        before, begun = totals(), time.monotonic()
        time.sleep(seconds)                                # a span to measure, not a wait
        after, seconds = totals(), time.monotonic() - begun
        self.rates = {name: (after[name] - before[name]) / seconds for name in after}
        objects = management.call("GET", "/overview")["object_totals"]
        resident, private = (sum(values) / count for values in zip(*map(memory, pids)))
        self.sizes = {**{name: objects[name] for name in ("connections", "channels", "queues")},
                      "Redis connections": redis.info()["connected_clients"], "broker MB": memory(broker)[0],
                      "monitor MB": memory(monitor)[0], "MB resident per worker": resident, "MB private": private}

    def __str__(self):
        sizes = ", ".join(f"{value:.0f} {name}" for name, value in self.sizes.items())
        rates = ", ".join(f"{value:.1f} {name} ({value / self.count:.2f})" for name, value in self.rates.items())
        return f"{self.count} workers: {sizes}; per second (and per worker): {rates}"


def started(worker, queue, count, *options):
    """Starts that many and waits until all consume; a batch at a time, for they share few processors."""
    processes = []
    while len(processes) < count:
        batch = [worker(queue, wait=False, concurrency=2, prefetch=4, options=options)
                 for _ in range(min(10, count - len(processes)))]
        processes += [process.wait_ready(180) for process in batch]
    return processes


def test_a_hundred_workers(services, worker, queue, make_app, new_monitor, management, redis, tell):
    app, monitor = make_app(queue), new_monitor(env={"FLOWER_UNAUTHENTICATED_API": "true"})
    broker = int(services.output("eval", "list_to_integer(os:getpid())."))
    processes = []
    for count in (WORKERS // 10, WORKERS * 3 // 10, WORKERS):
        processes += started(worker, queue, count - len(processes))
        costs = Costs(broker, management, redis, monitor.process.pid, processes)
        tell(str(costs))
    names = {process.name for process in processes}
    # About 7 at any size. If every worker received every heartbeat, it would be half the number of workers.
    assert costs.rates["delivered"] / WORKERS < 20

    begun = time.monotonic()
    answers = app.control.ping(timeout=20, limit=WORKERS)
    assert {name for answer in answers for name in answer} == names
    tell(f"ping: all {len(answers)} answers after {time.monotonic() - begun:.2f} s")

    begun = time.monotonic()
    app.control.revoke("nobody", reply=True, timeout=20, limit=WORKERS)
    revoked = app.control.inspect(timeout=20, limit=WORKERS).revoked()
    assert {name for name, ids in revoked.items() if "nobody" in ids} == names
    tell(f"revoke reached all: {time.monotonic() - begun:.2f} s with the question")

    def seen():
        return {name for name, one in monitor.json("/api/workers?status=1").items() if name in names}
    eventually(lambda: seen() == names, 60, 0.5, what="all workers in the monitor")

    dead = processes.pop(0)                                # a worker that only samples heartbeats may not know the newest yet
    dead.kill()
    eventually(lambda: all(f"missed heartbeat from {dead.name}" in one.log() for one in processes[:10]), 180, 1,
               what="the other workers to notice a dead one")

    results = [app.send_task("examples.add", (number, 1)) for number in range(20 * WORKERS)]
    assert [result.get(timeout=120) for result in results] == [number + 1 for number in range(20 * WORKERS)]
    for process in processes:
        process.signal(15)
    assert [process.wait(120) for process in processes] == [0] * len(processes)
    eventually(lambda: not any(app.control.ping(timeout=1) or []), 30, what="nobody left")
