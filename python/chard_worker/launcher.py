"""The wheel's `chard` command, which replaces itself with the executable. Keep its imports few: it must start fast."""

import os
import signal
import sys


def main() -> None:
    executable = os.path.join(os.path.dirname(os.path.abspath(__file__)), "bin", "chard")
    if not os.environ.get("CHARD_PYTHON"):
        os.environ["CHARD_PYTHON"] = sys.executable
    if "pydevd" in sys.modules:
        from .debugger import run_under_debugger

        sys.exit(run_under_debugger([executable, *sys.argv[1:]]))
    # Python ignores these signals at startup, and an ignored signal stays ignored after exec.
    for number in (signal.SIGPIPE, signal.SIGXFSZ):
        signal.signal(number, signal.SIG_DFL)
    try:
        os.execv(executable, [executable, *sys.argv[1:]])
    except OSError as error:
        sys.exit(f"error: cannot run {executable}: {error.strerror}")
