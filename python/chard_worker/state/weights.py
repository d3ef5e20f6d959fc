"""A model's weights. `Sources/Client/ChardState/ModelCache.swift` defines the format."""

from collections.abc import Callable
from dataclasses import dataclass

from .._common import redis_scripts as scripts
from .._storage.access import Write
from .._storage.connection import Connection
from .._storage.errors import Unavailable
from .._storage.values import TimeToLive, Versioned, milliseconds, new_writer, unpack, wrong_data
from .direct import DirectAccess
from .threads import threads
from .watch import Watch

_HEADER_BYTES = 64
_PART_BYTES = 1 << 20
_MAX_BYTES = 256 << 20
_STAGING_SECONDS = 600


@dataclass(frozen=True)
class WeightsInfo:
    version: int
    size: int


class Weights:
    """Up to 256 MiB. A reader gets all of one version or all of another."""

    def __init__(self, name: str, connection: Callable[[], Connection]) -> None:
        self.name = name
        self._connection = connection

    def store(self, data: bytes, *, ttl: TimeToLive = None) -> WeightsInfo:
        """Replaces the stored weights. By default they never expire."""
        view = memoryview(data).cast("B")
        lifetime = 0 if ttl is None else milliseconds(ttl)
        if len(view) > _MAX_BYTES:
            raise ValueError(f"cannot store {self.name}: its {len(view)} bytes exceed the limit of {_MAX_BYTES}")
        connection, key = self._place()
        writer = new_writer(connection.namespace.mark)
        upload = connection.sibling("weights", key, writer)
        with connection.use(key) as redis:
            redis.set(upload, b" " * _HEADER_BYTES, ex=_STAGING_SECONDS)
            # In parts, so that Redis serves other clients in between.
            for start in range(0, len(view), _PART_BYTES):
                redis.setrange(upload, _HEADER_BYTES + start, view[start : start + _PART_BYTES])
            status, version = redis.eval(scripts.PUBLISH_WEIGHTS, 2, key, upload, writer, lifetime, connection.origin)
        if status == -1:
            raise Unavailable(f"cannot store {key}: Redis lost a part of the upload; try again")
        if status != 1:
            raise wrong_data(key)
        return WeightsInfo(version, len(view))

    def load(self) -> Versioned[bytes] | None:
        connection, key = self._place()
        with connection.use(key) as redis:
            stored = redis.get(key)
        return None if stored is None else unpack(stored, key)

    def info(self) -> WeightsInfo | None:
        connection, key = self._place()
        with connection.use(key) as redis:
            header, length = redis.eval(scripts.WEIGHTS_INFO, 1, key)
        return WeightsInfo(unpack(header, key).version, length - _HEADER_BYTES) if length else None

    def delete(self) -> bool:
        """Returns whether they existed."""
        return DirectAccess(self._connection(), "weights", self.name, None).commit(Write("delete")) > 0

    def watch(self) -> Watch:
        return Watch(self._connection(), "weights", self.name)

    store_async = threads.method(store)
    load_async = threads.method(load)
    info_async = threads.method(info)
    delete_async = threads.method(delete)
    watch_async = threads.method(watch)

    def _place(self) -> tuple[Connection, str]:
        connection = self._connection()
        return connection, connection.key("weights", self.name)
