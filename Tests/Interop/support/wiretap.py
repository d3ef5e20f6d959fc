"""A proxy that records everything that clients send to one of the test's servers."""

import contextlib
import socket
import threading
from urllib.parse import urlsplit


class Wiretap:
    """`url` is the same server through the proxy.

    `sent` has the bytes of each connection, and `ports` the ports from which the server sees them come.
    """

    def __init__(self, target: str) -> None:
        parts = urlsplit(target)
        self.sent: list[bytearray] = []
        self.ports: set[int] = set()
        self._target = parts.hostname, parts.port
        self._listener = socket.create_server(("127.0.0.1", 0))
        self.url = target.replace(f"{parts.hostname}:{parts.port}", f"127.0.0.1:{self._listener.getsockname()[1]}", 1)
        threading.Thread(target=self._accept, daemon=True).start()

    def close(self) -> None:
        self._listener.shutdown(socket.SHUT_RDWR)
        self._listener.close()

    def _accept(self) -> None:
        with contextlib.suppress(OSError):
            while True:
                threading.Thread(target=self._serve, args=(self._listener.accept()[0],), daemon=True).start()

    def _serve(self, client: socket.socket) -> None:
        with client, socket.create_connection(self._target) as server:
            for end in client, server:
                end.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            self.ports.add(server.getsockname()[1])
            self.sent.append(record := bytearray())
            replies = threading.Thread(target=_copy, args=(server, client, bytearray()), daemon=True)
            replies.start()
            _copy(client, server, record)
            replies.join()


def _copy(source: socket.socket, target: socket.socket, record: bytearray) -> None:
    with contextlib.suppress(OSError):
        while data := source.recv(65536):
            record += data
            target.sendall(data)
    with contextlib.suppress(OSError):
        target.shutdown(socket.SHUT_WR)
