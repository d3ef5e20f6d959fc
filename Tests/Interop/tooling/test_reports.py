"""The last lines of make test and of .ci/run."""

import json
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
  conformance) [ "$BROKEN" != conformance ] || exit 124
    printf '1 skipped: needs a database:\\n  t/one\\n10 passed, 0 failed, 1 skipped\\n' ;;
  lint) [ "$BROKEN" = lint ] && findings=1 || findings=0
    echo "lint: 1300 checks, $findings with findings"; exit $findings ;;
esac
"""
BUILD = """#!/bin/sh
[ "$BROKEN" != "$1" ] || exit 1
mkdir -p .run/rest-results .run/heavy-results
[ "$1" != heavy ] || echo '50 passed, 0 failed' >.run/heavy-results/summary
[ "$1" != rest ] || printf 'repeated: test_b: Celery hung\\n1000 passed, 0 failed\\n' >.run/rest-results/summary
"""
TIERS = """#!/bin/sh
echo "tiers: checked"
[ "$BROKEN" != tiers ]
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


@pytest.mark.parametrize(("reason", "status"), [("no Helm", 1), ("this user cannot create a memory cgroup: 13", 0)])
def test_in_ci_a_test_that_did_not_run_is_a_failure(tmp_path, reason, status):
    skipped = f'<testcase classname="test_a" name="one"><skipped message="{reason}"/></testcase>'
    (tmp_path / "interop.xml").write_text(f'<testsuite><testcase classname="test_a" name="two"/>{skipped}</testsuite>')
    command = [sys.executable, ROOT / "scripts" / "count_tests.py", "--strict", tmp_path, "interop:0:"]
    done = subprocess.run(command, capture_output=True, text=True, timeout=60)
    assert done.returncode == status
    assert ("failed: test_a.one: did not run: no Helm\n1 passed, 1 failed\n" in done.stdout) == bool(status)


@pytest.mark.parametrize(("outcome", "status"), [("passed", 0), ("skipped", 1), (None, 1)])
def test_celerys_suite_fails_if_its_tests_did_not_run(tmp_path, outcome, status):
    (tmp_path / "control").write_text(json.dumps({"one": {"outcome": "passed"}}))
    (tmp_path / "results").write_text(json.dumps({"one": {"outcome": outcome}} if outcome else {}))
    command = [sys.executable, "-B", ROOT / "Tests/Conformance/report.py", tmp_path / "results", tmp_path / "control"]
    assert subprocess.run(command, capture_output=True, timeout=60).returncode == status


def run_ci(folder, broken, *part):
    """The exit status and the lines of .ci/run, with stand-ins of which `broken` fails."""
    shutil.copytree(ROOT / ".ci", folder / ".ci")
    (folder / "scripts").mkdir()
    for name, text in {"make": MAKE, "install": "#!/bin/sh\n", "test": BUILD, "check_tiers.py": TIERS}.items():
        (folder / "scripts" / name).write_text(text)
        (folder / "scripts" / name).chmod(0o755)
    environment = {"PATH": f"{folder}/scripts:{os.environ['PATH']}", "BROKEN": broken}
    done = subprocess.run([folder / ".ci" / "run", *part], capture_output=True, text=True, env=environment, timeout=60)
    return done.returncode, done.stdout.splitlines()


@pytest.mark.parametrize("findings", [0, 1])
def test_lint_is_not_counted_as_tests_but_fails_the_run(tmp_path, findings):
    status, lines = run_ci(tmp_path, "lint" if findings else "")
    assert status == findings
    assert lines[-6:] == [
        "skipped: 2 of test_a: no Helm",
        "skipped: 4 of Celery's suite: needs a database",
        "repeated: test_b: Celery hung",
        "tiers: checked",
        f"lint: 1300 checks, {findings} with findings",
        "1190 passed, 0 failed, 6 skipped",
    ]


@pytest.mark.parametrize(
    ("broken", "part", "last_line"),
    [
        ("conformance", [], "1150 passed, 4 failed, 2 skipped"),
        ("rest", [], "190 passed, 1 failed, 6 skipped"),
        ("heavy", [], "1140 passed, 1 failed, 6 skipped"),
        ("tiers", [], "1190 passed, 0 failed, 6 skipped"),
        ("build", [], "0 passed, 1 failed, 0 skipped"),
        ("conformance", ["conformance"], "0 passed, 4 failed, 0 skipped"),
        ("lanes", ["lanes", "1/2"], "0 passed, 1 failed, 0 skipped"),
    ],
)
def test_a_part_that_did_not_finish_fails_the_run(tmp_path, broken, part, last_line):
    status, lines = run_ci(tmp_path, broken, *part)
    assert status != 0
    assert lines[-1] == last_line
