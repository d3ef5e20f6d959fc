"""Users with only the permissions of docs/security/permissions.md, and what `chard check` reports as missing."""
from __future__ import annotations

import json
import re
import uuid
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest
from celery import Celery
from conftest import CHARD, Command
from redis import Redis
from support import catalogue
from support.broker import Bare
from support.management import Management
from support.monitor import Monitor
from support.postgres import psql
from support.process import WorkerProcess
from support.waiting import eventually

WAIT = 60
DOCS = (Path(__file__).parents[3] / "docs/security/permissions.md").read_text()
pytestmark = pytest.mark.chard
Start = Callable[..., WorkerProcess]


def findings(chard: Command, config: Path, subject: str, **more: object) -> str:
    out, _ = chard("check", "--config", config, "--json", status=None, **more)
    return "; ".join(one["finding"] for one in json.loads(out) if one["what"] == subject)


@pytest.fixture
def user(services, management: Management, broker_url: str) -> Iterator[Callable[..., str]]:
    """user(configure, write, read) -> the broker's URL for a new user with these permissions."""
    made: list[str] = []
    management.mark_as_used(services.vhost, False)  # a first worker does more, and so needs more permissions

    def make(*rights: str) -> str:
        made.append(f"user-{uuid.uuid4().hex[:8]}")
        management.call("PUT", f"/users/{made[-1]}", {"password": "secret", "tags": ""})
        allowed = dict(zip(("configure", "write", "read"), rights, strict=True))
        management.call("PUT", f"/permissions/{services.vhost}/{made[-1]}", allowed)
        return re.sub("//.*?@", f"//{made[-1]}:secret@", broker_url)

    yield make
    for name in made:
        management.call("DELETE", f"/users/{name}")


def test_rabbitmq(worker: Start, queue: str, make_app: Callable[..., Celery], chard: Command, user: Callable[..., str],
                  tmp_path: Path) -> None:
    command = re.search(r"rabbitmqctl set_permissions -p / app .*", DOCS)[0]
    rights = re.findall(r"'(\^.*?)'", command.replace("orders|mail", queue))
    url = user(*rights)
    config = catalogue.write(tmp_path / "queues.yaml", {queue: catalogue.queue()})
    assert not findings(chard, config, "broker rights", broker=url)
    worker(queue, broker=url, options=["-n", "w@%h"])
    app = make_app(queue)
    soon = app.send_task("examples.add", (1, 2))
    later = app.send_task("examples.add", (2, 2), countdown=3)
    assert (soon.get(timeout=WAIT), later.get(timeout=WAIT)) == (3, 4)
    assert not findings(chard, config, "broker rights", broker=url), "nor while the worker runs"


def test_check_names_what_is_missing_at_rabbitmq(services, queue: str, bare: Bare, chard: Command,
                                                 user: Callable[..., str], management: Management,
                                                 tmp_path: Path) -> None:
    """The check consumes, creates and changes nothing."""
    bare.declare(queue)
    bare.send_task(queue, "examples.add", (1, 2))
    config = catalogue.write(tmp_path / "queues.yaml", {queue: catalogue.queue(), f"{queue}-new": catalogue.queue()})
    said = findings(chard, config, "broker rights", broker=user(f"^{queue}", ".*", "^celery"))
    assert f"read exchange {queue}" in said and f"configure queue chard.delay.to.{queue}" in said
    assert "docs/security/permissions.md" in said and f"configure queue {queue}," not in said
    assert "write exchange amq.default" in findings(chard, config, "broker rights", broker=user(".*", "^$", ".*"))
    table, _ = chard("check", "--config", config, status=1, broker=user(".*", "^$", ".*"))
    assert "broker permissions" in table and "broker rights" not in table
    assert not findings(chard, config, "broker rights", broker=user(".*", ".*", ".*"))
    assert bare.ready(queue) == 1 and bare.ready(f"{queue}-new") is None
    assert not [one for one in management.call("GET", f"/exchanges/{services.vhost}") if one["name"].startswith(queue)]


