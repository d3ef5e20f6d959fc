"""The scripts behind `make test`: its servers, its build and its report."""
import os
import re
import shutil
import signal
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from urllib.parse import urlsplit

import pytest
from servers.process import birth, fields
from support import consul
from support.services import ROOT, Services
from support.waiting import eventually


def test_several_ask_the_broker_at_once(services: Services) -> None:
    with ThreadPoolExecutor(4) as pool:
        answers = pool.map(lambda number: services.output("eval", f"timer:sleep(500), {number}."), range(4))
    assert [int(answer) for answer in answers] == [0, 1, 2, 3]


@pytest.mark.skipif(consul.program() is None, reason="no consul: scripts/install tests")
def test_a_restless_server_runs_only_while_it_is_needed(services: Services) -> None:
    for _ in range(2):
        address = urlsplit(services.url("consul")).netloc
        assert address in services.status()
        services.stop_restless()
        assert address not in services.status()


def test_a_server_hears_term_whatever_its_starter_has_blocked(services: Services) -> None:
    services.store("qdrant")
    before = signal.pthread_sigmask(signal.SIG_BLOCK, {signal.SIGTERM})
    try:
        services("restart", "qdrant")
    finally:
        signal.pthread_sigmask(signal.SIG_SETMASK, before)
    pid = re.search(r"qdrant pid (\d+)", services.status())[1]
    assert re.search(r"SigBlk:\s+0+\n", Path(f"/proc/{pid}/status").read_text())


def test_a_server_is_not_gone_while_one_of_its_threads_lives() -> None:
    """A killed Redis's first thread can end before those that still hold its port."""
    source = "import ctypes, threading; threading.Timer(300, print).start(); ctypes.CDLL(None).pthread_exit(0)"
    with subprocess.Popen([sys.executable, "-c", source]) as server:
        try:
            eventually(lambda: fields(Path(f"/proc/{server.pid}"))[0] == "Z", what="the end of the first thread")
            assert birth(server.pid)
        finally:
            server.kill()
        eventually(lambda: not birth(server.pid), what="the end of all threads")


def test_objects_are_kept_until_the_build_settings_change(tmp_path: Path) -> None:
    (tmp_path / "scripts").mkdir()
    library = shutil.copy(ROOT / "scripts" / "lib.sh", tmp_path / "scripts")
    compiled = tmp_path / ".build" / "debug" / "One.build" / "One.o"

    def before_a_build(imports: str, settings: str) -> None:
        (tmp_path / "Package.swift").write_text(f'"One": "{imports}",\n// MARK: - Build settings\n{settings}\n')
        subprocess.run(["bash", "-c", '. "$1"; forget_objects debug', "bash", library], check=True, timeout=60)

    before_a_build("", "")
    compiled.parent.mkdir(parents=True)
    compiled.touch()
    before_a_build("Two", "")
    assert compiled.exists()
    before_a_build("Two", "target.swiftSettings = []")
    assert not compiled.exists()


class Compiler:
    """scripts/debug-swiftc in a checkout of its own, in front of a compiler that prints its arguments."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        links = folder / ".build/toolchain/usr"
        for path in (links / "bin", "real/bin", "real/lib", "Sources", "Modules", "One.build", "ArgumentParser.build"):
            (folder / path).mkdir(parents=True)
        (links / "lib").symlink_to(folder / "real/lib")
        (folder / "real/bin/swiftc").write_text('#!/bin/sh\necho "$@"\n')
        (folder / "real/bin/swiftc").chmod(0o755)
        (folder / "Package.resolved").touch()
        self.program = shutil.copy(ROOT / "scripts/debug-swiftc", links / "bin/swiftc")

    def __call__(self, module: str, *more: str, **variables: str) -> list[str]:
        words = ["-module-name", module, "-emit-module-path", f"{self.folder}/Modules/{module}.swiftmodule"]
        command = [self.program, *words, "-incremental", "-DDEBUG", *more]
        return subprocess.check_output(command, text=True, env={"PATH": os.defpath, **variables}, timeout=60).split()


def test_modules_are_compiled_whole_unless_they_are_being_edited(tmp_path: Path) -> None:
    compiler = Compiler(tmp_path)
    assert {"-wmo", "-incremental"} & set(compiler("One")) == {"-wmo"}
    assert {"-wmo", "-incremental"} & set(compiler("One", CHARD_INCREMENTAL="1")) == {"-incremental"}
    assert "-wmo" in compiler("OfAnotherPackage", "-suppress-warnings", CHARD_INCREMENTAL="1")
    assert "-DDEBUG" in compiler("One") and "-DDEBUG" not in compiler("ArgumentParser")


@pytest.mark.parametrize("change", [None, "Sources/One.swift", "Package.resolved", "real/bin/swiftc", "-DOTHER"])
def test_optimising_a_module_keeps_its_interface_only_if_nothing_else_has_changed(tmp_path: Path, change: str) -> None:
    compiler = Compiler(tmp_path)
    interface = tmp_path / "Modules/One.swiftmodule"
    optimised = ["-Osize", "-assert-config", "Debug"]
    (tmp_path / "Sources/One.swift").touch()
    assert str(interface) in compiler("One")
    interface.touch()
    if change == "-DOTHER":
        optimised.append(change)
    elif change:
        os.utime(tmp_path / change, (1, 1))
    assert (str(interface) in compiler("One", *optimised)) == bool(change)


@pytest.mark.parametrize("changed", ["Imported", "Unrelated"])
def test_a_changed_interface_reaches_the_modules_that_import_it_indirectly(tmp_path: Path, changed: str) -> None:
    compiler = Compiler(tmp_path)
    modules = tmp_path / "Modules"
    for name in "One", "Imported", "Unrelated":
        (modules / f"{name}.swiftmodule").touch()
        os.utime(modules / f"{name}.swiftmodule", (2, 2) if name == changed else (1, 1))
    (tmp_path / "One.build/One.d").write_text(f"One.o : Sources/One.swift {modules}/Imported.swiftmodule\n")
    compiler("One")
    assert ((modules / "One.swiftmodule").stat().st_mtime > 2) == (changed == "Imported")


@pytest.mark.parametrize("part", ["swift", "interop"])
def test_a_build_that_fails_early_is_named_last_and_leaves_no_servers(tmp_path: Path, part: str) -> None:
    scripts = tmp_path / "scripts"
    scripts.mkdir()
    (tmp_path / "Package.swift").touch()
    for name in ("lib.sh", "test", "count_tests.py", "debug-swiftc"):
        shutil.copy(ROOT / "scripts" / name, scripts)
    stand_ins = {
        "swift": "echo 'One.swift:1:1: error: no such module'; exit 1",
        # Still running when the script has failed.
        "install": '[ "$1" = packages ] || until grep -qE "waiting for|passed" told; do sleep 0.05; done',
        "services": 'echo "$2" >>asked; echo "$1: $2" >&2',
    }
    for name, text in stand_ins.items():
        (scripts / name).write_text(f"#!/bin/sh\n{text}\n")
        (scripts / name).chmod(0o755)
    # The pipe ends with the last process that the script has started.
    output = subprocess.check_output(f"scripts/test {part} 2>&1 | tee told", shell=True, cwd=tmp_path, text=True,
                                   env={"PATH": f"{scripts}:{os.environ['PATH']}", "HOME": str(tmp_path)}, timeout=60)
    assert (tmp_path / "asked").read_text().split()[-1] == "down"
    assert output.splitlines()[-2:] == [
        "failed: swift-build: One.swift:1:1: error: no such module", "0 passed, 1 failed"]


BACKTRACE = """Thread 0 "tests":
  0      0x00007fb39e5d4f16 waits() + 198 in libc.so.6
