"""Keeps a task's tenant and gateway client in its retries, also after `self.retry(headers=…)`.

The retry would otherwise have other `once` steps than the first attempt, and would run them again.
"""

import functools
from typing import Any

from celery import Task

#: `KeyScope.ownerHeaders` in Swift.
_HEADERS = ("tenant_id", "chard_client")
_original = Task.signature_from_request


def install() -> None:
    Task.signature_from_request = _signature_from_request


@functools.wraps(_original)
def _signature_from_request(self: Any, request: Any = None, *args: Any, **options: Any) -> Any:
    signature = _original(self, request, *args, **options)
    current = self.request if request is None else request
    if owner := {name: value for name in _HEADERS if (value := getattr(current, name, None)) is not None}:
        signature.options["headers"] = {**owner, **(signature.options.get("headers") or {})}
    return signature
