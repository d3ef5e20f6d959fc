"""The work of pool.py in plain Python on every core, without a worker, a queue or stored results.

    direct.py pool COUNT
    direct.py command COUNT WORD...

Prints one line of JSON: how many a second, and the microseconds of CPU for each, of this program and of its processes.
"""
import json
import multiprocessing
import os
import resource
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor


def add(numbers: tuple[int, int]) -> int:
    return sum(numbers)


def in_pool(count: int) -> list[int]:
    with multiprocessing.Pool(os.cpu_count()) as pool:
        found = list(pool.imap_unordered(add, count * [(1, 2)]))
        pool.close()
        pool.join()
    return found


def as_command(count: int, words: list[str]) -> list[int]:
    def run(_: int) -> int:
        return json.loads(subprocess.run(words, input=b"{}", capture_output=True, check=True).stdout)
    with ThreadPoolExecutor(os.cpu_count()) as threads:
        return list(threads.map(run, range(count)))


def used(who: int) -> float:
    usage = resource.getrusage(who)
    return usage.ru_utime + usage.ru_stime


def main() -> None:
    kind = sys.argv[1]
    count = int(sys.argv[2])
    words = sys.argv[3:]
    begun = time.monotonic()
    before = used(resource.RUSAGE_SELF)
    found = in_pool(count) if kind == "pool" else as_command(count, words)
    seconds = time.monotonic() - begun
    assert found == count * [3], "a result is wrong"
    print(json.dumps({"rate": count / seconds, "cpu_us": (used(resource.RUSAGE_SELF) - before) / count * 1e6,
                      "children_us": used(resource.RUSAGE_CHILDREN) / count * 1e6}))


if __name__ == "__main__":
    main()
