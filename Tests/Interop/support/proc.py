"""Reads /proc, where a process or a thread can disappear at any moment."""
import contextlib
import os
import re
from pathlib import Path


def is_alive(pid):
    """False for a zombie."""
    try:
        return not re.search(r"^State:\s+[ZX]", Path(f"/proc/{pid}/status").read_text(), re.M)
    except OSError:
        return False


def has_ended(pid):
    """For a process that restarts itself. Its main thread is a zombie too while another thread calls `exec`."""
    try:
        status = Path(f"/proc/{pid}/status").read_text()
    except OSError:
        return True
    return bool(re.search(r"^State:\s+Z", status, re.M) and re.search(r"^Threads:\s+1$", status, re.M))


def is_stopped(pid):
    try:
        return bool(re.search(r"^State:\s+T", Path(f"/proc/{pid}/status").read_text(), re.M))
    except OSError:
        return False


def children(pid):
    """The children of all its threads, including zombies."""
    found = []
    with contextlib.suppress(OSError):
        for thread in os.listdir(f"/proc/{pid}/task"):
            with contextlib.suppress(OSError):
                found += map(int, Path(f"/proc/{pid}/task/{thread}/children").read_text().split())
    return found


def descendants(pid):
    return [one for child in children(pid) for one in (child, *descendants(child))]


def memory(pid, field="VmRSS"):
    """A size from the process's status, in bytes."""
    return int(re.search(rf"^{field}:\s+(\d+)", Path(f"/proc/{pid}/status").read_text(), re.M)[1]) * 1024


def allocated(pid):
    """The resident bytes that can leak. Pages of code do not count: the first use of an error path maps megabytes."""
    return memory(pid, "RssAnon") + memory(pid, "RssShmem")
