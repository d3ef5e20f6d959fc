"""Adds Sentry and OpenTelemetry to the probe app as their guides do, and records the events and spans that they get."""

import logging
import os
from typing import Any

import sentry_sdk
from celery import signals
from opentelemetry import trace
from opentelemetry.instrumentation.celery import CeleryInstrumentor
from opentelemetry.sdk.trace import ReadableSpan, SpanProcessor, TracerProvider
from probe import record
from sentry_sdk.integrations.logging import LoggingIntegration

#: These name a process or a time.
VARYING = {"celery.hostname", "celery.origin", "celery.reply_to", "celery.eta"}


class RecordingProcessor(SpanProcessor):
    def on_end(self, span: ReadableSpan) -> None:
        attributes = {name: value for name, value in span.attributes.items() if name not in VARYING}
        record(
            "span",
            attributes["messaging.message.id"],
            name=span.name,
            kind=span.kind.name,
            status=span.status.status_code.name,
            has_parent=span.parent is not None,
            events=[event.name for event in span.events],
            **attributes,
        )


@signals.worker_process_init.connect
def start_tracing(**_: Any) -> None:
    provider = TracerProvider()
    provider.add_span_processor(RecordingProcessor())
    trace.set_tracer_provider(provider)
    CeleryInstrumentor().instrument()


def record_event(event: dict[str, Any], _: Any) -> None:
    exceptions = [one["type"] for one in event.get("exception", {}).get("values", [])]
    record(
        f"sentry {exceptions[-1] if exceptions else event.get('logger')}",
        event.get("tags", {}).get("celery_task_id"),
        level=event["level"],
        logger=event.get("logger"),
        message=event.get("logentry", {}).get("formatted"),
        exceptions=exceptions,
        transaction=event.get("transaction"),
        job=event.get("extra", {}).get("celery-job"),
    )


# The default before sentry-sdk 3: logged errors become events.
logged_errors = LoggingIntegration(event_level=logging.ERROR)
sentry_sdk.init(os.environ["PROBE_DSN"], before_send=record_event, integrations=[logged_errors])
