"""The app's part of `chard -A proj gateway`: it builds messages and reads results, so that all its settings apply.

Chard's other senders use it for their messages. `Sources/Worker/ChardPython/AppProcess.swift` is the other side. Each
request gets one reply, in any order.
"""

import json
import struct
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from typing import Any

from celery.result import denied_join_result

from .._common import django_connections, parameters
from .._protocol.loader import Loader
from . import sending
from .replies import Replies
from .results import Results

_LENGTH = struct.Struct(">I")
_THREADS = 4


def serve(app: Any, connection: Loader, is_gateway: bool = True, uses_threads: bool = True) -> None:
    """Serves requests to build messages and read results, until the sender closes the socket."""
    # A task would otherwise run in this process.
    app.conf.task_always_eager = False
    results = Results(app)
    replies = Replies(app) if is_gateway and results.kind != "backend" else None
    # Separate threads, so that a result backend that hangs does not stop the sending.
    senders, readers = (ThreadPoolExecutor(_THREADS, initializer=app.set_current) for _ in range(2))
    operations: dict[str, tuple[ThreadPoolExecutor, Callable[..., Any]]] = {
        "build_all": (senders, sending.Builder(app, replies.queue if replies else None).build_all),
        "states": (readers, results.states),
        "mark_revoked": (readers, results.mark_revoked),
    }
    if replies:
        operations["replies"] = (ThreadPoolExecutor(1), replies.take)

    description = {"tasks": sorted(app.tasks), "has_routes": bool(app.conf.task_routes), **results.describe()}
    if is_gateway:
        description["tenant_parameters"] = tenant_parameters(app)
    connection.report(description)
    requests = connection.socket.makefile("rb")
    # As in a worker. Otherwise Celery subscribes to each result, and nothing here would read those messages.
    with denied_join_result():
        while len(head := requests.read(_LENGTH.size)) == _LENGTH.size:
            number, name, seconds, arguments = json.loads(requests.read(*_LENGTH.unpack(head)))
            threads, operation = operations[name]
            respond = partial(_run_and_reply, connection, number, time.monotonic() + seconds, operation, arguments)
            if uses_threads:
                threads.submit(respond)
            else:
                respond()


def tenant_parameters(app: Any) -> dict[str, list[str]]:
    """For each task that has any, the keyword parameters that may take a tenant. The gateway checks their spelling."""
    found: dict[str, list[str]] = {}
    for name, task in app.tasks.items():
        for parameter in parameters.of_task(task):
            is_keyword = parameter.kind in (parameter.POSITIONAL_OR_KEYWORD, parameter.KEYWORD_ONLY)
            # A default of `...` marks a value that a decorator may pass too, which would then arrive twice.
            if is_keyword and parameter.default is not ... and parameter.name.lower().startswith("tenant"):
                found.setdefault(name, []).append(parameter.name)
    return found


def _run_and_reply(
    connection: Loader, number: int, deadline: float, operation: Callable[..., Any], arguments: dict[str, Any]
) -> None:
    """Runs one operation, unless its deadline has passed, and sends its value or its error."""
    reply: dict[str, Any]
    try:
        if time.monotonic() > deadline:
            raise TimeoutError("the sender no longer waits for the reply")
        reply = {"value": operation(**arguments)}
    except BaseException as error:
        reply = {"failed": f"{type(error).__name__}: {error}"}
    django_connections.close_old()
    connection.report({"number": number, **reply})
