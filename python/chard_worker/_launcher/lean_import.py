"""Imports Celery's command line without the libraries that only its interactive commands use.

The shell of `celery amqp repl` needs prompt_toolkit, and coloured replies need Pygments. Both would add to the start
time and the memory of every worker. A command that Chard hands over to Celery runs in another process, and has both.
"""

import contextlib
import importlib
import sys
import types
from typing import Any


def import_amqp_command() -> None:
    """Imports `celery.bin.amqp` with stand-ins for both libraries.

    Call it before anything imports `celery.bin.celery`. A later import of either library gets the real module.
    """
    repl = types.ModuleType("click_repl")
    vars(repl)["register_repl"] = lambda group: None
    # Importing a name that maps to None raises `ImportError`.
    wanted: dict[str, Any] = {"click_repl": repl, "pygments": None}
    stand_ins = {name: module for name, module in wanted.items() if name not in sys.modules}
    sys.modules.update(stand_ins)
    try:
        # A Celery that needs more from them imports the real ones later.
        with contextlib.suppress(ImportError, AttributeError, TypeError):
            importlib.import_module("celery.bin.amqp")
    finally:
        for name in stand_ins:
            del sys.modules[name]
