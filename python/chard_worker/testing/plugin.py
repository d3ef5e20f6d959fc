"""The entry point `chard`. An app can still name the fixtures' module in `pytest_plugins` or with `-p`."""

import sys
from collections.abc import Sequence
from importlib.machinery import ModuleSpec, PathFinder
from types import ModuleType

from .. import _moved

pytest_plugins = ["chard_worker.testing"]


class _OwnModules:
    """Loads this package from the bytecode that pip has compiled.

    pytest would compile each module of a plugin's package again to rewrite its assertions, in every new environment.
    """

    @staticmethod
    def find_spec(name: str, path: Sequence[str] | None = None, target: ModuleType | None = None) -> ModuleSpec | None:
        return PathFinder.find_spec(name, path, target) if name.startswith("chard_worker.") else None


sys.meta_path.insert(0, _OwnModules)
# Install the finder for moved modules again, because it must come first.
_moved.install()
