"""Every outgoing connection uses its `tls` block, and refuses a server that it cannot trust."""

import json
import os
import re
import shutil
import ssl
import subprocess
from contextlib import ExitStack, closing
from urllib.parse import urlsplit

import pytest
import yaml
from conftest import CHARD, Command, clean_environment
from support import oidc, tls_listener
from support.authority import Authority
from support.monitor import Monitor
from support.process import WorkerProcess
from support.tls_listener import Listener
from support.waiting import eventually

pytestmark = pytest.mark.chard

#: What an error must say about each fault. PostgreSQL's words come from libpq.
FAULTS = {
    "wrong CA": "certificate is not trusted|certificate verify failed",
    "wrong name": "certificate is not valid for 127.0.0.2|does not match host name",
    "expired": "certificate has expired|certificate verify failed",
    "no TLS": "is not TLS|wrong version number|packet length too long|does not support SSL",
    "no client certificate": "certificate required",
    "old version": "protocol version",
}


class Scene:
    """Stand-in servers that share one fault, or none, and the settings that point at them."""

    def __init__(self, folder, fault, stack):
        self.folder = folder
        self.fault = fault
        self.stack = stack
        self.listeners = {}
        authority = Authority(folder)
        own = authority.issue()
        self.block = {"ca": authority.file, "certificate": own, "key": own, "min_version": 1.3}
        if fault == "no client certificate":
            self.block = {"ca": authority.file}
        issuer = Authority(folder) if fault == "wrong CA" else authority
        certificate = issuer.issue((-2, -1) if fault == "expired" else (-1, 23))
        newest = ssl.TLSVersion.TLSv1_2 if fault == "old version" else ssl.TLSVersion.TLSv1_3
        self.tls = None if fault == "no TLS" else tls_listener.context(certificate, authority.file, newest)
        # Without a fault, each connection has a block of its own. Otherwise they inherit the shared one.
        self.own, self.shared = ({}, {"tls": self.block}) if fault else ({"tls": self.block}, {})

    def address(self, name, **options):
        listener = Listener(self.tls, "127.0.0.2" if self.fault == "wrong name" else "127.0.0.1", **options)
        self.listeners[name] = self.stack.enter_context(closing(listener))
        return listener.address

    def section(self, name, scheme="https", key="url", path="", **options):
        return {key: f"{scheme}://{self.address(name, **options)}{path}", **self.own}

    def database(self, name):
        return self.section(name, "postgres", path="/chard?user=chard", postgres=True)

    def write(self, name, **settings):
        path = self.folder / f"{name}.yaml"
        path.write_text(yaml.safe_dump({**self.shared, **settings}))
        return path

    def expect(self, name, output, mark=None):
        """`output()` has a line about the connection, which `mark` or else the server's address identifies."""
        listener = self.listeners[name]
        if not self.fault:
            assert eventually(lambda: listener.served, 60, what=f"a request from {name}")[0], name
            return
        pattern = re.compile(f"{re.escape(mark or listener.address)}.*({FAULTS[self.fault]})")
        try:
            eventually(lambda: pattern.search(output()), 60)
        except AssertionError:
            pytest.fail(f"{name} did not report {self.fault}:\n{output()}")
        assert not listener.served, name


@pytest.fixture
def scene(request, tmp_path):
    with ExitStack() as stack:
        made = Scene(tmp_path, request.param, stack)
        # libpq rejects a key that others can read.
        for path in tmp_path.glob("*.pem"):
            path.chmod(0o600)
        yield made


def faults():
    cases = [pytest.param(one, id=one or "none") for one in [None, *FAULTS]]
    return pytest.mark.parametrize("scene", cases, indirect=True)


def start(scene, name, *words, **variables):
    process = WorkerProcess([CHARD, *map(str, words)], scene.folder / f"{name}.log", clean_environment() | variables)
    scene.stack.callback(process.kill)
    return process


@faults()
def test_the_servers_of_a_worker(scene, broker_url):
    """Each has a process of its own, because a command may wait a while for a server to recover."""
    broker = {"url": broker_url}
    stores = ["shards", "vectors", "status"]
    table = {
        "AMQP": (["worker"], {"broker": scene.section("AMQP", "amqps")}),
        "Redis": (["check"], {"result_backend": scene.section("Redis", "rediss") | {"timeout": 1}}),
        "management": (["check"], {"management": scene.section("management")}),
        "Consul": (["check"], {"consul": scene.section("Consul")}),
        "processes": (["check"], {"processes": scene.database("processes")}),
        "relay": (["check"], {"relay": scene.database("relay")}),
        "shards": (
            ["shards", "status"],
            {"shards": {"servers": {"a": scene.database("shards") | {"tenants": "0..9"}}}},
        ),
        "Chroma": (stores, {"vectors": {"stores": {"a": scene.section("Chroma", "chroma+https")}}}),
        "Qdrant": (stores, {"vectors": {"stores": {"a": scene.section("Qdrant", "qdrant+https")}}}),
    }
    processes = {
        name: start(scene, name, *words, "--config", scene.write(name, **{"broker": broker} | settings))
        for name, (words, settings) in table.items()
    }
    for name, process in processes.items():
        scene.expect(name, process.log)


