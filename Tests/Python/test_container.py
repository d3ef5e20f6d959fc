"""The default number of children in a container."""

from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest
from chard_worker._launcher.container import Limits
from support.loading import Loaded

MIB = 1 << 20
SMALL = f"cpu=2 memory={1024 * MIB}"
Describe = Callable[..., dict[str, Any]]
#: Celery's default is the machine's number of cores.
LARGE_MACHINE = """
import os, celery.worker.worker
os.cpu_count = celery.worker.worker.cpu_count = lambda: 64
os.sched_getaffinity = lambda _: set(range(64))
"""


@pytest.fixture
def describe(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Describe:
    def run(limits: str, options: str = "", source: str = "") -> dict[str, Any]:
        monkeypatch.setenv("_CHARD_CONTAINER", limits)
        loaded = Loaded(tmp_path, f"worker {options}", LARGE_MACHINE + source)
        loaded.finish()
        return loaded.manifest

    return run


@pytest.mark.parametrize(
    ("limits", "count"),
    [
        (Limits(64, 1024 * MIB, 40 * MIB), 6),
        (Limits(2, 1024 * MIB, 40 * MIB), 6),
        (Limits(64, 1024 * MIB, 200 * MIB), 3),
        (Limits(64, 1024 * MIB, 900 * MIB), 1),
        (Limits(64, 1024 * MIB, 40 * MIB, has_async_tasks=True), 3),
        (Limits(2, 1024 * MIB, 40 * MIB, has_async_tasks=True), 4),
    ],
)
def test_as_many_children_start_as_fit_into_the_memory(limits: Limits, count: int) -> None:
    assert limits.concurrency() == count


def test_the_default_is_a_setting_that_queues_yaml_outranks(describe: Describe) -> None:
    manifest = describe(f"{SMALL} app_size={40 * MIB}")
    assert manifest["arguments"] == ["worker"] and manifest["settings"]["worker"]["concurrency"] == 6
    assert manifest["container"]["celery_concurrency"] == 64
    assert manifest["container"]["note"].startswith("concurrency is 6 instead of 64, because the container's memory")


@pytest.mark.parametrize("limits", ["cpu=2.5", f"cpu=2.5 memory={65536 * MIB} app_size={40 * MIB}"])
def test_a_cpu_limit_only_gets_a_suggestion(describe: Describe, limits: str) -> None:
    manifest = describe(limits)
    assert manifest["settings"]["worker"]["concurrency"] == manifest["container"]["concurrency"] == 64
    assert manifest["container"]["note"].endswith("set -c 3")


@pytest.mark.parametrize(
    ("limits", "options", "source", "expected"),
    [
        ("", "", "", 64),
        ("", "", "os.sched_getaffinity = lambda _: {0}", 64),
        (SMALL, "-c 64", "", 64),
        (SMALL, "--autoscale 9,1", "", 9),
        (SMALL, "-P threads", "", 64),
        (SMALL, "", "app.conf.worker_concurrency = 64", 64),
        (SMALL, "", "@signals.worker_init.connect\ndef size(sender, **_): sender.concurrency = 7", 7),
    ],
)
def test_any_other_size_is_celerys(describe: Describe, limits: str, options: str, source: str, expected: int) -> None:
    manifest = describe(limits, options, source)
    assert manifest["settings"]["worker"]["concurrency"] == expected and "note" not in manifest["container"]


def test_the_note_counts_the_async_children(describe: Describe) -> None:
    fit = describe(f"memory={1024 * MIB} app_size={40 * MIB}", "", "@app.task\nasync def wait(): pass")["container"]
    assert fit["concurrency"] == 3 and "async tasks get 3 more children" in fit["note"]


def test_a_reload_keeps_the_first_size(describe: Describe) -> None:
    first = describe(f"memory={1024 * MIB}")["container"]
    assert describe(f"memory={1024 * MIB} app_size={first['app_size']}", "", "b = b'x' * 9999999")["container"] == first


def test_the_guards_setting_is_checked(describe: Describe) -> None:
    assert "True or False" in describe("", "", "app.conf.chard_memory_guard = 'no'")["error"]
