"""The release build's linker gets a worker's modules first (scripts/packaging/link_order.py)."""

import runpy
import shlex
import subprocess

from support import ROOT

SCRIPT = ROOT / "scripts/packaging/link_order.py"


def test_only_the_objects_of_modules_move(tmp_path):
    monitor, redis, engine = (f"/a b/{name}.build/A.swift.o" for name in ("CeleryMonitor", "ChardRedis", "ChardEngine"))
    (tmp_path / "objects").write_text(f'"{monitor}"\n"{redis}"\n"{engine}"\n')
    clang = tmp_path / "clang"
    clang.write_text('#!/bin/sh\ncat "${1#@}"\nexit 3\n')
    clang.chmod(0o755)
    command = [SCRIPT, "swiftrt.o", f"@{tmp_path}/objects", "-rpath=$ORIGIN", "icu.o"]
    environment = {"PATH": "/usr/bin:/bin", "REAL_CLANG": str(clang)}
    done = subprocess.run(command, env=environment, capture_output=True, text=True, check=False)
    assert shlex.split(done.stdout) == ["swiftrt.o", engine, redis, monitor, "-rpath=$ORIGIN", "icu.o"]
    assert done.returncode == 3


def test_the_listed_modules_exist():
    words = (ROOT / "Package.swift").read_text().replace('"', " ").split()
    assert set(runpy.run_path(str(SCRIPT))["FIRST"]) <= set(words)
