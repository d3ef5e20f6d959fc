"""A client for durable processes. It needs only your Celery app, and a Chard worker that drives processes."""

from .client import Processes
from .errors import (
    ProcessCancelled,
    ProcessConflict,
    ProcessError,
    ProcessFailed,
    ProcessNotFound,
    RequestRejected,
    RequestTimeout,
    ResultTimeout,
    UnsupportedBackend,
)
from .handle import ProcessHandle
from .state import ProcessState, ProcessSummary, Signal, Status, StepState

__all__ = [
    "ProcessCancelled",
    "ProcessConflict",
    "ProcessError",
    "ProcessFailed",
    "ProcessHandle",
    "ProcessNotFound",
    "ProcessState",
    "ProcessSummary",
    "Processes",
    "RequestRejected",
    "RequestTimeout",
    "ResultTimeout",
    "Signal",
    "Status",
    "StepState",
    "UnsupportedBackend",
]
