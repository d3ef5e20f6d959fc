"""Makes a Redis refuse new data."""

import contextlib


@contextlib.contextmanager
def full(client):
    """The server is above its `maxmemory` meanwhile, however much is deleted."""
    before = client.config_get("maxmemory")["maxmemory"]
    client.config_set("maxmemory", 1)
    try:
        yield
    finally:
        client.config_set("maxmemory", before)
