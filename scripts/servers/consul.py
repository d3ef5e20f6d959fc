"""One private Consul agent in its development mode: it keeps everything in memory, so a restart forgets all."""
import json
import pathlib
import shutil
import urllib.request

from servers.ports import LOOPBACK
from servers.process import Failure
from servers.stores import Web

ROOT = pathlib.Path(__file__).resolve().parents[2]


def program():
    """Where Consul is: on the PATH, or where scripts/install has unpacked it; None: nowhere."""
    unpacked = ROOT / ".run" / "consul" / "usr" / "bin" / "consul"
    return shutil.which("consul") or (str(unpacked) if unpacked.exists() else None)


class Consul(Web):
    @staticmethod
    def is_installed():
        return program() is not None

    def command(self):
        if not self.is_installed():
            raise Failure("consul is not installed: run scripts/install tests, or put one on the PATH")
        return [program(), "agent", "-dev", "-bind", LOOPBACK, "-client", LOOPBACK, "-http-port", self.port,
                "-server-port", self.instance.ports["consul_rpc"], "-serf-lan-port", self.instance.ports["consul_serf"],
                "-serf-wan-port", -1, "-dns-port", -1, "-grpc-port", -1]

    def answers(self):
        try:
            with urllib.request.urlopen(f"http://{LOOPBACK}:{self.port}/v1/status/leader", timeout=2) as answer:
                return ":" in json.load(answer)
        except (OSError, ValueError):
            return False
