"""Sends the task `chard.process.request`, and turns its failures into exceptions."""

from collections.abc import Mapping
from typing import Any
from uuid import uuid4

from celery import Celery

from .. import _patches as patches
from .._runtime.async_calls import Threads
from .errors import ProcessConflict, ProcessError, ProcessNotFound, RequestRejected, RequestTimeout
from .replies import Replies, Reply

patches.verify(patches.DURABLE_PROCESSES)

#: For the methods that end in `_async`.
threads = Threads()

QUEUE = "chard.process"
_TASK = "chard.process.request"
_ERRORS: dict[str, type[ProcessError]] = {
    "LookupError": ProcessNotFound,
    "ProcessConflict": ProcessConflict,
    "TypeError": RequestRejected,
    "ValueError": RequestRejected,
}


def address(exchange: str) -> dict[str, Any]:
    """The options that send a task to the queue, whatever the app's settings are.

    With the option `queue`, Celery would declare the queue with the app's arguments, or reject it as unknown. Any
    exchange type but "direct" keeps Celery from replacing the routing key with the name of the default queue.
    """
    return {"exchange": exchange, "routing_key": QUEUE, "exchange_type": "topic", "declare": [], "serializer": "json"}


def checked_id(id: object) -> str:
    if not isinstance(id, str):
        raise TypeError(f"the ID of a process must be a string, not {type(id).__name__}")
    if not 1 <= len(id.encode()) <= 255:
        raise RequestRejected(f"the ID of a process must have 1 to 255 bytes, not {len(id.encode())}")
    return id


class Requests:
    """Sends requests about processes to the worker, and waits for the replies."""

    def __init__(self, app: Celery, replies: Replies, timeout: float) -> None:
        self.app = app
        self.replies = replies
        self.timeout = timeout

    def send(self, action: str, process: str, timeout: float | None = None, **fields: object) -> Mapping[str, Any]:
        """Returns the worker's reply. Fields that are None are left out."""
        seconds = self.timeout if timeout is None else timeout
        task_id = str(uuid4())
        kwargs = {"action": action, "process": process} | {
            key: value for key, value in fields.items() if value is not None
        }

        def publish(producer: Any, reply_to: str | None) -> None:
            # Not `send_task`, which would ask the app's routers and subscribe to the result.
            amqp = self.app.amqp
            message = amqp.as_task_v2(task_id, _TASK, (), kwargs, expires=seconds, reply_to=reply_to)
            with producer.connection._reraise_as_library_errors():
                # The default exchange exists even if no worker has ever driven processes.
                amqp.send_task_message(producer, _TASK, message, expiration=seconds, **address(exchange=""))

        try:
            reply = self.replies.call(task_id, publish, seconds)
        except TimeoutError as error:
            raise RequestTimeout(
                _timeout_message(action, process, seconds, error.__cause__), process
            ) from error.__cause__

        if reply["status"] != "SUCCESS":
            raise _error(reply, action, process)
        return dict(reply["result"])


def _timeout_message(action: str, process: str, seconds: float, cause: BaseException | None) -> str:
    if cause:
        return f"cannot read the reply to {action} for process {process}: {cause}"
    return (
        f"no reply to {action} for process {process} within {seconds:g} s. Either no worker drives processes, or its "
        f"database is unavailable. Run `chard worker` with processes.url, the queue {QUEUE} and the result backend of "
        "this client"
    )


def _error(reply: Reply, action: str, process: str) -> ProcessError:
    """Returns the exception for a request that failed or expired."""
    if reply["status"] == "REVOKED":
        return RequestTimeout(
            f"the request {action} for process {process} expired before a worker carried it out. If this happens at "
            "once, synchronize the clocks of this machine and the worker",
            process,
        )

    kind = reply["result"].get("exc_type", "Exception")
    args = reply["result"].get("exc_message")
    text = " ".join(map(str, args)) if isinstance(args, list) else str(args)
    if kind == "NotRegistered":
        text = f"the worker does not know {_TASK}. Upgrade every worker that consumes {QUEUE}, and set processes.url"
    if kind in _ERRORS:
        return _ERRORS[kind](text, process)
    return ProcessError(f"the request {action} for process {process} failed with {kind}: {text}", process)
