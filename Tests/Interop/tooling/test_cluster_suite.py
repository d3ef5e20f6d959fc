"""CI does not run Tests/Deployment, which shares helpers with these tests and can break when they change."""

import subprocess
import sys

from support.services import ROOT


def test_the_cluster_tests_can_be_collected():
    done = subprocess.run(
        [sys.executable, "-B", "-m", "pytest", "--collect-only", "-q", ROOT / "Tests" / "Deployment"],
        capture_output=True,
        text=True,
        timeout=200,
    )
    assert done.returncode == 0, done.stdout[-3000:] + done.stderr
