"""Waits for the sockets of the main process, with or without Celery's event loop."""

import contextlib
import os
import select
from collections.abc import Callable
from typing import Any

_MAX_WAIT_SECONDS = 1.0


class MainLoop:
    """Calls a function whenever one of the watched descriptors is readable."""

    def __init__(self) -> None:
        self._readers: dict[int, Callable[[], None]] = {}
        self._hub: Any = None
        self._wakeup_reader, self._wakeup_writer = os.pipe2(os.O_NONBLOCK | os.O_CLOEXEC)
        self.watch(self._wakeup_reader, self._drain)
        #: Called after each turn.
        self.on_turn: Callable[[], None] = lambda: None

    def watch(self, descriptor: int, on_readable: Callable[[], None]) -> None:
        self._readers[descriptor] = on_readable
        if self._hub:
            self._hub.add_reader(descriptor, on_readable)

    def unwatch(self, descriptor: int) -> None:
        del self._readers[descriptor]
        if self._hub:
            self._hub.remove(descriptor)

    def wake(self) -> None:
        """Ends the current turn. Signal handlers and other threads may call it."""
        with contextlib.suppress(BlockingIOError):
            os.write(self._wakeup_writer, b"\0")

    def wait(self, is_done: Callable[[], bool], fire_timers: Callable[[], float] | None = None) -> None:
        """Serves the sockets only. Celery's event loop does not run during startup and shutdown either."""
        while not is_done():
            poll = select.poll()
            for descriptor in self._readers:
                poll.register(descriptor, select.POLLIN)
            seconds = min(fire_timers(), _MAX_WAIT_SECONDS) if fire_timers else _MAX_WAIT_SECONDS
            for descriptor, _ in poll.poll(max(1, int(seconds * 1000))):
                if reader := self._readers.get(descriptor):
                    reader()
            self.on_turn()

    def run(self, hub: Any, is_done: Callable[[], bool]) -> None:
        """Serves the sockets in Celery's event loop, with the app's timers and sockets."""
        self._hub = hub
        for descriptor, reader in self._readers.items():
            hub.add_reader(descriptor, reader)
        try:
            while not is_done():
                for _ in hub.create_loop():
                    self.on_turn()
                    if is_done():
                        return
        finally:
            self._hub = None
            for descriptor in self._readers:
                hub.remove(descriptor)

    def close_in_child(self) -> None:
        """Closes what a forked child has inherited."""
        os.close(self._wakeup_reader)
        os.close(self._wakeup_writer)

    def _drain(self) -> None:
        with contextlib.suppress(BlockingIOError):
            os.read(self._wakeup_reader, 4096)
