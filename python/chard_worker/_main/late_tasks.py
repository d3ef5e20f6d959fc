"""Reports the tasks that the app registers after its manifest, for example in a bootstep."""

from typing import Any

from .._protocol.worker_calls import worker_calls
from .._settings import translate
from . import task_manifest
from .in_process import build_tracers


class LateTasks:
    def __init__(self, worker: Any) -> None:
        self._worker = worker
        self._known = set(worker.app.tasks)

    def report(self) -> None:
        """As under Celery, a child of the prefork pool knows only those that were registered before it started."""
        if names := sorted(set(self._worker.app.tasks) - self._known):
            self._known.update(names)
            build_tracers(self._worker)
            app = self._worker.app
            options = translate(app).tasks
            tasks = {name: task_manifest.describe(app.tasks[name], options.get(name, {}), False) for name in names}
            worker_calls.ask("add_tasks", tasks=tasks)
