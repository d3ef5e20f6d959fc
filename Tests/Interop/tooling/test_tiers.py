"""Which tests `make test` and `make test-races` select, and the check that CI has run every test once."""

import subprocess
import sys

import pytest
from support import tiers
from support.services import ROOT

IDS = ["beat/test_beat.py::test_a[1]", "beat/test_beat.py::test_a[2]", "beat/test_beat.py::test_ab"]


@pytest.mark.parametrize(
    ("entry", "selected"),
    [("beat/test_beat.py", IDS), ("beat/test_beat.py::test_a", IDS[:2]), (IDS[1], IDS[1:2]), ("flow/test_flow.py", [])],
)
def test_an_entry_is_a_file_a_function_or_a_case(entry, selected):
    assert tiers.quick_ids(IDS, tiers.entries(f"# A comment\n\n{entry}\n")) == set(selected)


@pytest.mark.parametrize("entry", ["beat/test_beat.py::test_renamed", "beat/test_moved.py"])
def test_an_entry_without_a_test_is_an_error(entry):
    with pytest.raises(pytest.UsageError, match=entry):
        tiers.quick_ids(IDS, [entry])


SWIFT = ("Module.Suite.Inner", "one(kind:)")
INTEROP = ("beat.test_beat.TestA", "test_a[x/y::z]")


@pytest.mark.parametrize(
    ("quick", "rest", "problem"),
    [
        ([SWIFT], [INTEROP], None),
        ([SWIFT], [], "beat.test_beat.TestA.test_a[x/y::z] ran 0 times"),
        ([], [INTEROP], "Module.Suite.Inner.one(kind:) ran 0 times"),
        ([SWIFT, INTEROP], [INTEROP], "beat.test_beat.TestA.test_a[x/y::z] ran 2 times"),
    ],
)
def test_each_test_must_run_once(tmp_path, quick, rest, problem):
    for name, tests in ("quick", quick), ("rest", rest):
        cases = "".join(f'<testcase classname="{owner}" name="{test}"/>' for owner, test in tests)
        (tmp_path / name).mkdir()
        (tmp_path / name / "interop.xml").write_text(f"<testsuite>{cases}</testsuite>")
    (tmp_path / "rest/swift.list").write_text("Module.Suite/Inner/one(kind:)\n")
    (tmp_path / "rest/interop.list").write_text("beat/test_beat.py::TestA::test_a[x/y::z]\n\n1 test collected\n")
    command = [sys.executable, ROOT / "scripts/check_tiers.py", "rest", "quick"]
    done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True)
    assert (done.returncode, done.stdout.splitlines()[:-1]) == ((1, [f"tiers: {problem}"]) if problem else (0, []))


SOURCE = "WAIT = 1\n\n\ndef test_one():\n    assert 1\n\n\n@mark(2)\ndef test_two():\n    assert 3\n    assert 4\n"


@pytest.mark.parametrize(
    ("file", "text", "names"),
    [
        ("Tests/Interop/a/test_a.py", SOURCE, ""),
        ("Tests/Interop/a/test_a.py", SOURCE.replace("assert 1", "assert 5"), "test_one"),
        ("Tests/Interop/a/test_a.py", SOURCE.replace("(2)", "(5)"), "test_two"),
        ("Tests/Interop/a/test_a.py", SOURCE.replace("    assert 4\n", ""), "test_two"),
        ("Tests/Interop/a/test_a.py", SOURCE + "\n\ndef test_new():\n    pass\n", "test_new"),
        ("Tests/Interop/a/test_a.py", SOURCE.replace("1", "5"), "test_a.py"),
        ("Tests/Interop/a/test_untracked.py", SOURCE, "test_untracked.py"),
        ("Tests/IO/OneTests/Two.swift", "struct TwoTests {}", "TwoTests"),
    ],
    ids=["nothing", "body", "decorator", "deletion", "addition", "outside", "untracked", "swift"],
)
def test_a_change_selects_the_tests_that_it_touches(tmp_path, file, text, names):
    def write(file, text):
        (tmp_path / file).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / file).write_text(text)

    def run(*words):
        return subprocess.check_output(words, cwd=tmp_path, text=True).strip()

    write("Tests/Interop/a/test_a.py", SOURCE)
    run("git", "init", "--quiet")
    run("git", "add", ".")
    base = run("git", "write-tree")
    write(file, text)
    assert run(sys.executable, ROOT / "scripts/changed_tests.py", base) == names
