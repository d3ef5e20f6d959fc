"""One run of a task in a test."""

from collections.abc import Callable
from typing import Any

from .._common.job import Job
from .._runtime.direct_pool import DirectPool
from .._storage.run import Run
from .._storage.store import Store


class Crash(BaseException):
    """Ends a task as the death of its worker would. `except Exception` does not catch it."""


class MemoryPool(DirectPool):
    """The pool of one job in a test, which can simulate a crash.

    `reach` is called with each place where the task can crash, and returns whether it crashes there.
    """

    def __init__(self, task: Any, request: Any, store: Store, reach: Callable[[str, str], bool]) -> None:
        super().__init__(task, request)
        self._run: Run = Run(store, self.job)
        self._reach = reach
        self.crash: Crash | None = None

    def call(self, job: Job, fields: dict[str, Any]) -> dict[str, Any]:
        if self.crash:
            raise self.crash
        if fields["name"] == "checkpoint":
            self._crash_if_planned("before_checkpoint", fields["json"])
        elif fields.get("action") == "finish":
            self._crash_if_planned("after_step", self._run.attempts[fields["attempt"]].name)
        reply = self._run.answer(fields)
        if fields["name"] == "checkpoint" and "error" not in reply:
            self._crash_if_planned("after_checkpoint", fields["json"])
        elif reply.get("value") == {"state": "run"}:
            self._crash_if_planned("before_step", fields["step"])
        return reply

    def end(self, state: str | None) -> None:
        super().end(None if self.crash else state)

    def _crash_if_planned(self, crash_point: str, subject: str) -> None:
        if self._reach(crash_point, subject):
            self.crash = Crash(
                f"{self.job.context.get('task') or 'the test'} crashed {crash_point.replace('_', ' a ')}"
            )
            self.job.interruption = 1
            raise self.crash
