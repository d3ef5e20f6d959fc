"""Verifies the internals of Celery, kombu, billiard and py-amqp that this package patches or borrows.

`declared.py` lists them. The check reads code objects and calls only pure functions, so it has no effect on the app.
"""

import re
import sys
from collections.abc import Iterable

from celery.exceptions import ImproperlyConfigured

from .declared import (
    DJANGO,
    DURABLE_PROCESSES,
    ENCRYPTION,
    GATEWAY,
    OUTBOX,
    REDIS,
    REDIS_BROKER,
    SIGNING,
    TESTED,
    WORKER,
)
from .entry import Entry

__all__ = [
    "DURABLE_PROCESSES",
    "ENCRYPTION",
    "GATEWAY",
    "OUTBOX",
    "SIGNING",
    "IncompatibleLibrary",
    "verify",
    "verify_loaded_app",
]


class IncompatibleLibrary(ImproperlyConfigured):  # type: ignore[misc]
    """An installed library has changed something that Chard relies on."""


def verify(entries: Iterable[Entry] = WORKER) -> None:
    """Raises `IncompatibleLibrary`. Call it before the code that uses these entries is imported or installed."""
    celery = _minor_version("celery")
    changes = [
        (entry, change) for entry in entries if entry.since <= celery < entry.before and (change := entry.change())
    ]
    if not changes:
        return
    libraries = sorted({entry.library for entry, _ in changes})
    installed = " and ".join(f"{name} {_version(name)}" for name in libraries)
    details = "; ".join(f"{entry.name} {change} (needed to {entry.purpose})" for entry, change in changes)
    raise IncompatibleLibrary(
        f"this version of Chard cannot work with {installed}: {details}; "
        f"upgrade Chard, or run: pip install {' '.join(map(_requirement, libraries))}"
    )


def verify_loaded_app() -> list[str]:
    """Verifies what only some apps import, and returns a warning for each library of an untested version."""
    if "celery.backends.redis" in sys.modules:
        verify(REDIS)
    if "kombu.transport.redis" in sys.modules:
        verify(REDIS_BROKER)
    if "celery.fixups.django" in sys.modules:
        verify(DJANGO)
    return [
        f"{name} {_version(name)} is not tested with this version of Chard, although the internals that Chard uses "
        f"look unchanged; upgrade Chard, or run: pip install {_requirement(name)}"
        for name, (oldest, newest) in TESTED.items()
        if name in sys.modules and not oldest <= _minor_version(name) <= newest
    ]


def _version(library: str) -> str:
    return str(getattr(sys.modules.get(library), "__version__", "of an unknown version"))


def _minor_version(library: str) -> tuple[int, ...]:
    return tuple(map(int, re.findall(r"\d+", _version(library))[:2]))


def _requirement(library: str) -> str:
    oldest, newest = TESTED[library]
    return f"'{library}>={oldest[0]}.{oldest[1]},<{newest[0]}.{newest[1] + 1}'"
