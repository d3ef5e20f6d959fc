"""Waits for the broker's confirm of the messages that continue a task: its retry, replacement and workflow.

The task's own message is acknowledged next, so losing one of these would lose the work. Other messages keep the app's
`confirm_publish` setting, because a confirm for each of them would make a large fan-out much slower.
"""

from typing import Any

from amqp.channel import Channel

from .job import current_job

_plain_publish = Channel.basic_publish
#: Seconds, unless the app sets `confirm_timeout`.
_TIMEOUT = 30


def install() -> None:
    Channel.basic_publish = _publish


def _continues_task(message: Any) -> bool:
    job = current_job.get()
    if job is None or job.task is None:
        return False
    request, headers = job.request, message.headers or {}
    if "task" not in headers:
        return False
    in_workflow = any(request.get(link) for link in ("chain", "chord", "callbacks", "errbacks"))
    return in_workflow or headers.get("id") == request["id"]


def _publish(self: Any, message: Any, *args: Any, **options: Any) -> Any:
    connection = self.connection
    if connection is None or not _continues_task(message):
        return _plain_publish(self, message, *args, **options)
    # A second channel, because confirm mode cannot be turned off again. It is not kept after an error.
    confirming = vars(connection).pop("_chard_confirming", None) or connection.channel()
    options["confirm_timeout"] = options.get("confirm_timeout") or _TIMEOUT
    result = confirming.basic_publish_confirm(message, *args, **options)
    connection._chard_confirming = confirming
    return result
