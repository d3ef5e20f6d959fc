"""Makes a Redis of scripts/services as good as new. Emptying it costs far less than starting it."""

import contextlib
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


def rest(port):
    """Redis 8 collects its allocator's statistics on each tick of its timer, so an unused server gets fewer ticks."""
    set_ticks(port, 2)


def wake_all():
    """For whoever uses the servers after the tests."""
    for port, (settings, _) in FIRST_STATES.items():
        set_ticks(port, settings["hz"])


def set_ticks(port, per_second):
    with contextlib.suppress(RedisError), connect(port, timeout=2) as client:
        client.config_set("hz", per_second)


def connect(port, timeout):
    return Redis("127.0.0.1", port, socket_timeout=timeout, retry=Retry(NoBackoff(), 0))


def state(client):
    return client.config_get(), client.acl_list()


def emptied(port):
    try:
        with connect(port, timeout=2) as client:
            client.config_set("hz", FIRST_STATES[port][0]["hz"])
            if state(client) != FIRST_STATES[port] or client.info("persistence")["aof_current_size"] > LARGEST_LOG:
                return False
            for command in EMPTYING:
                client.execute_command(*command.split())
        return True
    except RedisError:  # stopped, frozen, paused, or behind a password
        return False
