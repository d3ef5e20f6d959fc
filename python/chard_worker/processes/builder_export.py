"""The app's definitions for `chard -A APP process …`. `AppDefinition.swift` is the other side."""

import importlib
import os
import runpy
import sys
from typing import Any

from celery.utils.imports import cwd_in_path

from .builder import defined


def definitions(arguments: list[str]) -> list[dict[str, Any]]:
    """Returns every definition that the program has made.

    Imports the Python files among the arguments first.
    """
    files = {word: os.path.realpath(word) for word in arguments if word.endswith(".py") and os.path.isfile(word)}
    for file in files.values():
        _import(file)
    return [
        {
            "yaml": process.yaml(),
            "file": _display_path(file),
            "places": [[_display_path(path), line] for _, (path, line) in process._placed_lines()],
            "selectors": [name, *(word for word, path in files.items() if path == os.path.realpath(file))],
        }
        for ((file, _), name, _), process in defined.items()
    ]


def _import(file: str) -> None:
    """Runs a file of definitions. One below the working directory is imported, so that relative imports work."""
    if any(os.path.realpath(path) == file for (path, _), _, _ in defined):
        return
    parts = os.path.relpath(file).removesuffix(".py").split(os.sep)
    with cwd_in_path():
        if all(part.isidentifier() for part in parts) and (len(parts) > 1 or parts[0] not in sys.modules):
            importlib.import_module(".".join(parts))
        else:
            runpy.run_path(file)


def _display_path(file: str) -> str:
    relative = os.path.relpath(file) if file else file
    return file if relative.startswith("..") else relative
