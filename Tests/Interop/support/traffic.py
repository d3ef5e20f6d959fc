"""Counts what workers ask of Redis, RabbitMQ and PostgreSQL."""

import contextlib
import re
import struct
from collections import Counter
from collections.abc import Callable, Iterator

import pika.spec
from redis import Redis

from .wiretap import Wiretap

#: Frequent requests that connections and timers make, whether or not there are tasks.
BACKGROUND = re.compile(
    "|".join(
        (
            r"^(PING|SCRIPT|INFO|ROLE|WAIT 0|HSCAN|ZCOUNT)\b",
            r"worker\.heartbeat|chard:broker:leases XX |chard-leases-",
            r"^M?GET chard-flow-\S*(entries-change|made:)|chard-flow-\S*checked:",
            r"^WITH (due|waiting) |SET (poll_at = now|driver =)|chard\.process_drivers",
        )
    )
)
#: Scripts that timers run, by their commands.
BACKGROUND_SCRIPTS = re.compile(
    "|".join(
        (
            r"\nZADD chard:broker:leases .*\nHKEYS ",  # renews a lease
            r"\AHEXISTS chard:broker:queues .*\n",  # reads a queue's status
            r"\nHSET chard-flow-\S*came:",  # records that tasks are still being parked
            r"\A(?s:(?!.*\nH(SET|DEL) ).*)\nLRANGE chard\.turn\.",  # looks at all queues, and finds them empty
        )
    )
)


class Traffic:
    """Workers connect to `redis`, `amqp` and `postgres`, which are the URLs of proxies."""

    def __init__(self, redis: str, amqp: str | None, postgres: str | None = None) -> None:
        self._client = Redis.from_url(redis, socket_timeout=30, encoding_errors="replace")
        self._redis = Wiretap(redis)
        self._amqp = Wiretap(amqp) if amqp else None
        self._postgres = Wiretap(postgres) if postgres else None
        self.redis = self._redis.url
        self.amqp = self._amqp and self._amqp.url
        self.postgres = self._postgres and self._postgres.url + "?sslmode=disable&gssencmode=disable"

    def close(self) -> None:
        self._client.close()
        for tap in filter(None, (self._redis, self._amqp, self._postgres)):
            tap.close()

    @contextlib.contextmanager
    def counting(self) -> Iterator[Counter[str]]:
        """After the block, the counter has its requests by name, such as `SET`, `Basic.Ack` or `UPDATE:processes`."""
        counts: Counter[str] = Counter()
        before = self._streams()
        with self._client.monitor() as monitor:
            yield counts
            self._client.echo("end of count")
            counts.update(self._commands(monitor.listen()))
        counts.update(self._streams() - before)

    def _commands(self, lines: Iterator[dict[str, str]]) -> Iterator[str]:
        """The commands inside a script count if its call does."""
        calls: list[list[str]] = []
        is_own = False
        for line in lines:
            if line["command"] == "ECHO end of count":
                break
            if line["client_type"] != "lua":
                is_own = int(line["client_port"]) in self._redis.ports
                if is_own:
                    calls.append([])
            if is_own:
                calls[-1].append(line["command"])

        for call, *inner in calls:
            if not BACKGROUND.search(call) and not BACKGROUND_SCRIPTS.search("\n".join(inner)):
                yield from map(_name, [call, *inner])

    def _streams(self) -> Counter[str]:
        return _count(self._amqp, _methods) + _count(self._postgres, _statements)


def _name(command: str) -> str:
    """Tasks that end within milliseconds share two of the commands. Under a common name, that would hide another."""
    if command.startswith("ZREM chard-receipts "):
        return "ZREM:receipts"
    if re.fullmatch(r"EVALSHA \w+ \d+( celery-task-meta-\S+)+", command):
        return "EVALSHA:echo"
    return command.split()[0].upper()


def _count(tap: Wiretap | None, read: Callable[[bytes], Iterator[str]]) -> Counter[str]:
    return Counter(name for sent in (tap.sent if tap else ()) for name in read(bytes(sent)))


def _methods(data: bytes) -> Iterator[str]:
    """The method frames of an AMQP client (AMQP 0-9-1, 4.2.3)."""
    start = len(b"AMQP\0\0\x09\x01")
    while start + 11 <= len(data):
        kind, _, size, method = struct.unpack_from(">BHII", data, start)
        if kind == pika.spec.FRAME_METHOD:
            yield pika.spec.methods[method].NAME
        start += size + 8


def _statements(data: bytes) -> Iterator[str]:
    """The verb and the first table of each statement that a PostgreSQL client runs (manual, "Message Formats")."""
    prepared: dict[bytes, bytes] = {}
    start = int.from_bytes(data[:4], "big")
    while start + 5 <= len(data):
        kind, size = struct.unpack_from(">cI", data, start)
        if start + 1 + size > len(data):
            return
        texts = data[start + 5 : start + 1 + size].split(b"\0")
        start += 1 + size
        if kind == b"P":
            prepared[texts[0]] = texts[1]
        elif kind in b"QB":
            sql = " ".join((texts[0] if kind == b"Q" else prepared[texts[1]]).decode().split())
            if sql and not BACKGROUND.search(sql):
                yield ":".join([sql.split()[0], *re.findall(r"\bchard\.(\w+)", sql)[:1]])
