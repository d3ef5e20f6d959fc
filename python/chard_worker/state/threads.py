"""The threads of the state API's `_async` methods."""

from ..async_calls import Threads
from ..job import current_job
from .branches import remember_callers
from .running import remember_request
from .through_worker import may_repeat
from .write_names import TaskWrites


def _prepare() -> None:
    remember_request()
    job = current_job.get()
    if job and (may_repeat(job) if job.context is None else TaskWrites.of(job.context).delivery != "first"):
        remember_callers()


threads = Threads(belongs_to_task=True, prepare=_prepare)
