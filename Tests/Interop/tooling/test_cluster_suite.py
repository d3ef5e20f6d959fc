"""CI does not run Tests/Deployment, which shares helpers with these tests and can break when they change."""

import subprocess
import sys

from support.services import ROOT


def test_the_cluster_tests_can_be_collected():
    """That fails for a file which is in no part of the suite."""
    done = subprocess.run(
        [sys.executable, "-B", "-m", "pytest", "--collect-only", "-q", "--part=swarm", ROOT / "Tests" / "Deployment"],
        capture_output=True,
        text=True,
        timeout=200,
    )
    assert done.returncode == 0, done.stdout[-3000:] + done.stderr
    assert "test_stack.py::" in done.stdout and "test_wheel.py::" not in done.stdout
