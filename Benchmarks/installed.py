"""The virtualenv in which the benchmarks run Python apps. It has Celery and Chard's wheel, as a user's has.

BENCH_WHEEL names a wheel. Without it, scripts/wheel builds one, or packs the executable that CHARD names.
"""

import functools
import os
import subprocess
import sys
from pathlib import Path

import peers
from servers import HERE

FOLDER = HERE.parent / ".run" / "python-bench-venv"


def celery() -> Path:
    """The `celery` command."""
    peers.install(_log, HERE / "requirements-python.txt", FOLDER)
    return FOLDER / "bin" / "celery"


@functools.cache
def chard(wheel: str | None = None, folder: Path = FOLDER) -> Path:
    """The `chard` command. The first call installs the wheel, so make it before any measurement."""
    peers.install(_log, HERE / "requirements-python.txt", folder)
    wheel = wheel or os.environ.get("BENCH_WHEEL") or _build()
    _log(f"installing {Path(wheel).name} in {folder.name}")
    # Different builds have the same version.
    options = ["-q", "--disable-pip-version-check", "--force-reinstall", "--no-deps"]
    subprocess.run([folder / "bin" / "pip", "install", *options, wheel], check=True)
    return folder / "bin" / "chard"


def _build() -> str:
    environment = os.environ | {"CHARD_PACK": "fast"}
    return subprocess.check_output([HERE.parent / "scripts" / "wheel"], env=environment, text=True).splitlines()[-1]


def _log(line: str) -> None:
    print(line, file=sys.stderr, flush=True)
