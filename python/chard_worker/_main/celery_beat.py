"""Runs Celery's beat only while `chard` holds its lock. `CeleryBeat.swift` is the other side.

Each term as the leader gets a new scheduler, because an old one does not know what another beat has sent meanwhile.
"""

import atexit
import glob
import os
import shutil
import signal
import tempfile
from collections.abc import Callable
from types import FrameType
from typing import Any

from .._protocol.beat_calls import BeatCalls
from . import last_runs

#: The schedule file that Celery creates in the working directory.
DEFAULT_FILE = "celerybeat-schedule"
#: Celery's loop syncs the schedule only after a sleep, so `tick` must still ask for one.
_SHORTEST_SLEEP = 1e-6


class _LockLost(BaseException):
    """Ends a term. It is no `Exception`, because schedulers log those and continue."""


def supervise(service: Any, descriptor: int) -> None:
    """Changes a `celery.beat.Service` that has not started, so that it follows `chard` on this socket."""
    calls = BeatCalls(descriptor)
    start = service.start
    sync = service.sync

    def run_terms(*args: Any, **kwargs: Any) -> None:
        _handle_stop_signals_once()
        while True:
            grant = calls.ask("acquire")
            _Term(service.scheduler, calls, grant).install()
            try:
                start(*args, **kwargs)
                return
            except _LockLost:
                del service.scheduler

    def sync_if_leading() -> None:
        # On standby, this would create a scheduler, which writes to its storage.
        if "scheduler" in vars(service):
            sync()

    service.start = run_terms
    service.sync = sync_if_leading
    _avoid_read_only_folder(service)


class _Term:
    """Makes a scheduler ask `chard` before each tick and each send."""

    def __init__(self, scheduler: Any, calls: BeatCalls, grant: dict[str, Any]) -> None:
        self._scheduler = scheduler
        self._calls = calls
        self._grant = grant
        self._has_started = False
        self._shares_runs = grant["has_lock"] and last_runs.are_local(scheduler)
        self._tick = scheduler.tick
        self._apply_async = getattr(scheduler, "apply_async", None)

    def install(self) -> None:
        scheduler = self._scheduler
        scheduler.tick = self._guarded_tick
        if self._apply_async:
            scheduler.apply_async = self._guarded_apply_async
        if self._grant["has_lock"] and not self._shares_runs:
            # The next leader reads this scheduler's storage, which Celery would update only every three minutes.
            scheduler.sync_every_tasks = getattr(scheduler, "sync_every_tasks", None) or 1

    def _guarded_tick(self, *args: Any, **kwargs: Any) -> Any:
        if not self._has_started:
            self._start()
        if not self._calls.ask("tick"):
            raise _LockLost
        seconds = self._tick(*args, **kwargs)
        if not seconds or seconds <= 0:
            return seconds
        self._calls.sleep(seconds)
        return _SHORTEST_SLEEP

    def _start(self) -> None:
        """Restores the last runs. That waits for the first tick, because receivers of `beat_init` may add entries."""
        self._has_started = True
        times = None
        if self._shares_runs:
            times = last_runs.restore(self._scheduler, self._grant["last_runs"], self._grant["is_stale"])
        self._calls.notify("started", last_runs=times)

    def _guarded_apply_async(self, entry: Any, *args: Any, **kwargs: Any) -> Any:
        """Records the run before it is sent, as Celery does, so that the next leader never repeats it."""
        assert self._apply_async is not None
        name = str(entry.name)
        time = last_runs.microseconds(entry.default_now()) if self._shares_runs else None
        if not self._calls.ask("send", entry=name, time=time):
            raise _LockLost
        result = None
        try:
            result = self._apply_async(entry, *args, **kwargs)
            return result
        finally:
            task_id = getattr(result, "id", None)
            self._calls.notify("sent", entry=name, id=str(task_id) if task_id else None)


def _handle_stop_signals_once() -> None:
    """Keeps a second signal from interrupting the scheduler's cleanup.

    A service manager may signal every process of the service, and `chard` passes its own signal on.
    """
    has_signal = False

    def once(handler: Callable[[int, FrameType | None], Any]) -> Callable[[int, FrameType | None], None]:
        def handle(number: int, frame: FrameType | None) -> None:
            nonlocal has_signal
            if not has_signal:
                has_signal = True
                handler(number, frame)

        return handle

    for number in signal.SIGTERM, signal.SIGINT:
        if callable(handler := signal.getsignal(number)):
            signal.signal(number, once(handler))


def _avoid_read_only_folder(service: Any) -> None:
    """Moves the default schedule file to a temporary folder if it cannot be created, as in the Helm chart's pods."""
    if service.schedule_filename != DEFAULT_FILE or os.access(".", os.W_OK) or glob.glob(f"{DEFAULT_FILE}*"):
        return
    folder = tempfile.mkdtemp(prefix="chard-beat-")
    atexit.register(shutil.rmtree, folder, ignore_errors=True)
    service.schedule_filename = os.path.join(folder, DEFAULT_FILE)
