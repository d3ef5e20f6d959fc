"""The targets of Package.swift. Target names must be unique among all the packages of a build."""
import re

from support.services import ROOT

MANIFEST = (ROOT / "Package.swift").read_text("utf-8")
# Released products, and programs whose names no module of another package is likely to have.
WITHOUT_PREFIX = {"CeleryMonitor", "CeleryProtocol", "CeleryWorker", "Cluster", "ProcessEngine",
                  "chard-fuzz", "conformance-worker", "example-worker", "helpdesk-worker", "ledger-worker",
                  "lifecycle-worker", "store-bench", "word-count-service"}


def test_no_target_has_a_generic_name() -> None:
    """Test targets are exempt: SwiftPM does not load those of a dependency."""
    rows = re.findall(r'^ {8}"(\w+)(?<!Tests)": ', MANIFEST, re.M)
    names = {*rows, *re.findall(r'\b(?:program|system)\(\s*"(?:\w+/)?([^"]+)"', MANIFEST)}
    assert {"CeleryWorker", "ChardCLI", "CChardRabbitMQ"} <= names
    assert not {name for name in names - WITHOUT_PREFIX if not name.startswith(("Chard", "CChard"))}
