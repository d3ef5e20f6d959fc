"""Finds the extensions of Celery's worker that need a part of it that Chard lacks."""

import functools
import inspect
import weakref
from collections.abc import Callable, Iterator
from typing import Any

from celery import signals
from celery.utils.imports import qualname, symbol_by_name
from celery.worker.request import Request

from .._child.celery_request import request_class
from .._settings import Unsupported
from .stand_ins import is_celerys

_POOLS = {"prefork": "prefork", "solo": "solo", "thread": "threads", "gevent": "gevent"}
_ADVICE = "remove it, or keep this worker on `celery worker`"


def pool_name(worker: Any) -> str:
    """Returns the pool's name as in `-P`. Raises `Unsupported` for a pool that Chard does not have."""
    package, _, module = worker.pool_cls.__module__.rpartition(".")
    if package != "celery.concurrency" or module not in _POOLS:
        raise Unsupported(
            f"the pool {qualname(worker.pool_cls)} is not supported; use -P prefork, solo, threads or gevent"
        )
    return _POOLS[module]


def name_steps_in_errors(worker: Any) -> None:
    """Adds the bootstep's name to an `Unsupported` error that its start raises.

    Whether a bootstep uses something that Chard lacks shows only when it runs.
    """
    for step in *worker.steps, *worker.consumer.steps:
        if not is_celerys(step):
            step.start = _naming(step, step.start)


def _naming(step: Any, method: Callable[[Any], Any]) -> Callable[[Any], Any]:
    @functools.wraps(method)
    def start(parent: Any) -> Any:
        try:
            return method(parent)
        except Unsupported as error:
            raise Unsupported(f"the bootstep {qualname(type(step))} cannot run: {error}; {_ADVICE}") from error

    return start


def check(worker: Any) -> None:
    """Raises `Unsupported` for what would make tasks behave differently if it were ignored."""
    if problems := list(_problems(worker)):
        raise Unsupported("; ".join([*problems, _ADVICE]))


def _problems(worker: Any) -> Iterator[str]:
    default = symbol_by_name("celery.worker.strategy:default")
    consumed = worker.app.tasks.items()
    for name in sorted(name for name, task in consumed if symbol_by_name(task.Strategy) is not default):
        yield f"the task {name} has a custom Strategy, which needs Celery's consumer"
    # What a bootstep has hooked into when it was created.
    consumer = worker.consumer
    gossip = vars(consumer.gossip.on) if getattr(consumer, "gossip", None) else {}
    hooks = {"on_task_message": consumer.on_task_message} | {f"gossip.on.{name}": on for name, on in gossip.items()}
    for name, callbacks in hooks.items():
        for callback in callbacks:
            yield f"{qualname(callback)} is registered with consumer.{name}, which is not available under Chard"
    if not type(worker.consumer).__module__.startswith("celery."):
        yield f"the custom consumer {qualname(type(worker.consumer))} cannot replace Chard's"


def notes(worker: Any, pool: str) -> Iterator[str]:
    """Yields warnings about differences from Celery that do not stop the worker."""
    yield from _enforced_limits(worker, pool)
    yield from _async_receivers()
    # Hooks that are never called, although the rest of their class works.
    for kind in sorted({request_class(task) for task in worker.app.tasks.values()}, key=qualname):
        for method in ("execute_using_pool", "execute", "revoked", "terminate"):
            if getattr(kind, method) is not getattr(Request, method):
                yield f"{qualname(kind)}.{method} is not called: Chard starts and stops tasks itself"


def _async_receivers() -> Iterator[str]:
    """Yields a note for each signal receiver that is `async def`.

    Celery drops a receiver's coroutine. Python warns only when the signal is sent, and apps may filter that.
    """
    for name, signal in vars(signals).items():
        for _, connected in getattr(signal, "receivers", None) or ():
            receiver = connected() if isinstance(connected, weakref.ref) else connected
            if inspect.iscoroutinefunction(receiver):
                yield (
                    f"the receiver {qualname(receiver)} of {name} never runs, because Celery does not await it; "
                    "make it an ordinary function, or use @lifespan or an async handler such as on_success"
                )


def _enforced_limits(worker: Any, pool: str) -> Iterator[str]:
    """Yields a note for each kind of time limit that Chard enforces and Celery's pool ignores.

    An app may have time limits that its tasks have always exceeded, because they never applied.
    """
    ignored = {"prefork": (), "gevent": ("soft_time_limit",)}.get(pool, ("soft_time_limit", "time_limit"))
    for limit in ignored:
        tasks = sorted(name for name, task in worker.app.tasks.items() if getattr(task, limit))
        if getattr(worker, limit):
            where = "all tasks"
        elif tasks:
            where = ", ".join(tasks[:5]) + (f" and {len(tasks) - 5} more" if len(tasks) > 5 else "")
        else:
            continue
        yield (
            f"Chard enforces the {limit} of {where}, which Celery's {pool} pool ignores; raise or remove a limit that "
            "is too short"
        )
