"""The methods of `Bare` for a Redis broker, in kombu's format and without Celery."""
import base64
import json
import uuid
from types import SimpleNamespace
from typing import Any

from redis import Redis

from .broker import Bare
from .waiting import eventually

STEPS = (0, 3, 6, 9)
SEPARATOR = "\x06\x16"
PROPERTIES = ("correlation_id", "reply_to", "priority", "expiration", "message_id", "delivery_mode", "timestamp")


def is_redis(url: str) -> bool:
    return url.startswith(("redis", "sentinel"))


def bare_client(url: str) -> "Bare | RedisBare":
    return RedisBare(url) if is_redis(url) else Bare(url)


class RedisBare:
    """`prefix` is the app's `global_keyprefix`. `client` does not decode replies."""

    def __init__(self, url: str, prefix: str = "") -> None:
        self.url = url
        self.prefix = prefix
        self._client = None

    @property
    def client(self) -> Redis:
        if self._client is None:
            self._client = Redis.from_url(self.url, socket_timeout=30)
        return self._client

    def close(self) -> None:
        if self._client is not None:
            self._client.close()
        self._client = None

    forget = close
    send_task = Bare.send_task

    def lists(self, queue: str) -> list[str]:
        """The keys of a queue, from the highest priority to the lowest."""
        return [self.prefix + queue + (f"{SEPARATOR}{step}" if step else "") for step in STEPS]

    def declare(self, name: str) -> None:
        self.client.sadd(f"{self.prefix}_kombu.binding.{name}", SEPARATOR.join([name, "", name]))

    def publish(self, queue: str, body: bytes | str, headers: dict[str, Any] | None = None,
                properties: SimpleNamespace | None = None, **basic: Any) -> None:
        """`properties` are those of a message that was taken. `basic` are single ones, with pika's names."""
        basic = {"headers": headers, **vars(properties or SimpleNamespace()), **basic}
        self.client.lpush(self.lists(queue)[min(basic.get("priority") or 0, 9) // 3], encoded(queue, body, **basic))

    def push(self, queue: str, *entries: bytes | str) -> None:
        """Adds entries as they are, whether or not they are messages."""
        self.client.lpush(self.prefix + queue, *entries)

    def ready(self, queue: str) -> int:
        """Unlike on RabbitMQ, a missing queue has 0 messages."""
        with self.client.pipeline() as pipeline:
            for key in self.lists(queue):
                pipeline.llen(key)
            return sum(pipeline.execute())

    def consumers(self, queue: str) -> int:
        """Only Chard's. Celery's workers leave no trace."""
        return self.client.zcard(f"{self.prefix}chard:broker:consumers:{queue}")

    def queues(self) -> list[str]:
        """Those that Chard has declared."""
        return [name.decode() for name in self.client.hkeys(f"{self.prefix}chard:broker:queues")]

    def delayed(self, queue: str) -> int:
        return self.client.zcard(f"{self.prefix}chard:broker:delayed:{queue}")

    def unacked(self) -> int:
        """Held and delayed messages of all queues."""
        return self.client.hlen(self.prefix + "unacked")

    def messages(self, queue: str) -> list[tuple[SimpleNamespace, bytes]]:
        """(properties, body) of all ready messages in the order of delivery, without taking them."""
        return [decoded(entry) for key in self.lists(queue) for entry in reversed(self.client.lrange(key, 0, -1))]

    def take(self, queue: str, timeout: float = 30.0) -> tuple[SimpleNamespace, bytes]:
        """Removes the next message. Its properties have pika's names."""
        def pop() -> bytes | None:
            return next(filter(None, map(self.client.rpop, self.lists(queue))), None)
        return decoded(eventually(pop, timeout, what=f"a message in {queue}"))

    def delete(self, *queues: str) -> None:
        for queue in queues:
            self.client.delete(*self.lists(queue))

    def delete_exchange(self, name: str) -> None:
        self.client.delete(f"{self.prefix}_kombu.binding.{name}", f"{self.prefix}_kombu.binding_permanent.{name}")


def encoded(queue: str, body: bytes | str, headers: dict[str, Any] | None = None, content_type: str | None = None,
            content_encoding: str | None = None, **basic: Any) -> str:
    properties = {"delivery_mode": 2, "priority": 0, **{key: one for key, one in basic.items() if one is not None},
                  "body_encoding": "base64", "delivery_tag": str(uuid.uuid4()),
                  "delivery_info": {"exchange": "", "routing_key": queue}}
    text = base64.b64encode(body if isinstance(body, bytes) else body.encode()).decode()
    return json.dumps({"body": text, "content-type": content_type, "content-encoding": content_encoding,
                       "headers": headers or {}, "properties": properties})


def decoded(entry: bytes) -> tuple[SimpleNamespace, bytes]:
    message = json.loads(entry)
    properties = {**dict.fromkeys(PROPERTIES), **message["properties"], "headers": message.get("headers"),
                  "content_type": message.get("content-type"), "content_encoding": message.get("content-encoding")}
    return SimpleNamespace(**properties), base64.b64decode(message["body"])
