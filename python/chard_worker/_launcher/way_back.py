"""What Chard's worker says at startup about the way back to Celery."""

import os
import re
import sys
from collections.abc import Mapping
from pathlib import Path
from typing import Any


def of_worker(app: Any, translated: Mapping[str, Any], own_options: list[str]) -> list[str]:
    """Celery's worker would not find steps that queues.yaml has moved away from the app's result backend."""
    if "chard_worker.features" not in sys.modules:
        return []
    from .._storage.settings import BACKEND_SETTING

    known = {app.conf.result_backend, translated.get("url"), translated.get("key_prefix"), "null", "~"}
    if app.conf.get(BACKEND_SETTING) or known.issuperset(_configured(own_options)):
        return []
    return [
        "steps and checkpoints are stored as result_backend in Chard's settings says; for `celery worker` to find "
        f'them, repeat its url and key_prefix in the app: app.conf.{BACKEND_SETTING} = {{"url": "redis://…"}}'
    ]


def _configured(own_options: list[str]) -> list[str]:
    """The values of `url` and `key_prefix`. The app may have no YAML library, and the worker reports a bad file."""
    option = re.search(r"(?:^|\0)--config[=\0]([^\0]+)", "\0".join(own_options))
    try:
        text = Path(option[1] if option else os.environ.get("CHARD_CONFIG") or "queues.yaml").read_text("utf-8")
    except (OSError, ValueError):
        text = ""
    section = re.search(r"^result_backend:(.*?)(?=^\w|\Z)", re.sub(r"(?m)(^|\s)#.*", "", text), re.M | re.S)
    values = re.findall(r"""\b(?:url|key_prefix): *["']?([^\s"',}]+)""", section[1] if section else "")
    return values + re.findall(".+", os.environ.get("CHARD_RESULT_BACKEND_KEY_PREFIX", ""))
