"""HTTPS on the health port, the monitor and the gateway: client certificates, renewal, expiry and probes."""
import contextlib
import json
import os
import re
import socket
import ssl
import subprocess
import time
import uuid

import pytest
import yaml
from conftest import CHARD, Command, clean_environment
from support import consul as consuls
from support.authority import CLIENT, Authority, request
from support.gateway import KEY, digest
from support.http_server import Endpoint
from support.ports import own_port
from support.process import WorkerProcess
from support.services import ROOT
from support.waiting import eventually

pytestmark = pytest.mark.chard
SERVERS = ["health", "monitor", "gateway"]
CALLER = {"Authorization": f"Bearer {KEY}", "Content-Type": "application/json"}


class Site:
    """A worker, a monitor and a gateway that get their certificates from the shared `tls` block."""

    def __init__(self, folder, broker, backend, receiver):
        self.folder = folder
        self.authority = Authority(folder)
        self.receiver = receiver
        self.client = self.authority.issue(usage=[CLIENT])
        self.install(self.authority.issue(), self.authority.file)
        self.ports = {server: own_port() for server in SERVERS}
        self.chard = Command(broker, backend, folder)
        self.config = folder / "queues.yaml"
        own = str(folder / "tls.pem")
        ca = str(folder / "ca.pem")
        self.hooks = f"https://127.0.0.1:{receiver.server.server_port}"
        webhooks = {"allow": [self.hooks], "networks": ["127.0.0.1"], "secret": "whsec_" + "QUJD" * 11,
                    "timeout": "60s"}
        self.config.write_text(yaml.safe_dump({
            "tls": {"ca": ca, "certificate": own, "key": own, "require_client_certificate": True},
            "broker": {"url": broker},
            "result_backend": {"url": backend, "key_prefix": f"{uuid.uuid4().hex[:8]}:"},
            "queues": {"work": {"routes": ["ai.*"]}},
            "health": {"port": self.ports["health"], "tls": {"min_version": 1.3}},
            "monitor": {"port": self.ports["monitor"], "history": ":memory:"},
            "gateway": {"port": self.ports["gateway"], "timeout": "30s", "check_task_names": False, "clients": {
                "shop": {"token": digest(KEY), "tasks": ["ai.inference.echo"], "webhooks": webhooks}}},
        }))

    def install(self, certificate, ca):
        """Swaps symbolic links, as Kubernetes does."""
        for name, target in (("tls.pem", certificate), ("ca.pem", ca)):
            (self.folder / "next").symlink_to(target)
            (self.folder / "next").replace(self.folder / name)

    def get(self, server, path="/live", authority=None, client=None):
        return request(self.ports[server], path, (authority or self.authority).file, client or self.client)

    def wait_for(self, authority, client):
        def responds(server):
            with contextlib.suppress(OSError):
                return self.get(server, "/live", authority, client)[0] == 200
        eventually(lambda: all(map(responds, SERVERS)), 60, 0.1, what="responses from all three servers")


@pytest.fixture(scope="module")
def site(tmp_path_factory, services):
    folder = tmp_path_factory.mktemp("tls")
    with contextlib.ExitStack() as stack:
        broker = stack.enter_context(services.virtual_host("tls"))
        receiver = stack.enter_context(contextlib.closing(Endpoint(tls=ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER))))
        site = Site(folder, broker, services.backend, receiver)
        receiver.tls.load_cert_chain(site.authority.issue())
        for words in (["worker", "--without-mingle", "-n", "tls@test"], ["monitor"], ["gateway"]):
            process = WorkerProcess([CHARD, *words], folder / f"{words[0]}.log", clean_environment())
            stack.callback(process.kill)
        site.wait_for(site.authority, site.client)
        eventually(lambda: all(site.get(server, "/ready")[0] == 200 for server in SERVERS), 60, 0.1, what="readiness")
        yield site


