"""What a job needs from its pool, when Celery runs the task."""

import threading
import time
from typing import TYPE_CHECKING, Any

from .._common.job import Job

if TYPE_CHECKING:
    from .._storage.run import Run


class DirectPool:
    """The pool of one job under Celery. It loads and connects nothing until the task uses a feature."""

    def __init__(self, task: Any, request: Any) -> None:
        self.job = Job(None, self)
        self.job.task = task
        self.job.context = request
        self._run: Run | None = None
        self._lock = threading.Lock()

    def enter(self, job: Job) -> None: ...

    def leave(self, job: Job) -> None: ...

    def send(self, job: Job, fields: dict[str, Any]) -> None: ...

    def post(self, job: Job, fields: dict[str, Any]) -> None: ...

    def call(self, job: Job, fields: dict[str, Any]) -> dict[str, Any]:
        with self._lock:
            self._run = self._run or self._new_run()
        return self._run.answer(fields)

    def end(self, state: str | None) -> None:
        """Ends the job, after the steps in its threads. `state` is None for a stopped run, which does not wait."""
        try:
            while state and self.job.step_calls and not self.job.interruption:
                time.sleep(0.01)
        finally:
            self.job.has_ended = True
            if self._run:
                self._run.end(state)

    def _new_run(self) -> "Run":
        from .._storage import store
        from .._storage.run import Run

        return Run(store.of_app(self.job.task.app), self.job)
