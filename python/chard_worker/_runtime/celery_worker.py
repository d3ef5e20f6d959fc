"""Makes steps, checkpoints and `async def` tasks work under `celery worker`.

The `celery` command imports this module through an entry point, and so does each feature. It changes nothing until a
worker starts, and it must not import anything that only Linux has.
"""

import logging
from typing import Any

import click
from celery import current_app, signals

from .._common.job import current_job
from .._patches import owner
from .direct_pool import DirectPool

#: A custom pool may have its own way to run coroutines.
_ASYNC_POOLS = {"celery.concurrency.prefork", "celery.concurrency.solo", "celery.concurrency.thread"}
_GREEN_POOLS = {"celery.concurrency.gevent", "celery.concurrency.eventlet"}
_is_installed = False
_has_async_tasks = False

#: Celery loads only entry points that are commands.
command = click.Command(
    "chard-worker", hidden=True, no_args_is_help=True, help="Runs once, checkpoints and async tasks in celery worker."
)


def disable() -> None:
    """For the processes of Chard's own worker, which send the same signals."""
    signals.worker_init.disconnect(_worker_starts)
    signals.worker_process_init.disconnect(_process_starts)


def _worker_starts(sender: Any, **_: object) -> None:
    from celery.concurrency import get_implementation

    from .async_tasks import is_async

    # A child that is spawned, as on macOS and Windows, imports these modules.
    sender.app.conf.include = (__name__, *sender.app.conf.include)
    pools = {one.__module__ for one in get_implementation(sender.pool_cls).__mro__}
    _install(sender.app, runs_async=bool(pools & _ASYNC_POOLS))
    if pools & _GREEN_POOLS and (names := [name for name, one in sender.app.tasks.items() if is_async(one)]):
        text = "the task %s is `async def`, which does not work in this pool; use -P prefork, solo or threads"
        logging.getLogger("chard_worker").warning(text, names[0])


def _process_starts(sender: str | None = None, **_: object) -> None:
    from celery.app import trace

    # A spawned child has not seen the worker start, and has built its tracers already.
    if not _is_installed and _install(current_app, runs_async=True):
        for name, task in current_app.tasks.items():
            task.__trace__ = trace.build_tracer(name, task, task.app.loader, sender, app=task.app)
    if _has_async_tasks:
        from . import event_loop

        event_loop.prepare()


def _install(app: Any, runs_async: bool) -> bool:
    """Returns whether tracers that exist already are out of date."""
    global _is_installed, _has_async_tasks
    from .._patches import request_stacks
    from . import async_tasks, inline_calls

    _is_installed = True
    signals.task_prerun.connect(_task_starts)
    signals.task_postrun.connect(_task_ends)
    owner.install()
    tasks = [task for task in app.tasks.values() if async_tasks.returns_coroutine(task)]
    if not tasks or not runs_async:
        return False
    _has_async_tasks = _has_async_tasks or any(map(async_tasks.is_async, tasks))
    request_stacks.install(app)
    inline_calls.install(app)
    for task in tasks:
        async_tasks.prepare_task(task)
    return True


def _task_starts(task: Any, **_: object) -> None:
    """A task that runs inline belongs to the job of its caller."""
    if not task.request.is_eager:
        owner.task_starts(task.request)
        current_job.set(DirectPool(task, task.request).job)


def _task_ends(task: Any, state: str | None = None, **_: object) -> None:
    job = current_job.get()
    if job and job.context is task.request and isinstance(job.pool, DirectPool):
        current_job.set(None)
        job.pool.end(state)


signals.worker_init.connect(_worker_starts)
signals.worker_process_init.connect(_process_starts)
