"""The `signing` section."""

from typing import Any

from .. import signing
from .report import Report
from .values import present


def translate(report: Report) -> dict[str, Any]:
    if not (settings := signing.current_settings()):
        return {}
    password = settings.key_password
    if password and report.for_file:
        report.note("signing.key_password is not written down; set CHARD_SIGNING_KEY_PASSWORD")
        password = None

    return present(
        key=settings.key,
        key_password=password,
        certificate=settings.certificate,
        trusted=settings.trusted,
        digest=settings.digest,
        mode=None if settings.key else "optional",
        sign_headers=True if settings.key else None,
        max_age=settings.max_age,
        events=settings.events or None,
    )
