"""The tests of whole clusters have the fixtures of the interop tests, `support` from there, and the modules of
scripts/."""
import importlib.util
import sys
from pathlib import Path

INTEROP = Path(__file__).resolve().parents[1] / "Interop"
sys.path[:0] = [str(INTEROP), str(INTEROP.parents[1] / "scripts")]
_description = importlib.util.spec_from_file_location("interop_fixtures", INTEROP / "conftest.py")
_fixtures = importlib.util.module_from_spec(_description)
sys.modules[_description.name] = _fixtures
_description.loader.exec_module(_fixtures)
globals().update({name: value for name, value in vars(_fixtures).items() if not name.startswith("__")})


def pytest_addoption(parser):
    parser.addoption("--short", action="store_true", help="only the tests marked `short`, which take about five minutes")


def pytest_collection_modifyitems(config, items):
    _fixtures.pytest_collection_modifyitems(config, items)
    if config.getoption("--short"):
        config.hook.pytest_deselected(items=[item for item in items if not item.get_closest_marker("short")])
        items[:] = [item for item in items if item.get_closest_marker("short")]
