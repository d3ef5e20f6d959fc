"""Finds out whether the app records its own spans, so that the worker adds no second ones."""

import sys


def is_instrumented() -> bool:
    """Whether OpenTelemetry's instrumentation of Celery is turned on in this process."""
    instrumentor = getattr(sys.modules.get("opentelemetry.instrumentation.celery"), "CeleryInstrumentor", None)
    # Creating the singleton would run its `__init__` again.
    return bool(getattr(getattr(instrumentor, "_instance", None), "is_instrumented_by_opentelemetry", False))
