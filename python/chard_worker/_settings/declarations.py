"""Describes kombu's queues and exchanges for the worker, which declares them. MessageTopology.swift reads this."""

from collections.abc import Iterable, Mapping
from typing import Any

from kombu import Exchange, Queue
from kombu.transport.base import to_rabbitmq_queue_arguments

from .bindings import bindings_of


def describe(entities: Iterable[object]) -> dict[str, list[dict[str, Any]]]:
    """Describes the exchanges and queues among the entities. Raises `ValueError` if the worker cannot declare one."""
    wanted = [
        entity for entity in dict.fromkeys(entities) if isinstance(entity, Queue | Exchange) and not entity.no_declare
    ]
    return {
        "exchanges": [_exchange(entity) for entity in wanted if isinstance(entity, Exchange) and entity.name],
        "queues": [_queue(entity) for entity in wanted if isinstance(entity, Queue)],
    }


def _queue(queue: Queue) -> dict[str, Any]:
    if queue.name.startswith("amq.") and not queue.name.startswith("amq.gen-"):
        raise ValueError("RabbitMQ reserves queue names that start with amq.")
    names = ("expires", "message_ttl", "max_length", "max_length_bytes", "max_priority")
    arguments = to_rabbitmq_queue_arguments(
        queue.queue_arguments or {}, **{name: getattr(queue, name) for name in names}
    )
    return {
        "name": queue.name,
        "durable": queue.durable,
        "auto_delete": queue.auto_delete,
        "arguments": _arguments(arguments),
        "bindings": [
            {
                "exchange": _exchange(binding.exchange),
                "routing_key": binding.routing_key,
                "arguments": _arguments(binding.arguments),
            }
            for binding in bindings_of(queue)
        ],
    }


def _exchange(exchange: Exchange) -> dict[str, Any]:
    return {
        "name": exchange.name,
        "type": exchange.type,
        "durable": exchange.durable,
        "auto_delete": exchange.auto_delete,
        "arguments": _arguments(exchange.arguments or {}),
    }


def _arguments(arguments: Mapping[str, object]) -> dict[str, object]:
    for name, value in arguments.items():
        if not isinstance(value, (str, int)):
            raise ValueError(f"the queue or exchange argument {name} must be a string, an integer or a boolean")
    return dict(arguments)
