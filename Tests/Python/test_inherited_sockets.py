"""A new child does not share the connections that the main process has opened since the pool started."""

import os
import socket

from chard_worker._main import inherited_sockets


def test_only_new_connections_are_closed():
    listener = socket.socket(socket.AF_UNIX)
    listener.bind(f"\0chard-test-{os.getpid()}")
    listener.listen()

    def connect():
        client = socket.socket(socket.AF_UNIX)
        client.connect(listener.getsockname())
        server, _ = listener.accept()
        server.sendall(b"reply")
        return client, server

    old = connect()
    keep = set(inherited_sockets.open_sockets().values()) - {os.fstat(listener.fileno()).st_ino}
    new = connect()
    pair = socket.socketpair()
    pair[1].sendall(b"reply")
    inherited_sockets.disconnect(keep)
    assert [one[0].recv(5) for one in (old, new, pair, connect())] == [b"reply", b"", b"reply", b"reply"]