Thread 1 crashed:
  0      0x00007f4a5347cf24 read() + 4 in libswiftCore.so
  1 [ra] 0x000055db9c45d6f0 crashes() + 9 in tests
Registers:"""


@pytest.mark.parametrize("status, backtrace, reason", [
    (139, "", "ended with status 139"),
    (139, BACKTRACE, "crashed in read() + 4 in libswiftCore.so; crashes() + 9 in tests;"),
    (124, "", "timed out in hangs()"),
], ids=["crash", "backtrace", "hang"])
def test_swift_tests_that_crash_or_hang_end_the_step_although_their_server_lives_on(
        tmp_path: Path, status: int, backtrace: str, reason: str) -> None:
    output = f"""◇ Test run started.
◇ Test hangs() started.
◇ Test ends(n:) started.
◇ Test case passing 1 argument n → 1 to ends(n:) started.
✔ Test ends(n:) with 1 test case passed after 0.001 seconds.
{backtrace}
The last line"""
    stand_ins = {
        "scripts/swift": "",
        "scripts/install": "",
        "scripts/services": "mkdir -p .run/test; touch .run/test/ENV; echo 12 >.run/test/servers",
        ".build/debug/chardPackageTests.xctest": f"sleep 300 & echo $! >server; echo '{output}'; exit {status}",
    }
    for name, text in stand_ins.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(f"#!/bin/sh\n{text}\n")
        (tmp_path / name).chmod(0o755)
    (tmp_path / "Package.swift").touch()
    for name in ("lib.sh", "test", "count_tests.py", "debug-swiftc"):
        shutil.copy(ROOT / "scripts" / name, tmp_path / "scripts")
    try:
        ended = subprocess.run(["scripts/test", "swift"], cwd=tmp_path, text=True, capture_output=True, timeout=60,
                               env={"PATH": f"{tmp_path}/scripts:{os.environ['PATH']}", "HOME": str(tmp_path)})
    finally:
        os.kill(int((tmp_path / "server").read_text()), signal.SIGKILL)
    assert "The last line" in ended.stdout
    assert ended.stdout.splitlines()[-2:] == [f"failed: swift: {reason}", "0 passed, 1 failed"]


def test_swift_tests_that_waited_for_their_turn_are_not_the_slowest(tmp_path: Path) -> None:
    for step, least in (("swift", 80), ("interop", 1)):
        cases = "".join(f'<testcase classname="{step}" name="t{n}" time="{least + n}"/>' for n in range(12))
        (tmp_path / f"{step}.xml").write_text(f'<testsuites><testsuite time="95">{cases}</testsuite></testsuites>')
    output = subprocess.check_output([sys.executable, ROOT / "scripts" / "count_tests.py", tmp_path], text=True)
    lines = [line.strip() for line in output.splitlines()]
    assert lines[1:3] == ["95.0 s  the 12 Swift tests together", "12.0 s  interop.t11"]
    assert lines[-1] == "24 passed, 0 failed"
