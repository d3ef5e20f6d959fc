"""Signs an app's messages in the format of Celery's `auth` serializer, with the headers' signature of strict mode.

kombu has one registry of serializers for a process, so these settings also apply to the whole process.
"""

import functools
import inspect
from datetime import timedelta
from typing import Any

import celery
from celery import Celery
from kombu import serialization

from .. import _patches as patches
from .._common import times
from . import publishing
from .settings import SigningSettings, variable

__all__ = ["setup"]

#: The format of the `auth` serializer changed in this version.
_OLDEST_CELERY = (5, 5)
_settings: SigningSettings | None = None
#: The serializer inside the envelopes of `app.setup_security()`.
_inner = "json"


def setup(
    app: Celery,
    *,
    key: str | None = None,
    key_password: str | None = None,
    certificate: str | None = None,
    trusted: str | None = None,
    digest: str | None = None,
    max_age: float | timedelta | None = None,
    events: bool | None = None,
) -> None:
    """Signs the tasks and control commands that this process sends, and verifies signed replies.

    An argument that is left out comes from its `CHARD_SIGNING_` variable, or from the app's `security_` setting.
    Renewed files take effect without a restart. This does not make `celery worker` reject unsigned messages: that needs
    `app.setup_security()`.
    """
    global _settings, _inner
    if tuple(celery.version_info[:2]) < _OLDEST_CELERY:
        raise ValueError(f"signed messages need Celery 5.5 or later, not {celery.__version__}")
    if app.conf.task_protocol == 1 and app.conf.task_serializer != "auth":
        raise ValueError("task_protocol 1 cannot be signed this way; use protocol 2 or app.setup_security()")

    max_age = None if max_age is None else times.seconds(max_age)
    settings = SigningSettings.of(app, key, key_password, certificate, trusted, digest, max_age, events)
    # Imported late, because `chard -A` imports this package for apps without `cryptography` too.
    from .keys import Keys, Serializer

    patches.verify(patches.SIGNING)
    keys = Keys(settings)
    registered = getattr(serialization.registry._encoders.get("auth"), "encoder", None)
    _inner = getattr(getattr(registered, "__self__", None), "_serializer", "json")
    serializer = Serializer(keys, _inner)
    serialization.register("auth", serializer.serialize, serializer.deserialize, publishing.CONTENT_TYPE, "utf-8")
    if settings.key:
        publishing.install(keys, settings.max_age, app.conf.event_exchange, settings.events)
    _settings = settings


def current_settings() -> SigningSettings | None:
    return _settings


def follow_celery() -> None:
    """Makes `app.setup_security()` call `setup` too, because Celery does not keep the paths that it is given.

    `chard -A` calls this before it imports the app.
    """
    original = Celery.setup_security

    @functools.wraps(original)
    def setup_security(app: Celery, *args: Any, **kwargs: Any) -> None:
        original(app, *args, **kwargs)
        given = inspect.signature(original).bind(app, *args, **kwargs)
        given.apply_defaults()
        values = given.arguments
        conf = app.conf
        setup(
            app,
            key=values["key"] or conf.security_key,
            key_password=values["key_password"] or conf.security_key_password,
            certificate=values["cert"] or conf.security_certificate,
            trusted=values["store"] or conf.security_cert_store,
            digest=values["digest"] or conf.security_digest,
        )

    Celery.setup_security = setup_security


def follow_variables(app: Celery) -> bool:
    """Turns signing on if only the `CHARD_SIGNING_` variables ask for it, and returns whether it did.

    `chard -A` calls this after it has imported the app.
    """
    if _settings or not variable("trusted"):
        return False
    setup(app)
    return True


def opened_types() -> set[str]:
    """The content types that Python must accept because the worker has removed their envelopes."""
    if not _settings:
        return set()
    return {"application/json", serialization.registry.name_to_type[_inner]}
