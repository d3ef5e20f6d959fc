"""Describes kombu's queues and exchanges for the worker, which declares them. MessageTopology.swift reads this."""

from collections.abc import Iterable, Mapping
from typing import Any

from kombu import Exchange, Queue
from kombu.transport.base import to_rabbitmq_queue_arguments

from .bindings import bindings_of


def describe(entities: Iterable[object]) -> dict[str, list[dict[str, Any]]]:
    """Raises `ValueError` for one that the worker cannot declare."""
    wanted = [one for one in dict.fromkeys(entities) if isinstance(one, Queue | Exchange) and not one.no_declare]
    return {
        "exchanges": [_exchange(one) for one in wanted if isinstance(one, Exchange) and one.name],
        "queues": [_queue(one) for one in wanted if isinstance(one, Queue)],
    }


def _queue(queue: Queue) -> dict[str, Any]:
    if queue.name.startswith("amq.") and not queue.name.startswith("amq.gen-"):
        raise ValueError("RabbitMQ reserves queue names that start with amq.")
    names = ("expires", "message_ttl", "max_length", "max_length_bytes", "max_priority")
    arguments = to_rabbitmq_queue_arguments(queue.queue_arguments or {}, **{one: getattr(queue, one) for one in names})
    return {
        "name": queue.name,
        "durable": queue.durable,
        "auto_delete": queue.auto_delete,
        "arguments": _arguments(arguments),
        "bindings": [
            {
                "exchange": _exchange(one.exchange),
                "routing_key": one.routing_key,
                "arguments": _arguments(one.arguments),
            }
            for one in bindings_of(queue)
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
