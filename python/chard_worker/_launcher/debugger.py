"""Runs `chard` under debugpy or PyCharm, as in `python -m debugpy --listen 5678 $(which chard) -A proj worker`.

The app runs in another Python process. That one joins the debugger's session, as a Python subprocess would.
"""

import os
import signal
import subprocess
import sys
from importlib import import_module

_SCRIPT = "chard-script.py"


def run_under_debugger(command: list[str]) -> int:
    """Waits for the program instead of becoming it, because the session ends with this process."""
    words = import_module("_pydev_bundle.pydev_monkey").patch_args([sys.executable, _SCRIPT])
    # `__main__.py` starts again with these arguments before its own.
    environment = {**os.environ, "_CHARD_DEBUGGER": "\n".join(words[1 : words.index(_SCRIPT)])}
    process = subprocess.Popen(command, env=environment)
    for number in (signal.SIGTERM, signal.SIGHUP, signal.SIGUSR1):
        signal.signal(number, lambda received, _: process.send_signal(received))
    # The terminal sends these to the program too.
    for number in (signal.SIGINT, signal.SIGQUIT):
        signal.signal(number, signal.SIG_IGN)
    status = process.wait()
    return status if status >= 0 else 128 - status


def hide_debugpy_frames() -> None:
    """Lets `breakpoint()` stop in its caller.

    In a subprocess debugpy picks one of its own frames, which "just my code" never stops in.
    """
    debugger = import_module("pydevd").get_global_debugger()
    if debugger is not None:
        folders = tuple(import_module("debugpy").__path__)
        api = import_module("_pydevd_bundle.pydevd_api").PyDevdAPI()
        api.set_dont_trace_start_end_patterns(debugger, folders, ())
