"""The tests of whole clusters have the fixtures of the interop tests, `support` from there, and the modules of
scripts/."""
import importlib.util
import sys
from pathlib import Path

import pytest

INTEROP = Path(__file__).resolve().parents[1] / "Interop"
sys.path[:0] = [str(INTEROP), str(INTEROP.parents[1] / "scripts")]
_description = importlib.util.spec_from_file_location("interop_fixtures", INTEROP / "conftest.py")
_fixtures = importlib.util.module_from_spec(_description)
sys.modules[_description.name] = _fixtures
_description.loader.exec_module(_fixtures)
globals().update({name: value for name, value in vars(_fixtures).items() if not name.startswith("__")})

#: The files of each part of `make test-cluster`. Each part has a time limit of its own.
PARTS = {
    "servers": "incidents many_workers outages rabbitmq_cluster redis rotation",
    "swarm": "autoscaler stack stack_config stack_nodes stack_upgrade",
    "packages": "dependency dockerfiles icu_data package release_files units wheel",
    "kubernetes": "kubernetes kubernetes_scaling kubernetes_upgrade",
}


def part_of(item):
    for part, names in PARTS.items():
        if item.path.stem.removeprefix("test_") in names.split():
            return part
    raise pytest.UsageError(f"{item.path.name} is in no part, so it would never run: add it to PARTS in conftest.py")


def pytest_addoption(parser):
    parser.addoption("--part", choices=PARTS, help="only the files of this part")
    parser.addoption("--short", action="store_true", help="only the tests marked `short`, which take about five minutes")


def pytest_collection_modifyitems(config, items):
    _fixtures.pytest_collection_modifyitems(config, items)
    _fixtures.keep(config, items, lambda item: config.getoption("--part") in (None, part_of(item)))
    if config.getoption("--short"):
        _fixtures.keep(config, items, lambda item: item.get_closest_marker("short"))
