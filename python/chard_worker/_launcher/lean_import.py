"""Imports Celery's command line without the shell of `celery amqp repl`, which Chard never runs.

That shell needs prompt_toolkit, which would add to the start time and the memory of every worker.
"""

import contextlib
import importlib
import sys
import types


def import_amqp_command() -> None:
    """Call it before anything imports `celery.bin.celery`. A later `import click_repl` gets the real module."""
    if "click_repl" in sys.modules:
        return
    sys.modules["click_repl"] = stand_in = types.ModuleType("click_repl")
    vars(stand_in)["register_repl"] = lambda group: None
    try:
        # A Celery that needs more from the module imports the real one later.
        with contextlib.suppress(ImportError, AttributeError, TypeError):
            importlib.import_module("celery.bin.amqp")
    finally:
        del sys.modules["click_repl"]
