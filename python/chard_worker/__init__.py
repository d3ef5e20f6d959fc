"""Chard's features for Python tasks. They work inside a task that runs under `chard -A proj worker`."""

# The `chard` command imports this package, so neither Celery nor `typing` is imported until a feature is used.
TYPE_CHECKING = False

__all__ = ["ChardError", "InDoubt", "checkpoint", "last_checkpoint", "once", "once_async"]

if TYPE_CHECKING:
    from .features import ChardError, InDoubt, checkpoint, last_checkpoint, once, once_async
else:

    def __getattr__(name: str) -> object:
        if name not in __all__:
            raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
        from . import features

        return getattr(features, name)

    def __dir__() -> list[str]:
        return sorted({*globals(), *__all__})
