"""The default number of children in a container."""

from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest
from chard_worker._launcher.container import Limits
from support.loading import Loaded

MIB = 1 << 20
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
    ("limits", "count", "word"),
    [
        (Limits(4), 4, "cores"),
        (Limits(64, cpu=2.5), 3, "CPU limit is 2.5"),
        (Limits(64, cpu=0.1), 2, "CPU"),
        (Limits(1, cpu=0.1), 1, "cores"),
        (Limits(64, memory=1024 * MIB, app_size=40 * MIB), 6, "1024 MiB, and a child may need 128 MiB"),
        (Limits(64, cpu=8, memory=1024 * MIB, app_size=200 * MIB), 3, "may need 200 MiB"),
        (Limits(64, memory=1024 * MIB, app_size=900 * MIB), 1, "memory"),
        (Limits(64, memory=1024 * MIB, app_size=40 * MIB, has_async_tasks=True), 3, "memory"),
        (Limits(4, memory=1024 * MIB, app_size=40 * MIB, has_async_tasks=True), 3, "memory"),
        (Limits(2, memory=1024 * MIB, app_size=40 * MIB, has_async_tasks=True), 2, "cores"),
    ],
)
def test_the_tightest_limit_decides(limits: Limits, count: int, word: str) -> None:
    assert limits.children()[0] == count and word in limits.children()[1]


def test_the_default_is_a_setting_that_queues_yaml_outranks(describe: Describe) -> None:
    manifest = describe("cpu=3.0")
    assert manifest["arguments"] == ["worker"] and manifest["settings"]["worker"]["concurrency"] == 3
    assert manifest["container"]["celery_concurrency"] == 64
    assert manifest["container"]["note"].startswith("concurrency is 3 instead of 64, because the container's CPU")


@pytest.mark.parametrize(
    ("limits", "options", "source", "expected"),
    [
        ("", "", "", 64),
        ("cpu=2", "-c 64", "", 64),
        ("cpu=2", "--autoscale 9,1", "", 9),
        ("cpu=2", "-P threads", "", 64),
        ("cpu=2", "", "app.conf.worker_concurrency = 64", 64),
        ("cpu=2", "", "@signals.worker_init.connect\ndef size(sender, **_): sender.concurrency = 7", 7),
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
