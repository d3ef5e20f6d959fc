"""A stand-in for the TLS layer of any server. It records who got through, and can forward them to a real server."""
import contextlib
import select
import socket
import ssl
import threading

REPLY = b"HTTP/1.1 400 Stand-in\r\nConnection: close\r\nContent-Length: 0\r\n\r\n"


def context(certificate, client_ca, newest=ssl.TLSVersion.MAXIMUM_SUPPORTED, key=None):
    made = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    made.load_cert_chain(certificate, key)
    made.maximum_version = newest
    made.load_verify_locations(client_ca)
    made.verify_mode = ssl.CERT_REQUIRED
    return made


class Listener:
    """`tls` is None for a server without TLS. `forward` is a port of a real server. `greeting` is for SMTP.

    `.served` has the certificate of each client that went on to speak its protocol, with or without TLS.
    """

    def __init__(self, tls, host="127.0.0.1", postgres=False, greeting=b"", forward=None):
        self.tls = tls
        self.postgres = postgres
        self.greeting = greeting
        self.forward = forward
        self.served = []
        self.socket = socket.create_server((host, 0))
        self.address = f"{host}:{self.socket.getsockname()[1]}"
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self):
        with contextlib.suppress(OSError):
            while True:
                threading.Thread(target=self.serve, args=(self.socket.accept()[0],), daemon=True).start()

    def serve(self, plain):
        with plain, contextlib.suppress(OSError):
            plain.settimeout(60)
            if self.postgres:
                plain.recv(8)
                plain.sendall(b"S" if self.tls else b"N")
            if self.tls:
                with self.tls.wrap_socket(plain.dup(), server_side=True, do_handshake_on_connect=False) as client:
                    with contextlib.suppress(ssl.SSLError):
                        client.do_handshake()
                        self.speak(client)
            elif first := plain.recv(65536):
                if first[0] != 0x16:
                    self.served.append(None)
                plain.sendall(REPLY)
            # Closing with unread data would reset the connection, and the client might miss the alert.
            plain.shutdown(socket.SHUT_WR)
            while plain.recv(65536):
                pass

    def speak(self, client):
        if self.greeting:
            client.sendall(self.greeting)
        if not (first := client.recv(65536)):
            return
        self.served.append(client.getpeercert())
        if not self.forward:
            client.sendall(REPLY)
            return
        with socket.create_connection(("127.0.0.1", self.forward)) as server:
            server.sendall(first)
            while True:
                source = client if client.pending() else select.select([client, server], [], [])[0][0]
                if not (data := source.recv(65536)):
                    return
                (server if source is client else client).sendall(data)

    def close(self):
        with contextlib.suppress(OSError):
            self.socket.shutdown(socket.SHUT_RDWR)
        self.socket.close()
