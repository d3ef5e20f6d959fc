"""Reserved loopback ports, which stay free while a test's server restarts."""
import random
import socket

PORTS = range(30000, 32768)
CLAIMS: list[socket.socket] = []


def own_port(host: str = "127.0.0.1") -> int:
    """A port that is reserved until this process exits. The Swift tests use the same scheme (ChardTestPorts).

    The range is above the ports of `scripts/services`, and below the kernel's ephemeral ports.
    """
    for port in random.sample(PORTS, len(PORTS)):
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
    raise OSError(f"no port from {PORTS[0]} to {PORTS[-1]} is free on {host}: end other test runs")
