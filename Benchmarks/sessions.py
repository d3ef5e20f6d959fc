#!/usr/bin/python3
"""Session creations a second through the public Swift API, beside a pipelined redis-benchmark SET.

    swift build -c release --product store-bench
    Benchmarks/sessions.py redis://127.0.0.1:6379/0

The contenders take turns on one Redis, which is FLUSHED before each turn: use a server of its own. All write new keys
with values of the same size. $STORE_BENCH names the program if it was built elsewhere.
"""
import argparse
import os
import re
import statistics
import subprocess
from pathlib import Path

BYTES = 200
#: The line before a session's JSON.
HEADER = 40
BASELINE = "redis-benchmark SET, 16 per pipeline"


def output(*command: object) -> str:
    return subprocess.run(list(map(str, command)), stdout=subprocess.PIPE, text=True, check=True).stdout


def chard(program: str, url: str, count: int, batch: int) -> float:
    text = output(program, "sessions", "--url", url, "--sessions", count, "--bytes", BYTES, "--batch", batch)
    return float(re.findall(r"(\d+)/s", text)[0])


def redis_benchmark(url: str, count: int, depth: int, *options: str) -> float:
    text = output("redis-benchmark", "-u", url, "--csv", "-n", count, "-r", 2_000_000_000, "-P", depth,
                  "SET", "session:__rand_int__:data", "x" * (BYTES + HEADER), *options)
    return float(text.splitlines()[-1].split('","')[1])


def compare(program: str, url: str, count: int, rounds: int) -> str:
    """The median, lowest and highest rate of each contender, and the median of its ratios to the baseline."""
    contenders = {
        BASELINE: lambda: redis_benchmark(url, count, 16),
        "redis-benchmark SET NX PX, 16 per pipeline": lambda: redis_benchmark(url, count, 16, "NX", "PX", "60000"),
        "redis-benchmark SET, 256 per pipeline": lambda: redis_benchmark(url, count, 256),
        "sessions.create, in bulk": lambda: chard(program, url, count, 50_000),
        "sessions.create, one by one from 512 tasks": lambda: chard(program, url, count, 1),
    }
    rates: dict[str, list[float]] = {name: [] for name in contenders}
    for _ in range(rounds):
        for name, run in contenders.items():
            output("redis-cli", "-u", url, "FLUSHDB", "SYNC")
            rates[name].append(run())
    output("redis-cli", "-u", url, "FLUSHDB", "SYNC")
    lines = []
    for name, values in rates.items():
        ratio = statistics.median(own / base for own, base in zip(values, rates[BASELINE], strict=True))
        lines.append(f"{name:44} {statistics.median(values):9,.0f}/s ({min(values):,.0f} to {max(values):,.0f}), "
                     f"{ratio:.2f} of the baseline")
    return "\n".join(lines)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("url", help="the Redis, which is flushed")
    parser.add_argument("--sessions", type=int, default=500_000, help="sessions of each turn (500,000)")
    parser.add_argument("--rounds", type=int, default=5, help="turns of each contender (5)")
    options = parser.parse_args()
    built = Path(__file__).resolve().parent.parent / ".build" / "release" / "store-bench"
    print(compare(os.environ.get("STORE_BENCH", str(built)), options.url, options.sessions, options.rounds))


if __name__ == "__main__":
    main()
