"""Reports statements that assign several values at once, such as `(a, b) = (x, y)`: check_assignments.py FILE...

Unpacking one value, as in `let (quotient, remainder) = divide(x, y)`, is allowed. So is a swap in Python.
"""

import ast
import re
import sys
from collections.abc import Iterator
from pathlib import Path

# A tuple pattern with at least two names, an optional type, and then an opening parenthesis.
SWIFT_TUPLE_ASSIGNMENT = re.compile(
    r"""
    (?:^|[{:]|\bin\b) [ \t]* (?:(?:let|var)[ ])?
    (?P<pattern> \( (?:[^()\n]|\([^()\n]*\))* , (?:[^()\n]|\([^()\n]*\))* \) | \(\n [^()]* \) )
    (?: :[^=\n]* )? [ ]= \s* (?:try[?!]?[ ])? (?:await[ ])? \(
    """,
    re.MULTILINE | re.VERBOSE,
)


def is_tuple(source: str, start: int) -> bool:
    """Whether the parentheses that open before `start` contain a comma of their own."""
    depth = 0
    for character in source[start:]:
        if character in "([{":
            depth += 1
        elif character in ")]}":
            depth -= 1
        if depth < 0:
            return False
        if depth == 0 and character == ",":
            return True
    return False


def swift_findings(source: str) -> Iterator[int]:
    for match in SWIFT_TUPLE_ASSIGNMENT.finditer(source):
        if is_tuple(source, match.end()):
            yield source.count("\n", 0, match.start("pattern")) + 1


def python_findings(source: str) -> Iterator[int]:
    for node in ast.walk(ast.parse(source)):
        if not isinstance(node, ast.Assign):
            continue
        target = node.targets[0]
        if not isinstance(target, ast.Tuple) or not isinstance(node.value, ast.Tuple):
            continue
        is_swap = sorted(map(ast.unparse, target.elts)) == sorted(map(ast.unparse, node.value.elts))
        if not is_swap:
            yield node.lineno


def main(paths: list[str]) -> int:
    status = 0
    for path in map(Path, paths):
        findings = swift_findings if path.suffix == ".swift" else python_findings
        for line in sorted(findings(path.read_text("utf-8"))):
            print(f"{path}:{line}: several assignments in one statement; write one assignment per line")
            status = 1
    return status


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
