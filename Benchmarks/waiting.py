"""Polling for the benchmarks."""
import time
from collections.abc import Callable


def wait_until(condition: Callable[[], object], seconds: float, what: str, every: float = 0.05) -> float:
    """Returns the seconds that it took."""
    began = time.monotonic()
    while not condition():
        if time.monotonic() - began > seconds:
            raise TimeoutError(f"{what}: not within {seconds:.0f} s")
        time.sleep(every)
    return time.monotonic() - began
