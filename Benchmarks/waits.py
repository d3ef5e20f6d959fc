"""How long tasks wait, and what limits cost per task: one app with default settings under Celery's worker and Chard.

    eval "$(scripts/services dev up)"
    .run/venv/bin/python Benchmarks/waits.py
    .run/venv/bin/python Benchmarks/waits.py --rows limit-few-keys unique --brokers redis --scale 1 10

Each line of the table is one run with a Redis of its own. RabbitMQ is the one that CHARD_TEST_BROKER_URL names. A
worker has four slots unless a row says otherwise. Celery skips the rows that need Chard's limits or unique tasks.
Costs exclude startup. CPU time is that of all processes of the workers, and Redis commands include those inside
scripts. Chard is the installed wheel (installed.py). Keep the machine otherwise idle.
"""

import argparse
import bisect
import itertools
import os
import random
import signal
import sys
import time
from collections.abc import Callable
from dataclasses import dataclass
from functools import partial

import installed
import report
from celery import chain
from redis_rig import Command
from waits_rig import Trial, new_trial

BROKERS = {"redis": "Redis", "rabbitmq": "RabbitMQ"}
WORKERS = {"celery": "Celery", "chard": "Chard"}
HEAD = ["row", "worker and broker", "scale", "result", "CPU ms/task", "in Redis", "Redis commands/task", "details"]


@dataclass
class Result:
    value: float
    unit: str
    details: str


@dataclass
class Row:
    description: str
    measure: Callable[[Trial, float], Result]
    needs_chard: bool = False


def scaled(count: int, scale: float) -> int:
    return max(2, round(count * scale))


def sleep_until(moment: float) -> None:
    time.sleep(max(0, moment - time.time()))


def short_among_long(trial: Trial, scale: float) -> Result:
    """Three tasks of 3 s at a time on four slots. One slot is always free, so no short task needs to wait."""
    trial.start_workers(count=2, slots=2)
    trial.begin()
    for number in range(100 * max(1, round(scale))):
        sleep_until(trial.began + 0.5 + number / 25)
        if number % 100 in (5, 10, 15):
            trial.send("plain", "long", seconds=3)
        trial.send("plain", "short", seconds=0.005, due=time.time())
    trial.finish()
    slow = sum(start.wait > 1 for start in trial.starts("short"))
    details = f"median {trial.wait_ms('short', 0.5):,.0f} ms, {slow} waited over 1 s"
    return Result(trial.wait_ms("short", 0.99), "ms p99 wait", details)


def countdowns_in_backlog(trial: Trial, scale: float) -> Result:
    """The backlog arrives 2.5 s before the countdowns end, and takes at least 3 s at any scale."""
    trial.start_workers()
    trial.begin()
    due = time.time() + 3
    for _ in range(20):
        trial.send("plain", "delayed", due=due, delayed=True)
    if due - time.time() < 1:
        raise RuntimeError("sending the countdowns took more than 2 s")
    sleep_until(due - 2.5)
    for _ in range(120 + scaled(120, scale)):
        trial.send("plain", "backlog", seconds=0.1)
    trial.finish()
    details = f"first {trial.wait_ms('delayed', 0):,.0f} ms, median {trial.wait_ms('delayed', 0.5):,.0f} ms"
    return Result(trial.wait_ms("delayed", 0.99), "ms p99 late", details)


def second_worker_joins(trial: Trial, scale: float) -> Result:
    """Counts starts for 4 s after the second worker has joined. The limit is per worker, so the ideal is 100/s."""
    window = 4
    for _ in range(700 + scaled(300, scale)):
        trial.send("rate_limited", "backlog")
    trial.start_workers(count=2)
    trial.begin(workers=1)
    trial.until(trial.starts, "the first task")
    time.sleep(3)
    trial.release(1)
    since = time.time() + 0.5
    sleep_until(since + window)
    times = [start.time for start in trial.starts() if since <= start.time < since + window]
    most = max((bisect.bisect_left(times, at + 1) - index for index, at in enumerate(times)), default=0)
    return Result(len(times) / window, "starts/s", f"at most {most} in a second, backlog of {len(trial.ids):,}")


def rate_limit_after_busy(trial: Trial, scale: float) -> Result:
    """Long tasks take every slot for as long as the rate-limited backlog would need."""
    backlog = scaled(200, scale)
    for _ in range(backlog):
        trial.send("rate_limited", "backlog")
    for _ in range(4):
        trial.send("plain", "long", seconds=backlog / 50)
    return Result(trial.drain(), "s in all", f"{len(trial.ids):,} tasks")


def small_behind_big(trial: Trial, scale: float, task: str, big_customers: int) -> Result:
    """20 customers send one task each, behind the backlog of the big customers. Every task takes 20 ms."""
    backlog = scaled(500, scale)
    for number in range(backlog):
        trial.send(task, f"big{number % big_customers}", seconds=0.02)
    for number in range(20):
        trial.send(task, f"small{number}", seconds=0.02)
    seconds = trial.drain()
    ahead = bisect.bisect(trial.starts("big"), trial.starts("small")[10])
    details = f"{len(trial.ids) / seconds:,.0f} tasks/s, {ahead:,} of {backlog:,} went first"
    return Result(trial.wait_ms("small", 0.5), "ms median wait", details)


