"""`chard check --security`, with the test servers' own accounts and with those of docs/security/permissions.md."""
from __future__ import annotations

import json
import re
import tempfile
import uuid
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest
from conftest import Command
from redis import Redis
from support import catalogue
from support.management import Management
from support.postgres import psql
from support.python_apps import PythonApp
from support.services import Services

DOCS = (Path(__file__).parents[3] / "docs/security/permissions.md").read_text()
pytestmark = pytest.mark.chard


def audit(chard: Command, config: Path, **more: object) -> dict[tuple[str, str], str]:
    """(state, what) -> the texts of those findings."""
    out, _ = chard("check", "--security", "--json", "--config", config, status=1, **more)
    found: dict[tuple[str, str], str] = {}
    for one in json.loads(out):
        assert bool(one["fix"]) == (one["state"] != "ok"), one
        key = one["state"], one["what"]
        found[key] = f"{found.get(key, '')}{one['finding']}\n"
    return found


@pytest.fixture
def public_folder() -> Iterator[Path]:
    """Other users cannot enter pytest's own folders."""
    with tempfile.TemporaryDirectory(dir="/tmp") as name:
        Path(name).chmod(0o755)
        yield Path(name)


def test_an_open_deployment(chard: Command, services: Services, public_folder: Path, tmp_path: Path) -> None:
    shared = public_folder / "token"
    hidden = tmp_path / "key"
    for file, text in ((shared, "token"), (hidden, "A" * 43 + "=\n")):
        file.write_text(text)
        file.chmod(0o644)
    tmp_path.chmod(0o700)
    config = catalogue.write(
        public_folder / "queues.yaml", {"celery": catalogue.queue()},
        # The audit does not contact the endpoints of HTTP tasks.
        tasks={"report": {"http": "http://reports.invalid/run"}},
        relay={"url": re.sub("//(.*?)(:.*)?@", r"//\1:in-the-file@", services.store("postgres1"))},
        processes={"url": services.store("postgres1")},
        shards={"servers": {"a": {"tenants": "0..9",
                                  "url": f"{services.store('postgres1')}?sslmode=require&sslrootcert=missing.pem"}}},
        consul={"token_file": str(shared)}, encryption={"key_file": str(hidden)},
        monitor={"address": "0.0.0.0", "access": {"open": True}},
        gateway={"address": "0.0.0.0", "clients": {"shop": {"tasks": ["*"], "token": "t" * 24}}})
    config.chmod(0o644)
    # Broad permissions are a problem only in the default virtual host.
    found = audit(chard, config, broker=services.broker_at("/"))
    expected = {
        ("problem", "broker"): ["easily guessed password", "can configure, write, read every queue"],
        ("problem", "management"): ["is an administrator"],
        ("problem", "result_backend"): ["FLUSHALL", "CONFIG", "any key", "without a password"],
        ("problem", "processes"): ["is a superuser"],
        ("problem", "tasks.report"): ["not encrypted"],
        ("problem", "monitor"): ["plain HTTP"],
        ("problem", "monitor.access"): ["no login"],
        ("problem", "gateway"): ["plain HTTP"],
        ("problem", str(shared)): ["can read the Consul token"],
        ("problem", str(config)): ["can read the passwords"],
        ("note", "broker"): ["stays on this machine"],
        ("note", "processes"): ["does not require encryption"],
        ("note", "shards.servers.a"): ["certificate is not verified"],
        ("note", "gateway.clients.shop"): ["every task"],
        ("note", "signing"): ["not signed"],
        ("note", "control"): ["shutdown"],
        ("ok", "encryption"): ["stored encrypted"],
    }
    for key, texts in expected.items():
        assert all(text in found.get(key, "") for text in texts), (key, found)
    assert ("problem", str(hidden)) not in found and "in-the-file" not in str(found)


def test_an_apps_own_backend_is_reported(proj: PythonApp) -> None:
    done = proj.write(backend="cache+memory://", result_serializer="pickle").run("check", "--security")
    assert re.search("note +result_backend +the app's backend was not checked", done.stdout), done
    assert re.search("PROBLEM +result_serializer +results are pickled", done.stdout)


def test_the_documented_permissions_pass(chard: Command, services: Services, management: Management, redis: Redis,
                                         tmp_path: Path) -> None:
    name = f"app{uuid.uuid4().hex[:8]}"
    admin = services.store("postgres1")

    def sql(statement: str) -> None:
        psql(admin, statement, timeout=60)

    def own(url: str) -> str:
        return re.sub("//(.*?@)?", f"//{name}:s3cret@", url, count=1)

    patterns = re.findall(r"'(\^.*?)'", re.search(r"rabbitmqctl set_permissions -p / app .*", DOCS)[0])
    rules = re.search(r"ACL SETUSER app (.*)", DOCS)[1].replace(">secret", ">s3cret").split()
    with ExitStack() as undo:
        management.call("PUT", f"/users/{name}", {"password": "s3cret", "tags": "monitoring"})
        undo.callback(management.call, "DELETE", f"/users/{name}")
        permissions = dict(zip(("configure", "write", "read"), patterns, strict=True))
        management.call("PUT", f"/permissions/{services.vhost}/{name}", permissions)
        redis.execute_command("ACL", "SETUSER", name, *rules)
        undo.callback(redis.execute_command, "ACL", "DELUSER", name)
        sql(f"CREATE ROLE {name} LOGIN PASSWORD 's3cret'")
        undo.callback(sql, f"DROP ROLE {name}")
        tmp_path.chmod(0o700)
        config = catalogue.write(tmp_path / "queues.yaml", {"orders": catalogue.queue()}, relay={"url": own(admin)},
                                 broker={"tls": {"ca": services.environment["CHARD_TEST_TLS_CA"]}})
        broker = own(services.environment["CHARD_TEST_BROKER_TLS_URL"].removesuffix("/") + services.vhost)
        env = {"CELERY_RESULT_BACKEND": own(services.backend), "CHARD_MANAGEMENT_URL": own(services.management)}
        found = audit(chard, config, broker=broker, env=env)
        assert found["ok", "broker"] == f"verified TLS\nuser {name} cannot use arbitrary queues\n"
        assert "not an administrator" in found["ok", "management"]
        assert "no administrative commands" in found["ok", "result_backend"]
        assert "no administrative privileges" in found["ok", "relay"]
        # Other tests need the default user of Redis.
        assert found["problem", "result_backend"] == "Redis accepts commands without a password\n"

        config = catalogue.write(config, {"orders": catalogue.queue()})
        table, _ = chard("check", "--security", "--config", config, broker=own(services.broker),
                         env={**env, "CELERY_RESULT_BACKEND": "rpc://"})
        assert "PROBLEM" not in table and "Fix: enable TLS on the server" in table and "s3cret" not in table

    assert "cannot check its permissions" in audit(chard, config, broker=own(services.broker))["problem", "broker"]
