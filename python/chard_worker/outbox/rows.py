"""Turns a call of kombu's `Producer.publish` into a row of the outbox. RecordedMessage.swift reads the envelope."""

import struct
import uuid
from base64 import b64encode
from collections.abc import Mapping
from typing import Any

from amqp import Message
from amqp.exceptions import AMQPError
from kombu import Queue, serialization
from kombu.compression import compress
from kombu.entity import maybe_delivery_mode

from .._settings import declarations

Row = dict[str, Any]

#: The same limits as in chard.enqueue.
_LONGEST_EXPIRY = 315_360_000
_LARGEST_PROPERTIES = 128_000
_LARGEST_BODY = 128 << 20


def make_row(
    body: Any,
    *,
    exchange: Any = None,
    routing_key: str | None = None,
    declare: Any = None,
    headers: Mapping[str, Any] | None = None,
    serializer: str | None = None,
    compression: str | None = None,
    expiration: float | None = None,
    **properties: Any,
) -> Row:
    """Takes the arguments of `Producer.publish`. Raises `ValueError` for a message that could never be sent."""
    headers = dict(headers or {})
    # Protocol 1 has the name and the ID in the body, and an event has a type.
    fields = body if isinstance(body, dict) else {}
    task = headers.get("task") or fields.get("task")
    name = task or fields.get("type") or "message"
    exchange_name = getattr(exchange, "name", exchange) or ""
    routing_key = routing_key or ""
    queues = [entity for entity in declare or () if isinstance(entity, Queue)]
    try:
        data, encoded = _encode(body, headers, serializer, compression, properties)
        _check([exchange_name, routing_key, *(queue.name for queue in queues)], headers, expiration, encoded, data)
        envelope = {
            "exchange": exchange_name,
            "routing_key": routing_key,
            # An event may have no listener, but a task that reaches no queue must not disappear.
            "mandatory": task is not None,
            **declarations.describe([exchange, *(declare or ())]),
            "properties": b64encode(encoded).decode(),
            "body": b64encode(data).decode(),
        }
    except (ValueError, struct.error, AMQPError) as error:
        raise ValueError(f"cannot enqueue {name}: {error}") from error

    message_id = headers.get("id") or fields.get("id")
    return {
        "task_id": _uuid(message_id),
        "message_id": str(message_id),
        "name": name,
        "queue": queues[0].name if queues else exchange_name or routing_key,
        "ttl": expiration,
        "envelope": envelope,
    }


def _encode(
    body: Any, headers: dict[str, Any], serializer: str | None, compression: str | None, properties: dict[str, Any]
) -> tuple[bytes, bytes]:
    """The body and the properties, as kombu and py-amqp would write them."""
    content_type, encoding, data = serialization.dumps(body, serializer=serializer)
    if compression:
        data, headers["compression"] = compress(data, compression)
    if isinstance(data, str):
        data = data.encode(encoding or "utf-8")

    properties.update(
        content_type=content_type,
        content_encoding=encoding,
        application_headers=headers,
        delivery_mode=maybe_delivery_mode(properties.get("delivery_mode")),
    )
    if not 0 <= (properties.setdefault("priority", 0) or 0) <= 255:
        raise ValueError("priority must be from 0 to 255")
    if isinstance(properties.get("reply_to"), Queue):
        properties["reply_to"] = properties["reply_to"].name

    # Options that are not AMQP properties, such as `retry`, are left out here.
    message = Message()
    message.properties = properties
    return data, message._serialize_properties()


def _check(names: list[str], headers: dict[str, Any], expiration: float | None, properties: bytes, body: bytes) -> None:
    """Raises `ValueError` for a message that exceeds the limits of the broker or the outbox."""
    if any(len(name.encode()) > 255 for name in names):
        raise ValueError("the queue, the exchange and the routing key can have at most 255 bytes")
    if expiration is not None and not expiration <= _LONGEST_EXPIRY:
        raise ValueError("expires must be within ten years; pass seconds from now or a datetime")
    for name in ("CC", "BCC"):
        keys = headers.get(name, [])
        if not isinstance(keys, (list, tuple)) or not all(isinstance(key, str) for key in keys):
            raise ValueError(f"RabbitMQ routes by the header {name}, so it must be a list of strings")
    if len(properties) > _LARGEST_PROPERTIES:
        raise ValueError("the headers are larger than 128,000 bytes; pass large values as arguments")
    if len(body) > _LARGEST_BODY:
        raise ValueError("the message is larger than 128 MiB")


def _uuid(task_id: object) -> str:
    """Returns the task ID if it is a UUID, and otherwise a random one. The column only labels the row."""
    try:
        return str(uuid.UUID(str(task_id)))
    except ValueError:
        return str(uuid.uuid4())
