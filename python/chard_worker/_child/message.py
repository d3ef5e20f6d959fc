"""A message that the worker has received, in the shape that Celery expects from kombu."""

from typing import Any

from celery.exceptions import InvalidTaskError
from celery.worker.strategy import hybrid_to_proto2, proto1_to_proto2
from kombu import compression

from .._common import redis_transport
from .._patches import shortcuts
from . import body_size


class Message:
    """A stand-in for `kombu.Message`, built from the fields and the body that the worker sends."""

    delivery_tag = None
    #: `[args, kwargs, embed]`, after `unpack`.
    payload: Any = ((), {}, {})

    def __init__(self, fields: list[Any], body: bytes) -> None:
        headers, properties, exchange, routing_key, redelivered = fields
        if "chard-route" in headers and isinstance(route := headers.pop("chard-route"), list) and len(route) == 2:
            exchange, routing_key = map(str, route)
        if "x-death" in headers:
            _remove_delay_headers(headers)

        self.headers: dict[str, Any] = headers
        self.properties: dict[str, Any] = properties
        self.body = body
        self.content_type: str | None = properties.get("content_type")
        self.content_encoding: str | None = properties.get("content_encoding")
        self.delivery_info = {
            "exchange": exchange,
            "routing_key": routing_key,
            "priority": properties.get("priority"),
            "redelivered": redelivered,
        }
        if redis_transport.is_worker_broker:
            _add_redis_properties(properties, exchange, routing_key, redelivered)
        else:
            properties["application_headers"] = headers

    def decode(self, accept: set[str]) -> Any:
        """Decompresses and deserializes the body. kombu rejects content types that are not in `accept`."""
        body: Any = self.body
        if method := self.headers.get("compression"):
            body = compression.decompress(body, method)
        elif self.content_encoding == "utf-8":
            # py-amqp does the same, so custom serializers expect text.
            try:
                body = body.decode()
            except UnicodeDecodeError:
                pass
        return shortcuts.loads(body, self.content_type, self.content_encoding, accept)

    def unpack(self, accept: set[str]) -> None:
        """Sets `payload`, and converts the headers of protocol 1 to those of protocol 2."""
        body_size.check(self.body, self.headers.get("compression"))
        payload = self.decode(accept)
        if isinstance(payload, dict):
            convert = hybrid_to_proto2 if "task" in self.headers else proto1_to_proto2
            payload, converted, _, _ = convert(self, payload)
            # The sender's own headers are attributes of the request in protocol 1 too.
            self.headers = {**self.headers, **converted}
        args, kwargs, embed = payload
        if not isinstance(args, (list, tuple)) or not isinstance(kwargs, dict) or not isinstance(embed or {}, dict):
            raise InvalidTaskError("Task message body is not [args, kwargs, embed]")
        self.payload = args, kwargs, embed or {}

    def request(self, hostname: str) -> dict[str, Any]:
        """Returns the fields of `task.request`."""
        args, kwargs, embed = self.payload
        properties = self.properties
        return {
            **self.headers,
            "properties": properties,
            "reply_to": properties.get("reply_to"),
            "correlation_id": properties.get("correlation_id"),
            "hostname": hostname,
            "delivery_info": self.delivery_info,
            "args": args,
            "kwargs": kwargs,
            "is_eager": False,
            **embed,
        }


def _add_redis_properties(properties: dict[str, Any], exchange: str, routing_key: str, redelivered: bool) -> None:
    """Gives the properties the shape of kombu's Redis transport.

    kombu's Redis transport has the route among the properties, and the content type beside them.
    """
    properties.pop("content_type", None)
    properties.pop("content_encoding", None)
    properties["body_encoding"] = "base64"
    properties["delivery_info"] = {"exchange": exchange, "routing_key": routing_key}
    if redelivered:
        properties["delivery_info"]["redelivered"] = True


def _remove_delay_headers(headers: dict[str, Any]) -> None:
    """Removes RabbitMQ's `x-death` headers if only Chard's own queues caused them.

    Chard delays a message by letting it expire, which the broker records. Apps count these records as failures.
    """
    deaths = headers["x-death"]
    if isinstance(deaths, list) and all(
        str(death.get("queue")).startswith("chard.") for death in deaths if type(death) is dict
    ):
        for name in [name for name in headers if name.startswith(("x-death", "x-first-death-", "x-last-death-"))]:
            del headers[name]
