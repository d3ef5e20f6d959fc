"""The threads that this package starts. They are daemons, so that a task that hangs cannot keep the process alive."""

import importlib
import sys
import threading
import time
import weakref
from collections.abc import Callable
from typing import Any

_JOIN_SECONDS = 1.0
_threads: "weakref.WeakSet[threading.Thread]" = weakref.WeakSet()


def for_threads(module: str, name: str) -> Any:
    """Returns `module.name` in a version that works on these threads.

    gevent's patched classes work only if it has patched the threads too.
    """
    monkey = sys.modules.get("gevent.monkey")
    if monkey and not monkey.is_module_patched("threading"):
        return monkey.get_original(module, name)
    return getattr(importlib.import_module(module), name)


def are_green() -> bool:
    """Returns whether gevent has replaced threads with greenlets."""
    monkey = sys.modules.get("gevent.monkey")
    return bool(monkey and monkey.is_module_patched("threading"))


def start(target: Callable[..., object], *args: Any) -> None:
    thread = threading.Thread(target=target, args=args, daemon=True)
    thread.start()
    _threads.add(thread)


def join() -> None:
    """Gives the threads a moment to end, after their sockets have been closed."""
    end = time.monotonic() + _JOIN_SECONDS
    for thread in list(_threads):
        thread.join(max(0, end - time.monotonic()))