@faults()
def test_the_requests_of_tasks(scene, queue, broker_url, backend_url, make_app):
    config = scene.write(
        "worker",
        broker={"url": broker_url},
        result_backend={"url": backend_url},
        queues={queue: {"routes": ["*"], "retry": {"max_retries": 0}}},
        tasks={"remote": scene.section("HTTP task", key="http")},
        inference={"instances": [scene.section("model server")]},
        telemetry={"otlp": scene.section("OTLP")},
    )
    worker = start(scene, "worker", "worker", "--config", config, "-l", "info").wait_ready()
    app = make_app(queue)
    app.send_task("remote")
    app.send_task("ai.inference.generate", kwargs={"model": "m", "prompt": "p"})
    for name in scene.listeners:
        scene.expect(name, worker.log)


@faults()
def test_the_requests_of_the_monitor(scene, services, vhost):
    host, port = scene.address("SMTP", greeting=b"220 localhost\r\n").split(":")
    mail = {
        "host": host,
        "port": int(port),
        "security": "tls",
        "from": "a@example.org",
        "to": "b@example.org",
        **scene.own,
    }
    access = {
        "users": {"ann": {"password": "a long enough password", "role": "operator"}},
        "jwt": scene.section("JWKS", key="jwks_url") | {"issuer": "i", "audience": "a"},
        "oidc": scene.section("OIDC", key="issuer") | {"client_id": "c", "domains": "example.org"},
    }
    alerts = {"webhook": scene.section("webhook"), "slack": scene.section("Slack"), "email": mail}
    settings = {"access": access, "alerts": alerts, "tls": {"enabled": False}}
    monitor = Monitor(
        CHARD,
        scene.folder,
        clean_environment(),
        vhost,
        services.backend,
        services.management,
        settings,
        top=scene.shared,
    )
    scene.stack.callback(monitor.process.kill)
    monitor.get("/login/oidc", None)
    monitor.client(bearer=oidc.head({"alg": "RS256", "kid": "k"}, {}) + ".AAAA").get("/api/v1/workers", None)
    operator = monitor.client(basic=("ann", "a long enough password"))
    reply = json.dumps(operator.act("alert-test", "/alerts", status=None))
    for name in scene.listeners:
        scene.expect(name, lambda: f"{reply}\n{monitor.log()}")


@faults()
def test_the_autoscaler(scene, services, vhost):
    autoscale = scene.section("Docker", key="docker") | {"services": {"a": {"queues": ["a"], "max": 2}}}
    config = scene.write(
        "autoscale", broker={"url": vhost}, management={"url": services.management}, autoscale=autoscale
    )
    scene.expect("Docker", start(scene, "autoscale", "autoscale", "--config", config, "--dry-run").log)


@pytest.mark.parametrize("scene", [None], indirect=True)
@pytest.mark.parametrize(
    "variables, query, reason",
    [
        ({"PGSSLMODE": "verify-full"}, "", "does not support SSL"),
        ({}, "?ssl=true", "does not support SSL"),
        ({}, "?sslmod=require", 'libpq has no parameter "sslmod"'),
    ],
)
def test_postgres_is_not_spoken_to_in_clear(scene, broker_url, backend_url, variables, query, reason):
    scene.tls = None
    url = f"postgres://chard@{scene.address('database', postgres=True)}/chard{query}"
    output = Command(broker_url, backend_url, scene.folder)(
        "check", status=1, env={"CHARD_RELAY_URL": url, **variables}
    )
    assert reason in "".join(output) and not scene.listeners["database"].served


@pytest.mark.parametrize("scene", [None], indirect=True)
def test_postgres_does_not_ask_for_the_password_of_a_key(scene, broker_url, backend_url):
    key = scene.folder / "locked.key"
    lock = ["openssl", "pkey", "-in", scene.block["key"], "-aes128", "-passout", "pass:word", "-out", key]
    subprocess.run(lock, check=True)
    scene.block["key"] = str(key)
    settings = scene.write("locked", relay=scene.database("database"))
    output = "".join(Command(broker_url, backend_url, scene.folder)("check", "--config", str(settings), status=1))
    assert "could not load private key" in output and "pass phrase" not in output


