"""Sends all tasks of a session or an agent to the same partition, as Chard's own senders do."""

import contextlib
import hashlib
from collections.abc import Callable, Mapping, Sequence
from enum import Enum
from fnmatch import fnmatchcase
from typing import Any, Literal
from uuid import UUID

from amqp.exceptions import AccessRefused, NotFound, PreconditionFailed
from kombu import Exchange, Queue

from .._common import parameters


def find_id(name: str, task: Any, args: Sequence[Any] | None, kwargs: Any, headers: Any) -> str | None:
    """The header with this name, or else the task's argument, whether it is passed by keyword or by position."""
    for given in (headers, kwargs):
        if text := _text((given or {}).get(name)):
            return text
    if task is None or not args:
        return None
    names = [parameter.name for parameter in parameters.positional(parameters.of_task(task))]
    return _text(dict(zip(names, args, strict=False)).get(name))


def _text(value: object) -> str | None:
    is_id = isinstance(value, str | int | UUID) and not isinstance(value, bool) and value != ""
    return _as_sent(value) if is_id else None


def _as_sent(id: object) -> str:
    """Returns an ID as the message has it. For a member of an enum that is its value, not its name."""
    return str(id.value if isinstance(id, Enum) else id)


class _Partition(Queue):  # type: ignore[misc]
    """A partition's queue. The sender declares it, because a broker drops messages for a missing queue."""

    def declare(self, nowait: bool = False, channel: Any = None) -> str:
        channel = channel or self.channel
        driver = channel.connection.client.transport.driver_type
        if driver == "redis":
            Queue(self.name, self.exchange, self.routing_key)(channel).declare()
        elif driver == "amqp":
            self._declare_on_rabbitmq(channel.connection)
        return str(self.name)

    def _declare_on_rabbitmq(self, connection: Any) -> None:
        """Uses what exists as it is. A user who may only publish relies on the worker's declarations."""
        declarations: list[Callable[[Any], object]] = [
            lambda channel: channel.exchange_declare(self.exchange.name, "direct", durable=True, auto_delete=False),
            lambda channel: channel.queue_declare(
                self.name, durable=True, auto_delete=False, arguments=self.queue_arguments
            ),
            lambda channel: channel.queue_bind(self.name, self.exchange.name, self.routing_key),
        ]
        for declare in declarations:
            # An error closes its channel.
            with contextlib.suppress(AccessRefused, NotFound, PreconditionFailed), connection.channel() as channel:
                declare(channel)


class PartitionRouter:
    """One of Celery's `task_routes`. Its arguments must match the section `partitions` of queues.yaml."""

    def __init__(
        self,
        *routes: str,
        count: int = 10,
        exchange: str = "ai.tasks",
        agent: str = "agent_id",
        queue_type: Literal["classic", "quorum"] = "classic",
    ) -> None:
        if not routes or not all(isinstance(route, str) for route in routes):
            raise TypeError('pass the names or patterns of the ordered tasks, as in PartitionRouter("chat.*")')
        if type(count) is not int:
            raise TypeError(f"count must be an integer, not {type(count).__name__}")
        if count < 1:
            raise ValueError(f"count must be at least 1, not {count}")
        if queue_type not in ("classic", "quorum"):
            raise ValueError(f"queue_type must be classic or quorum, not {queue_type!r}")

        # As in the worker's declaration, a classic queue has no type, so that the virtual host's default applies.
        self._arguments: dict[str, object] = {"x-single-active-consumer": True}
        if queue_type == "quorum":
            self._arguments["x-queue-type"] = queue_type

        self._routes = routes
        self._count = count
        self._exchange = exchange
        self._agent = agent

    def partition(self, id: str | int | UUID) -> int:
        """Returns the number of the partition for a session or agent ID."""
        return int(hashlib.md5(_as_sent(id).encode(), usedforsecurity=False).hexdigest(), 16) % self._count

    def _leaves_partition(self, task: Any, options: Mapping[str, Any]) -> bool:
        """Returns whether a running task sends itself to another queue, as with `retry(queue="slow")`."""
        queue = getattr(options.get("queue"), "name", options.get("queue"))
        if task is None or not queue or queue == getattr(task, "queue", None):
            return False
        return task.request_stack is not None and bool(task.request.id) and not queue.startswith(f"{self._exchange}.")

    def __call__(
        self,
        name: str,
        args: Sequence[Any] | None,
        kwargs: Mapping[str, Any] | None,
        options: Mapping[str, Any] | None,
        task: Any = None,
        **_: object,
    ) -> dict[str, Any] | None:
        if not any(fnmatchcase(name, route) for route in self._routes):
            return None
        if self._leaves_partition(task, options or {}):
            return None
        headers = (options or {}).get("headers")
        id = find_id(self._agent, task, args, kwargs, headers) or find_id("session_id", task, args, kwargs, headers)
        if id is None:
            raise TypeError(
                f"{name} is an ordered task and needs the argument or header session_id or {self._agent}, "
                "with a string, an integer or a UUID"
            )

        queue = f"{self._exchange}.{self.partition(id)}"
        entity = _Partition(queue, Exchange(self._exchange), queue, queue_arguments=self._arguments, no_declare=True)
        return {
            "exchange": self._exchange,
            "routing_key": queue,
            "declare": [entity],
            # With confirm_publish, RabbitMQ reports it if the partition does not exist.
            "mandatory": True,
        }
