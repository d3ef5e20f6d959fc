"""Objects in place of the parts of Celery's worker that Chard replaces. Using what Chard lacks is an error."""

from collections.abc import Callable
from typing import Any, NoReturn

from celery.worker import state

from .._protocol.worker_calls import worker_calls
from .._settings import Unsupported
from . import worker_state

Action = Callable[[], object]


class Unavailable:
    """A stand-in that has only the given attributes. Any other use raises `Unsupported` with its name."""

    def __init__(self, name: str, **available: Any) -> None:
        vars(self).update(available, _name=name)

    def __getattr__(self, attribute: str) -> NoReturn:
        if attribute.startswith("__"):
            raise AttributeError(attribute)
        self._raise_unsupported(f".{attribute}")

    def __setattr__(self, attribute: str, _value: Any) -> NoReturn:
        self._raise_unsupported(f".{attribute}")

    def __call__(self, *_args: Any, **_kwargs: Any) -> NoReturn:
        self._raise_unsupported()

    def __getitem__(self, _key: Any) -> NoReturn:
        self._raise_unsupported()

    def __setitem__(self, _key: Any, _value: Any) -> NoReturn:
        self._raise_unsupported()

    def _raise_unsupported(self, attribute: str = "") -> NoReturn:
        raise Unsupported(f"{self._name}{attribute} is not available under Chard")


def is_celerys(step: Any) -> bool:
    """Returns whether a bootstep is one of Celery's own."""
    return type(step).__module__.startswith("celery.")


def replace_step(step: Any, start: Action | None = None, stop: Action | None = None) -> None:
    """Makes a bootstep do nothing but `start` and `stop`. It keeps its position in the order."""
    for name in ("close", "shutdown", "register_with_event_loop", "info"):
        setattr(step, name, lambda *_: None)
    step.start = lambda _: start and start()
    step.stop = step.terminate = lambda _: stop and stop()


def replace_pool(worker: Any, runs_beat: bool, start: Action, stop: Action) -> None:
    """Replaces the pool's bootsteps, and turns the pool's methods into commands to the worker."""
    for step in filter(is_celerys, worker.steps):
        name = type(step).__name__
        if name == "Pool":
            replace_step(step, start, stop)
        elif name == "WorkerComponent" or (name == "Beat" and not runs_beat):
            replace_step(step)

    worker.stats = lambda: worker_calls.command("stats")
    if getattr(worker, "autoscaler", None):
        worker.autoscaler = Unavailable(
            "worker.autoscaler", update=lambda max=None, min=None: worker_calls.command("autoscale", max=max, min=min)
        )

    pool = worker.pool
    pool.grow = lambda n=1: worker_calls.command("pool_grow", n=n)
    pool.shrink = lambda n=1: worker_calls.command("pool_shrink", n=n)
    pool.restart = lambda: worker_calls.command("pool_restart")
    pool.terminate_job = _terminate_job
    pool.apply_async = Unavailable("worker.pool.apply_async")
    pool._pool = Unavailable("worker.pool._pool")
    add_properties(pool, info=property(_pool_info), num_processes=property(lambda _: _pool_info(_)["max-concurrency"]))


def add_properties(instance: Any, **properties: Any) -> None:
    """Adds descriptors to one instance, by giving it a subclass of its class."""
    kind = type(instance)
    instance.__class__ = type(kind.__name__, (kind,), {"__module__": kind.__module__, **properties})


def _pool_info(_pool: Any) -> Any:
    return worker_calls.command("stats")["pool"]


def _terminate_job(pid: int, signal: int | None = None) -> None:
    for request in state.active_requests:
        if request.worker_pid == pid:
            worker_state.terminate(request.id, signal)
