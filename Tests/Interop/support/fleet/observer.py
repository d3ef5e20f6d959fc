"""Looks at a fleet from outside, as an autoscaler or Flower does, and writes each look into the ledger."""

import threading
import time
from collections.abc import Callable
from contextlib import closing
from typing import Any

from .client import Client
from .history import History

#: Seconds between two looks, and for a worker's reply.
INTERVAL = 2
TIMEOUT = 2
COMMANDS = ("active", "reserved", "scheduled")


class Observer:
    """It has a thread and a client of its own. `workers` returns the names of those that should reply."""

    def __init__(
        self, history: History, client: Client, workers: Callable[[], list[str]], note: Callable[..., None]
    ) -> None:
        self._client = client
        self._workers = workers
        self._note = note
        # Both attempts of a retry have one ID, and are listed under the tag of the first.
        self._tags = {task.id: task.tag for task in reversed(history.tasks.values())}
        self._is_stopped = threading.Event()
        self._thread = threading.Thread(target=self._run, daemon=True)

    def start(self) -> None:
        self._thread.start()

    def stop(self) -> None:
        """Returns after the last look."""
        self._is_stopped.set()
        self._thread.join()

    def _run(self) -> None:
        try:
            with closing(self._client.bare()) as bare:
                while not self._is_stopped.wait(INTERVAL):
                    since = time.time()
                    lengths = [bare.ready(queue) or 0 for queue in self._client.queues]
                    self._note("look", since=since, lengths=lengths, lists=self._inspect(self._workers()))
        except Exception as error:
            self._note("observer_failed", error=repr(error))
            raise

    def _inspect(self, workers: list[str]) -> dict[str, dict[str, list[str]]] | None:
        """The tags by command and worker. None unless all have replied, which a busy solo pool of Celery does not."""
        if not workers:
            return None
        names = [f"{worker}@fleet" for worker in workers]
        inspect = self._client.app.control.inspect(names, timeout=TIMEOUT)
        lists = {}
        for command in COMMANDS:
            replies = getattr(inspect, command)() or {}
            if set(replies) != set(names):
                return None
            lists[command] = {name.partition("@")[0]: list(map(self._tag, reply)) for name, reply in replies.items()}
        return lists

    def _tag(self, entry: dict[str, Any]) -> str:
        return self._tags[entry.get("request", entry)["id"]]
