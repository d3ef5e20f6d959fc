"""A database with a transactional outbox, and relays for it."""

import contextlib
import json
import os
import shutil
import subprocess
import tempfile
import uuid
from pathlib import Path
from urllib.parse import urlsplit

import psycopg

from .ports import own_port
from .process import WorkerProcess
from .waiting import eventually

PGBOUNCER = shutil.which("pgbouncer", path=f"{os.environ['PATH']}:/usr/sbin")


class Outbox:
    def __init__(self, server, chard, folder, environment):
        self.server = server
        self.chard = chard
        self.folder = folder
        self.relays = []
        self.name = f"outbox_{uuid.uuid4().hex[:8]}"
        self.url = f"{server.rpartition('/')[0]}/{self.name}"
        self.environment = {**environment, "CHARD_RELAY_URL": self.url}
        with psycopg.connect(server, autocommit=True) as connection:
            connection.execute(f"CREATE DATABASE {self.name}")
        self.connection = self.connect(autocommit=True)

    def connect(self, **options):
        return psycopg.connect(self.url, **options)

    def install(self):
        subprocess.run([self.chard, "relay", "install"], env=self.environment, cwd=self.folder, check=True, timeout=60)

    def relay(self, **variables):
        log = self.folder / f"relay-{len(self.relays) + 1}.log"
        self.relays.append(WorkerProcess([self.chard, "relay"], log, {**self.environment, **variables}))
        return self.relays[-1]

    def column(self, query, *values):
        return [row[0] for row in self.connection.execute(query, values or None)]

    def enqueue(self, count=1, **options):
        """The IDs of `count` new tasks."""
        query = "SELECT chard.enqueue('t', options => %s)::text FROM generate_series(1, %s)"
        return self.column(query, json.dumps(options), count)

    def waiting(self):
        return self.column("SELECT count(*) FROM chard.outbox")[0]

    def drain(self, left=0):
        eventually(lambda: self.waiting() == left, 60, what=f"an outbox with {left} rows")

    def close(self):
        for relay in self.relays:
            if relay.running:
                relay.kill()
        self.connection.close()
        with psycopg.connect(self.server, autocommit=True) as connection:
            connection.execute(f"DROP DATABASE {self.name} WITH (FORCE)")


@contextlib.contextmanager
def transaction_pooler(url):
    """Starts PgBouncer with transaction pooling in front of the database, and yields its URL."""
    server = urlsplit(url)
    port = own_port()
    pooled = url.replace(f":{server.port}/", f":{port}/")

    def accepts():
        with contextlib.suppress(psycopg.OperationalError), psycopg.connect(pooled):
            return True

    with tempfile.TemporaryDirectory() as folder:
        settings = Path(folder, "pgbouncer.ini")
        settings.write_text(
            f"[databases]\n* = host={server.hostname} port={server.port} user={server.username}\n"
            f"[pgbouncer]\nlisten_addr = 127.0.0.1\nlisten_port = {port}\nunix_socket_dir =\nauth_type = any\n"
            "pool_mode = transaction\nserver_round_robin = 1\nserver_login_retry = 1\n"
        )
        # PgBouncer does not run as root.
        user = ["--user", "nobody"] if os.getuid() == 0 else []
        process = subprocess.Popen([PGBOUNCER, "--quiet", *user, settings])
        try:
            eventually(accepts, what="PgBouncer")
            yield pooled
        finally:
            process.kill()
            process.wait()
