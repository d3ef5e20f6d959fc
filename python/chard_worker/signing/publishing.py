"""Signs messages just before kombu publishes them, when their serializer, headers and destination are final.

`Sources/Client/ChardClient/Envelopes/SignedHeaders.swift` describes the signature of the headers.
"""

import hashlib
import json
import time
import uuid
from base64 import b64decode, b64encode
from contextvars import ContextVar
from datetime import datetime
from typing import Any, Protocol

from amqp.serialization import dumps
from kombu import Producer, compression
from kombu.utils import json as kombu_json
from kombu.utils.encoding import ensure_bytes

from .._common import redis_transport, times

CONTENT_TYPE = "application/data"
#: False while a worker answers an unsigned command, whose client may be unable to read a signed reply.
signs_replies: ContextVar[bool] = ContextVar("chard_signs_replies", default=True)

_HEADER = "x-chard-signature"
_CONTEXT = b"\xffchard-headers-1\0"
_COMMAND_LIFETIME = 300
#: `JSONScanner.textHeaders` in Swift.
_TEXT_HEADERS = ("id", "root_id", "parent_id", "group", "eta", "expires")
_plain_publish = Producer._publish


class Signer(Protocol):
    """Signs data, and returns the signer's ID and the signature."""

    def sign(self, data: bytes) -> tuple[bytes, bytes]: ...


def envelope(keys: Signer, body: bytes, content_type: str, encoding: str) -> bytes:
    """Signs a body, and returns it in the format of Celery's `auth` serializer."""
    signer, signature = keys.sign(body)
    fields = b64encode(signer), b64encode(signature), content_type.encode(), encoding.encode(), body
    return b64encode(b"\0\1".join(fields))


def install(keys: Signer, max_age: int, event_exchange: str, signs_events: bool) -> None:
    """Patches kombu's producer to sign tasks, control commands and their replies, and optionally events."""

    def publish(
        producer: Any,
        body: Any,
        priority: Any,
        content_type: str,
        encoding: str,
        headers: dict[str, Any],
        properties: dict[str, Any],
        routing_key: str,
        mandatory: Any,
        immediate: Any,
        exchange: str,
        *rest: Any,
        **options: Any,
    ) -> Any:
        is_control = (exchange or "").endswith(".pidbox")
        is_event = exchange == event_exchange
        is_reply = is_control and exchange.startswith("reply.")
        is_request = not is_reply and not is_event and (is_control or "task" in headers or content_type == CONTENT_TYPE)
        is_wanted = is_request or (is_reply and signs_replies.get()) or (is_event and signs_events)
        if is_wanted and content_type != CONTENT_TYPE:
            body = _wrapped(keys, ensure_bytes(body), content_type, encoding, headers.get("compression"))
            content_type = CONTENT_TYPE
            encoding = "utf-8"
        if is_request:
            body = ensure_bytes(body)
            lifetime = _COMMAND_LIFETIME if is_control else max_age
            signed = headers, properties
            if redis_transport.is_used_by(producer.connection):
                signed = _as_read_from_redis(headers, properties)
            table = _table(body, *signed, exchange or "", routing_key or "", lifetime)
            signer, signature = keys.sign(_CONTEXT + table)
            headers = {**headers, _HEADER: b".".join(map(b64encode, (signer, table, signature))).decode()}
        message = body, priority, content_type, encoding, headers, properties
        return _plain_publish(producer, *message, routing_key, mandatory, immediate, exchange, *rest, **options)

    Producer._publish = publish


def _wrapped(keys: Signer, body: bytes, content_type: str, encoding: str, method: str | None) -> bytes:
    """Puts a body into a signed envelope. A compressed body is signed uncompressed, and then compressed again."""
    if not method:
        return envelope(keys, body, content_type, encoding)
    signed = envelope(keys, compression.decompress(body, method), content_type, encoding)
    return bytes(compression.compress(signed, method)[0])


def _as_read_from_redis(headers: dict[str, Any], properties: dict[str, Any]) -> tuple[dict[str, Any], dict[str, Any]]:
    """The headers and properties as a worker compares them: written as kombu's JSON, and read by `KombuReader`."""

    def integer(digits: str) -> int | str:
        return int(digits) if -(2**63) <= int(digits) < 2**63 else digits

    def table(fields: dict[str, Any]) -> object:
        return b64decode(fields["__value__"]) if fields.get("__type__") == "base64" else fields

    def text(value: Any) -> Any:
        if isinstance(value, datetime):
            return value.isoformat()
        return str(value) if isinstance(value, uuid.UUID) else value

    texts = {name: text(headers[name]) for name in _TEXT_HEADERS if name in headers}
    read = json.loads(kombu_json.dumps(headers | texts), parse_int=integer, object_hook=table)
    return read, {name: text(properties.get(name)) for name in ("reply_to", "correlation_id")}


def _table(
    body: bytes, headers: dict[str, Any], properties: dict[str, Any], exchange: str, routing_key: str, lifetime: int
) -> bytes:
    """Returns the AMQP table that the headers' signature covers."""
    now = int(time.time())
    eta = headers.get("eta")
    reply_to = properties.get("reply_to")
    due = int(times.aware(eta).timestamp()) if isinstance(eta, str) else now
    values = {
        "nonce": str(uuid.uuid4()),
        "time": now,
        "until": max(now, due) + lifetime,
        "exchange": exchange,
        "routing_key": routing_key,
        "content": [
            hashlib.sha256(body).hexdigest(),
            getattr(reply_to, "name", reply_to) or "",
            properties.get("correlation_id") or "",
        ],
        # A retry carries the signature of the message before it.
        "headers": {name: value for name, value in headers.items() if name != _HEADER},
    }
    return bytes(dumps("F", [values]))
