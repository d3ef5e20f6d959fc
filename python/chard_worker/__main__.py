"""The entry point that the `chard` executable starts: `python __main__.py MODE -A APP ...`."""

import atexit
import gc
import importlib.util
import os
import signal
import sys


def _import_package() -> None:
    """Imports this copy of the package without adding its parent folder, which may be another Python's, to the path."""
    folder = os.path.dirname(os.path.abspath(__file__))
    spec = importlib.util.spec_from_file_location("chard_worker", os.path.join(folder, "__init__.py"))
    assert spec is not None and spec.loader is not None
    sys.modules["chard_worker"] = package = importlib.util.module_from_spec(spec)
    spec.loader.exec_module(package)


def _reject_eventlet() -> None:
    """Reports `-P eventlet` to the worker as a usage error, and exits."""
    if not __package__:
        _import_package()
    from chard_worker._protocol.loader import Loader

    loader = Loader()
    loader.report({"usage_error": "the eventlet pool is not supported; use -P gevent or -P threads"})
    loader.exit()


def _run_celery_command(arguments: list[str]) -> None:
    if not __package__:
        _import_package()
    from chard_worker._launcher.celery_commands import run

    run(arguments)


def _ignore(*_: object) -> None:
    """A signal handler that does nothing. Unlike `SIG_IGN`, it is not inherited by programs that the app starts."""


def _reset_in_fork() -> None:
    """Restores SIGTERM in a fork, because `multiprocessing` stops a daemon process with it and then waits."""
    if signal.getsignal(signal.SIGTERM) is _ignore:
        signal.signal(signal.SIGTERM, signal.SIG_DFL)


def main() -> None:
    """Prepares the interpreter, verifies the installed Celery, and runs the mode that the first argument names."""
    mode, *arguments = sys.argv[1:]
    if debugger := os.environ.pop("_CHARD_DEBUGGER", None):
        # Restart under the debugger, with the arguments that `_launcher/debugger.py` has left in the variable.
        os.execv(sys.executable, [sys.executable, *debugger.split("\n"), os.path.abspath(__file__), mode, *arguments])

    # Python put this folder first. The `celery` command has neither it nor the working directory on the path.
    if not getattr(sys.flags, "safe_path", False):
        del sys.path[0]
    # A service manager signals every process of the service, and the worker decides what ends when.
    if mode != "celery":
        for number in (signal.SIGTERM, signal.SIGINT, signal.SIGHUP):
            signal.signal(number, _ignore)

    os.register_at_fork(after_in_child=_reset_in_fork)
    # Celery's thread-local variant of the request stack cannot be replaced; see request_stacks.py.
    os.environ.pop("USE_FAST_LOCALS", None)
    # Importing the libraries leaves almost no garbage, and searching for it would take a tenth of a start.
    gc.disable()
    try:
        import celery
    except ImportError as error:
        sys.exit(
            f"error: {sys.executable} cannot import Celery ({error}); "
            "activate the app's virtualenv, or name its Python with --python"
        )

    if mode == "celery":
        gc.enable()
        _run_celery_command(arguments)
    # gevent must patch the standard library before anything else imports it.
    patch = celery.maybe_patch_concurrency
    patch(
        ["chard", *arguments],
        patches={"gevent": lambda: patch(["chard", "-P", "gevent"]), "eventlet": _reject_eventlet},
    )
    if not __package__:
        _import_package()
    if "debugpy" in sys.modules and "pydevd" in sys.modules:
        from chard_worker._launcher.debugger import hide_debugpy_frames

        hide_debugpy_frames()

    from chard_worker import _patches as patches
    from chard_worker._launcher import lean_import

    lean_import.import_amqp_command()
    try:
        patches.verify()
    except patches.IncompatibleLibrary as error:
        sys.exit(f"error: {error}")

    from chard_worker._launcher.commands import run

    gc.freeze()
    gc.enable()
    # At exit, Python closes the app's files only if it can collect them.
    atexit.register(gc.unfreeze)
    run(mode, arguments)


if __name__ == "__main__":
    main()
