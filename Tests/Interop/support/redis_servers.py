"""A real Redis Cluster and a real master under sentinels, as the tests see them."""
import subprocess
import time
import uuid

from redis import Redis
from redis.cluster import RedisCluster
from redis.exceptions import RedisError
from redis.sentinel import Sentinel

from .waiting import eventually

WAIT = 60


class Failing:
    """Looks at results while servers fail: what can't be read now is not there yet."""

    def mget(self, keys):
        try:
            return self.values(keys)
        except RedisError:
            return [None] * len(keys)


class Cluster(Failing):
    """`url`, `client` (redis-py's), and the servers redis1 to redis6 of scripts/services."""

    def __init__(self, services):
        self.services, self.url = services, services.url("redis-cluster")
        self.ports = [int(node.rpartition(":")[2]) for node in self.url.split("/")[2].split(",")]
        self.client = RedisCluster(host="127.0.0.1", port=self.ports[0], decode_responses=True)

    def values(self, keys):
        return self.client.mget_nonatomic(keys)

    def node(self, port, *words):
        """redis-cli at one node."""
        return subprocess.run(["redis-cli", "-p", str(port), *map(str, words)], capture_output=True, text=True).stdout.strip()

    def slots(self):
        """{port: slots} of the primaries, as the first node that answers says."""
        for port in self.ports:
            lines = [line.split() for line in self.node(port, "cluster", "nodes").splitlines()]
            owners = {int(line[1].split("@")[0].split(":")[1]): self.count(line[8:]) for line in lines
                      if "master" in line[2] and "fail" not in line[2] and line[8:]}
            if owners:
                return owners
        return {}

    @staticmethod
    def count(ranges):
        pairs = [one.split("-") for one in ranges if not one.startswith("[")]
        return sum(int(pair[-1]) - int(pair[0]) + 1 for pair in pairs)

    def owner(self, key):
        """The port of the node that has the key."""
        slot = int(self.node(self.ports[0], "cluster", "keyslot", key))
        for line in self.node(self.ports[0], "cluster", "nodes").splitlines():
            for part in line.split()[8:]:
                first, _, last = part.partition("-")
                if first.isdigit() and int(first) <= slot <= int(last or first):
                    return int(line.split()[1].split("@")[0].split(":")[1])
        raise AssertionError(f"nobody has slot {slot}")

    def id_at(self, port, prefix="celery-task-meta-"):
        """An id for a task whose result belongs to that node."""
        return eventually(lambda: next((one for one in [str(uuid.uuid4())] if self.owner(prefix + one) == port), None))

    def name(self, port):
        return f"redis{self.ports.index(port) + 1}"

    def whole(self):
        """Waits until all slots are served and each primary has a replica that could take over."""
        def look():
            states = [self.node(port, "cluster", "info") for port in self.ports]
            linked = sum("master_link_status:up" in self.node(port, "info", "replication") for port in self.ports)
            return all("cluster_state:ok" in state for state in states) and linked == 3
        eventually(look, WAIT, every=0.1, what="the cluster to be whole")

    def agrees(self):
        """Whether all nodes know the same owners of the slots; after a change they learn them one by one."""
        check = self.node(self.ports[0], "--cluster", "check", f"127.0.0.1:{self.ports[0]}")
        return "[OK] All nodes agree about slots configuration." in check

    def move_slots(self, source, target, count):
        """Moves slots with all their keys; returns when that is done."""
        eventually(self.agrees, WAIT, every=0.2, what="nodes that agree, or no slot can be moved")
        ids = [self.node(port, "cluster", "myid") for port in (source, target)]
        done = subprocess.run(
            ["redis-cli", "--cluster", "reshard", f"127.0.0.1:{source}", "--cluster-from", ids[0], "--cluster-to", ids[1],
             "--cluster-slots", str(count), "--cluster-yes"], capture_output=True, text=True)
        assert done.returncode == 0, (done.stdout + done.stderr)[-1000:]


class Watched(Failing):
    """`url`, and the servers watched1 to watched3 under the sentinels."""

    def __init__(self, services):
        self.services, self.url = services, services.url("redis-sentinel")
        hosts = self.url.partition("/0?")[0].split(";")
        self.sentinels = Sentinel([("127.0.0.1", int(host.rpartition(":")[2])) for host in hosts])
        self.first = self.sentinels.discover_master("main")[1]
        self.client = self.sentinels.master_for("main", decode_responses=True)
        self.names = {}
        for line in services.status().splitlines():
            words = line.split()
            if len(words) > 2 and words[1].startswith("watched"):
                self.names[int(line.rpartition(":")[2])] = words[1]

    def values(self, keys):
        return self.client.mget(keys)

    def master(self):
        """Its port."""
        return self.sentinels.discover_master("main")[1]

    def whole(self):
        """Waits until two replicas follow the master, so that one of them could take over."""
        def look():
            try:
                with Redis(port=self.master()) as master:
                    return master.info("replication")["connected_slaves"] == 2
            except RedisError:
                return False
        eventually(look, WAIT, every=0.1, what="two replicas")


def seconds_until_stored(bare, queue, task_id, servers):
    """How long a task of now takes until its result can be read."""
    begun = time.monotonic()
    bare.send_task(queue, "examples.add", (1, 2), task_id=task_id)
    eventually(lambda: servers.mget([f"celery-task-meta-{task_id}"]) != [None], WAIT, what="results stored again")
    return time.monotonic() - begun
