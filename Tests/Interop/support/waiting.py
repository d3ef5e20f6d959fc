"""The only way to wait in these tests: ask again until it is so, and fail by name when it never is."""
import time


def eventually(condition, timeout=30.0, every=None, what="the condition"):
    """Calls `condition` until it answers something true and returns that; AssertionError after `timeout` seconds.

    `every`: seconds between calls; without it they begin at 10 ms and grow to 100 ms, for asking costs time too.
    After a slow call it pauses for at least as long as that call took, up to a second, to leave the server its time.
    """
    end, pause = time.monotonic() + timeout, every or 0.01
    while True:
        asked = time.monotonic()
        answer = condition()
        if answer:
            return answer
        if time.monotonic() > end:
            raise AssertionError(f"waited {timeout:g} s in vain for {what}; last answer: {answer!r}")
        time.sleep(max(pause, min(time.monotonic() - asked, 1)))
        if every is None:
            pause = min(pause * 1.25, 0.1)


def stays(condition, seconds, every=0.05, what="the condition"):
    """Asserts that `condition` holds all through `seconds`: for what must *not* happen."""
    end = time.monotonic() + seconds
    while time.monotonic() < end:
        answer = condition()
        assert answer, f"{what} did not hold; answer: {answer!r}"
        time.sleep(every)
