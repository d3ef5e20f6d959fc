"""`worker.max_body_size` counts the size after decompression."""

import bz2
import gzip
import tracemalloc

import pytest
import zstandard
from chard_worker._child import body_size
from chard_worker._child.message import Message
from kombu import compression
from kombu.exceptions import DecodeError

LIMIT = 200_000
#: Newer versions of kombu look for another library.
if "application/zstd" not in compression.encoders():
    compression.register(zstandard.compress, zstandard.decompress, "application/zstd")


@pytest.fixture(autouse=True)
def limit():
    body_size.limit = LIMIT


def body_of(size):
    return b"[[1], {}, null]".ljust(size)


def unpack(body, method):
    properties = {"content_type": "application/json", "content_encoding": "utf-8"}
    message = Message([{"task": "a", "compression": method}, properties, "", "q", False], body)
    message.unpack({"application/json"})
    return message.payload[0]


@pytest.mark.parametrize("method", compression.encoders())
def test_a_body_may_have_the_limit_and_no_more(method):
    assert unpack(*compression.compress(body_of(LIMIT), method)) == [1]
    with pytest.raises(DecodeError, match="worker.max_body_size of 200000 bytes"):
        unpack(*compression.compress(body_of(LIMIT + 1), method))


@pytest.mark.parametrize("method", compression.encoders())
def test_a_bomb_is_not_inflated(method):
    bomb = compression.compress(body_of(16 << 20), method)
    tracemalloc.start()
    with pytest.raises(DecodeError):
        unpack(*bomb)
    # The dictionary of xz has 8 MiB.
    assert tracemalloc.get_traced_memory()[1] < 10 << 20


def test_all_streams_of_a_body_count():
    with pytest.raises(DecodeError):
        unpack(bz2.compress(body_of(LIMIT)) + bz2.compress(b" "), "application/x-bz2")


@pytest.mark.parametrize("method", ["application/x-own", "application/x-gzip"])
def test_the_apps_own_compression_works_and_has_the_limit(method):
    compression.register(gzip.compress, gzip.decompress, method)
    assert unpack(gzip.compress(body_of(LIMIT)), method) == [1]
    with pytest.raises(DecodeError):
        unpack(gzip.compress(body_of(LIMIT + 1)), method)
