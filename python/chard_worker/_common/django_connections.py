"""Django's database connections, if the app uses Django. A library may import it without any settings."""

import sys
from typing import Any

from celery.utils.log import get_logger

logger = get_logger("celery.worker")


def close_all() -> None:
    _call(lambda db: db.connections.close_all())


def close_old() -> None:
    """As Django does after a request. Otherwise a broken connection would stay."""
    _call(lambda db: db.close_old_connections())


def close_broken() -> None:
    """Leaves the others as they are, because the caller may be in a transaction or hold a lock."""

    def close(db: Any) -> None:
        for one in db.connections.all():
            if one.connection is not None and one.errors_occurred and not one.in_atomic_block and not one.is_usable():
                one.close()

    _call(close)


def keep_pools_open() -> None:
    """For a child of async tasks. Celery closes a prefork child's pool around each task, while others use it."""
    if fixups := sys.modules.get("celery.fixups.django"):
        fixups.DjangoWorkerFixup._is_prefork = lambda _: False


def default_is_sqlite() -> bool:
    """It makes no connection object for this thread, because Celery would then close the pool around each task."""
    if (db := _configured()) is None:
        return False
    backend = db.utils.load_backend(db.connections.settings["default"]["ENGINE"])
    return bool(backend.DatabaseWrapper.vendor == "sqlite")


def read_default_at_once() -> None:
    """For this thread. A cursor of SQLite that stayed open between two calls would keep others from writing."""
    sys.modules["django.db"].connections["default"].features.can_use_chunked_reads = False


def tenants() -> list[tuple[str, Any, bool]] | None:
    """What django-tenants has set on this thread's connections."""
    if "django_tenants.postgresql_backend.base" not in sys.modules:
        return None
    connections = sys.modules["django.db"].connections.all()
    return [(one.alias, one.tenant, one.include_public_schema) for one in connections if hasattr(one, "set_tenant")]


def set_tenants(chosen: list[tuple[str, Any, bool]] | None) -> None:
    for alias, tenant, includes_public in chosen or ():
        sys.modules["django.db"].connections[alias].set_tenant(tenant, includes_public)


def _configured() -> Any:
    conf = sys.modules.get("django.conf")
    return sys.modules.get("django.db") if conf and conf.settings.configured else None


def _call(function: Any) -> None:
    if (db := _configured()) is None:
        return
    try:
        function(db)
    except Exception as error:
        logger.warning("Could not close Django's database connections: %r", error)
