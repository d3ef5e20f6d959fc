"""Ends a process that has imported the app."""

import atexit
import os
import sys
import threading
import time
from typing import NoReturn


def exit_process(status: int) -> NoReturn:
    """Exits without waiting for the app's threads, but only after buffered errors and traces have been sent."""
    try:
        if sentry := sys.modules.get("sentry_sdk"):
            sentry.flush()
        if telemetry := sys.modules.get("opentelemetry.trace"):
            getattr(telemetry.get_tracer_provider(), "force_flush", lambda _: None)(5000)
        atexit._run_exitfuncs()
        for stream in sys.__stdout__, sys.__stderr__:
            if stream:
                stream.flush()
    finally:
        os._exit(status)


def abandon_threads(status: int) -> NoReturn:
    """`exit_process` for a main process, where `multiprocessing` would wait for the processes of an executor."""
    if util := sys.modules.get("multiprocessing.util"):
        children = sys.modules["multiprocessing"].active_children
        util.Finalize(None, lambda: [child.terminate() for child in children()], exitpriority=0)
    exit_process(status)


def exit_program(status: int, seconds: float = 2) -> NoReturn:
    """Python's ordinary exit, which finishes the work of executors, joins threads and flushes files.

    The threads get `seconds` for that, because one that polls never ends.
    """
    runs_handlers = threading.RLock()

    def stop_waiting() -> None:
        time.sleep(seconds)
        if runs_handlers.acquire(blocking=False):
            abandon_threads(status)

    # This handler runs first, and keeps `stop_waiting` from starting the exit handlers a second time.
    atexit.register(runs_handlers.acquire)
    threading.Thread(target=stop_waiting, daemon=True).start()
    sys.exit(status)


def has_threads_to_join() -> bool:
    return any(not thread.daemon and thread is not threading.main_thread() for thread in threading.enumerate())


def has_background_work() -> bool:
    """Whether a thread or a subprocess is running, which may be a tunnel to the broker."""
    try:
        os.waitid(os.P_ALL, 0, os.WEXITED | os.WNOHANG | os.WNOWAIT)
    except ChildProcessError:
        return threading.active_count() > 1
    return True
