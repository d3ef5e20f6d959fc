#!/usr/bin/python3
"""Prints the names of the tests that differ from a commit, including uncommitted ones: changed_tests.py COMMIT

A change inside a Python test names that function. Any other change in a test file names the file, or its Swift suites.
"""

import ast
import re
import subprocess
import sys
from pathlib import Path

TEST_FILES = ["Tests/Interop/*/test_*.py", "Tests/Python/test_*.py", "Tests/*Tests/*.swift"]


def git(*words: str) -> str:
    return subprocess.run(["git", *words], check=True, stdout=subprocess.PIPE, text=True).stdout


def changed_lines(commit: str, file: Path) -> set[int]:
    """A deletion counts as a change of the line before it."""
    hunks = re.findall(r"^@@ -\S+ \+(\d+)(?:,(\d+))? @@", git("diff", "-U0", commit, "--", str(file)), re.M)
    return {int(first) + offset for first, count in hunks for offset in range(max(1, int(count or 1)))}


def python_names(file: Path, lines: set[int]) -> set[str]:
    source = file.read_text("utf-8")
    owners: dict[int, str] = {}
    for node in ast.walk(ast.parse(source, str(file))):
        if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef) and node.name.startswith("test_"):
            first = min(part.lineno for part in [node, *node.decorator_list])
            owners |= dict.fromkeys(range(first, (node.end_lineno or first) + 1), node.name)
    blank = {number for number, text in enumerate(source.split("\n"), 1) if not text.strip()}
    found = {owners.get(line, file.name) for line in lines - blank}
    return found if found and file.name not in found else {file.name}


def names(commit: str) -> set[str]:
    changed = git("diff", "--name-only", "--diff-filter=d", commit, "--", *TEST_FILES).splitlines()
    untracked = git("ls-files", "--others", "--exclude-standard", "--", *TEST_FILES).splitlines()
    found: set[str] = set()
    for file in map(Path, changed + untracked):
        if file.suffix == ".py":
            found |= python_names(file, changed_lines(commit, file))
        else:
            found |= set(re.findall(r"\b(?:struct|class|extension) (\w+Tests)\b", file.read_text("utf-8")))
    return found


if __name__ == "__main__":
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    print(*sorted(names(sys.argv[1])))
