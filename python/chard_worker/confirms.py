"""Waits for the broker's confirm of the messages that continue a task: its retry, replacement and workflow.

The task's own message is acknowledged next, so losing one of these would lose the work. Other messages keep the app's
`confirm_publish` setting, because a confirm for each of them would make a large fan-out much slower.

A channel is not used for tasks again after a nack: RabbitMQ remembers for each channel that a quorum queue rejects
messages, and does not always reset that when the queue accepts them again.
"""

from typing import Any

from amqp.channel import Channel
from amqp.exceptions import MessageNacked

from .job import current_job

_plain_publish = Channel.basic_publish
_plain_publish_confirm = Channel.basic_publish_confirm
#: Seconds, unless the app sets `confirm_timeout`.
_TIMEOUT = 30


def install() -> None:
    Channel.basic_publish = _publish
    Channel.basic_publish_confirm = _publish_confirm


def continues_task(headers: dict[str, Any] | None) -> bool:
    job = current_job.get()
    if job is None or job.task is None:
        return False
    request, headers = job.request, headers or {}
    if "task" not in headers:
        return False
    in_workflow = job.has_next_step or any(request.get(link) for link in ("chain", "chord", "callbacks", "errbacks"))
    return in_workflow or headers.get("id") == request["id"]


def _publish(self: Any, message: Any, *args: Any, **options: Any) -> Any:
    connection = self.connection
    if connection is None or not continues_task(message.headers):
        return _plain_publish(self, message, *args, **options)
    # A second channel, because confirm mode cannot be turned off again.
    options["confirm_timeout"] = options.get("confirm_timeout") or _TIMEOUT
    return _publish_on_second_channel(connection, message, *args, **options)


def _publish_confirm(self: Any, message: Any, *args: Any, **options: Any) -> Any:
    """With `confirm_publish`. kombu keeps the app's channel, so it cannot be closed after a nack."""
    if "_chard_rejected" in vars(self) and self.connection and "task" in (message.headers or {}):
        return _publish_on_second_channel(self.connection, message, *args, **options)
    try:
        return _plain_publish_confirm(self, message, *args, **options)
    except MessageNacked:
        self._chard_rejected = True
        raise


def _publish_on_second_channel(connection: Any, message: Any, *args: Any, **options: Any) -> Any:
    # It is not kept after an error.
    confirming = vars(connection).pop("_chard_confirming", None) or connection.channel()
    try:
        result = _plain_publish_confirm(confirming, message, *args, **options)
    except MessageNacked:
        # Otherwise the connection would run out of channels.
        confirming.close()
        raise
    connection._chard_confirming = confirming
    return result
