"""The `encryption` section."""

from typing import Any

from celery import Celery

from ..encryption import SERIALIZER
from .report import Report


def translate(app: Celery, report: Report) -> dict[str, Any]:
    conf = app.conf
    section: dict[str, Any] = conf.get("chard_encryption") or {}
    if not section:
        return {}
    if SERIALIZER not in (conf.result_accept_content or ()):
        report.refuse(
            "result_accept_content was changed after encryption.setup(), so the app cannot read encrypted results; "
            "call encryption.setup() after all other settings"
        )
    return section
