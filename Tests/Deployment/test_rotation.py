"""Load with certificates from Vault that live for one minute, while the CA is replaced. No task may be lost.

The commands come from docs/security/certificates.md. CHARD_TEST_ROTATION_SECONDS sets the duration (default 600,
at least 120).
"""
import contextlib
import json
import os
import re
import shutil
import subprocess
import time
import uuid
from concurrent.futures import ThreadPoolExecutor
from threading import Event

import pytest
import redis as redis_client
import yaml
from conftest import CHARD, EXAMPLE_WORKER, clean_environment
from support.authority import request
from support.broker import Bare
from support.ledger import Ledger, key
from support.ports import own_port
from support.process import WorkerProcess
from support.services import ROOT, Services
from support.waiting import eventually

SECONDS = max(120, int(os.environ.get("CHARD_TEST_ROTATION_SECONDS", "600")))
RENEWAL_SECONDS = 20
PROGRAMS = ROOT / ".run" / "vault" / "bin"
KEY = uuid.uuid4().hex + uuid.uuid4().hex
SETUP, RENEW, ROTATE = re.findall(r"^```sh\n(.*?)^```", (ROOT / "docs/security/certificates.md").read_text(),
                                  re.M | re.S)


class Vault:
    """A development server, and the token of a machine that may only renew its certificate."""

    def __init__(self, folder):
        address = f"127.0.0.1:{own_port()}"
        token = uuid.uuid4().hex
        self.environment = {"PATH": f"{PROGRAMS}:{os.environ['PATH']}", "HOME": str(folder),
                            "VAULT_ADDR": f"http://{address}", "VAULT_TOKEN": token}
        self.process = WorkerProcess([PROGRAMS / "vault", "server", "-dev", "-dev-no-store-token",
                                      f"-dev-listen-address={address}", f"-dev-root-token-id={token}"],
                                     folder / "vault.log", self.environment)

    def set_up(self):
        self.process.wait_for_log("Root Token", 120)
        self.run(SETUP)
        self.machine = self.run("vault token create -policy=chard-renew -field=token")

    def run(self, script, *arguments, **variables):
        done = subprocess.run(["sh", "-ec", script, "script", *map(str, arguments)], text=True, capture_output=True,
                              env={**self.environment, **variables}, timeout=120, check=False)
        assert done.returncode == 0, done.stderr
        return done.stdout

    def renew(self, folder, lifetime="60s"):
        folder.mkdir(exist_ok=True)
        self.run(RENEW, "chard.internal", folder, lifetime, VAULT_TOKEN=self.machine)


