"""Throughput with Chard's default settings, beside the C baseline with the same prefetch.

A prefetch of 64 allows only small batches, so each task carries a larger share of the wake-ups than with 1000.
"""
from collections.abc import Callable

import report
from runner import Bench
from servers import HERE
from workers import Chard, Yardstick


class DefaultChard(Chard):
    config = HERE / "defaults.yaml"


class DefaultYardstick(Yardstick):
    prefetch = 64
    batch = 32


def measure(bench: Bench, progress: Callable[[str], None]) -> list[dict]:
    """Each run of Chard is between two runs of the C baseline."""
    order = [DefaultYardstick(), *bench.options.runs * [DefaultChard(), DefaultYardstick()]]
    found = []
    for type in bench.options.queues:
        for worker in order:
            if bench.worker(worker.name):
                found.append(bench.one_throughput(worker, type))
                progress(f"default settings, {type} queue: {report.run_line(worker, found[-1])}")
    return found
