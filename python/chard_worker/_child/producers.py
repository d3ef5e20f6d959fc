"""Producers that take the place of kombu's for one message, after routers and signals and before signing."""

import contextlib
import os
from typing import Any

import amqp
from amqp.exceptions import RecoverableConnectionError
from kombu import Producer
from kombu.utils import json as kombu_json

#: `MessageToken.swift` describes its value.
TOKEN_HEADER = "x-chard-token"


class _StandIn(Producer):  # type: ignore[misc]
    """A producer that is its own channel. It connects and declares with the real producer, under the app's policy."""

    def __init__(self, producer: Any) -> None:
        self.__dict__.update(vars(producer), _channel=self, _batch_local=None, __connection__=producer.connection)
        self.producer = producer

    def revive(self, channel: Any) -> None:
        self.producer.revive(channel)

    def maybe_declare(self, entity: Any, *args: Any, **options: Any) -> None:
        self.producer.maybe_declare(entity, *args, **options)


class Recorder(_StandIn):
    """Keeps what kombu would declare and send. Publish with `retry=False`, and it never connects."""

    def __init__(self, producer: Any, is_redis: bool = False) -> None:
        super().__init__(producer)
        self.is_redis = is_redis
        self.declared: list[Any] = []

    def maybe_declare(self, entity: Any, *args: Any, **options: Any) -> None:
        self.declared.append(entity)

    def prepare_message(
        self, body: Any, priority: Any, content_type: str, encoding: str, headers: Any, properties: dict[str, Any]
    ) -> None:
        codec = "utf-8" if self.is_redis or not encoding else encoding
        self.body = body.encode(codec) if isinstance(body, str) else bytes(body)
        self.headers = headers
        self._fields = (priority, content_type, encoding, properties)

    def basic_publish(self, _message: None, exchange: str, routing_key: str, **_options: Any) -> None:
        self.route = exchange or "", routing_key or ""
        priority, content_type, encoding, properties = self._fields
        if self.is_redis:
            fields = {"content-type": content_type, "content-encoding": encoding, "headers": self.headers}
            text = kombu_json.dumps({"body": "", **fields, "properties": {**properties, "priority": priority or 0}})
            self.properties = text.encode()
        else:
            fields = {"content_type": content_type, "content_encoding": encoding, "application_headers": self.headers}
            self.properties = amqp.Message(priority=priority, **fields, **properties)._serialize_properties()


class ConnectedRecorder(Recorder):
    """Does all that kombu does on RabbitMQ except writing the message, which it keeps.

    So it raises as kombu would if the broker is unavailable or rejects a declaration, and nothing has been sent then.
    """

    def maybe_declare(self, entity: Any, *args: Any, **options: Any) -> None:
        # kombu makes the same test, but copies the entity twice first, which takes a sixth of the time of a send.
        is_connected = self.producer.channel.connection is not None
        if not (is_connected and hash(entity) in self.connection.declared_entities):
            self.producer.maybe_declare(entity, *args, **options)
        super().maybe_declare(entity)

    def basic_publish(self, _message: None, exchange: str, routing_key: str, **options: Any) -> None:
        connection = self.producer.channel.connection
        if connection is None:
            raise RecoverableConnectionError("the connection to the broker is closed")
        # Reading is how py-amqp notices a closed connection before it writes.
        with contextlib.suppress(TimeoutError):
            connection.drain_events(timeout=0)
        super().basic_publish(None, exchange, routing_key, **options)


class TokenProducer(_StandIn):
    """Sends with the real producer, and gives the message a token, so that kombu's repeats run its task once."""

    def __init__(self, producer: Any) -> None:
        super().__init__(producer)
        self._token_start = f"{os.urandom(8).hex()}/0"
        self._attempts = 0

    def prepare_message(
        self, body: Any, priority: Any, content_type: str, encoding: str, headers: Any, properties: dict[str, Any]
    ) -> Any:
        token = f"{self._token_start}+{self._attempts}/r" if self._attempts else f"{self._token_start}/"
        headers = {**headers, TOKEN_HEADER: token}
        return self.producer.channel.prepare_message(body, priority, content_type, encoding, headers, properties)

    def basic_publish(self, message: Any, **options: Any) -> Any:
        self._attempts += 1
        return self.producer.channel.basic_publish(message, **options)


class _ConnectionBlocked(Exception):
    """RabbitMQ has an alarm, and will not confirm the message before its end."""


class AlarmAwareProducer(TokenProducer):
    """Waits for a confirm, unless RabbitMQ blocks the connection. The message then stays in it, as under Celery."""

    def is_blocked(self) -> bool:
        """Returns whether an earlier message still lacks its confirm, so that the connection must not be used."""
        channel = vars(self.producer).get("_chard_blocked_channel")
        if channel is None:
            return False
        try:
            while self.producer._chard_blocked_channel:
                channel.connection.drain_events(timeout=0)
        except TimeoutError:
            return True
        except (AttributeError, OSError, amqp.AMQPError):
            # The channel has closed, and kombu replaces it.
            self._unblock()
        return False

    def basic_publish(self, message: Any, **options: Any) -> Any:
        channel = self.producer.channel
        connection = channel.connection
        if connection is None:
            return super().basic_publish(message, **options)
        sent_before = connection.bytes_sent

        def stop_waiting(_reason: str) -> None:
            if connection.bytes_sent != sent_before:
                raise _ConnectionBlocked

        connection.on_blocked = stop_waiting
        try:
            return super().basic_publish(message, **options)
        except _ConnectionBlocked:
            self.producer._chard_blocked_channel = channel
            for event in ("basic_ack", "basic_nack"):
                channel.events[event] = {self._unblock}
            return None
        finally:
            connection.on_blocked = None

    def _unblock(self, *_confirm: Any) -> None:
        self.producer._chard_blocked_channel = None