class Site:
    def __init__(self, folder, stack):
        self.folder = folder
        self.stack = stack
        self.own = str(folder / "certs" / "tls.pem")
        self.ca = str(folder / "certs" / "ca.pem")
        self.ports = {name: own_port() for name in ("health", "monitor", "gateway", "redis", "rediss")}
        self.services = Services("rotation")
        # The broker's files are about to be replaced, so the instance is of no use afterwards.
        stack.callback(self.services, "wipe")
        self.vault = Vault(folder)
        stack.callback(self.vault.process.kill)
        self.vault.set_up()
        self.vault.renew(folder / "certs")
        self.start("redis", "redis-server", "--bind", "127.0.0.1", "--port", self.ports["redis"], "--save", "",
                   "--tls-port", self.ports["rediss"], "--tls-ca-cert-file", self.ca, "--tls-cert-file", self.own,
                   "--tls-key-file", self.own).wait_for_log("Ready to accept connections")
        self.redis = stack.enter_context(redis_client.Redis(port=self.ports["redis"], socket_timeout=60))
        self.reload_servers()
        (folder / "queues.yaml").write_text(yaml.safe_dump({
            "tls": {"ca": self.ca, "certificate": self.own, "key": self.own, "require_client_certificate": True},
            "broker": {"url": self.services.environment["CHARD_TEST_BROKER_TLS_URL"]},
            "result_backend": {"url": f"rediss://localhost:{self.ports['rediss']}/0?ssl_cert_reqs=required"},
            "queues": {"work": {"routes": ["*"], "concurrency": 8}},
            "health": {"port": self.ports["health"]},
            "monitor": {"port": self.ports["monitor"], "history": ":memory:"},
            "gateway": {"port": self.ports["gateway"], "check_task_names": False,
                        "clients": {"load": {"token": KEY, "tasks": ["examples.add"]}}},
        }))
        self.worker = self.start("worker", EXAMPLE_WORKER).wait_ready()
        self.programs = [self.worker, self.start("monitor", CHARD, "monitor"), self.start("gateway", CHARD, "gateway")]
        for program in self.programs[1:]:
            program.wait_for_log(" is at https://", 60)

    def start(self, name, *command):
        process = WorkerProcess(list(map(str, command)), self.folder / f"{name}.log", clean_environment())
        self.stack.callback(process.kill)
        return process

    def reload_servers(self):
        folder = ROOT / ".run" / "rotation" / "tls"
        for name, source in (("ca.pem", self.ca), ("server.pem", self.own), ("server-key.pem", self.own)):
            shutil.copyfile(source, folder / "next")
            (folder / "next").replace(folder / name)
        self.services("eval", "ssl:clear_pem_cache().")
        self.redis.config_set("tls-cert-file", self.own)

    def cut_connections(self):
        """An open connection outlives its certificates, so only new ones prove the renewal."""
        self.services("eval", 'rabbit_networking:close_all_connections("renewed").')
        self.redis.client_kill_filter(_type="normal")

    def call(self, server, path, body=None, headers=None):
        return request(self.ports[server], path, self.ca, self.own, body, headers)

    def call_gateway(self, done):
        """Sends tasks, each on a new connection, and returns their IDs. A failed handshake raises an error."""
        ids = []
        while not done.wait(0.05):
            headers = {"Authorization": f"Bearer {KEY}", "Content-Type": "application/json",
                       "Idempotency-Key": uuid.uuid4().hex}

            def send(headers=headers):
                status, text = self.call("gateway", "/v1/tasks", '{"task": "examples.add", "args": [1, 2]}', headers)
                assert status < 300 or status in (409, 503), text
                return status < 300 and json.loads(text)["id"]
            ids.append(eventually(send, 60, 0.1, what="an accepted task"))
        return ids


@pytest.mark.limit(SECONDS + 900)
@pytest.mark.skipif(not shutil.which("micromamba") and not PROGRAMS.exists(), reason="Vault needs micromamba")
def test_no_task_is_lost_while_certificates_and_the_ca_change(tmp_path, request, tell):
    subprocess.run([ROOT / "scripts" / "install", "vault"], check=True)
    with contextlib.ExitStack() as stack:
        site = Site(tmp_path, stack)
        request.node.workers = site.programs
        site.vault.renew(tmp_path / "former", "24h")
        former = str(tmp_path / "former" / "tls.pem")
        assert accepts(site, former)
        ledger = Ledger(site.services.broker, "work", tmp_path / "lines")
        done = Event()
        caller = stack.enter_context(ThreadPoolExecutor(1)).submit(site.call_gateway, done)
        stack.callback(done.set)
        stack.callback(ledger.done.set)
        ledger.start()
        rounds = SECONDS // RENEWAL_SECONDS
        began = time.monotonic()
        steps = dict(zip((rounds // 4, rounds // 2, rounds * 3 // 4), ROTATE.splitlines(), strict=True))
        for number in range(rounds):
            if caller.done():
                caller.result()
            if number in steps:
                site.vault.run(steps[number])
            site.vault.renew(tmp_path / "certs")
            site.reload_servers()
            site.cut_connections()
            ledger.goes_on(site.redis)
            for server in ("health", "monitor", "gateway"):
                eventually(lambda server=server: site.call(server, "/ready")[0] == 200, 60, 0.2, what=server)
            time.sleep(max(2, began + (number + 1) * RENEWAL_SECONDS - time.monotonic()))
        done.set()
        ledger.finish()
        sent = [key(one) for one in caller.result()]
        eventually(lambda: all(site.redis.mget(sent)), 120, 0.5, what="the results of the gateway's tasks")
        assert {json.loads(stored)["result"] for stored in site.redis.mget(sent)} == {3}
        with contextlib.closing(Bare(site.services.broker)) as bare:
            tell(f"{rounds} renewals, {len(sent)} tasks through the gateway, {ledger.balance(site.redis, bare)}")
        assert not accepts(site, former), "the old CA is still trusted"
        assert all(program.running and "restarting" not in program.log() for program in site.programs)


def accepts(site, certificate):
    """Whether any of the three servers accepts this client certificate."""
    for server in ("health", "monitor", "gateway"):
        with contextlib.suppress(OSError):
            return request(site.ports[server], "/live", site.ca, certificate)[0] == 200
    return False
