"""Writes each span twice: at once to spans.jsonl, and to batched-spans.jsonl only when the batch is flushed."""

from opentelemetry import trace
from opentelemetry.instrumentation.celery import CeleryInstrumentor
from opentelemetry.sdk.trace import TracerProvider
from opentelemetry.sdk.trace.export import BatchSpanProcessor, ConsoleSpanExporter, SimpleSpanProcessor


def exporter(name):
    return ConsoleSpanExporter(out=open(name, "a"), formatter=lambda span: span.to_json(indent=None) + "\n")


def start():
    provider = TracerProvider()
    provider.add_span_processor(SimpleSpanProcessor(exporter("spans.jsonl")))
    provider.add_span_processor(BatchSpanProcessor(exporter("batched-spans.jsonl"), schedule_delay_millis=3_600_000))
    trace.set_tracer_provider(provider)
    CeleryInstrumentor().instrument()
