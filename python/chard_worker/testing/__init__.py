"""Tests tasks that use Chard's features. See docs/guides/pytest.md.

This is also the pytest plugin. Every run of pytest imports it, so it imports Celery only when a test uses it.
`plugin.py` imports it before pytest does, which would warn without this mark: PYTEST_DONT_REWRITE
"""

import contextlib
import importlib
import sys
from collections.abc import Callable, Iterator
from typing import TYPE_CHECKING

__all__ = ["Chard", "ChardMixin", "Crash", "Message", "Step", "Worker"]

if TYPE_CHECKING:
    from .environment import Chard, ChardMixin, Step
    from .outbox import Message
    from .pool import Crash
    from .worker import Worker
else:

    def __getattr__(name: str) -> object:
        if name not in __all__:
            raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
        module = {"Crash": "pool", "Message": "outbox", "Worker": "worker"}.get(name, "environment")
        return getattr(importlib.import_module(f"{__name__}.{module}"), name)

    def __dir__() -> list[str]:
        return sorted({*globals(), *__all__})


def _chard(chard_options: None) -> Iterator["Chard"]:
    """Keeps steps, checkpoints, sessions and the outbox in memory, and runs `async def` tasks."""
    from .environment import Chard

    with Chard() as chard:
        yield chard


def _start_chard(chard_options: None) -> Iterator[Callable[..., "Worker"]]:
    """`start_chard("proj", "-c", "4")` starts `chard -A proj worker -c 4`, which stops when the test ends."""
    import platform

    from .worker import Worker

    def start(app: str, *options: str) -> Worker:
        if platform.system() != "Linux":
            pytest.skip("Chard's worker runs only on Linux")
        worker = Worker(app, *options)
        # pytest shows it if the test fails.
        workers.callback(lambda: print(worker.log))
        return workers.enter_context(worker)

    with contextlib.ExitStack() as workers:
        yield start


def _check_options() -> Iterator[None]:
    """Fails the run if a worker would reject the option `chard` of a task that the tests have imported."""
    # Only for tests that use Chard's fixtures, and at the end, because a check finalizes the app.
    yield
    mistake = None
    # The suite may have replaced any part of Celery with a mock.
    with contextlib.suppress(Exception):
        if "celery.app.base" in sys.modules:
            from .imported_apps import first_mistake

            mistake = first_mistake()
    if mistake:
        pytest.fail(mistake, pytrace=False)


def pytest_runtest_call() -> None:
    """Lets `apply()` and eager mode run async tasks, also without the fixture."""
    with contextlib.suppress(Exception):
        if isinstance(getattr(sys.modules.get("celery.app.task"), "Task", None), type):
            importlib.import_module("chard_worker._runtime.celery_worker")


with contextlib.suppress(ImportError):
    import pytest

    _chard_fixture = pytest.fixture(name="chard")(_chard)
    _start_chard_fixture = pytest.fixture(name="start_chard")(_start_chard)
    _check_options_fixture = pytest.fixture(name="chard_options", scope="session")(_check_options)