@pytest.fixture
def certified(services, management, vhost, tmp_path):
    """The real broker's TLS port with a user for the client certificate, and the block for it."""
    name = vhost.rsplit("/", 1)[1]
    management.call("PUT", "/users/chard", {"password_hash": "", "tags": ""})
    management.call("PUT", f"/permissions/{name}/chard", {"configure": ".*", "write": ".*", "read": ".*"})
    ca, certificate, key = (services.environment[f"CHARD_TEST_TLS_{one}"] for one in ("CA", "CERT", "KEY"))
    port = urlsplit(services.environment["CHARD_TEST_BROKER_TLS_URL"]).port
    yield f"amqps://localhost:{port}/{name}", {"ca": ca, "certificate": certificate, "key": key, "min_version": 1.3}
    management.call("DELETE", "/users/chard")


def test_a_python_app_gets_the_block_and_logs_in_by_certificate(proj, certified, backend_url):
    """The app itself has no CA, certificate or password, yet its task sends another and stores a value."""
    url, block = certified
    server = os.path.join(os.path.dirname(block["ca"]), "server")
    tls = tls_listener.context(f"{server}.pem", block["ca"], key=f"{server}-key.pem")
    with closing(Listener(tls, forward=urlsplit(backend_url).port)) as redis:
        proj.write(f"""
            app.conf.update(broker_url={url!r}, result_backend="rediss://{redis.address}/0?ssl_cert_reqs=required")

            @app.task(name="outer")
            def outer():
                app.backend.client.ping()
                return add.delay(1, 2).id
            """)
        proj.configure(tls=block, broker={"login_method": "external"}).start("-c", "1")
        assert proj.client.AsyncResult(proj.call("outer")).get(timeout=60) == 3
        proj.workers[0].stop(60)


@pytest.mark.parametrize(("host", "expected"), [("localhost", "localhost"), ("127.0.0.1", None)])
def test_the_server_name_is_never_an_address(host, expected, queue, tmp_path, broker_url, backend_url):
    authority = Authority(tmp_path)
    names = []
    own = authority.issue()
    tls = tls_listener.context(own, authority.file)
    tls.sni_callback = lambda _socket, name, _context: names.append(name)
    with closing(Listener(tls, forward=urlsplit(broker_url).port)) as front:
        url = f"amqps://guest:guest@{front.address.replace('127.0.0.1', host)}//"
        files = {"CHARD_TLS_CA": authority.file, "CHARD_TLS_CERTIFICATE": own, "CHARD_TLS_KEY": own}
        Command(url, backend_url, tmp_path)("call", "examples.echo", "-Q", queue, env=files)
    assert set(names) == {expected}


def test_unusable_files_are_read_again(certified, worker, queue, vhost, make_app, tmp_path):
    """The CA is outdated and the key is half written. The worker connects once both are renewed."""
    url, block = certified
    ca = shutil.copy(Authority(tmp_path).file, tmp_path / "ca")
    key = shutil.copy(block["key"], tmp_path / "key")
    settings = {"login_method": "external", "tls": block | {"ca": str(ca), "key": str(key)}}
    key.write_text("-----BEGIN")
    process = worker(queue, broker=url, top={"broker": settings}, program=[CHARD, "worker"], wait=False)
    process.wait_for_log(f"{key}: ", 60)
    # In this order, because a failed verification may end the startup.
    shutil.copy(block["ca"], ca)
    shutil.copy(block["key"], key)
    process.wait_ready()
    result = make_app(queue, broker=vhost).send_task("data.processing.checksum", kwargs={"text": "abc"})
    assert result.get(timeout=60)["size"] == 3


@pytest.mark.parametrize("scene", [None], indirect=True)
def test_ssl_cert_file_and_a_proxy(scene, services, broker_url, backend_url):
    """The management API is reached only through the proxy, whose CA is only in SSL_CERT_FILE."""
    ca = scene.block["ca"]
    own = scene.block["certificate"]
    variables = {
        "SSL_CERT_FILE": ca,
        "CHARD_TLS_CERTIFICATE": own,
        "CHARD_TLS_KEY": own,
        "CHARD_PROXY_URL": f"https://{scene.address('proxy')}",
        "CHARD_MANAGEMENT_URL": "http://127.0.0.2:1",
        "CHARD_CONSUL_URL": f"https://{scene.address('Consul')}",
        "CHARD_RELAY_URL": f"postgres://chard@{scene.address('relay', postgres=True)}/chard",
    }
    Command(broker_url, backend_url, scene.folder)("check", status=1, env=variables)
    for name in scene.listeners:
        scene.expect(name, str)
