"""Passes a task's tenant and gateway client on to the tasks that it sends, so that they share its `once` steps.

`InheritedOwner.swift` does the same for Swift tasks.
"""

import contextlib
import functools
from collections.abc import Iterator, Mapping
from contextvars import ContextVar
from typing import Any

from celery import Task, signals

from .._common.job import current_job

TENANT = "tenant_id"
CLIENT = "chard_client"
#: Lists the headers that a message has inherited, with commas between them. In earlier releases it lacked them.
INHERITED = "chard_inherited"

_is_connected = False
_ended: ContextVar[Mapping[str, Any] | None] = ContextVar("chard_ended_task", default=None)


def install() -> None:
    """Keeps the owner in a retry, also after `self.retry(headers=…)`."""
    original = Task.signature_from_request
    if getattr(original, "keeps_owner", False):
        return

    @functools.wraps(original)
    def signature_from_request(self: Any, request: Any = None, *args: Any, **options: Any) -> Any:
        signature = original(self, request, *args, **options)
        if owner := of(self.request if request is None else request):
            signature.options["headers"] = {**owner, **(signature.options.get("headers") or {})}
        return signature

    vars(signature_from_request)["keeps_owner"] = True
    Task.signature_from_request = signature_from_request


def of(request: Any) -> dict[str, Any]:
    """The owner's headers, and `INHERITED`. `request` is Celery's `Context` or a dict."""
    # Older versions of Celery keep custom headers only as attributes, and `apply` only in `headers`.
    headers = given if isinstance(given := request.get("headers"), dict) else {}
    values = {name: headers.get(name, request.get(name)) for name in (TENANT, CLIENT, INHERITED)}
    owner = {name: value for name, value in values.items() if value is not None}
    return owner if owner.keys() - {INHERITED} else {}


def former(owner: Mapping[str, Any]) -> dict[str, Any] | None:
    """The owner that the task had in earlier releases, which passed no headers on. None if it has inherited none."""
    inherited = _inherited(owner)
    stated = {name: owner[name] for name in (TENANT, CLIENT) if name in owner and name not in inherited}
    return stated if owner.keys() & inherited else None


def inherit(parent: Any, headers: dict[str, Any]) -> None:
    """Copies the parent request's tenant and client into the headers of a new message.

    A header that the sender has set stays as it is, even if it is None.
    """
    owner = of(parent)
    # The sender may have copied its own headers, and changed one.
    kept = [name for name in _inherited(headers) if name in owner and headers.get(name) == owner[name]]
    missing = {name: owner[name] for name in (TENANT, CLIENT) if name in owner and name not in headers}
    if owner:
        headers.pop(INHERITED, None)
    if names := [name for name in (TENANT, CLIENT) if name in kept or name in missing]:
        headers.update(missing, **{INHERITED: ",".join(names)})


def task_starts(request: Any) -> None:
    """Connects the publishing receiver when the first task with an owner starts.

    It connects as late as possible, so that the app's own receivers set their headers first.
    """
    global _is_connected
    if not _is_connected and of(request):
        signals.before_task_publish.connect(_before_publish)
        _is_connected = True


@contextlib.contextmanager
def ending(headers: Mapping[str, Any]) -> Iterator[None]:
    """Passes the owner in `headers` on to the errbacks of a task that has no job in this process."""
    task_starts(headers)
    token = _ended.set(headers)
    try:
        yield
    finally:
        _ended.reset(token)


def _inherited(headers: Mapping[str, Any]) -> list[str]:
    names = headers.get(INHERITED)
    return names.split(",") if isinstance(names, str) else []


def _before_publish(headers: dict[str, Any] | None = None, **_: object) -> None:
    job = current_job.get()
    parent = (job.request if job.context is None else job.context) if job else _ended.get()
    if parent is not None and headers is not None:
        inherit(parent, headers)
