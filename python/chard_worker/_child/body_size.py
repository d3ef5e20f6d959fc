"""Enforces `worker.max_body_size`, which counts a body's size after decompression.

kombu's decoders have no limit, so a body is measured in small pieces before kombu gets it.
"""

import contextlib
import io
import sys
import zlib
from collections.abc import Callable, Iterator
from typing import Any

from kombu import compression
from kombu.exceptions import DecodeError

#: The worker sets it before any child starts.
limit = 128 << 20

_PIECE = 1 << 16
#: Before version 1.2, brotli can limit only its input. This many bytes may become two blocks of 16 MiB.
_BROTLI_INPUT = 16


def check(body: bytes, method: str | None) -> None:
    """Raises `DecodeError` if the body exceeds the limit. `method` is the message's `compression` header."""
    if len(body) > limit or (method and _inflates_beyond_limit(body, method)):
        raise DecodeError(f"the body exceeds worker.max_body_size of {limit} bytes; send less, or raise that setting")


def _inflates_beyond_limit(body: bytes, method: str) -> bool:
    # The app may have registered another format under a known name. If the body is corrupt instead, kombu's decoder
    # fails at the same place, which is within the limit.
    with contextlib.suppress(Exception):
        size = 0
        for piece in _PIECES[compression.get_encoder(method)[1]](body):
            size += len(piece)
            if size > limit:
                return True
        return False
    # A decoder of the app's own cannot be stopped halfway.
    return len(compression.decompress(body, method)) > limit


def _zlib(body: bytes) -> Iterator[bytes]:
    decoder = zlib.decompressobj()
    for start in range(0, len(body), _PIECE):
        rest = body[start : start + _PIECE]
        while rest and not decoder.eof:
            yield decoder.decompress(rest, _PIECE)
            rest = decoder.unconsumed_tail
    yield decoder.flush()


def _file(module: Any, body: bytes) -> Iterator[bytes]:
    with module.open(io.BytesIO(body)) as file:
        while piece := file.read(_PIECE):
            yield piece


def _zstd(body: bytes) -> Iterator[bytes]:
    # Which library kombu has imported depends on its version and on Python's.
    if module := sys.modules.get("compression.zstd") or sys.modules.get("backports.zstd"):
        return _file(module, body)
    # This library accepts any window when kombu decompresses a whole body.
    reader = sys.modules["zstandard"].ZstdDecompressor(max_window_size=1 << 31).stream_reader(body)
    return iter(lambda: reader.read(_PIECE), b"")


def _brotli(body: bytes) -> Iterator[bytes]:
    decoder = (sys.modules.get("brotli") or sys.modules["brotlicffi"]).Decompressor()
    if not hasattr(decoder, "can_accept_more_data"):
        for start in range(0, len(body), _BROTLI_INPUT):
            yield decoder.process(body[start : start + _BROTLI_INPUT])
        return

    while piece := decoder.process(body, output_buffer_limit=_PIECE):
        yield piece
        if decoder.is_finished():
            return
        body = b""


#: The decompressed pieces of a body, for each of kombu's formats. kombu has imported the libraries that it can use.
_PIECES: dict[str, Callable[[bytes], Iterator[bytes]]] = {
    "application/x-gzip": _zlib,
    "application/x-bz2": lambda body: _file(sys.modules["bz2"], body),
    "application/x-lzma": lambda body: _file(sys.modules["lzma"], body),
    "application/x-brotli": _brotli,
    "application/zstd": _zstd,
}
