"""The keys and values in Redis. `Sources/Client/ChardState` defines them, in `StateKind` and `StateEnvelope`."""

import functools
import importlib
import io
import math
import re
import secrets
from dataclasses import dataclass
from datetime import timedelta
from typing import Any, Generic, Literal, TypeVar
from uuid import UUID

from ..encryption import keys
from .errors import StateError

T = TypeVar("T")
#: Seconds, a timedelta, or NEVER, which the built-in tasks call "never".
Lifetime = float | timedelta | Literal["never"]
#: None stands for the default.
TimeToLive = Lifetime | None

#: As a time to live: keep the value until it is deleted.
NEVER = math.inf
MAX_DOCUMENT_BYTES = 16 << 20
#: For each kind of state, what comes before and after the ID in its key.
FRAMES = {
    "session": ("session:", ":data"),
    "agent": ("agent:", ":state"),
    "weights": ("model:", ":weights"),
    "metric": ("metrics:", ""),
}

_MAX_SECONDS = 315_360_000
_HEADER = re.compile(rb"(\d{1,19}) (plain|zstd|aes|zstdaes) [0-9a-f]+ *\n")


@dataclass(frozen=True)
class Versioned(Generic[T]):
    """A stored value with its version."""

    value: T
    #: Larger after each change.
    version: int


def checked_id(id: object) -> str:
    """Returns an ID as a string. Raises `TypeError` or `ValueError` if it cannot be part of a key."""
    if isinstance(id, bool) or not isinstance(id, str | int | UUID):
        raise TypeError(f"an ID must be a string, an integer or a UUID, not {type(id).__name__}")
    text = str(id)
    if not 1 <= len(text.encode()) <= 512 or re.search(r"[\x00-\x1f\x7f{}]", text):
        raise ValueError(f"{text[:60]!r} is not a valid ID: use 1 to 512 bytes, without braces or control characters")
    return text


def milliseconds(ttl: Lifetime) -> int:
    """Validates a time to live and converts it to milliseconds. 0 stands for NEVER."""
    seconds = ttl.total_seconds() if isinstance(ttl, timedelta) else ttl
    if seconds in (NEVER, "never"):
        return 0
    if isinstance(seconds, bool) or not isinstance(seconds, int | float):
        raise TypeError(f"a time to live must be a number of seconds, a timedelta or NEVER, not {seconds!r}")
    if not 0.001 <= seconds <= _MAX_SECONDS:
        raise ValueError(f"a time to live must be from 0.001 to {_MAX_SECONDS} seconds, or NEVER, not {seconds}")
    return round(seconds * 1000)


def new_writer(mark: str) -> str:
    """A random ID for one write, followed by the app's mark."""
    return secrets.token_hex(8) + mark


def pack(data: bytes, compress_above: int, mark: str) -> bytes:
    """Compresses and encrypts the data as configured, and puts the header before it.

    Everything after the version, which a script adds. Without a zstd library, the data is stored as it is.
    """
    encoding = "plain"
    if packed := compress(data, compress_above):
        encoding = "zstd"
        data = packed
    if ring := keys.for_writing():
        encoding = "aes" if encoding == "plain" else "zstdaes"
        data = ring.encrypt(data).encode()
    return f" {encoding} {new_writer(mark)}\n".encode() + data


def unpack(stored: bytes, key: str) -> Versioned[bytes]:
    """Reverses `pack` for the stored value of `key`."""
    header = _HEADER.match(stored)
    if not header:
        raise wrong_data(key)
    data = stored[header.end() :]
    if header[2].endswith(b"aes"):
        try:
            data = keys.decrypt(data.decode(errors="replace"))
        except keys.DecryptionError as error:
            raise StateError(f"cannot read {key}: {error}") from None
    return Versioned(decompress(data, key) if header[2].startswith(b"zstd") else data, int(header[1]))


def wrong_data(key: str) -> StateError:
    return StateError(f"{key} contains data that Chard did not write; delete the key, or use another database")


def compress(data: bytes, above: int) -> bytes | None:
    """Returns the data compressed with zstd.

    None if the data is small, would not shrink, or no zstd library is installed.
    """
    if len(data) > above and (zstd := _zstd()) and len(packed := zstd.compress(data)) < len(data):
        return bytes(packed)
    return None


def decompress(data: bytes, key: str, limit: int = MAX_DOCUMENT_BYTES) -> bytes:
    zstd = _zstd()
    if zstd is None:
        raise StateError(f"cannot read {key}, because it is compressed; run `pip install zstandard`")
    try:
        with zstd.open(io.BytesIO(data), "rb") as file:
            plain: bytes = file.read(limit + 1)
    except (zstd.ZstdError, EOFError) as error:
        raise wrong_data(key) from error
    if len(plain) > limit:
        raise wrong_data(key)
    return plain


@functools.cache
def _zstd() -> Any:
    for name in ("compression.zstd", "zstandard"):
        try:
            return importlib.import_module(name)
        except ImportError:
            continue
    return None
