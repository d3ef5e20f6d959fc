"""The `result_backend` section, and whether Chard may write the app's results."""

from dataclasses import dataclass, field
from typing import Any

from celery import Celery
from celery.app.backends import by_url
from celery.backends.base import Backend, BaseKeyValueStoreBackend, DisabledBackend
from kombu import serialization
from kombu.utils import json as kombu_json

from .._patches import environment
from ..encryption import SERIALIZER
from . import redis_url
from .report import Report, Unsupported
from .values import DAY, number, present, reads_as_none

#: Keeps Chard's keys apart from those of an app whose results it cannot write.
OWN_PREFIX = "chard-own:"
_LONGEST_EXPIRY = 3650 * DAY


@dataclass
class Results:
    """The translation of the app's result backend."""

    section: dict[str, Any] = field(default_factory=dict)
    is_shared: bool = False
    has_redis: bool = False
    #: Whether the app has a backend that Chard does not connect to.
    is_foreign: bool = False
    #: Whether old results stay until the task celery.backend_cleanup deletes them.
    needs_cleanup: bool = False


def class_and_url(app: Celery) -> tuple[Any, str | None]:
    """Returns the class and the URL of the app's result backend.

    Does not create the backend, because some connect in their constructor.
    """
    kind, url = by_url(app.backend_cls or app.conf.result_backend, app.loader)
    return kind, url


def translate(app: Celery, report: Report) -> Results:
    """Translates the app's result backend. Chard itself connects only to Redis and `rpc://`."""
    try:
        kind, url = class_and_url(app)
    except Exception as error:
        report.note(f"result_backend is ignored: its class cannot be imported ({type(error).__name__})")
        return Results(is_foreign=True)

    if kind is DisabledBackend:
        return Results()
    ancestors = {f"{base.__module__}.{base.__name__}" for base in getattr(kind, "__mro__", ())}
    if "celery.backends.redis.RedisBackend" in ancestors:
        return _redis(app, kind, url, report)
    if "celery.backends.rpc.RPCBackend" in ancestors:
        if app.conf.result_serializer not in ("json", SERIALIZER):
            report.note_for_swift("result_serializer is ignored by Swift tasks: their results are JSON")
        return Results(present(url="rpc://", persistent=bool(app.conf.result_persistent) or None))

    report.note_for_swift("result_backend is left out: Swift tasks store results only in Redis or send them by rpc://")
    if environment.name_of(app) and BaseKeyValueStoreBackend not in getattr(kind, "__mro__", ()):
        report.note("the environment does not apply to this result backend; give each environment its own database")

    cleans = getattr(kind, "cleanup", Backend.cleanup) is not Backend.cleanup
    needs_cleanup = bool(cleans and app.conf.result_expires and not kind.supports_autoexpire)
    return Results(is_foreign=True, needs_cleanup=needs_cleanup)


def _redis(app: Celery, kind: type, url: str | None, report: Report) -> Results:
    """Translates a Redis backend. If Chard cannot write results as the app does, it gets a key prefix of its own."""
    conf = app.conf
    try:
        address = redis_url.build(app, kind, url)
    except Unsupported as error:
        report.note(f"Chard does not connect to the result backend, so it cannot keep its own state there: {error}")
        return Results(is_foreign=True)

    options = conf.result_backend_transport_options or {}
    expires = int(number(conf.result_expires) or 0)
    obstacle = _obstacle(app, kind, expires)
    prefix = str(options.get("global_keyprefix") or "")
    if prefix and (obstacle or reads_as_none(prefix)) and prefix[-1] not in ":_-.":
        prefix += "_"  # As Celery and Chard do before a result's key.

    # Python then stores all results itself. Another prefix would move Chard's own keys, such as leases and sessions.
    has_other_keys = bool(prefix) and not obstacle and _adds_second_separator(app, prefix)
    if has_other_keys:
        report.note_for_swift("the app cannot read the results of Swift tasks, because Celery extends global_keyprefix")
    if obstacle:
        prefix += OWN_PREFIX
        report.note_for_swift(f"the app cannot read the results of Swift tasks, because {obstacle}")

    hides_url = report.for_file and address.has_password
    if hides_url:
        report.note(
            f"result_backend.url has a password and is not written down; set CELERY_RESULT_BACKEND to {address.masked}"
        )

    section = present(
        url=None if hides_url else address.url,
        expires=min(expires, _LONGEST_EXPIRY) if expires > 0 else "none",
        key_prefix=prefix or None,
        extended=bool(conf.result_extended) or None,
        chord_ordered=None if options.get("result_chord_ordered", True) else False,
        timeout=min(max(address.timeout or 600, 0.1), 600),
    )
    if options.get("min_other_sentinels"):
        report.note("result_backend_transport_options: min_other_sentinels applies only to Python's connections")
    return Results(section, is_shared=obstacle is None and not has_other_keys, has_redis=True)


def _adds_second_separator(app: Celery, prefix: str) -> bool:
    """Returns whether this Celery extends a key prefix that already ends with a separator.

    Celery 5.3 adds an underscore even after a prefix that ends with a separator. Chard and newer versions do not.
    """
    if prefix[-1] not in ":_-.":
        return False
    key: bytes = BaseKeyValueStoreBackend(app=app).get_key_for_task("id")
    return key.endswith(f"{prefix}_celery-task-meta-id".encode())


def _obstacle(app: Celery, kind: type, expires: int) -> str | None:
    """Why Chard would not write a result exactly as the app does."""
    conf = app.conf
    is_overridden = type(app)._get_backend is not Celery._get_backend or type(app).backend is not Celery.backend
    if kind.__module__ != "celery.backends.redis" or is_overridden:
        return "it has its own backend class"
    if conf.result_serializer not in ("json", SERIALIZER):
        return "result_serializer is not json"
    if getattr(serialization.registry._encoders.get("json"), "encoder", None) is not kombu_json.dumps:
        return "it replaces the json serializer"
    if conf.result_compression:
        return "result_compression is set"
    if not 0 <= expires <= _LONGEST_EXPIRY:
        return "result_expires is outside Chard's range"

    for name in ("result_failure_expires", "result_chord_expires"):
        if conf.get(name) is not None and number(conf.get(name)) != expires:
            return f"{name} differs from result_expires"
    return None
