"""Several engines on this machine that are one Swarm: each in a network namespace of its own, on one bridge."""
import os
import pathlib
import subprocess

from engines.engine import Engine
from servers.process import Failure, say

BRIDGE, SUBNET = "chardbr0", "10.88.0"
# Docker's rules drop what is forwarded, and bridged frames pass through them, too.
GATE = ["FORWARD", "-i", BRIDGE, "-o", BRIDGE, "-j", "ACCEPT"]


def run(*words, check=True):
    done = subprocess.run(words, capture_output=True, text=True, check=False)
    if check and done.returncode:
        raise Failure(f"{' '.join(words)}: {done.stderr.strip()}")
    return done.returncode == 0


class Nodes:
    """`count` managers: node1, node2, … at 10.88.0.11, 10.88.0.12, …"""

    def __init__(self, folder, count=3):
        self.folder = pathlib.Path(folder)
        self.engines = [Engine(self.folder / f"node{number}", f"chard{number}", f"{SUBNET}.{10 + number}")
                        for number in range(1, count + 1)]

    def up(self, source):
        """Starts them with the images of `source`, an Engine."""
        run("ip", "link", "add", BRIDGE, "type", "bridge", check=False)
        run("ip", "address", "replace", f"{SUBNET}.1/24", "dev", BRIDGE)
        run("ip", "link", "set", BRIDGE, "up")
        run("iptables", "-C", *GATE, check=False) or run("iptables", "-I", *GATE)
        for engine in self.engines:
            self.connect(engine)
            engine.start()
        self.copy_images(source)
        first = self.engines[0]
        first.docker("swarm", "init", "--advertise-addr", first.address)
        token = first.docker("swarm", "join-token", "-q", "manager")
        for engine in self.engines[1:]:
            engine.docker("swarm", "join", "--token", token, "--advertise-addr", engine.address, f"{first.address}:2377")
        for engine in self.engines:
            engine.balance()

    def connect(self, engine):
        """A namespace with one address and no way out: a task's start tries to pull its image, and must fail at once."""
        name, outside = engine.network, f"{engine.network}v"
        if not run("ip", "netns", "add", name, check=False):
            return
        run("ip", "link", "add", outside, "type", "veth", "peer", "name", "eth0", "netns", name)
        run("ip", "link", "set", outside, "master", BRIDGE, "up")
        run("ip", "-n", name, "address", "add", f"{engine.address}/24", "dev", "eth0")
        run("ip", "-n", name, "link", "set", "eth0", "up")
        run("ip", "-n", name, "link", "set", "lo", "up")

    def copy_images(self, source):
        tags = source.docker("image", "ls", "--format", "{{.Repository}}:{{.Tag}}").split()
        wanted = [tag for tag in tags if "<none>" not in tag and not tag.startswith(("chard-stand-ins", "debian:", "swift:"))]
        packed = self.folder / "images.tar"
        source.docker("save", "-o", packed, *wanted, seconds=600)
        say(f"copying {packed.stat().st_size >> 20} MB of images to {len(self.engines)} engines")
        for engine in self.engines:
            engine.docker("load", "-q", "-i", packed, seconds=600)
        packed.unlink()

    def cut(self, number):
        """The node loses its network; its containers go on running."""
        run("ip", "link", "set", f"chard{number}v", "down")

    def heal(self, number):
        run("ip", "link", "set", f"chard{number}v", "up")

    def wipe(self):
        for engine in self.engines:
            engine.wipe()
            run("ip", "netns", "delete", engine.network, check=False)
            run("ip", "link", "delete", f"{engine.network}v", check=False)
        run("ip", "link", "delete", BRIDGE, check=False)
        run("iptables", "-D", *GATE, check=False)
        if self.folder.exists() and not os.listdir(self.folder):
            self.folder.rmdir()