@pytest.fixture
def renewed(site):
    """The site, for a test that replaces its files."""
    before = [os.readlink(site.folder / name) for name in ("tls.pem", "ca.pem")]
    yield site
    site.install(*before)
    site.wait_for(site.authority, site.client)


@pytest.mark.parametrize("server", SERVERS)
@pytest.mark.parametrize(("make", "alert"), [
    (lambda site: None, "HANDSHAKE_FAILURE|CERTIFICATE_REQUIRED"),
    (lambda site: Authority(site.folder).issue(), "UNKNOWN_CA"),
    (lambda site: site.authority.issue(hours=(-2, -1)), "CERTIFICATE_EXPIRED"),
], ids=["none", "wrong-ca", "expired"])
def test_a_client_without_a_valid_certificate_gets_an_alert(site, server, make, alert):
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.load_verify_locations(site.authority.file)
    if certificate := make(site):
        context.load_cert_chain(certificate)
    # With TLS 1.3 the alert follows the client's side of the handshake. A request could fail before it is read.
    with (socket.create_connection(("127.0.0.1", site.ports[server]), 60) as plain,
          pytest.raises(ssl.SSLError, match=alert), context.wrap_socket(plain, server_hostname="localhost") as secure):
        secure.recv(1)


def test_the_minimum_version_is_set_for_each_server(site):
    def status(server):
        return request(site.ports[server], "/live", site.authority.file, site.client, newest=ssl.TLSVersion.TLSv1_2)[0]
    assert status("monitor") == status("gateway") == 200
    with pytest.raises(ssl.SSLError, match="PROTOCOL_VERSION"):
        status("health")


def test_a_new_ca_needs_no_restart(renewed):
    site = renewed
    authority = Authority(renewed.folder)
    site.install(authority.issue(), authority.file)
    site.wait_for(authority, authority.issue())

    def rejects_the_old_ca(server):
        try:
            site.get(server, "/live", authority, site.client)
        except OSError:
            return True
    assert all(map(rejects_the_old_ca, SERVERS))


def test_expiry_is_reported_before_it_harms(renewed):
    site = renewed
    own = renewed.folder / "tls.pem"

    def sample(server, name):
        text = site.get(server, "/metrics")[1]
        return float(re.search(rf'^{name}{{setting="[\w.]+",file="{own}"}} (\S+)$', text, re.M)[1])
    assert [sample(server, "chard_certificate_expiring") for server in SERVERS] == [0, 0, 0]
    site.install(site.authority.issue(hours=(-21, 3)), site.authority.file)
    for server in SERVERS:
        assert json.loads(site.get(server, "/health")[1])["checks"]["certificates"].startswith("warning: ")
        assert sample(server, "chard_certificate_expiring") == 1
        expiry = sample(server, "chard_certificate_expiry_timestamp_seconds")
        assert expiry == pytest.approx(time.time() + 3 * 3600, abs=600)
    assert re.search(rf"note +certificates .*{own}, expires in \dh; renew it", site.chard("check", status=None)[0])
    assert '"expiring"' in site.chard("inspect", "stats", "--json", "--timeout", "30", "-d", "tls@test")[0]


@pytest.mark.parametrize("server", SERVERS)
def test_the_health_check_of_the_image_presents_a_certificate(site, server, tmp_path):
    (tmp_path / "chard").symlink_to(CHARD)
    environment = {**clean_environment(), "CHARD_CONFIG": str(site.config), "PATH": f"{tmp_path}:{os.environ['PATH']}",
                   "HEALTHCHECK_STATE": str(tmp_path / "ready")}
    (tmp_path / "ready").touch()                            # so it calls /live, which a busy machine cannot fail
    done = subprocess.run([ROOT / "deploy" / "healthcheck", str(site.ports[server])], env=environment, text=True,
                          capture_output=True, timeout=60, check=False)
    assert done.returncode == 0, done.stderr
    assert json.loads(done.stdout)["kind"] == server.replace("health", "worker")


