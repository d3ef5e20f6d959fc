"""Chard's own spans under `-A`, beside the app's OpenTelemetry and its variables."""

from collections.abc import Iterator
from contextlib import closing

import pytest
from support.otlp import Collector
from support.python_apps import PythonApp
from support.services import ROOT

pytestmark = [pytest.mark.chard, pytest.mark.any_broker]

#: Has OpenTelemetry's packages.
PYTHON = str(ROOT / ".run" / "apps-venv" / "bin" / "python")
APP = """
from opentelemetry.instrumentation.celery import CeleryInstrumentor

def instrument(**_):
    CeleryInstrumentor().instrument()

"""


@pytest.fixture
def collector() -> Iterator[Collector]:
    with closing(Collector()) as made:
        yield made


@pytest.mark.parametrize(
    ("source", "pool", "spans"),
    [
        ("", "prefork", ["apply_async/add", "run/add"]),
        ("instrument()", "prefork", []),
        ("signals.worker_process_init.connect(instrument)", "prefork", ["apply_async/add"]),
        ("signals.worker_ready.connect(instrument)", "threads", ["apply_async/add"]),
    ],
)
def test_chard_adds_only_the_spans_that_the_app_lacks(
    proj: PythonApp, collector: Collector, source: str, pool: str, spans: list[str]
) -> None:
    variables = {"CHARD_PYTHON": PYTHON, "OTEL_EXPORTER_OTLP_ENDPOINT": collector.url}
    worker = proj.write(APP + source).start("-c", "1", "-P", pool, **variables)
    assert proj.run("call", "add", "-a", "[1, 2]", **variables).returncode == 0
    worker.wait_for_log("succeeded in")
    worker.stop()
    assert sorted(span.name for span in collector.spans) == spans


def test_a_grpc_endpoint_gets_one_line_and_no_request(proj: PythonApp, collector: Collector) -> None:
    endpoint = collector.url.removeprefix("http://")
    worker = proj.write().start("-c", "1", OTEL_EXPORTER_OTLP_ENDPOINT=endpoint, OTEL_EXPORTER_OTLP_PROTOCOL="grpc")
    assert proj.call("add", 1, 2) == 3
    worker.stop()
    assert worker.log().count("OTEL_") == 1 and "exports no spans" in worker.log() and not collector.spans
