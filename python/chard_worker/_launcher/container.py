"""Derives the prefork pool's default size from the container's limits.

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
#: The rest is for the worker itself, and for peaks.
_USABLE = 0.8

#: For the manifest. Filled when Celery sets up its worker.
_report: dict[str, Any] = {}


class Limits(NamedTuple):
    #: The cores that the process may run on.
    cores: int
    #: The CPU quota, in cores.
    cpu: float | None = None
    memory: int | None = None
    #: The bytes of the main process with the app imported.
    app_size: int = 0
    has_async_tasks: bool = False

    def async_children(self, concurrency: int) -> int:
        """The children that the pool starts for async tasks, in addition to `concurrency`."""
        return min(concurrency, self._replace(memory=None).children()[0]) if self.has_async_tasks else 0

    def children(self) -> tuple[int, str]:
        """How many children fit, and which limit decides that."""
        bounds = [(self.cores, f"the worker may use only {self.cores} of the machine's cores")]
        if self.cpu:
            # At least two, so that one slow task does not block all others.
            bounds.append((max(2, math.ceil(self.cpu)), f"the container's CPU limit is {self.cpu:g}"))
        if self.memory:
            # Reference counting soon makes a child copy the pages that it shares with the main process.
            child = max(self.app_size, _SMALLEST_CHILD)
            count = max(1, int(self.memory * _USABLE - self.app_size) // child)
            if self.has_async_tasks:
                count = max(1, count // 2, count - self.async_children(count))
            reason = f"the container's memory limit is {self.memory // _MIB} MiB, and a child may need {child // _MIB}"
            bounds.append((count, f"{reason} MiB"))
        return min(bounds, key=lambda bound: bound[0])


def install() -> None:
    """Sets the default after `worker_init`, where apps load their models, and before any bootstep reads it."""
    fields = (field.partition("=") for field in os.environ.pop(_VARIABLE, "").split())
    given = {name: float(value) for name, _, value in fields}
    on_init_blueprint = Worker.on_init_blueprint

    @functools.wraps(on_init_blueprint)
    def fit_and_continue(worker: Any) -> None:
        _fit(worker, given)
        on_init_blueprint(worker)

    Worker.on_init_blueprint = fit_and_continue


def describe(app: Any) -> dict[str, Any]:
    guards = app.conf.get("chard_memory_guard", True)
    if not isinstance(guards, bool):
        raise Unsupported(f"chard_memory_guard must be True or False, not {guards!r}")
    return {**_report, "guards_memory": guards}


def cores() -> int:
    """As many children run async tasks, unless `-c` is lower."""
    return _cores


def _fit(worker: Any, given: dict[str, float]) -> None:
    global _cores
    limits = Limits(len(os.sched_getaffinity(0)), given.get("cpu"))
    _cores = limits.children()[0]
    limits = limits._replace(has_async_tasks=any(map(is_async, worker.app.tasks.values())))
    if "memory" in given:
        limits = limits._replace(memory=int(given["memory"]), app_size=int(given.get("app_size") or _own_size()))
        _report["app_size"] = limits.app_size
    count, reason = limits.children()
    if _has_default_size(worker) and count < worker.concurrency:
        if extra := limits.async_children(count):
            reason += f"; async tasks get {extra} more {'child' if extra == 1 else 'children'}"
        advice = "it grows if tasks need less; set -c to override this"
        note = f"concurrency is {count} instead of {worker.concurrency}, because {reason}; {advice}"
        _report.update(concurrency=count, note=note, celery_concurrency=worker.concurrency)
        worker.concurrency = count


def _has_default_size(worker: Any) -> bool:
    """Threads and greenlets are not sized by cores or memory. A `worker_init` receiver may have set the size."""
    options = click.get_current_context().params
    is_set = options.get("concurrency") or options.get("autoscale") or worker.app.conf.worker_concurrency
    is_prefork = worker.pool_cls.__module__ == "celery.concurrency.prefork"
    return is_prefork and not is_set and worker.concurrency == os.cpu_count()


def _own_size() -> int:
    """Resident bytes without mapped files, which all processes share."""
    resident, shared = Path("/proc/self/statm").read_text().split()[1:3]
    return (int(resident) - int(shared)) * os.sysconf("SC_PAGESIZE")