def test_check_publishes_nothing(queue: str, vhost: str, chard: Command, tmp_path: Path) -> None:
    """A delay queue keeps a message that it cannot pass on, and Celery's receiver stops at an invalid event."""
    bare = Bare(vhost)
    bare.declare("chard check")                           # the routing key of the probes
    for exchange in ("chard.delay.level.0", "celeryev", "reply.celery.pidbox"):
        bare.channel.exchange_declare(exchange, "fanout")
        bare.channel.queue_bind("chard check", exchange)
    config = catalogue.write(tmp_path / "queues.yaml", {queue: catalogue.queue()})
    assert not findings(chard, config, "broker rights", broker=vhost)
    assert bare.ready("chard check") == 0
    bare.close()


def test_redis(worker: Start, queue: str, make_app: Callable[..., Celery], chard: Command, redis: Redis,
               backend_url: str, tmp_path: Path) -> None:
    rules = re.search(r"ACL SETUSER app (.*)", DOCS)[1].split()
    names = [f"user-{uuid.uuid4().hex[:8]}" for _ in range(2)]
    redis.execute_command("ACL", "SETUSER", names[0], *rules)
    redis.execute_command("ACL", "SETUSER", names[1], *[rule for rule in rules if rule != "~chard*"])
    try:
        urls = [backend_url.replace("redis://", f"redis://{name}:secret@") for name in names]
        config = catalogue.write(tmp_path / "queues.yaml", {queue: catalogue.queue()})
        said = [findings(chard, config, "result backend rights", env={"CELERY_RESULT_BACKEND": url}) for url in urls]
        assert not said[0] and "keys chard-*" in said[1]
        process = worker(queue, backend=urls[0])
        assert make_app(queue).send_task("examples.add", (1, 2)).get(timeout=WAIT) == 3
        assert "NOPERM" not in process.log()
    finally:
        redis.execute_command("ACL", "DELUSER", *names)


def test_postgresql(worker: Start, new_queue: Callable[[str], str], make_app: Callable[..., Celery], chard: Command,
                    new_monitor: Callable[..., Monitor], services: object, tmp_path: Path) -> None:
    admin = services.store("postgres1")
    name = f"app{uuid.uuid4().hex[:8]}"

    def sql(statement: str, check: bool = True, url: str = admin) -> None:
        psql(url, statement, check)

    for statement in re.findall(r"^    ((?:CREATE|GRANT) .*(?<!monitor);)$", DOCS, re.M):
        # The server's other databases may have the role already.
        sql(re.sub(r"\bapp\b", name, statement).replace("DATABASE chard", f"DATABASE {name}"),
            check="ROLE chard_tenant" not in statement)
    try:
        url = re.sub("//.*?@", f"//{name}:secret@", admin).rpartition("/")[0] + f"/{name}"
        top = {"shards": {"servers": {"a": {"url": url, "tenants": "0..99"}}}}
        queue = new_queue("rows")
        queues = {queue: catalogue.queue(["data.processing.*"])}
        chard("shards", "migrate", "--config", catalogue.write(tmp_path / "queues.yaml", queues, **top))
        worker(queues, program=[CHARD, "worker"], top=top)
        rows = [{"agent_id": str(uuid.uuid4()), "data": {"x": 1}}]
        sent = make_app(queue).send_task("data.processing.ingest", kwargs={"tenant_id": 7, "rows": rows})
        assert sent.get(timeout=WAIT) == {"tenant_id": 7, "inserted": 1}
        sql(f"CREATE ROLE {name}_monitor LOGIN PASSWORD 'secret'")
        for grant in re.findall(r"^    (GRANT .* TO) monitor;$", DOCS, re.M):
            sql(f"{grant} {name}_monitor", url=url)
        top["shards"]["servers"]["a"]["url"] = url.replace(f"//{name}:", f"//{name}_monitor:")
        monitor = new_monitor({"access": {"unauthenticated_api": True}}, top=top)
        assert [server["problem"] for server in monitor.json("/api/v1/shards")["servers"]] == [None]
        eventually(lambda: ("postgres:shard:a", "ok") in
                   [(one["id"], one["state"]) for one in monitor.json("/api/v1/overview")["dependencies"]], WAIT)
    finally:
        sql(f"DROP DATABASE {name} WITH (FORCE)", check=False)
        sql(f"DROP ROLE IF EXISTS {name}, {name}_monitor", check=False)
