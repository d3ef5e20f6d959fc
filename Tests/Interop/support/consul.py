"""Consul by its HTTP API, as anybody may call it, and agents of a test's own: clusters, with ACLs, with TLS."""
import base64
import json
import os
import signal
import ssl
import subprocess
import urllib.error
import urllib.request
import uuid

from servers.consul import program

from .ports import own_port
from .waiting import eventually


class Consul:
    """One agent as a client sees it."""

    def __init__(self, url, token=None, ca=None):
        self.url, self.token = url, token
        self.context = ssl.create_default_context(cafile=ca) if ca else None

    def call(self, method, path, body=None, timeout=10):
        data = body if isinstance(body, bytes) else None if body is None else json.dumps(body).encode()
        request = urllib.request.Request(f"{self.url}/v1/{path}", data, method=method)
        if self.token:
            request.add_header("X-Consul-Token", self.token)
        with urllib.request.urlopen(request, timeout=timeout, context=self.context) as answer:
            return json.loads(answer.read() or b"null")

    def services(self, name):
        """What `health/service` says of it: [{"Service": …, "Checks": …}]."""
        return self.call("GET", f"health/service/{name}")

    def passing(self, name):
        return self.call("GET", f"health/service/{name}?passing")

    def register(self, name, host, port, tags=(), id=None):
        """A service without a check, which counts as healthy. Returns its id."""
        id = id or f"{name}-{port}"
        self.call("PUT", "agent/service/register", {"ID": id, "Name": name, "Address": host, "Port": port, "Tags": list(tags)})
        return id

    def deregister(self, id):
        self.call("PUT", f"agent/service/deregister/{id}")

    def put(self, key, value):
        assert self.call("PUT", f"kv/{key}", value.encode()) is True

    def get(self, key):
        """(value, session) or None."""
        try:
            entry = self.call("GET", f"kv/{key}")[0]
        except urllib.error.HTTPError as error:
            assert error.code == 404, error
            return None
        return base64.b64decode(entry["Value"] or "").decode(), entry.get("Session")

    def delete(self, key, recurse=False):
        self.call("DELETE", f"kv/{key}{'?recurse' if recurse else ''}")

    @property
    def leader(self):
        try:
            return self.call("GET", "status/leader", timeout=2)
        except OSError:
            return ""


class Agent:
    """A server of a test's own, in a folder of its own; ended by its pid."""

    def __init__(self, folder, host="127.0.0.1", **settings):
        self.folder = folder / f"consul-{uuid.uuid4().hex[:8]}"
        self.folder.mkdir()
        self.log = self.folder / "log"
        self.settings = {
            "node_name": self.folder.name, "server": True, "data_dir": str(self.folder / "data"), "bind_addr": host,
            "client_addr": host, "performance": {"raft_multiplier": 1}, "disable_update_check": True,
            "leave_on_terminate": False, **settings}
        self.process = None

    def start(self):
        (self.folder / "agent.json").write_text(json.dumps(self.settings))
        with open(self.log, "ab") as log:
            self.process = subprocess.Popen([program(), "agent", "-config-file", str(self.folder / "agent.json")],
                                            stdin=subprocess.DEVNULL, stdout=log, stderr=log, start_new_session=True)
        return self

    def signal(self, number):
        os.kill(self.process.pid, number)

    def end(self):
        if self.process and self.process.poll() is None:
            self.signal(signal.SIGCONT)
            self.process.kill()
            self.process.wait(20)


def single(folder, **settings):
    """One server by itself; `(agent, port)`, running."""
    http, server, serf = own_port(), own_port(), own_port()
    ports = {"http": http, "dns": -1, "grpc": -1, "serf_lan": serf, "serf_wan": -1, "server": server,
             **settings.pop("ports", {})}
    return Agent(folder, bootstrap_expect=1, ports=ports, **settings).start(), http


def cluster(folder):
    """Three servers that elect a leader: [(agent, client)]."""
    http, server, serf = own_port(), own_port(), own_port()
    hosts = ["127.0.0.1", "127.0.0.2", "127.0.0.3"]
    agents = [Agent(folder, host, bootstrap_expect=3, retry_join=[f"{one}:{serf}" for one in hosts], retry_interval="1s",
                    ports={"http": http, "dns": -1, "grpc": -1, "serf_lan": serf, "serf_wan": -1, "server": server})
              for host in hosts]
    for agent in agents:
        agent.start()
    clients = [Consul(f"http://{host}:{http}") for host in hosts]

    def voters():
        try:
            found = clients[0].call("GET", "operator/autopilot/health")["Servers"]
        except OSError:
            return 0
        return sum(one["Healthy"] and one["Voter"] for one in found)
    eventually(lambda: voters() == 3, 60, every=0.2, what="three healthy voters")
    return list(zip(agents, clients))
