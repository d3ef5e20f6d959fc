"""Ends a process that has imported the app."""

import atexit
import os
import sys
import threading
import time
from typing import NoReturn

#: How long the threads from the import get to notice that the program ends.
_THREAD_SECONDS = 2.0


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


def exit_program(status: int, endless: list[threading.Thread] | None = None) -> NoReturn:
    """Python's ordinary exit, which finishes the work of executors, joins threads and flushes files.

    It does not wait long for the `endless` threads, which are by default all.
    """
    endless = [one for one in (threading.enumerate() if endless is None else endless) if _is_joined(one)]

    def stop_waiting() -> None:
        # This returns when the executors have finished.
        threading.main_thread().join()
        end = time.monotonic() + _THREAD_SECONDS
        for thread in filter(_is_joined, threading.enumerate()):
            thread.join(max(0, end - time.monotonic()) if thread in endless else None)
        if any(thread.is_alive() for thread in endless):
            exit_process(status)

    if endless:
        threading.Thread(target=stop_waiting, daemon=True).start()
    sys.exit(status)


def has_background_work() -> bool:
    """Whether a thread or a subprocess is running, which may be a tunnel to the broker."""
    try:
        os.waitid(os.P_ALL, 0, os.WEXITED | os.WNOHANG | os.WNOWAIT)
    except ChildProcessError:
        return threading.active_count() > 1
    return True


def _is_joined(thread: threading.Thread) -> bool:
    return not thread.daemon and thread is not threading.main_thread()