def fair_wait(trial: Trial, scale: float, task: str) -> Result:
    """20 customers send one task each behind another's 20,000, and 20 more do so 20 s later. Every task takes 20 ms."""
    for _ in range(scaled(20_000, scale)):
        trial.send(task, "big", seconds=0.02)
    for number in range(20):
        trial.send(task, f"early{number}", seconds=0.02)
    trial.start_workers()
    trial.begin()
    for number in range(20):
        sleep_until(trial.began + 20 * scale + number / 20)
        trial.send(task, f"late{number}", seconds=0.02, due=time.time())
    seconds = trial.finish()
    details = f"sent later: {trial.wait_ms('late', 0.99):,.0f} ms, {len(trial.ids) / seconds:,.1f} tasks/s"
    return Result(trial.wait_ms("early", 0.99), "ms p99 wait", details)


def fair_shares(trial: Trial, scale: float) -> Result:
    """Two customers have tasks of 10 ms and of 200 ms. It counts from the third second until one has no more."""
    for key, seconds, count in ("long", 0.2, 150), ("short", 0.01, 3000):
        for _ in range(scaled(count, scale)):
            trial.send("fair", key, seconds=seconds)
    trial.start_workers(count=2, slots=2)
    trial.begin()
    trial.finish()
    end = min(trial.starts(key)[-1].time for key in ("long", "short"))
    long, short = (sum(trial.began + 2 <= one.time <= end for one in trial.starts(key)) for key in ("long", "short"))
    return Result(100 * short / max(1, short + 20 * long), "% for the short tasks", f"{short:,} and {long:,} starts")


def throttle_with_crash(trial: Trial, scale: float) -> Result:
    """Three workers share a throttle of 100/s for ten periods. One is killed after four."""
    for _ in range(1200 + scaled(300, scale)):
        trial.send("throttled", "backlog", seconds=0.005)
    trial.start_workers(count=3)
    trial.begin()
    sleep_until(trial.began + 4)
    trial.kill_worker()
    sleep_until(trial.began + 13)
    times = [start.time for start in trial.starts()]
    most = max(bisect.bisect_left(times, at + 1) - index for index, at in enumerate(times))
    return Result(100 * 10 / (times[1100] - times[100]), "% used", f"at most {most} in a second")


def no_ops(trial: Trial, scale: float, task: str, count: int, key: Callable[[int], int] = lambda n: n) -> Result:
    """`key` maps a task's position in the queue to its key."""
    keys = [str(key(number)) for number in range(scaled(count, scale))]
    for each in keys:
        trial.send(task, each)
    return Result(len(keys) / trial.drain(), "tasks/s", f"{len(keys):,} tasks, {len(set(keys)):,} keys")


def parked_keys(trial: Trial, scale: float) -> Result:
    """Each key has three tasks, in a random order, and may start one in 30 s. So its other two are parked."""
    keys = [str(key) for key in range(scaled(1000, scale))] * 3
    random.Random(1).shuffle(keys)
    for key in keys:
        trial.send("throttled_per_key", key)
    return Result(trial.drain(), "s in all", f"{len(keys):,} tasks, {len(set(keys)):,} keys")


def long_chain(trial: Trial, scale: float) -> Result:
    steps = [trial.app.signature("plain", ("step", 0, None), immutable=True) for _ in range(scaled(100, scale))]
    trial.send_signature(chain(steps, app=trial.app))
    return Result(trial.drain() * 1000, "ms in all", f"{len(steps):,} tasks")


def large_messages(trial: Trial, scale: float, argument_size: int = 0, result_size: int = 0) -> Result:
    for _ in range(scaled(24, scale)):
        trial.send_signature(trial.app.signature("transfer", ("a" * argument_size, result_size)))
    return Result(trial.drain() * 1000 / len(trial.ids), "ms/task", f"{len(trial.ids):,} tasks")


