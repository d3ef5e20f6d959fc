"""Divides the tests into those of `make test`, which quick.txt lists, and the rest."""

from pathlib import Path

import pytest

LIST = Path(__file__).resolve().parents[1] / "quick.txt"
#: Whether this is a run of `make test`.
is_quick_run = False


def entries(text):
    return [line for line in map(str.strip, text.splitlines()) if line and not line.startswith("#")]


def names(nodeid):
    """What an entry may call a test: its file, its function or its case."""
    return {nodeid.partition("::")[0], nodeid.partition("[")[0], nodeid}


def quick_ids(nodeids, listed):
    """An entry that names no test is an error, because a renamed test would silently leave `make test`."""
    known = set().union(*map(names, nodeids))
    files = {name for name in known if "::" not in name}
    for entry in listed:
        file = entry.partition("::")[0]
        if entry not in known and (file in files or not (LIST.parent / file).exists()):
            raise pytest.UsageError(f"{LIST.name} lists {entry}, which does not exist: correct or remove the line")
    return {nodeid for nodeid in nodeids if not names(nodeid).isdisjoint(listed)}


def forbid_in_quick_run(what):
    """CI has everything installed, so it would not notice a test that fails on a fresh machine."""
    assert not is_quick_run, f"make test must work without {what}: remove this test from {LIST.name}"
