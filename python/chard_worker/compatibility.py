"""Finds the extensions of Celery's worker that need its consumer, event loop or pool, none of which runs here."""

from collections.abc import Iterable, Iterator
from typing import Any

from celery import bootsteps
from celery.utils.imports import qualname, symbol_by_name
from celery.worker.request import Request

from .celery_request import request_class
from .settings import Unsupported

_POOLS = {"prefork": "prefork", "solo": "solo", "thread": "threads", "gevent": "gevent"}
_AVAILABLE_STEPS = {"celery.worker.components.Timer", "celery.worker.components.StateDB"}


def pool_name(worker: Any) -> str:
    package, _, module = worker.pool_cls.__module__.rpartition(".")
    if package != "celery.concurrency" or module not in _POOLS:
        raise Unsupported(
            f"the pool {qualname(worker.pool_cls)} is not supported; use -P prefork, solo, threads or gevent"
        )
    return _POOLS[module]


def own_steps(steps: Iterable[Any]) -> list[Any]:
    """The app's bootsteps that do something when the worker starts or stops."""
    return [
        step
        for step in steps
        if isinstance(step, bootsteps.StartStopStep) and not type(step).__module__.startswith("celery.")
    ]


def check(worker: Any) -> None:
    """Raises `Unsupported` for what would make tasks behave differently if it were ignored."""
    if problems := list(_problems(worker)):
        raise Unsupported("; ".join(problems) + "; remove it, or keep this worker on `celery worker`")


def _problems(worker: Any) -> Iterator[str]:
    default = symbol_by_name("celery.worker.strategy:default")
    consumed = worker.app.tasks.items()
    for name in sorted(name for name, task in consumed if symbol_by_name(task.Strategy) is not default):
        yield f"the task {name} has a custom Strategy, which needs Celery's consumer"
    for step in own_steps(worker.consumer.steps):
        yield f"the consumer bootstep {qualname(type(step))} needs Celery's broker connection"
    for step in own_steps(worker.steps):
        needed = {symbol_by_name(other).name for other in step.requires} - _AVAILABLE_STEPS
        for other in sorted(name for name in needed if name.startswith("celery.")):
            yield f"the bootstep {qualname(type(step))} requires {other}, which does not run under Chard"
    if not type(worker.consumer).__module__.startswith("celery."):
        yield f"the custom consumer {qualname(type(worker.consumer))} cannot replace Chard's"


def notes(worker: Any) -> Iterator[str]:
    """Hooks that are never called, although the rest of their class works."""
    for kind in sorted({request_class(task) for task in worker.app.tasks.values()}, key=qualname):
        for method in ("execute_using_pool", "execute", "revoked", "terminate"):
            if getattr(kind, method) is not getattr(Request, method):
                yield f"{qualname(kind)}.{method} is not called: Chard starts and stops tasks itself"
    for step in own_steps(worker.steps):
        if hasattr(step, "register_with_event_loop"):
            yield f"{qualname(type(step))}.register_with_event_loop is not called: Celery's event loop does not run"
