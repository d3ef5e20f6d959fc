"""Finds out whether the app records its own spans, so that the worker adds no second ones."""

from celery import signals


def is_instrumented() -> bool:
    """Whether OpenTelemetry's instrumentation of Celery is turned on in this process. Its receivers are not weak."""
    modules = (str(getattr(receiver, "__module__", "")) for _, receiver in signals.task_prerun.receivers)
    return any(module.startswith("opentelemetry.instrumentation.celery") for module in modules)
