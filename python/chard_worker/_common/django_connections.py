"""Closes Django's database connections, if the app uses Django. A library may import it without any settings."""

import sys
from typing import Any

from celery.utils.log import get_logger

logger = get_logger("celery.worker")


def close_all() -> None:
    _call(lambda db: db.connections.close_all())


def close_old() -> None:
    """As Django does after a request. Otherwise a broken connection would stay."""
    _call(lambda db: db.close_old_connections())


def _call(function: Any) -> None:
    db, conf = sys.modules.get("django.db"), sys.modules.get("django.conf")
    if db is None or conf is None or not conf.settings.configured:
        return
    try:
        function(db)
    except Exception as error:
        logger.warning("Could not close Django's database connections: %r", error)
