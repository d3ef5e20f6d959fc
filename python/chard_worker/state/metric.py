"""A counter that many processes add to. `Sources/Client/ChardState/Metrics.swift` defines the format."""

from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass

from .._common import redis_scripts as scripts
from .._storage.connection import Connection
from .._storage.values import wrong_data
from .threads import threads
from .watch import Watch

_SIGNS = {b"p": 1, b"n": -1}


@dataclass(frozen=True)
class MetricReading:
    total: int
    #: Each node's share.
    nodes: dict[str, int]


class Metric:
    def __init__(self, name: str, connection: Callable[[], Connection]) -> None:
        #: `service:name`.
        self.name = name
        self._connection = connection

    def increment(self, by: int = 1) -> None:
        """Adds to the counter at once. A task that runs twice adds twice."""
        if type(by) is not int:
            raise TypeError(f"by must be an integer, not {type(by).__name__}")
        connection, key = self._place()
        # All Python processes share one node's fields, so the hash does not grow with each new process.
        field = f"python#{connection.namespace.mark}:{'n' if by < 0 else 'p'}"
        with connection.use(key) as redis:
            redis.eval(scripts.INCREMENT_METRIC, 1, key, field, abs(by), connection.origin)

    def read(self) -> MetricReading:
        connection, key = self._place()
        with connection.use(key) as redis:
            fields = redis.hgetall(key)
        nodes: Counter[str] = Counter()
        for field, amount in fields.items():
            node, _, sign = field.rpartition(b":")
            if sign not in _SIGNS or not amount.isdigit():
                raise wrong_data(key)
            nodes[node.partition(b"#")[0].decode(errors="replace")] += _SIGNS[sign] * int(amount)
        return MetricReading(sum(nodes.values()), dict(nodes))

    def delete(self) -> bool:
        """Returns whether it existed."""
        connection, key = self._place()
        with connection.use(key) as redis:
            return bool(redis.eval(scripts.DELETE_METRIC, 1, key, connection.origin))

    def watch(self) -> Watch:
        return Watch(self._connection(), "metric", self.name)

    increment_async = threads.method(increment)
    read_async = threads.method(read)
    delete_async = threads.method(delete)
    watch_async = threads.method(watch)

    def _place(self) -> tuple[Connection, str]:
        connection = self._connection()
        return connection, connection.key("metric", self.name)
