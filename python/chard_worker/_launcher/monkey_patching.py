"""An app may apply gevent's patches itself, after Celery and this package have been imported."""

import select
import sys
from typing import Any

from kombu.utils import eventio

from .._settings import Unsupported


def _is_patched(*modules: str) -> bool:
    monkey = sys.modules.get("gevent.monkey")
    return monkey is not None and all(map(monkey.is_module_patched, modules))


def follow(worker: Any, pool: str) -> None:
    """Makes the main loop yield to greenlets. Raises `Unsupported` if they would never run."""
    if _is_patched("select"):
        eventio._selectf = select.select
    needs_greenlets = pool == "gevent" or (pool == "threads" and _is_patched("threading"))
    if needs_greenlets and (worker.use_eventloop or not _is_patched("socket", "select")):
        raise Unsupported(
            f"the {pool} pool could not run any task, because gevent's patches were applied too late or not at all; "
            "start the worker with -P gevent"
        )
