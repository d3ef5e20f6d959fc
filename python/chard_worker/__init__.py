"""Chard's features for Python tasks. They work inside a task that runs under `chard -A proj worker`."""

from . import _moved

_moved.install()

# The `chard` command imports this package, so neither Celery nor `typing` is imported until a feature is used.
TYPE_CHECKING = False

__all__ = [
    "ChardError",
    "InDoubt",
    "Lifespan",
    "Options",
    "Throttled",
    "checkpoint",
    "checkpoint_async",
    "last_checkpoint",
    "last_checkpoint_async",
    "lifespan",
    "once",
    "once_async",
    "shared_task",
]

if TYPE_CHECKING:
    from ._common.throttled import Throttled
    from ._runtime.lifespans import Lifespan, lifespan
    from ._runtime.shared_tasks import shared_task
    from .features import (
        ChardError,
        InDoubt,
        checkpoint,
        checkpoint_async,
        last_checkpoint,
        last_checkpoint_async,
        once,
        once_async,
    )
    from .options import Options
else:

    def __getattr__(name: str) -> object:
        if name not in __all__:
            raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
        import importlib

        # So that async tasks run in eager calls, and in a Celery worker that has not loaded the entry point.
        importlib.import_module("._runtime.celery_worker", __name__)
        module = {
            "Lifespan": "._runtime.lifespans",
            "Options": ".options",
            "Throttled": "._common.throttled",
            "lifespan": "._runtime.lifespans",
            "shared_task": "._runtime.shared_tasks",
        }.get(name, ".features")
        return getattr(importlib.import_module(module, __name__), name)

    def __dir__() -> list[str]:
        return sorted({*globals(), *__all__})
