"""Identifies the app's code. `Sources/Worker/ChardPython/AppVersion.swift` chooses between this and the variables."""

import hashlib
import sys
from typing import Any

from .._settings import Unsupported

_LIBRARIES = ("celery", "chard_worker")


def describe(app: Any) -> dict[str, str | None]:
    version = app.conf.get("chard_app_version")
    # A float would lose digits, as in 1.10.
    if isinstance(version, (bool, float, bytes, list, tuple, dict)):
        raise Unsupported(f"chard_app_version must be a string, not {version!r}")
    return {"version": None if version is None else str(version), "fingerprint": fingerprint(app)}


def fingerprint(app: Any) -> str | None:
    """A digest of the modules that define tasks, whatever their paths and times are. None if there are none."""
    names = {str(type(task).__module__) for task in app.tasks.values()}
    sources = [(name, _source(name)) for name in sorted(names) if name.partition(".")[0] not in _LIBRARIES]
    parts = [name.encode() + hashlib.sha256(source).digest() for name, source in sources if source is not None]
    return hashlib.sha256(b"".join(parts)).hexdigest()[:8] if parts else None


def _source(name: str) -> bytes | None:
    module: Any = sys.modules.get(name)
    try:
        # Through the loader, which also reads from zip files.
        return bytes(module.__loader__.get_data(module.__file__))
    except Exception:
        return None
