"""mypy --strict accepts the manual's Python examples, and sees the types that `Tests/Python/typed/usage.py` states."""

import os
import runpy
import subprocess
from pathlib import Path

from support.services import ROOT

TYPED = ROOT / "Tests/Python/typed"


def test_mypy_accepts_the_examples_and_the_public_modules_on_windows(tmp_path: Path) -> None:
    examples = runpy.run_path(str(ROOT / "Tests/Python/support/manual.py"))["examples"]()
    assert len(examples) > 30
    for one in examples:
        name = one.page.removesuffix(".md").replace("-", "_")
        (tmp_path / f"{name}_{one.line}.py").write_text(one.source, "utf-8")
    # As in a user's project: Celery's types come from celery-types, and errors inside packages are not shown.
    options = ["--strict", "--follow-imports=silent", "--ignore-missing-imports", "--platform=win32"]
    done = subprocess.run(
        [ROOT / ".run/lint-venv/bin/mypy", *options, f"--cache-dir={ROOT}/.run/mypy-manual-cache", tmp_path, TYPED],
        cwd=tmp_path,
        env={**os.environ, "MYPYPATH": str(ROOT / "python")},
        capture_output=True,
        text=True,
    )
    assert done.returncode == 0, done.stdout + done.stderr
