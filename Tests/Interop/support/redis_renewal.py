"""Makes a Redis of scripts/services as good as new. Emptying it costs far less than starting it."""

import shutil

from redis import Redis
from redis.backoff import NoBackoff
from redis.exceptions import RedisError
from redis.retry import Retry

#: A test that restarts the server waits while it reads its append-only file, which emptying does not shorten.
LARGEST_LOG = 1_000_000
#: The settings and users of each server when it was new, by its port.
FIRST_STATES = {}
EMPTYING = (
    "CLIENT KILL TYPE normal",
    "CLIENT KILL TYPE pubsub",
    "FLUSHALL SYNC",
    "SCRIPT FLUSH SYNC",
    "FUNCTION FLUSH SYNC",
    "ACL LOG RESET",
    "SLOWLOG RESET",
    "CONFIG RESETSTAT",
)


def renew(server):
    """Restarts the server without its data, unless only its keys, scripts and clients differ from a new one's."""
    if server.port in FIRST_STATES and emptied(server.port):
        return
    server.kill()
    shutil.rmtree(server.folder, ignore_errors=True)
    server.start()
    with connect(server.port, timeout=60) as client:
        FIRST_STATES[server.port] = state(client)


def connect(port, timeout):
    return Redis("127.0.0.1", port, socket_timeout=timeout, retry=Retry(NoBackoff(), 0))


def state(client):
    return client.config_get(), client.acl_list()


def emptied(port):
    try:
        with connect(port, timeout=2) as client:
            if state(client) != FIRST_STATES[port] or client.info("persistence")["aof_current_size"] > LARGEST_LOG:
                return False
            for command in EMPTYING:
                client.execute_command(*command.split())
        return True
    except RedisError:  # stopped, frozen, paused, or behind a password
        return False
