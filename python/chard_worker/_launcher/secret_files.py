"""Chard takes both URLs from files too, such as Docker secrets, and the app must use the same servers."""

import os
from pathlib import Path

from .._settings import Unsupported

URL_VARIABLES = {"broker": "CELERY_BROKER_URL", "result_backend": "CELERY_RESULT_BACKEND"}


def read() -> None:
    """Sets each URL variable from the file that its `_FILE` variable names."""
    for name in URL_VARIABLES.values():
        if not (path := os.environ.get(f"{name}_FILE")):
            continue
        if os.environ.get(name):
            raise Unsupported(f"give either {name} or {name}_FILE, not both")
        try:
            os.environ[name] = Path(path).read_text("utf-8-sig").strip()
        except (OSError, UnicodeError) as error:
            raise Unsupported(f"reading {name}_FILE: {error}") from None
        del os.environ[f"{name}_FILE"]
