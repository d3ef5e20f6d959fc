"""Swift code avoids the Foundation calls that leak, except where it does not repeat them.

Foundation leaks 4 KiB whenever it reads a whole file that is empty, as many in /proc are. Use `KernelFile` or
`FileHandle` instead.
"""

import re
from pathlib import Path

SOURCES = Path(__file__).resolve().parents[2] / "Sources"
LEAKING = re.compile(r"\bcontentsOfFile:|\b(?:String|Data)\(\s*contentsOf:|\.contents\(atPath:")
#: These read a file only at startup, in a short command, or when it is not empty.
HARMLESS = {
    "DefinitionPaths.swift",
    "PIDFile.swift",
    "SecurityAudit+Files.swift",
    "StaticFiles.swift",
    "Templates.swift",
    "TrainingCheckpoints.swift",
}


def test_no_repeated_read_leaks() -> None:
    assert {file.name for file in SOURCES.rglob("*.swift") if LEAKING.search(file.read_text("utf-8"))} <= HARMLESS
