"""Several Redis servers that belong together: a cluster of six nodes, and a master with two replicas under three sentinels."""
import shutil
import subprocess

from servers.ports import LOOPBACK
from servers.process import Failure, wait_for
from servers.redis import Redis

MASTER = "main"


class Member(Redis):
    """A server whose own files say what it is to the others, so that a restart keeps its role."""

    def prepare(self, account):
        config = self.folder / "redis.conf"
        if config.exists() and f"port {self.port}\n" in config.read_text():
            return
        # The instance has got other ports, by which the others would not find it.
        shutil.rmtree(self.folder)
        account.folder(self.folder)
        super().prepare(account)

    def ask(self, *words):
        done = subprocess.run(["redis-cli", "-h", LOOPBACK, "-p", str(self.port), *words], capture_output=True, text=True)
        return done.stdout


class ClusterNode(Member):
    """redis1 to redis6: three primaries, each with a replica."""

    names = tuple(f"redis{number}" for number in range(1, 7))

    def settings(self):
        # A node's replica takes over about two seconds after it has died.
        return [*super().settings(), "cluster-enabled yes", f"cluster-port {self.instance.ports[self.name + '_bus']}",
                "cluster-node-timeout 2000", "repl-diskless-sync-delay 0"]

    @classmethod
    def form(cls, services):
        nodes = [services[name] for name in cls.names]
        if "cluster_slots_assigned:16384" not in nodes[0].ask("cluster", "info"):
            addresses = [f"{LOOPBACK}:{node.port}" for node in nodes]
            done = subprocess.run(["redis-cli", "--cluster", "create", *addresses, "--cluster-replicas", "1", "--cluster-yes"],
                                  capture_output=True, text=True)
            if done.returncode:
                raise Failure(f"redis-cli could not form the cluster: {(done.stdout + done.stderr).strip()[-500:]}")
        wait_for(lambda: all("cluster_state:ok" in node.ask("cluster", "info") for node in nodes), 60, "the cluster is ready")
        wait_for_replicas(nodes, 3)

    @classmethod
    def url(cls, services):
        return "redis+cluster://" + ",".join(f"{LOOPBACK}:{services[name].port}" for name in cls.names) + "/0"


class Watched(Member):
    """watched1, at first the master, and its replicas watched2 and watched3."""

    names = ("watched1", "watched2", "watched3")

    def settings(self):
        first = self.instance.ports[self.names[0]]
        return [*super().settings(), "repl-diskless-sync-delay 0",
                *([] if self.port == first else [f"replicaof {LOOPBACK} {first}"])]


class Sentinel(Member):
    """sentinel1 to sentinel3."""

    names = ("sentinel1", "sentinel2", "sentinel3")

    def settings(self):
        first = self.instance.ports[Watched.names[0]]
        return [f"sentinel monitor {MASTER} {LOOPBACK} {first} 2", f"sentinel down-after-milliseconds {MASTER} 2000",
                f"sentinel failover-timeout {MASTER} 6000"]

    def command(self):
        return [*super().command(), "--sentinel"]

    @classmethod
    def form(cls, services):
        wait_for(lambda: all(services[name].ask("sentinel", "ckquorum", MASTER).startswith("OK 3") for name in cls.names), 60,
                 "the sentinels have discovered each other")
        wait_for_replicas([services[name] for name in Watched.names], 2)

    @classmethod
    def url(cls, services):
        return ";".join(f"sentinel://{LOOPBACK}:{services[name].port}" for name in cls.names) + f"/0?master_name={MASTER}"


def wait_for_replicas(servers, count):
    """One that has not finished its first copy cannot take over."""
    def linked():
        return sum("master_link_status:up" in server.ask("info", "replication") for server in servers)
    wait_for(lambda: linked() == count, 60, f"{count} replicas are in sync")


#: What `up` takes for several servers at once: their names, and who makes them one.
SETS = {"redis-cluster": (ClusterNode.names, ClusterNode), "redis-sentinel": ((*Watched.names, *Sentinel.names), Sentinel)}
KINDS = {name: kind for kind in (ClusterNode, Watched, Sentinel) for name in kind.names}
