"""What a soak does differently on RabbitMQ and on Redis: sending, counting messages, and reading dead letters."""
import contextlib
import time
from collections.abc import Callable, Iterable, Iterator
from urllib.error import URLError
from urllib.parse import urlsplit

import amqp
import pika
from jobs import QUEUES, Message
from redis import Redis
from redis.backoff import NoBackoff
from redis.exceptions import RedisError
from redis.retry import Retry
from support.broker import Bare
from support.management import Management, quoted
from support.redis_bare import RedisBare, decoded, encoded
from support.redis_memory import full
from support.services import Services
from support.waiting import eventually

#: Contexts in which a server refuses new data, by the names of these faults.
WaysToFill = dict[str, Callable[[], contextlib.AbstractContextManager[None]]]


class Channel:
    """Publishes in batches, and records which messages the broker has confirmed."""

    def __init__(self, url: str) -> None:
        self.broker = urlsplit(url)
        self.connection: amqp.Connection | None = None
        self.waiting: dict[int, Message] = {}
        self.confirmed: list[str] = []
        self.count = 0

    def connect(self) -> None:
        connection = amqp.Connection(f"{self.broker.hostname}:{self.broker.port}", self.broker.username,
                                     self.broker.password, connect_timeout=5, read_timeout=30, write_timeout=30)
        connection.connect()
        self.channel = connection.channel()
        self.channel.confirm_select()
        self.channel.events["basic_ack"].add(self.take)
        self.connection = connection
        self.waiting = {}
        self.count = 0

    def take(self, tag: int, multiple: bool) -> None:
        for one in [one for one in self.waiting if one <= tag] if multiple else [tag]:
            self.confirmed.append(self.waiting.pop(one).id)

    def publish(self, messages: Iterable[Message]) -> set[str]:
        """Returns the IDs of the confirmed messages. The outcome of the others is unknown."""
        self.confirmed = []
        try:
            if self.connection is None:
                self.connect()
            for message in messages:
                self.count += 1
                self.waiting[self.count] = message
                self.channel.basic_publish(
                    amqp.Message(message.body, application_headers=message.headers, content_type="application/json",
                                 content_encoding="utf-8", correlation_id=message.id, delivery_mode=2),
                    "", message.queue)
            while self.waiting:
                self.connection.drain_events(timeout=30)
        except (amqp.AMQPError, OSError):
            self.close()
            time.sleep(0.2)
        return set(self.confirmed)

    def close(self) -> None:
        # Without the closing handshake, which would block on a frozen broker.
        if self.connection is not None:
            self.connection.collect()
        self.connection = None


class RabbitMQ:
    #: Its name in scripts/services.
    server = "rabbit"

    def __init__(self, services: Services, kind: str | None) -> None:
        self.services = services
        self.url = services.broker
        self.bare = Bare(self.url)
        self.version = services.output("ctl", "version").strip()
        self.queue_settings = {"type": kind or ("quorum" if int(self.version.split(".")[0]) >= 4 else "classic")}

    def __str__(self) -> str:
        return f"RabbitMQ {self.version}, {self.queue_settings['type']} queues"

    def holds(self) -> int:
        """Messages of all queues but the dead letters and those of control and events."""
        # Not rabbitmqctl, which takes minutes on a busy machine, during which no fault is injected.
        return int(self.services.output("eval", """lists:sum([Count ||
            Info <- rabbit_amqqueue:info_all(<<"/">>, [name, messages]),
            {name, {resource, _, _, Name}} <- Info, {messages, Count} <- Info, is_integer(Count),
            re:run(Name, "^celeryev|[.](dead|pidbox)$") =:= nomatch])."""))

    def dead_letters(self, queue: str) -> Iterator[str | None]:
        """The task IDs. Each message is removed after the caller has seen it."""
        while True:
            try:
                method, properties, _ = self.bare.channel.basic_get(queue)
            except pika.exceptions.ChannelClosedByBroker:       # the queue does not exist yet
                return
            if method is None:
                return
            yield (properties.headers or {}).get("id")
            self.bare.channel.basic_ack(method.delivery_tag)

    def cut_connections(self) -> None:
        management = Management(self.services.management)
        with contextlib.suppress(URLError, OSError):             # the API may be late after a restart
            for connection in management.connections():
                management.call("DELETE", f"/connections/{quoted(connection['name'])}", missing=None)

    def new_channel(self) -> Channel:
        return Channel(self.url)

    def ways_to_fill(self) -> WaysToFill:
        return {
            "memory alarm": lambda: self.services.alarm("memory"),
            "disk alarm": lambda: self.services.alarm("disk"),
            "full redis": lambda: full(Redis.from_url(self.services.backend, socket_timeout=30)),
        }


class RedisChannel:
    """Like `Channel`. It never repeats a command, so that no message is sent twice."""

    def __init__(self, url: str) -> None:
        self.client = Redis.from_url(url, socket_timeout=30, retry=Retry(NoBackoff(), 0))

    def publish(self, messages: Iterable[Message]) -> set[str]:
        pipeline = self.client.pipeline(transaction=False)
        ids = []
        for message in messages:
            ids.append(message.id)
            pipeline.lpush(message.queue, encoded(message.queue, message.body, headers=message.headers,
                                                  content_type="application/json", content_encoding="utf-8",
                                                  correlation_id=message.id))
        try:
            replies = pipeline.execute(raise_on_error=False)
        except RedisError:
            time.sleep(0.2)
            return set()
        return {one for one, reply in zip(ids, replies, strict=True) if isinstance(reply, int)}

    def close(self) -> None:
        self.client.close()


class RedisBroker:
    """The result backend's server, which has an append-only file."""

    server = "redis"

    def __init__(self, services: Services) -> None:
        self.services = services
        self.url = services.backend
        self.bare = RedisBare(self.url)
        self.queue_settings: dict[str, str] = {}
        self.admin = Redis.from_url(self.url, socket_timeout=30)

    def __str__(self) -> str:
        server = self.admin.info("server")
        name = "valkey" if "valkey_version" in server else "redis"
        return f"{name.title()} {server[f'{name}_version']} as the broker"

    def holds(self) -> int:
        """Held and delayed messages, and those of all queues but the dead letters."""
        def count() -> list[int] | None:
            with contextlib.suppress(RedisError), self.bare.client.pipeline() as transaction:
                for queue in {*QUEUES, *self.bare.queues()}:
                    if not queue.endswith((".dead", ".pidbox")):
                        for key in self.bare.lists(queue):
                            transaction.llen(key)
                return transaction.hlen("unacked").execute()
            return None

        return sum(eventually(count, 120, what="the lengths of the queues"))

    def dead_letters(self, queue: str) -> Iterator[str | None]:
        for key in self.bare.lists(queue):
            while entry := self.bare.client.lindex(key, -1):
                yield (decoded(entry)[0].headers or {}).get("id")
                self.bare.client.lrem(key, -1, entry)

    def cut_connections(self) -> None:
        with contextlib.suppress(RedisError):
            for kind in ("pubsub", "normal"):
                self.admin.client_kill_filter(_type=kind, skipme=True)

    def new_channel(self) -> RedisChannel:
        return RedisChannel(self.url)

    def ways_to_fill(self) -> WaysToFill:
        return {"full redis": lambda: full(self.admin)}


Broker = RabbitMQ | RedisBroker
