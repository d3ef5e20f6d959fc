"""Makes steps, checkpoints and `async def` tasks work under `celery worker` and in eager calls.

The `celery` command imports this module through an entry point, and so does each feature. It changes nothing until a
worker starts or a task is applied, and it must not import anything that only Linux has.
"""

import functools
import logging
import sys
from typing import Any

import click
from celery import Task, current_app, signals

from .._common.job import current_job
from .._patches import caught_throttles, owner, raised_classes, waits
from . import startup_context
from .direct_pool import DirectPool

#: A custom pool may have its own way to run coroutines.
_ASYNC_POOLS = {f"celery.concurrency.{name}" for name in ("prefork", "solo", "thread", "gevent")}
_FORK_SECONDS = 10
_is_installed = False
#: The tasks that the process's loop is for.
_async_tasks: set[str] = set()
#: Whether the loop has been paused for an ordinary task.
_is_paused = False

#: Celery loads only entry points that are commands.
command = click.Command(
    "chard-worker", hidden=True, no_args_is_help=True, help="Runs once, checkpoints and async tasks in celery worker."
)


def disable() -> None:
    """Turns this module's startup receivers off.

    For the processes of Chard's own worker, which send the same signals.
    """
    signals.worker_init.disconnect(_worker_starts)
    signals.worker_process_init.disconnect(_process_starts)


def _worker_starts(sender: Any, **_: object) -> None:
    from celery.concurrency import get_implementation

    from .task_kinds import is_async

    # A child that is spawned, as on macOS and Windows, imports these modules.
    sender.app.conf.include = (__name__, *sender.app.conf.include)
    pools = {base.__module__ for base in get_implementation(sender.pool_cls).__mro__}
    _install(sender.app, runs_async=bool(pools & _ASYNC_POOLS))
    tasks = sender.app.tasks.items() if "celery.concurrency.eventlet" in pools else ()
    if names := [name for name, task in tasks if is_async(task)]:
        text = "the task %s is `async def`, which does not work with eventlet; use another pool"
        logging.getLogger("chard_worker").warning(text, names[0])


def _process_starts(sender: str | None = None, **_: object) -> None:
    from celery.app import trace

    # A spawned child has not seen the worker start, and has built its tracers already.
    if not _is_installed and _install(current_app, runs_async=True):
        for name, task in current_app.tasks.items():
            task.__trace__ = trace.build_tracer(name, task, task.app.loader, sender, app=task.app)
    if _async_tasks:
        from . import event_loop

        if not event_loop.has_thread_loop():
            event_loop.offer()


def _install(app: Any, runs_async: bool) -> bool:
    """Connects the task signals and prepares async tasks. Returns whether existing tracers are out of date."""
    global _is_installed
    from . import async_tasks, task_kinds

    _is_installed = True
    signals.task_prerun.connect(_task_starts)
    signals.task_postrun.connect(_task_ends)
    owner.install()
    raised_classes.install()
    waits.install()
    if not runs_async or not any(map(async_tasks.is_needed, app.tasks.values())):
        return False

    _async_tasks.update(name for name, task in app.tasks.items() if task_kinds.is_async(task))
    signals.worker_ready.connect(startup_context.capture)
    async_tasks.prepare(app)
    return True


def _task_starts(task: Any, **_: object) -> None:
    """Creates the job for a task that Celery's worker has received.

    A task that runs inline belongs to the job of its caller.
    """
    global _is_paused
    if task.request.is_eager:
        return
    owner.task_starts(task.request)
    waits.hide(task.request)
    # The consumer may have imported `build_tracer` before it was patched.
    caught_throttles.watch(task.__trace__)
    current_job.set(DirectPool(task, task.request).job)
    if (event_loop := _loaded("event_loop")) and event_loop.is_shared() and task.name not in _async_tasks:
        _is_paused = event_loop.pause()


def _task_ends(task: Any, state: str | None = None, **_: object) -> None:
    job = current_job.get()
    if job and job.context is task.request and isinstance(job.pool, DirectPool):
        current_job.set(None)
        if _is_paused:
            _loaded("event_loop").running()
        job.pool.end(state)


def _process_ends(**_: object) -> None:
    if lifespans := _loaded("lifespans"):
        lifespans.close_all()
    # The app's receivers may run the loop to close their clients.
    if (event_loop := _loaded("event_loop")) and event_loop.is_shared():
        event_loop.pause()


def _process_forks(**_: object) -> None:
    """Closes the lifespans before a fork, so that the child does not inherit their connections.

    An async errback or handler may have opened them in the main process.
    """
    if lifespans := _loaded("lifespans"):
        lifespans.close_all(_FORK_SECONDS)


def _loaded(name: str) -> Any:
    """Returns a module of this package only if it is already imported, because asyncio costs memory."""
    return sys.modules.get(f"{__package__}.{name}")


def _prepare_eager_tasks() -> None:
    """Patches `Task.apply`, which would otherwise succeed with a coroutine that never runs."""
    original = Task.apply

    @functools.wraps(original)
    def apply(self: Any, *args: Any, **options: Any) -> Any:
        waits.install()
        # A worker and the test fixture prepare their tasks themselves.
        if current_job.get() is None and (self.app.finalized or self.app.autofinalize):
            from . import async_tasks

            async_tasks.prepare_eager(self.app.tasks.get(self.name, self))
        return original(self, *args, **options)

    Task.apply = apply


signals.worker_init.connect(_worker_starts)
signals.worker_process_init.connect(_process_starts)
signals.worker_process_shutdown.connect(_process_ends)
signals.worker_shutdown.connect(_process_ends)
signals.worker_before_create_process.connect(_process_forks)
_prepare_eager_tasks()
