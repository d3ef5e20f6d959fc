"""The `state` section, from the app's `chard_state_url`, `chard_state_key_prefix` and `chard_session_ttl`."""

import math
from typing import Any

from celery import Celery

from .report import Report
from .values import number, present


def translate(app: Celery, report: Report) -> dict[str, Any]:
    url = app.conf.get("chard_state_url")
    ttl = app.conf.get("chard_session_ttl")
    if url and report.for_file and ("@" in url or "password=" in url):
        report.note("state.url has a password and is not written down; set CHARD_STATE_URL")
        url = None
    if ttl is not None:
        ttl = "none" if ttl in (math.inf, "never") else number(ttl) or str(ttl)
    prefix = app.conf.get("chard_state_key_prefix")
    return present(url=url, key_prefix="none" if prefix == "" else prefix, session_ttl=ttl)
