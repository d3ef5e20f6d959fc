"""The client's exceptions. Each can be built from its message alone, so that a task can fail with it."""


class ProcessError(Exception):
    """The base class. `id` is the ID of the process that the error is about."""

    def __init__(self, message: str, id: str | None = None) -> None:
        super().__init__(message)
        self.id = id


class UnsupportedBackend(ProcessError):
    """The worker's replies cannot be read from this result backend."""


class ProcessNotFound(ProcessError, LookupError):
    """No process has this ID."""


class ProcessConflict(ProcessError):
    """The ID belongs to a process with another name, project or input."""


class RequestRejected(ProcessError, ValueError):
    """The request is invalid, or the state of the process does not allow it. Nothing was changed."""


class RequestTimeout(ProcessError, TimeoutError):
    """No worker replied in time. The request may have been carried out, but it does not stay in the queue."""


class ResultTimeout(ProcessError, TimeoutError):
    """The process has not ended yet. It continues."""


class ProcessFailed(ProcessError):
    """The process has ended without an output. `error_type` is what `catch` would match, if there is one."""

    def __init__(
        self, message: str, id: str | None = None, reason: str | None = None, error_type: str | None = None
    ) -> None:
        super().__init__(message, id)
        self.reason = reason
        self.error_type = error_type


class ProcessCancelled(ProcessFailed):
    """The process was cancelled."""
