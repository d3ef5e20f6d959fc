"""Django's database connections, if the app uses Django. A library may import it without any settings."""

import sys
from typing import Any

from celery.utils.log import get_logger

logger = get_logger("celery.worker")


def close_all() -> None:
    _close_with(lambda db: db.connections.close_all())


def close_old() -> None:
    """Closes broken and expired connections, as Django does after a request."""
    _close_with(lambda db: db.close_old_connections())


def close_broken() -> None:
    """Closes only broken connections, because the caller may be in a transaction or hold a lock on another."""

    def close(db: Any) -> None:
        for connection in db.connections.all():
            if (
                connection.connection is not None
                and connection.errors_occurred
                and not connection.in_atomic_block
                and not connection.is_usable()
            ):
                connection.close()

    _close_with(close)


def keep_pools_open() -> None:
    """Stops Celery's Django fixup from closing the connection pool.

    For a child of async tasks. Celery closes a prefork child's pool around each task, while others use it.
    """
    if fixups := sys.modules.get("celery.fixups.django"):
        fixups.DjangoWorkerFixup._is_prefork = lambda _: False


def default_is_sqlite() -> bool:
    """Returns whether the default database is SQLite.

    This creates no connection object for the thread, because Celery would then close the pool around each task.
    """
    if (db := _configured_db()) is None:
        return False
    backend = db.utils.load_backend(db.connections.settings["default"]["ENGINE"])
    return bool(backend.DatabaseWrapper.vendor == "sqlite")


def read_default_at_once() -> None:
    """Turns off chunked reads on this thread, because an open SQLite cursor keeps others from writing."""
    sys.modules["django.db"].connections["default"].features.can_use_chunked_reads = False


def tenants() -> list[tuple[str, Any, bool]] | None:
    """Returns the alias, tenant and `include_public_schema` that django-tenants has set on each of this thread's
    connections.
    """
    if "django_tenants.postgresql_backend.base" not in sys.modules:
        return None
    connections = sys.modules["django.db"].connections.all()
    return [
        (connection.alias, connection.tenant, connection.include_public_schema)
        for connection in connections
        if hasattr(connection, "set_tenant")
    ]


def set_tenants(chosen: list[tuple[str, Any, bool]] | None) -> None:
    """Applies what `tenants` returned to this thread's connections."""
    for alias, tenant, includes_public in chosen or ():
        sys.modules["django.db"].connections[alias].set_tenant(tenant, includes_public)


def _configured_db() -> Any:
    """Returns the module `django.db` if Django is imported and configured, and otherwise None."""
    conf = sys.modules.get("django.conf")
    return sys.modules.get("django.db") if conf and conf.settings.configured else None


def _close_with(function: Any) -> None:
    if (db := _configured_db()) is None:
        return
    try:
        function(db)
    except Exception as error:
        logger.warning("Could not close Django's database connections: %r", error)
