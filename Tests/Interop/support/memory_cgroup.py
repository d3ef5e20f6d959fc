"""A cgroup with a memory limit below the test's own, in version 1 or 2."""

import contextlib
import uuid
from collections.abc import Iterator
from pathlib import Path

import pytest

from .waiting import eventually

_LEAF = "chard-tests"
#: Shows a group of version 1 as one of version 2, in a private mount namespace.
_DISGUISE = """
mount --bind "$0" "$1/real" && mount --bind "$1/view" /sys/fs/cgroup && mount --bind "$1/cgroup" /proc/$$/cgroup &&
shift && exec "$@"
"""


class MemoryCgroup:
    def __init__(self, path: Path, is_unified: bool) -> None:
        self.path = path
        self.is_unified = is_unified
        #: The words to put before a command, so that it runs in the group.
        self.enter = ["sh", "-c", 'echo $$ >"$0" && exec "$@"', str(path / "cgroup.procs")]

    def kill_as_whole(self, folder: Path) -> None:
        """Sets `memory.oom.group`, as Kubernetes does. On version 1 it is simulated, with the real counters."""
        if self.is_unified:
            (self.path / "memory.oom.group").write_text("1")
            return
        view = folder / "view"
        real = folder / "real"
        view.mkdir()
        real.mkdir()
        renamed = {"memory.max": "memory.limit_in_bytes", "memory.events": "memory.oom_control"}
        for name in ("memory.max", "memory.events", "memory.stat", "cgroup.procs"):
            (view / name).symlink_to(real / renamed.get(name, name))
        (view / "memory.oom.group").write_text("1\n")
        (view / "memory.swap.max").write_text("0\n")
        (folder / "cgroup").write_text("0::/\n")
        self.enter += ["unshare", "--mount", "sh", "-c", _DISGUISE, str(self.path), str(folder)]

    @property
    def kills(self) -> int:
        """How many processes the kernel has killed."""
        text = (self.path / ("memory.events" if self.is_unified else "memory.oom_control")).read_text()
        return int(dict(map(str.split, text.splitlines()))["oom_kill"])


def _delegate_memory(own: Path) -> Path:
    """In version 2, a group cannot have both processes and limited subgroups. So its processes move to a subgroup."""
    parent = own.parent if own.name == _LEAF else own
    control = parent / "cgroup.subtree_control"
    if "memory" not in control.read_text().split():
        if "memory" not in (parent / "cgroup.controllers").read_text().split():
            raise OSError(f"{parent} has no memory controller")
        (parent / _LEAF).mkdir(exist_ok=True)
        while pids := [pid for pid in (parent / "cgroup.procs").read_text().split() if pid != "0"]:
            for pid in pids:
                with contextlib.suppress(ProcessLookupError):
                    (parent / _LEAF / "cgroup.procs").write_text(pid)
        control.write_text("+memory")
    return parent


@contextlib.contextmanager
def memory_cgroup(limit: int) -> Iterator[MemoryCgroup]:
    """The group cannot swap. Its processes must have ended before the block does."""
    own = dict(line.split(":", 2)[1:] for line in Path("/proc/self/cgroup").read_text().splitlines())
    is_unified = "memory" not in own
    name = f"chard-test-{uuid.uuid4().hex[:8]}"
    try:
        if is_unified:
            path = _delegate_memory(Path(f"/sys/fs/cgroup{own['']}")) / name
        else:
            path = Path(f"/sys/fs/cgroup/memory{own['memory']}", name)
        path.mkdir()
    except OSError as error:
        pytest.skip(f"this user cannot create a memory cgroup: {error}")
    try:
        (path / ("memory.max" if is_unified else "memory.limit_in_bytes")).write_text(str(limit))
        # A kernel without swap accounting has no `memory.swap.max`.
        if (swap := path / ("memory.swap.max" if is_unified else "memory.swappiness")).exists():
            swap.write_text("0")
        yield MemoryCgroup(path, is_unified)
    finally:
        eventually(lambda: not (path / "cgroup.procs").read_text(), what="an empty cgroup")
        path.rmdir()
