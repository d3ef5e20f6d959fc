"""Reserved loopback ports, which stay free while a test's server restarts."""
import random
import socket

CLAIMS: list[socket.socket] = []


def own_port(host: str = "127.0.0.1") -> int:
    """A port that is reserved until this process exits. The Swift tests use the same scheme (ChardTestPorts).

    The range is above the ports of `scripts/services`, and below the kernel's ephemeral ports.
    """
    while True:
        port = random.randrange(30000, 32768)
        # Only one process can bind an abstract socket's name, and the kernel frees it when that process exits.
        claim = socket.socket(socket.AF_UNIX)
        try:
            claim.bind(f"\0chard-port-{port}")
            with socket.socket() as probe:
                probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
                probe.bind((host, port))
                probe.listen()
        except OSError:
            claim.close()
            continue
        CLAIMS.append(claim)
        return port
