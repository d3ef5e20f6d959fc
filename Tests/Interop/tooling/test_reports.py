"""The last lines of make test and of .ci/run."""

import os
import shutil
import subprocess
import sys

import pytest
from support.services import ROOT

CASES = """
<testcase classname="test_a" name="fast" time="0.5"/>
<testcase classname="test_a" name="one" time="0"><skipped message="no Helm"/></testcase>
<testcase classname="test_a" name="two" time="0"><skipped message="no Helm"/></testcase>
<testcase classname="test_b" name="broken" time="7"><failure message="1 != 2"/></testcase>
<testcase time="3"/>
"""
MAKE = """#!/bin/sh
case $1 in
  test) mkdir -p .run/test-results; printf 'skipped: 2 of test_a: no Helm\\n100 passed, 0 failed, 2 skipped\\n' \\
    >.run/test-results/summary ;;
  conformance) printf '1 skipped: needs a database:\\n  t/one\\n10 passed, 0 failed, 1 skipped\\n' ;;
  lint) echo "lint: 1300 checks, $FINDINGS with findings"; exit $FINDINGS ;;
esac
"""


def test_skips_failures_and_durations_are_reported(tmp_path):
    (tmp_path / "interop.xml").write_text(f"<testsuites><testsuite>{CASES}</testsuite></testsuites>")
    command = [sys.executable, ROOT / "scripts" / "count_tests.py", "--skipped=Vault", tmp_path, "interop:1:"]
    done = subprocess.run(command, capture_output=True, text=True, timeout=60)
    assert done.returncode == 1
    assert done.stdout.splitlines() == [
        "skipped: Vault",
        "skipped: 2 of test_a: no Helm",
        "failed: test_b.broken: 1 != 2",
        "1 passed, 1 failed, 2 skipped",
    ]
    assert (tmp_path / "durations.tsv").read_text().splitlines()[:2] == ["7.00\ttest_b.broken", "0.50\ttest_a.fast"]


@pytest.mark.parametrize("findings", [0, 1])
def test_lint_is_not_counted_as_tests_but_fails_the_run(tmp_path, findings):
    shutil.copytree(ROOT / ".ci", tmp_path / ".ci")
    (tmp_path / "scripts").mkdir()
    for name, text in {"make": MAKE, "install": "#!/bin/sh\n"}.items():
        (tmp_path / "scripts" / name).write_text(text)
        (tmp_path / "scripts" / name).chmod(0o755)
    environment = {"PATH": f"{tmp_path}/scripts:{os.environ['PATH']}", "FINDINGS": str(findings)}
    done = subprocess.run([tmp_path / ".ci" / "run"], capture_output=True, text=True, env=environment, timeout=60)
    assert done.returncode == findings
    assert done.stdout.splitlines()[-4:] == [
        "skipped: 2 of test_a: no Helm",
        "skipped: 4 of Celery's suite: needs a database",
        f"lint: 1300 checks, {findings} with findings",
        "140 passed, 0 failed, 6 skipped",
    ]