ROWS = {
    "short-among-long": Row("short tasks among long ones, on two workers with two slots each", short_among_long),
    "countdowns-in-backlog": Row("20 countdowns that end during a backlog", countdowns_in_backlog),
    "second-worker-joins": Row("a second worker joins a backlog with a rate limit of 50/s", second_worker_joins),
    "rate-limit-after-busy": Row("a rate-limited backlog after all slots were busy", rate_limit_after_busy),
    "small-behind-big": Row(
        "small customers behind a big one, without a limit",
        partial(small_behind_big, task="plain", big_customers=1),
    ),
    "small-behind-limited": Row(
        "small customers behind four big ones, with a concurrency limit of 2 per customer",
        partial(small_behind_big, task="two_per_key", big_customers=4),
        needs_chard=True,
    ),
    "unfair-wait": Row("small customers behind 20,000 tasks, without fairness", partial(fair_wait, task="plain")),
    "fair-wait": Row("the same with fairness", partial(fair_wait, task="fair"), needs_chard=True),
    "fair-shares": Row("the run time of customers with short and with long tasks", fair_shares, needs_chard=True),
    "throttle-with-crash": Row("a throttle on three workers, one killed", throttle_with_crash, needs_chard=True),
    "many-keys": Row(
        "no-op tasks with fairness and a throttle, each with its own key",
        partial(no_ops, task="fair_and_throttled", count=10_000),
        needs_chard=True,
    ),
    "parked-keys": Row("three tasks for each of 1,000 keys, throttled to one in 30 s", parked_keys, needs_chard=True),
    "no-op": Row("no-op tasks without a limit", partial(no_ops, task="plain", count=1500)),
    "chain": Row("a chain of 100 no-op tasks", long_chain),
    "large-arguments": Row("tasks with 5 MB of arguments", partial(large_messages, argument_size=5_000_000)),
    "large-results": Row("tasks with a result of 5 MB", partial(large_messages, result_size=5_000_000)),
    "limit-few-keys": Row(
        "no-op tasks with a concurrency limit of 1 on three keys",
        partial(no_ops, task="one_per_key", count=1500, key=lambda n: n % 3),
        needs_chard=True,
    ),
    "unique": Row("unique no-op tasks, all different", partial(no_ops, task="unique", count=5000), needs_chard=True),
    "limit-key-pairs": Row(
        "no-op tasks with a concurrency limit of 1, and two consecutive tasks per key",
        partial(no_ops, task="one_per_key", count=3000, key=lambda n: n // 2),
        needs_chard=True,
    ),
}


def run(row: Row, program: Command, rabbitmq: str | None, scale: float) -> list[str]:
    """Returns the measured cells of one line."""
    with new_trial(program, rabbitmq, timeout=180 * max(1, scale)) as trial:
        result = row.measure(trial, scale)
        costs = trial.costs()
        trial.check_results()
    return [
        f"{result.value:,.1f} {result.unit}",
        f"{costs.cpu_ms:.2f}",
        f"{costs.redis_cpu_ms:.2f}",
        f"{costs.redis_commands:.1f}",
        result.details,
    ]


def parse_options() -> argparse.Namespace:
    rows = "\n".join(f"  {name:24}{row.description}" for name, row in ROWS.items())
    parser = argparse.ArgumentParser(
        description=__doc__, epilog=f"rows:\n{rows}", formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--rows", nargs="+", choices=ROWS, default=list(ROWS), metavar="ROW", help="see below (all)")
    parser.add_argument("--brokers", nargs="+", choices=BROKERS, default=list(BROKERS), help="(both)")
    parser.add_argument("--workers", nargs="+", choices=WORKERS, default=list(WORKERS), help="(both)")
    parser.add_argument("--chard", help="an executable to run instead of the installed wheel's")
    parser.add_argument("--scale", nargs="+", type=float, default=[1], help="factors for backlogs and keys (1)")
    options = parser.parse_args()
    if "rabbitmq" in options.brokers and "CHARD_TEST_BROKER_URL" not in os.environ:
        parser.error('CHARD_TEST_BROKER_URL is not set: run  eval "$(scripts/services dev up)"  or use --brokers redis')
    if options.chard and not os.access(options.chard, os.X_OK):
        parser.error(f"{options.chard} is not an executable")
    return options


def main() -> None:
    options = parse_options()
    # These variables would override the sender's broker and backend.
    for name in [name for name in os.environ if name.startswith("CELERY_")]:
        del os.environ[name]
    # Exit through the cleanup, because the workers have their own sessions and do not get the signal.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    programs: dict[str, Command] = {"celery": [installed.celery()]}
    if options.chard:
        programs["chard"] = [os.path.abspath(options.chard), "--python", installed.FOLDER / "bin" / "python"]
    elif "chard" in options.workers:
        programs["chard"] = [installed.chard()]
    lines = []
    failures = 0
    for name, broker, worker, scale in itertools.product(options.rows, options.brokers, options.workers, options.scale):
        if ROWS[name].needs_chard and worker != "chard":
            continue
        title = f"{WORKERS[worker]} on {BROKERS[broker]}"
        rabbitmq = os.environ["CHARD_TEST_BROKER_URL"] if broker == "rabbitmq" else None
        try:
            cells = run(ROWS[name], programs[worker], rabbitmq, scale)
            outcome = cells[0]
        except (RuntimeError, TimeoutError) as error:
            cells = ["failed", "–", "–", "–", "–"]
            outcome = f"failed: {error}"
            failures += 1
        print(f"{name}, {title}, scale {scale:g}: {outcome}", file=sys.stderr, flush=True)
        lines.append([name, title, f"{scale:g}", *cells])
    print(report.drawn(HEAD, lines))
    if failures:
        sys.exit(f"{failures} of {len(lines)} runs failed")


if __name__ == "__main__":
    main()
