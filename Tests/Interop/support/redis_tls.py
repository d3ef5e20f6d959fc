"""TLS-only Redis servers on free loopback ports."""
import subprocess
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from urllib.parse import urlencode

from servers import certificates
from servers.process import Account

from .ports import own_port
from .waiting import eventually

PASSWORD = "t0p-s3cret"


class Files:
    """The certificates of one CA, and the URL parameters and redis-cli options that use them."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        certificates.make(folder, Account("nobody", folder.parent))

    def __getitem__(self, name: str) -> str:
        return str(self.folder / f"{name}.pem")

    def query(self, **changes: str) -> str:
        """URL parameters in Celery's format. Empty ones are omitted."""
        every = {"ssl_cert_reqs": "required", "ssl_ca_certs": self["ca"], "ssl_certfile": self["client"],
                 "ssl_keyfile": self["client-key"], **changes}
        return urlencode({name: value for name, value in every.items() if value})

    def cli(self, port: int, *words: str) -> str:
        command = ["redis-cli", "--tls", "--cacert", self["ca"], "--cert", self["client"], "--key", self["client-key"],
                   "-p", str(port), "--no-auth-warning", "-a", PASSWORD, *words]
        done = subprocess.run(command, capture_output=True, text=True, timeout=60)
        return done.stdout + done.stderr


@contextmanager
def server(files: Files, folder: Path, *settings: str, kind: str = "") -> Iterator[int]:
    """Starts a server that requires a client certificate and a password, and returns its port."""
    port = own_port()
    folder = folder / f"redis-{port}"
    folder.mkdir()
    config = folder / "redis.conf"
    lines = ["port 0", f"tls-port {port}", "bind 127.0.0.1", f"dir {folder}", f"requirepass {PASSWORD}",
             f"tls-ca-cert-file {files['ca']}",
             f"tls-cert-file {files['server']}", f"tls-key-file {files['server-key']}",
             # For their connections to each other, because a server certificate is not valid for a client.
             f"tls-client-cert-file {files['client']}", f"tls-client-key-file {files['client-key']}",
             "tls-replication yes", *([] if kind else ['save ""']), *settings]
    config.write_text("\n".join(lines) + "\n")
    with (folder / "log").open("wb") as log:
        process = subprocess.Popen(["redis-server", config, *([kind] if kind else [])], stdout=log, stderr=log)
    try:
        eventually(lambda: "PONG" in files.cli(port, "ping"), what=f"Redis at port {port}")
        yield port
    finally:
        process.kill()
        process.wait()


@contextmanager
def sentinel(files: Files, folder: Path) -> Iterator[str]:
    """Starts a master and its sentinel, and returns their URL."""
    with (server(files, folder) as master,
          server(files, folder, f"sentinel monitor main 127.0.0.1 {master} 1", f"sentinel auth-pass main {PASSWORD}",
                 kind="--sentinel") as port):
        query = f"master_name=main&sentinel_password={PASSWORD}&ssl=true&{files.query()}"
        yield f"sentinel://:{PASSWORD}@127.0.0.1:{port}/0?{query}"


@contextmanager
def cluster(files: Files, folder: Path) -> Iterator[str]:
    """Starts a cluster of three nodes, and returns its URL."""
    with ExitStack() as stack:
        ports = [stack.enter_context(server(files, folder, "tls-cluster yes", "cluster-enabled yes",
                                            f"cluster-port {own_port()}")) for _ in range(3)]
        nodes = [f"127.0.0.1:{port}" for port in ports]
        made = files.cli(ports[0], "--cluster", "create", *nodes, "--cluster-yes")
        assert "All 16384 slots covered" in made, made
        eventually(lambda: all("cluster_state:ok" in files.cli(port, "cluster", "info") for port in ports))
        yield f"rediss+cluster://:{PASSWORD}@{','.join(nodes)}/0?{files.query()}"
