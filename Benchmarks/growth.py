"""Does ten times the work cost ten times as much? One Chard worker runs each part at both sizes in turn.

* queues: 40 and 400 more than one, with a hundred tasks each, from the worker's start on; less what one takes.
* messages: 1 and 10 million that wait when the worker starts.
* scheduled: 100,000 and 1,000,000 tasks for tomorrow, until they are in a delay queue.
* arguments: a hundred tasks with an argument of 1 and of 10 MB, which they return.
* chord: one with 10,000 and with 100,000 parts, from the first result to the body's.
"""
from argparse import ArgumentParser
from collections.abc import Callable

import chords
import mixed
import pika
import report
import yaml
from observe import Observer, Results
from runner import Bench
from servers import Servers, TaskIDs
from workers import Chard

QUEUE = "bench-classic"
TASKS_OF_A_QUEUE = 100
LARGE_TASKS = 100


class ManyQueues(Chard):
    def __init__(self, bench: Bench, count: int) -> None:
        self.queues = [QUEUE, *(f"{QUEUE}-{number}" for number in range(1, count))]
        self.config = bench.servers.folder / "queues.yaml"
        self.config.write_text(yaml.safe_dump({"queues": {queue: {} for queue in self.queues}}))

    def command(self, servers: Servers, queue: str, type: str, latency: bool) -> list[object]:
        return super().command(servers, ",".join(self.queues), type, latency)

    def fill(self, servers: Servers, queue: str, type: str, tasks: int) -> list[str]:
        return [each for queue in self.queues for each in servers.fill(queue, type, tasks // len(self.queues))]


class LargeArguments(Chard):
    """Uses a queue's default settings, because a prefetch of 1000 is unrealistic for such messages."""

    def __init__(self, bench: Bench, kilobytes: int) -> None:
        self.value = "x" * 1000 * kilobytes
        self.config = bench.servers.folder / "defaults.yaml"
        self.config.write_text(yaml.safe_dump({"queues": {QUEUE: {}}}))

    def fill(self, servers: Servers, queue: str, type: str, tasks: int) -> list[str]:
        servers.declare(queue, type)
        connection, channel = servers.channel()
        ids = [mixed.publish(channel, "examples.echo", f'["{self.value}"]', queue) for _ in range(tasks)]
        connection.close()                                   # answered only after all publishes were handled
        return ids


class Tomorrow:
    """Counts the tasks that are delayed for a day. Their first hop is 2¹⁶ seconds."""

    def __init__(self, servers: Servers) -> None:
        self.connection, self.channel = servers.channel()

    def count(self) -> int:
        try:
            return self.channel.queue_declare("chard.delay.level.16", passive=True).method.message_count
        except pika.exceptions.ChannelClosedByBroker:        # no task has needed the queue yet
            self.channel = self.connection.channel()
            return 0


class Scheduled(Chard):
    """Its tasks count as done when they reach a delay queue."""

    def __init__(self, bench: Bench) -> None:
        self.waiting = Tomorrow(bench.servers)

    def fill(self, servers: Servers, queue: str, type: str, tasks: int) -> TaskIDs:
        return servers.fill(queue, type, tasks, "-d", "86400")

    def observer(self, _: Results, *processes: object) -> Observer:
        return Observer(self.waiting, *processes)

    def missing(self, _: Results, ids: TaskIDs) -> int:
        return len(ids) - self.waiting.count()


def middle(found: dict, units: int) -> dict:
    """From a tenth of the results to nine tenths."""
    if "problem" in found:
        return found
    tasks = found["tasks"] / units
    return found | {"seconds": tasks / found["rate"], "cpu": tasks * found["cpu_us"] / 1e6}


def queues(bench: Bench, count: int) -> dict:
    one, found = (bench.one_throughput(ManyQueues(bench, number), "classic", tasks=number * TASKS_OF_A_QUEUE)
                  for number in (1, 1 + count))
    if "problem" in one or "problem" in found:
        return one | found
    return found | {"seconds": (found["life_s"] - one["life_s"]) / count,
                    "cpu": (found["life_cpu_s"] - one["life_cpu_s"]) / count}


def messages(bench: Bench, count: int) -> dict:
    return middle(bench.one_throughput(Chard(), "classic", tasks=count), count)


def scheduled(bench: Bench, count: int) -> dict:
    return middle(bench.one_throughput(Scheduled(bench), "classic", tasks=count), count)


def arguments(bench: Bench, kilobytes: int) -> dict:
    found = bench.one_throughput(LargeArguments(bench, kilobytes), "classic", tasks=LARGE_TASKS)
    return middle(found, kilobytes * LARGE_TASKS)


def chord(bench: Bench, parts: int) -> dict:
    found = chords.one(bench, Chard(), 1, parts)
    if "problem" in found:
        return found
    return found | {"seconds": found["window_s"] / parts, "cpu": found["cpu_us"] / 1e6 / parts}


#: For each part: the smaller size, its unit, and the function that measures it.
PARTS = {
    "queues": (40, "queue", queues),
    "messages": (1_000_000, "message", messages),
    "scheduled": (100_000, "task", scheduled),
    "arguments": (1000, "KB of an argument", arguments),
    "chord": (10_000, "part", chord),
}


def measure(bench: Bench, progress: Callable[[str], None]) -> list[dict]:
    found = []
    for part in bench.options.growth:
        first, unit, run = PARTS[part]
        for times in [1, *bench.options.growth_runs * [10, 1]]:
            count = max(1, round(first * bench.options.growth_scale)) * times
            found.append({"part": part, "times": times, "count": count} | run(bench, count))
            one = found[-1]
            if "problem" not in one:
                one["memory"] = one["peak_mb"] / count
            progress(f"growth, {part}, {count:,}: " + (one.get("problem") or f"{one['seconds'] * 1e6:,.1f} µs and "
                     f"{one['cpu'] * 1e6:,.1f} µs of CPU for a {unit}, at most {one['peak_mb']:,.1f} MB"))
    return found


def add_options(parser: ArgumentParser) -> None:
    def parts(text: str) -> list[str]:
        return [part for part in PARTS if part in text.split(",")]
    parser.add_argument("--growth", type=parts, default=list(PARTS), metavar="PARTS", help=",".join(PARTS))
    parser.add_argument("--growth-scale", type=float, default=1.0, help="of the counts in growth.py (1.0)")
    parser.add_argument("--growth-runs", type=int, default=1, help="tenfold runs of each part, between single ones (1)")


def text(found: dict) -> str:
    lines = []
    for part, (_, unit, _) in PARTS.items():
        runs = [run for run in found["growth"] if run["part"] == part]
        for times in (1, 10):
            some = report.good(runs, times=times)
            if not some:
                continue
            share = [report.median(report.beside(runs, {"times": 10}, {"times": 1}, key)) if times == 10 else None
                     for key in ("seconds", "cpu", "memory")]
            figures = [report.median(run[key] for run in some) for key in ("seconds", "cpu", "memory")]
            lines.append([part, f"{some[0]['count']:,}", unit, *(f"{figure * 1e6:,.1f}" for figure in figures[:2]),
                          f"{figures[2] * 1e3:,.2f}", *(report.cell(each, "{:.2f}") for each in share), str(len(some))])
    return report.drawn(["growth", "how many", "each", "µs", "µs of CPU", "KB at most", "time, × the smaller's",
                         "CPU, ×", "memory, ×", "runs"], lines)
