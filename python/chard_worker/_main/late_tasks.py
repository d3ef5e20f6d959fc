"""Reports the tasks that the app registers after its manifest, for example in a bootstep."""

from typing import Any

from .._protocol.worker_calls import worker_calls
from .._settings import translate
from . import task_manifest
from .in_process import build_tracers


class LateTasks:
    """Tracks which of the app's tasks the worker has been given."""

    def __init__(self, worker: Any) -> None:
        self._worker = worker
        self._reported = set(worker.app.tasks)

    def report(self) -> None:
        """Sends the worker the tasks that are new since the last report.

        As under Celery, a child of the prefork pool knows only those that were registered before it started.
        """
        if names := sorted(set(self._worker.app.tasks) - self._reported):
            self._reported.update(names)
            build_tracers(self._worker)
            app = self._worker.app
            options = translate(app).tasks
            tasks = {name: task_manifest.describe(app.tasks[name], options.get(name, {}), False) for name in names}
            worker_calls.ask("add_tasks", tasks=tasks)
