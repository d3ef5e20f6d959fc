"""What an import of the package loads, and the paths of earlier releases. `make lint` checks the layers."""

import importlib
import pickle
import subprocess
import sys

import pytest
from chard_worker import _moved
from support import ROOT


def test_a_producer_loads_no_worker_code():
    source = """
import sys, chard_worker
from chard_worker import Options, encryption, lifespan, once, outbox, processes, shared_task, signing, state
print(*sys.modules)
"""
    done = subprocess.run([sys.executable, "-c", source], cwd=ROOT / "python", capture_output=True, text=True)
    loaded = {name.split(".")[1] for name in done.stdout.split() if name.startswith("chard_worker.")}
    assert "features" in loaded, done.stderr
    assert not loaded & {"_launcher", "_main", "_child", "_gateway", "_protocol", "testing"}


def test_an_earlier_path_gives_the_same_module():
    paths = {**_moved._PATHS, "settings.report": "_settings.report", "pools.threads": "_child.pools.threads"}
    for old, new in paths.items():
        module = importlib.import_module(f"chard_worker.{old}")
        assert module is sys.modules[f"chard_worker.{new}"] and module.__spec__.name == f"chard_worker.{new}"
    for missing in "chard_worker.missing", "chard_worker.settings.missing":
        with pytest.raises(ModuleNotFoundError, match=missing):
            importlib.import_module(missing)


def test_stored_failures_keep_their_classes(app):
    from chard_worker.state import NotFound

    assert isinstance(pickle.loads(b"cchard_worker.stored\nMismatch\n(tR."), TypeError)
    stored = app.backend.prepare_exception(NotFound("gone"), "json")
    assert stored["exc_module"] == "chard_worker.state.errors"
    assert type(app.backend.exception_to_python(stored)) is NotFound
