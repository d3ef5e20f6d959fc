"""A redis-server for one test. CHARD_TEST_REDIS_SERVER names another program, such as a valkey-server."""
import os
import signal
import subprocess
from pathlib import Path

from redis import Redis
from redis.backoff import NoBackoff
from redis.exceptions import AuthenticationError, RedisError
from redis.retry import Retry

from .ports import own_port
from .waiting import eventually

PROGRAM = os.environ.get("CHARD_TEST_REDIS_SERVER", "redis-server")


class PrivateRedis:
    """`url`, `port`, and `client`, which decodes replies. The append-only file keeps the data over a kill.

    `options` are lines of redis.conf, such as "maxmemory 4mb". They take precedence over the defaults.
    """

    def __init__(self, folder: Path, *options: str, is_sentinel: bool = False) -> None:
        self.folder = folder
        self.port = own_port()
        self.is_sentinel = is_sentinel
        self.url = f"redis://127.0.0.1:{self.port}/0"
        self.client = Redis("127.0.0.1", self.port, decode_responses=True, socket_timeout=30,
                            retry=Retry(NoBackoff(), 1))
        folder.mkdir(parents=True, exist_ok=True)
        # Without fsync, each write still reaches the kernel before its reply.
        storage = [] if is_sentinel else ['save ""', "appendonly yes", "appendfsync no", "repl-diskless-sync-delay 0"]
        lines = ["bind 127.0.0.1", f"port {self.port}", f'dir "{folder}"', *storage, *options]
        (folder / "redis.conf").write_text("\n".join(lines) + "\n")
        self.start()

    @property
    def running(self) -> bool:
        return self.process.poll() is None

    def log(self) -> str:
        return (self.folder / "redis.log").read_text()

    def start(self) -> None:
        """Returns when the server has loaded its data."""
        # The kernel ends the server if the tests are killed.
        command = ["setpriv", "--pdeathsig", "KILL", PROGRAM, str(self.folder / "redis.conf")]
        with open(self.folder / "redis.log", "ab") as log:
            self.process = subprocess.Popen([*command, *(["--sentinel"] if self.is_sentinel else [])],
                                            stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        eventually(self._answers, what="Redis to answer")

    def _answers(self) -> bool:
        assert self.running, f"Redis ended with {self.process.returncode}:\n{self.log()}"
        try:
            return bool(self.client.ping())
        except AuthenticationError:
            return True
        except RedisError:
            return False

    def stop(self) -> None:
        self._end(signal.SIGTERM)

    def kill(self) -> None:
        self._end(signal.SIGKILL)

    def _end(self, number: int) -> None:
        self.process.send_signal(number)
        self.thaw()
        self.process.wait(30)
        self.client.connection_pool.disconnect()

    def restart(self) -> None:
        self.stop()
        self.start()

    def freeze(self) -> None:
        self.process.send_signal(signal.SIGSTOP)

    def thaw(self) -> None:
        self.process.send_signal(signal.SIGCONT)

    def calls(self, command: str | None = None) -> int:
        """How often a command has run, or any but INFO. Commands inside scripts count too."""
        stats = self.client.info("commandstats")
        names = [f"cmdstat_{command}"] if command else set(stats) - {"cmdstat_info"}
        return sum(stats[name]["calls"] for name in names if name in stats)
