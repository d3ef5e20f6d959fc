"""Lowers the prefork pool's default size if Celery's might exceed the container's memory limit.

The worker reads the limits and passes them on: `Sources/Worker/ChardPython/PythonContainer.swift`. It corrects the size
when it has measured the tasks: `Sources/Worker/ChardEngine/Memory/PoolGrowth.swift`.
"""

import functools
import math
import os
from pathlib import Path
from typing import Any, NamedTuple

import click
from celery.apps.worker import Worker

from .._runtime.task_kinds import is_async
from .._settings import Unsupported

_VARIABLE = "_CHARD_CONTAINER"
_cores = 1
_MIB = 1 << 20
#: The least memory that is planned for a child, however small the app is.
_SMALLEST_CHILD = 128 * _MIB
#: The share of the memory limit for Python processes. The rest is for the worker itself, and for peaks.
_USABLE_MEMORY_SHARE = 0.8

#: For the manifest. Filled when Celery sets up its worker.
_report: dict[str, Any] = {}


class Limits(NamedTuple):
    """The container's resources, and how many children fit into them."""

    #: The cores that the process can keep busy.
    cores: int
    memory: int
    #: The bytes of the main process with the app imported.
    app_size: int
    has_async_tasks: bool = False

    @property
    def child_size(self) -> int:
        """The bytes to plan for each child.

        Reference counting soon makes a child copy the pages that it shares with the main process.
        """
        return max(self.app_size, _SMALLEST_CHILD)

    def async_children(self, concurrency: int) -> int:
        """The children that the pool starts for async tasks, in addition to `concurrency`."""
        return min(concurrency, self.cores) if self.has_async_tasks else 0

    def concurrency(self) -> int:
        """Returns the highest concurrency whose children fit into the memory."""
        count = int(self.memory * _USABLE_MEMORY_SHARE - self.app_size) // self.child_size
        return max(1, count // 2, count - self.async_children(count))


def install() -> None:
    """Sets the default after `worker_init`, where apps load their models, and before any bootstep reads it."""
    fields = (field.partition("=") for field in os.environ.pop(_VARIABLE, "").split())
    given = {name: float(value) for name, _, value in fields}
    on_init_blueprint = Worker.on_init_blueprint

    @functools.wraps(on_init_blueprint)
    def fit_and_continue(worker: Any) -> None:
        _fit_concurrency(worker, given)
        on_init_blueprint(worker)

    Worker.on_init_blueprint = fit_and_continue


def describe(app: Any) -> dict[str, Any]:
    """Returns the `container` section of the manifest."""
    guards = app.conf.get("chard_memory_guard", True)
    if not isinstance(guards, bool):
        raise Unsupported(f"chard_memory_guard must be True or False, not {guards!r}")
    return {**_report, "guards_memory": guards}


def cores() -> int:
    """Returns the usable cores. That many children run async tasks, unless `-c` is lower."""
    return _cores


def _fit_concurrency(worker: Any, container: dict[str, float]) -> None:
    """Lowers a default concurrency to what fits into the container, and records a note for the manifest."""
    global _cores
    _cores = len(os.sched_getaffinity(0))
    if "cpu" in container:
        # As `ControlGroup.cores(of:)` does.
        _cores = min(_cores, max(2, math.ceil(container["cpu"])))
    if "memory" in container:
        _report["app_size"] = int(container.get("app_size") or _own_size())
    if not _has_default_size(worker):
        return

    celery_default = worker.concurrency
    notes = []
    if "memory" in container:
        has_async_tasks = any(map(is_async, worker.app.tasks.values()))
        limits = Limits(_cores, int(container["memory"]), _report["app_size"], has_async_tasks)
        if limits.concurrency() < celery_default:
            worker.concurrency = limits.concurrency()
            notes.append(_memory_note(limits, celery_default))
    if "cpu" in container and _cores < celery_default:
        notes.append(
            f"the container's CPU limit is {container['cpu']:g}, but Celery's default concurrency is "
            f"{celery_default}; if your tasks mostly compute, set -c {min(_cores, worker.concurrency)}"
        )
    if notes:
        _report.update(concurrency=worker.concurrency, note="; ".join(notes), celery_concurrency=celery_default)


def _memory_note(limits: Limits, celery_default: int) -> str:
    count = limits.concurrency()
    reason = f"the container's memory limit is {limits.memory // _MIB} MiB"
    reason += f", and a child may need {limits.child_size // _MIB} MiB"
    if extra := limits.async_children(count):
        reason += f"; async tasks get {extra} more {'child' if extra == 1 else 'children'}"
    advice = "it grows if tasks need less; set -c to override this"
    return f"concurrency is {count} instead of {celery_default}, because {reason}; {advice}"


def _has_default_size(worker: Any) -> bool:
    """Returns whether this is a prefork pool whose size nobody has chosen.

    Threads and greenlets are not sized by cores or memory. A `worker_init` receiver may have set the size.
    """
    options = click.get_current_context().params
    is_set = options.get("concurrency") or options.get("autoscale") or worker.app.conf.worker_concurrency
    is_prefork = worker.pool_cls.__module__ == "celery.concurrency.prefork"
    return is_prefork and not is_set and worker.concurrency == os.cpu_count()


def _own_size() -> int:
    """Resident bytes without mapped files, which all processes share."""
    resident, shared = Path("/proc/self/statm").read_text().split()[1:3]
    return (int(resident) - int(shared)) * os.sysconf("SC_PAGESIZE")
