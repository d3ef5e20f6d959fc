#!/usr/bin/python3
"""Checks that several runs together have run each test once: check_tiers.py RESULTS...

The first folder has the lists of all tests, swift.list and interop.list. The last line is "tiers: ...".
"""

import sys
from collections import Counter
from pathlib import Path
from xml.etree import ElementTree

#: The class name and the name, as in a JUnit report.
Test = tuple[str, str]
MOST_NAMED = 20


def swift_test(line: str) -> Test:
    """From MODULE.SUITE/FUNCTION, where suites may be nested or absent."""
    owner, _, function = line.rpartition("/" if "/" in line else ".")
    return owner.replace("/", "."), function


def interop_test(line: str) -> Test:
    """From FOLDER/FILE.py::CLASS::FUNCTION[CASE], where class and case are optional."""
    path, bracket, case = line.partition("[")
    file, *classes, function = path.split("::")
    return ".".join([file.removesuffix(".py").replace("/", "."), *classes]), function + bracket + case


def listed(folder: Path) -> list[Test]:
    swift, interop = ((folder / f"{kind}.list").read_text("utf-8").splitlines() for kind in ("swift", "interop"))
    return [*map(swift_test, swift), *(interop_test(line) for line in interop if ".py::" in line)]


def reported(folder: Path) -> list[Test]:
    """A test whose teardown fails too is twice in its report."""
    tests: list[Test] = []
    for report in [*folder.glob("swift*.xml"), *folder.glob("interop*.xml")]:
        cases = ElementTree.parse(report).iter("testcase")
        tests += {(case.get("classname", ""), case.get("name", "")) for case in cases if case.get("name")}
    return tests


def main(folders: list[Path]) -> int:
    try:
        expected = set(listed(folders[0]))
        runs = Counter(test for folder in folders for test in reported(folder))
    except (OSError, ElementTree.ParseError) as error:
        print(f"tiers: not checked, because a step did not finish: {error}")
        return 1
    wrong = sorted(test for test in expected | runs.keys() if runs[test] != 1 or test not in expected)
    for test in wrong[:MOST_NAMED]:
        print(f"tiers: {'.'.join(test)}", f"ran {runs[test]} times" if test in expected else "is in no list")
    print(f"tiers: {len(expected)} Swift and end-to-end tests, {len(wrong)} of which did not run exactly once")
    return 1 if wrong else 0


if __name__ == "__main__":
    if len(sys.argv) < 2:
        sys.exit(__doc__)
    sys.exit(main([Path(folder) for folder in sys.argv[1:]]))
