"""The signal handlers of the main process. The worker decides what a signal means, whichever of the two gets it."""

import faulthandler
import os
import signal
from types import FrameType
from typing import Any

from celery import signals
from celery.worker import state

from .._common.job import current_job
from .._protocol.channel import FETCH_NOTICES
from .._protocol.worker_calls import worker_calls
from . import hung_decoding
from .main_loop import MainLoop

_FORWARDED = signal.SIGTERM, signal.SIGINT, signal.SIGQUIT, signal.SIGHUP


class MainSignals:
    """Forwards signals to the worker, and applies the worker's decisions as Celery's handlers would."""

    def __init__(self, worker: Any, loop: MainLoop) -> None:
        self._worker = worker
        self._loop = loop
        #: How many calls of `fetch_notices` are in progress. A signal handler may interrupt another.
        self._depth = 0
        #: Stop notices without a signal. They must not set `should_stop` while `worker_shutting_down` is being sent.
        self._deferred: list[dict[str, Any]] = []

    def install(self) -> None:
        for number in _FORWARDED:
            signal.signal(number, _forward)
        signal.signal(FETCH_NOTICES, lambda _, frame: self.fetch_notices(frame))
        os.register_at_fork(after_in_child=_reset_in_fork)

    def fetch_notices(self, frame: FrameType | None = None) -> None:
        """Fetches and carries out the worker's pending requests: to stop, to dump the stacks or to end a decoding."""
        self._depth += 1
        try:
            notices = worker_calls.ask("notices") or []
            for notice in notices:
                if notice["name"] == "stop" and notice["number"]:
                    self._stop(notice["cold"], notice["number"], notice["exitcode"], frame)
                elif notice["name"] == "stop":
                    self._deferred.append(notice)
                elif notice["name"] == "stack":
                    faulthandler.dump_traceback(2)
            # This comes last, because it may raise.
            if any(notice["name"] == "interrupt_decoding" for notice in notices):
                hung_decoding.interrupt()
        finally:
            self._depth -= 1
            if not self._depth:
                deferred = self._deferred
                self._deferred = []
                for notice in deferred:
                    self._stop(notice["cold"], None, notice["exitcode"], frame)

    def _stop(self, is_cold: bool, number: int | None, exitcode: int, frame: FrameType | None) -> None:
        """What Celery's signal handlers do. As there, it runs in the middle of whatever the main thread is doing."""
        try:
            if number:
                # Call the app's own handler, if it has replaced Celery's. A terminal has already signalled this
                # process.
                is_from_terminal = number != signal.SIGTERM and os.getpgrp() != os.getpid()
                handler = signal.getsignal(number)
                if callable(handler) and handler is not _forward and not is_from_terminal:
                    handler(number, frame)
                signals.worker_shutting_down.send(
                    sender=self._worker.hostname,
                    sig=signal.Signals(number).name,
                    how="Cold" if is_cold else "Warm",
                    exitcode=exitcode,
                )
        finally:
            flag = "should_terminate" if is_cold else "should_stop"
            if number or getattr(state, flag) is None or getattr(state, flag) is False:
                setattr(state, flag, exitcode)
            self._loop.wake()


def _forward(number: int, _frame: FrameType | None) -> None:
    worker_calls.ask("signal", number=number)


def _reset_in_fork() -> None:
    """A process that the app forks, as `multiprocessing` does, must end on SIGTERM and is not part of a task."""
    if signal.getsignal(signal.SIGTERM) is _forward:
        signal.signal(signal.SIGTERM, signal.SIG_DFL)
    current_job.set(None)
