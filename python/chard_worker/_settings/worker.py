"""The `worker` section."""

from typing import Any

from celery import Celery
from kombu.exceptions import SerializerNotInstalled
from kombu.serialization import prepare_accept_content

from .. import encryption, signing
from .report import Report
from .values import DAY, bounded, present, whole

#: What Swift decodes.
SERIALIZERS = {"application/json": "json", "application/x-msgpack": "msgpack", "application/x-yaml": "yaml"}
_LARGEST = 2**53


def content_types(app: Celery) -> list[str]:
    """The MIME types of accept_content. A serializer that is not registered has none."""
    types = signing.opened_types()
    for name in _accepted(app):
        try:
            types |= prepare_accept_content([name])
        except SerializerNotInstalled:
            continue
    return sorted(types)


def translate(app: Celery, types: list[str], report: Report) -> dict[str, Any]:
    """Returns the `worker` section. `types` are the content types that the app accepts."""
    conf = app.conf
    _check_serializers(app, types, report)

    def count(name: str, high: int) -> int | None:
        return whole(name, conf.get(name) or None, 1, high, report)

    multiplier = whole("worker_prefetch_multiplier", conf.worker_prefetch_multiplier, 0, 65535, report)
    soft_shutdown = conf.get("worker_soft_shutdown_timeout") or None
    section = present(
        prefetch_multiplier=multiplier,
        # Celery waits for running tasks without limit; this is the longest that Chard accepts.
        grace_period="30d",
        soft_shutdown_timeout=bounded("worker_soft_shutdown_timeout", soft_shutdown, 0, 30 * DAY, report),
        accept_content=[name for kind, name in SERIALIZERS.items() if kind in types or name == "json"],
        max_tasks_per_child=count("worker_max_tasks_per_child", _LARGEST),
        max_memory_per_child=count("worker_max_memory_per_child", _LARGEST),
    )
    for key, name, usual in (
        ("cancel_on_connection_loss", "worker_cancel_long_running_tasks_on_connection_loss", False),
        ("create_missing_queues", "task_create_missing_queues", True),
        ("inherit_parent_priority", "task_inherit_parent_priority", False),
        ("pool_restarts", "worker_pool_restarts", False),
        ("remote_control", "worker_enable_remote_control", True),
        ("task_events", "worker_send_task_events", False),
    ):
        if bool(conf.get(name)) != usual:
            section[key] = not usual

    if report.for_file:
        # Under -A, the Python worker object and Celery's tracer decide these.
        section |= present(
            concurrency=None if conf.worker_concurrency == "auto" else count("worker_concurrency", 65535),
            track_started=bool(conf.task_track_started) or None,
            prefetch_multiplier=1 if conf.get("worker_disable_prefetch") else None,
        )
    return section


def _accepted(app: Celery) -> list[str]:
    names = app.conf.accept_content or ()
    return [names] if isinstance(names, str) else list(names)


def _check_serializers(app: Celery, types: list[str], report: Report) -> None:
    """Notes the serializers that Chard cannot read, and rejects signing whose keys are unknown."""
    conf = app.conf
    if "auth" in _accepted(app) and "application/json" not in types:
        # Chard would obey unsigned control commands, which this app's workers reject.
        report.refuse(
            "the app accepts only signed messages, but Chard does not know its keys; call app.setup_security() when "
            "the app is imported"
        )

    signs = signing.current_settings() is not None
    for name in _accepted(app):
        if name == "auth" and signs:
            continue
        try:
            kinds = prepare_accept_content([name])
        except SerializerNotInstalled:
            report.note(f"accept_content: {name} is ignored, because no such serializer is registered")
            continue
        if not kinds <= SERIALIZERS.keys() and name != encryption.SERIALIZER:
            report.note_for_swift(f"accept_content: {name} is left out; Swift tasks read json, msgpack and yaml")

    is_readable = conf.task_serializer in SERIALIZERS.values() or (signs and conf.task_serializer == "auth")
    if not is_readable and conf.worker_enable_remote_control:
        report.note_for_swift(
            f"task_serializer is {conf.task_serializer}, and Celery also uses it for control commands such as revoke, "
            "which Chard reads only under -A; send them with chard control, or from an app that uses json"
        )
