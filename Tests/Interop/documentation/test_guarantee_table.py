"""Tests/GUARANTEES.md has a row for each guarantee, and names only tests that `make test-all` runs."""
import importlib
import re
import sys

import pytest
import test_docs
from support.services import ROOT

TABLE = ROOT / "Tests" / "GUARANTEES.md"


def rows():
    """The cells of each row below the header: the promise, what is broken, and the tests."""
    lines = [line for line in TABLE.read_text("utf-8").splitlines() if line.startswith("|")]
    return [[cell.strip() for cell in line.strip("|").split("|")] for line in lines[2:]]


def names(cell):
    return re.findall(r"`([^`]+)`", cell)


def problem(name):
    """Why the gate does not run this test, or None."""
    return python_problem(*name.split("::")) if "::" in name else swift_problem(*name.split("/"))


def python_problem(file, function):
    path = next((ROOT / "Tests" / "Interop").glob(f"*/{file}"), None)
    if path is None:
        return "is not in Tests/Interop"
    if str(path.parent) not in sys.path:  # pytest adds only the folders that it collects
        sys.path.insert(0, str(path.parent))
    module = importlib.import_module(path.stem)
    if not function.startswith("test_") or not hasattr(module, function):
        return "does not exist"
    for owner in (module, getattr(module, function)):
        marks = getattr(owner, "pytestmark", [])
        for mark in marks if isinstance(marks, list) else [marks]:
            is_skipped = mark.name in ("skip", "xfail") or mark.name == "skipif" and mark.args[0]
            if is_skipped or mark.name in ("versions", "combinations", "fleet"):
                return f"is marked {mark.name}"
    return None


def swift_problem(suite, function):
    test = re.compile(rf"@Test\b(?:(?!\bfunc\b).)*func {function}\(", re.S)
    for file in (ROOT / "Tests").glob(f"**/*Tests/**/{suite}.swift"):
        if found := test.search(file.read_text("utf-8")):
            return "is disabled" if ".disabled" in found[0] else None
    return "does not exist"


def test_g1_to_g9_have_rows():
    found = {match[1] for promise, _, _ in rows() if (match := re.match(r"\[(G\d+)\]", promise))}
    in_manual = set(re.findall(r"^\| (G\d+) \|", (ROOT / "docs/reference/guarantees.md").read_text("utf-8"), re.M))
    assert found == in_manual >= {f"G{number}" for number in range(1, 10)}


def test_each_row_has_a_link_a_fault_and_one_to_three_tests():
    for promise, broken, tests in rows():
        assert "](../" in promise and broken and 1 <= len(names(tests)) <= 3, promise
    test_docs.test_links_lead_somewhere(TABLE)


def test_the_gate_runs_every_named_test():
    assert {name: reason for *_, tests in rows() for name in names(tests) if (reason := problem(name))} == {}


@pytest.mark.parametrize(("name", "reason"), [
    ("test_faults.py::test_missing", "does not exist"),
    ("test_faults.py::emptied", "does not exist"),
    ("test_rabbitmq_cluster.py::test_rolling_restart", "is not in Tests/Interop"),
    ("SimulationTests/missing", "does not exist"),
    ("SimulationTests/explain", "does not exist"),
])
def test_a_test_outside_the_gate_is_noticed(name, reason):
    assert problem(name) == reason


@pytest.mark.parametrize("mark", [pytest.mark.versions, pytest.mark.combinations, pytest.mark.skip,
                                  pytest.mark.skipif(True, reason="")])
def test_a_mark_that_takes_a_test_out_of_the_gate_is_noticed(monkeypatch, mark):
    name = "test_docs.py::test_links_lead_somewhere"
    assert problem(name) is None
    monkeypatch.setattr(test_docs, "pytestmark", mark, raising=False)
    assert problem(name) == f"is marked {mark.name}"