def test_a_probe_fails_without_an_accepted_certificate(site):
    other = Authority(site.folder).issue()
    _, error = site.chard("probe", "live", status=1, env={"CHARD_TLS_CERTIFICATE": other, "CHARD_TLS_KEY": other})
    assert f"cannot call https://127.0.0.1:{site.ports['health']}/live" in error


def test_a_probe_names_its_own_unusable_certificate(site):
    other = Authority(site.folder).issue()
    _, error = site.chard("probe", "live", status=1, env={"CHARD_TLS_CERTIFICATE": other, "CHARD_TLS_KEY": site.client})
    assert f"{other}, cannot be used" in error and "is running" not in error


def test_a_webhook_is_delivered_to_a_server_with_a_private_ca(site):
    site.receiver.on("/done", (200, ""))
    body = json.dumps({"task": "ai.inference.echo", "args": ["hello"], "webhook": f"{site.hooks}/done"})
    status, text = request(site.ports["gateway"], "/v1/tasks", site.authority.file, site.client, body, CALLER)
    assert status in (200, 201, 202), text
    [(_, _, sent, _), *_] = eventually(lambda: site.receiver.asked("/done"), 60, what="the webhook")
    assert b"hello" in sent


def test_a_certificate_for_clients_only_stops_a_server(site):
    _, error = site.chard("gateway", "--port", "0", status=1,
                          env={"CHARD_TLS_CERTIFICATE": site.client, "CHARD_TLS_KEY": site.client})
    assert "is not for servers" in error and "gateway.tls.enabled: false" in error


def test_an_expired_certificate_is_a_problem_and_an_alert(renewed):
    site = renewed
    client = site.authority.issue(hours=(-2, -1))
    environment = {"CHARD_TLS_CERTIFICATE": client, "CHARD_TLS_KEY": client}
    assert re.search(r"PROBLEM +certificates .* expired \d+m ago", site.chard("check", status=1, env=environment)[0])
    site.install(site.authority.issue(hours=(-21, 3)), site.authority.file)
    eventually(lambda: 'chard_alerts_firing{severity="warning"} 0' not in site.get("monitor", "/metrics")[1]
               and "tls.pem, expires in" in site.get("monitor", "/alerts")[1], 180, 1, what="the alert")


def test_an_expired_certificate_fails_only_the_readiness_check(worker, queue, chard, tmp_path):
    expired = Authority(tmp_path).issue(hours=(-2, -1))
    environment = {"CHARD_HEALTH_PORT": str(own_port()), "CHARD_HEALTH_TLS_CERTIFICATE": expired,
                   "CHARD_HEALTH_TLS_KEY": expired}
    worker(queue, program=[CHARD, "worker"], routes=["ai.*"], env=environment)
    chard("probe", "live", env=environment)
    checks = json.loads(chard("probe", "ready", status=1, env=environment)[0])["checks"]
    assert checks["certificates"].startswith(f"impaired: the certificate of health, {expired}, expired")


@pytest.mark.skipif(consuls.program() is None, reason="Consul is not installed")
def test_consul_checks_a_port_that_requires_client_certificates(worker, queue, tmp_path):
    authority = Authority(tmp_path)
    own = authority.issue()
    agent, port = consuls.single(tmp_path, ca_file=authority.file, cert_file=own, key_file=own,
                                 enable_agent_tls_for_checks=True)
    try:
        consul = consuls.Consul(f"http://127.0.0.1:{port}")
        eventually(lambda: consul.leader, 60, what="a leader")
        tls = {"ca": authority.file, "certificate": own, "key": own, "require_client_certificate": True}
        process = worker(queue, program=[CHARD, "worker"], routes=["ai.*"],
                         top={"consul": {"url": consul.url, "check_interval": "1s"}, "health": {"tls": tls}})
        [found] = eventually(lambda: consul.passing("chard-worker"), 60, what="a passing check")
        assert found["Service"]["Meta"]["scheme"] == "https"
        process.stop()
    finally:
        agent.end()
