"""Chard accepts every translation that `Tests/Python/test_settings.py` makes. No server is needed."""

import inspect
import subprocess
import sys

import pytest
from conftest import CHARD, clean_environment
from support.services import ROOT

sys.path += [str(ROOT / "python"), str(ROOT / "Tests/Python")]
import test_redis_settings  # noqa: E402, F401
from test_settings import check, isolated  # noqa: E402, F401

pytestmark = pytest.mark.chard

globals().update(
    (name, test)
    for module in ("test_settings", "test_redis_settings")
    for name, test in vars(sys.modules[module]).items()
    if name.startswith("test_") and "check" in inspect.signature(test).parameters
)


@pytest.fixture
def parse(tmp_path):
    def run(text):
        (tmp_path / "queues.yaml").write_text(text)
        done = subprocess.run(
            [CHARD, "topology", "show"], cwd=tmp_path, env=clean_environment(), capture_output=True, text=True
        )
        assert done.returncode == 0, done.stderr

    return run
