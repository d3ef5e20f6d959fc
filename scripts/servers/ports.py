"""Some free ports in a row for each instance."""
import contextlib
import random
import socket

from servers.process import Failure

LOOPBACK = "127.0.0.1"
# Below the range that the kernel gives to outgoing connections.
SIZE = 50
BLOCKS = range(20000, 30000, SIZE)
OFFSETS = {
    "amqp": 0, "management": 1, "amqps": 2, "distribution": 3, "epmd": 4, "redis": 5, "cli_first": 6, "cli_last": 9,
    "postgres1": 10, "postgres2": 11, "chroma1": 12, "chroma2": 13, "qdrant": 14, "models1": 15, "models2": 16, "consul": 17,
    "consul_rpc": 18, "consul_serf": 19,
    "second-redis": 31,
    # A second node of RabbitMQ, which some tests start.
    "second_amqp": 20, "second_distribution": 21,
    # The three nodes of a cluster.
    **{f"rabbit{number}_{port}": 22 + 3 * (number - 1) + offset for number in (1, 2, 3)
       for offset, port in enumerate(("amqp", "management", "distribution"))},
    # A cluster of Redis, and Redis under sentinels.
    **{f"redis{number}{port}": 31 + number + offset for number in range(1, 7) for port, offset in (("", 0), ("_bus", 6))},
    **{f"{name}{number}": 43 + number + offset for number in (1, 2, 3) for name, offset in (("watched", 0), ("sentinel", 3))},
}
claims = []


def free(port):
    """Whether nothing listens on the port, on loopback or on every address."""
    with socket.socket() as probe:
        probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            probe.bind((LOOPBACK, port))
            probe.listen()
        except OSError:
            return False
    return True


def listening(port):
    with contextlib.suppress(OSError), socket.create_connection((LOOPBACK, port), 1):
        return True
    return False


def choose():
    """The first port of a free block. An abstract socket keeps others away from it until this script ends."""
    for first in random.sample(BLOCKS, len(BLOCKS)):
        claim = socket.socket(socket.AF_UNIX)
        try:
            claim.bind(f"\0chard-ports-{first}")
        except OSError:
            continue
        if all(free(first + offset) for offset in range(SIZE)):
            claims.append(claim)
            return first
        claim.close()
    raise Failure(f"no {SIZE} free ports in a row between 20000 and 29999")
