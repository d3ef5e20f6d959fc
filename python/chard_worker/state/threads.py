"""The threads of the state API's `_async` methods."""

from .._common.job import current_job
from .._runtime.async_calls import Threads
from .._storage.write_names import TaskWrites
from .branches import remember_callers
from .running import remember_request
from .through_worker import may_repeat


def _prepare() -> None:
    remember_request()
    job = current_job.get()
    if job and (may_repeat(job) if job.context is None else TaskWrites.of(job.context).delivery != "first"):
        remember_callers()


threads = Threads(belongs_to_task=True, prepare=_prepare)
