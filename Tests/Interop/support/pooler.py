"""Imitates how PgBouncer with `ignore_startup_parameters = options` drops a client's settings."""
from __future__ import annotations

import socket
import struct
import threading
from urllib.parse import urlsplit

SSL_REQUEST = 80877103
GSS_REQUEST = 80877104


class Pooler:
    """Connections through `url` reach the server without the settings that they ask for at login."""

    def __init__(self, url: str) -> None:
        parts = urlsplit(url)
        self.server = (parts.hostname, parts.port or 5432)
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.url = url.replace(f"{parts.hostname}:{parts.port}", f"127.0.0.1:{self.listener.getsockname()[1]}")
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self) -> None:
        while True:
            try:
                client, _ = self.listener.accept()
            except OSError:                                      # closed
                return
            threading.Thread(target=self.serve, args=(client,), daemon=True).start()

    def serve(self, client: socket.socket) -> None:
        with client, socket.create_connection(self.server) as server:
            while True:
                packet = self.packet(client)
                if len(packet) < 4:
                    return
                if struct.unpack("!I", packet[:4])[0] not in (SSL_REQUEST, GSS_REQUEST):
                    break
                client.sendall(b"N")
            fields = packet[4:].split(b"\0")
            pairs = [(name, value) for name, value in zip(fields[::2], fields[1::2], strict=False) if name]
            kept = b"".join(name + b"\0" + value + b"\0" for name, value in pairs if name != b"options")
            server.sendall(struct.pack("!I", len(kept) + 9) + packet[:4] + kept + b"\0")
            back = threading.Thread(target=self.copy, args=(server, client), daemon=True)
            back.start()
            self.copy(client, server)
            back.join()

    @staticmethod
    def packet(client: socket.socket) -> bytes:
        """A startup packet, without its length."""
        length = client.recv(4, socket.MSG_WAITALL)
        return client.recv(struct.unpack("!I", length)[0] - 4, socket.MSG_WAITALL) if len(length) == 4 else b""

    @staticmethod
    def copy(source: socket.socket, target: socket.socket) -> None:
        try:
            while data := source.recv(65536):
                target.sendall(data)
            target.shutdown(socket.SHUT_WR)
        except OSError:                                          # the peer has closed
            pass

    def close(self) -> None:
        self.listener.close()
