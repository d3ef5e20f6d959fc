"""Access to the servers of `shards` through a pooler, and as an ordinary user."""
from __future__ import annotations

import random
import uuid
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import psycopg
import pytest
from celery import Celery
from celery.result import AsyncResult
from conftest import CHARD
from support import catalogue
from support.pooler import Pooler
from support.postgres import psql
from support.process import WorkerProcess
from support.services import Services
from support.waiting import eventually, stays

pytestmark = pytest.mark.chard
WAIT = 60
WAITING = "SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'SyncRep' AND datname = current_database()"
Start = Callable[..., WorkerProcess]
MakeApp = Callable[..., Celery]
Command = Callable[..., Any]


@pytest.fixture
def postgres(services: Services) -> str:
    """A server's URL, up to the database's name."""
    return services.store("postgres1").rpartition("/")[0]


def sql(url: str, statement: str) -> str:
    return psql(url, statement).strip()


@pytest.fixture
def database(postgres: str) -> Iterator[Callable[..., str]]:
    """database(owner) -> the name of a new one."""
    names: list[str] = []

    def make(owner: str = "postgres") -> str:
        names.append(f"test_{uuid.uuid4().hex[:10]}")
        sql(f"{postgres}/postgres", f"CREATE DATABASE {names[-1]} OWNER {owner}")
        return names[-1]

    yield make
    for name in names:
        sql(f"{postgres}/postgres", f"DROP DATABASE IF EXISTS {name} WITH (FORCE)")


def row(number: int) -> dict[str, Any]:
    return {"agent_id": str(uuid.uuid4()), "data": {"n": number}}


def require_replica(url: str, name: str) -> None:
    sql(url, f"ALTER SYSTEM SET synchronous_standby_names = '{name}'")
    sql(url, "SELECT pg_reload_conf()")
    eventually(lambda: sql(url, "SHOW synchronous_standby_names") == name, WAIT)


def test_a_pooler_that_drops_settings_drops_no_guard(worker: Start, queue: str, make_app: MakeApp, chard: Command,
                                                     postgres: str, database: Callable[..., str],
                                                     tmp_path: Path) -> None:
    """A worker that does not know of a move may not write where its tenants were."""
    names = [database(), database()]
    pooler = Pooler(f"{postgres}/")
    try:
        shards = {"servers": {letter: {"url": pooler.url + name, "tenants": tenants} for letter, name, tenants in
                              zip("ab", names, ["0..9999", "10000..19999"], strict=True)}}
        queues = {queue: catalogue.queue(["data.processing.*"])}
        config = catalogue.write(tmp_path / "before.yaml", queues, shards=shards)
        chard("shards", "migrate", "--config", str(config))
        worker(queues, program=[CHARD, "worker"], top={"shards": shards})
        app = make_app(queue)
        tenant = random.randrange(1000)

        def ingest(number: int) -> None:
            kwargs = {"tenant_id": tenant, "rows": [row(number)]}
            app.send_task("data.processing.ingest", kwargs=kwargs).get(timeout=WAIT)

        ingest(1)
        chard("shards", "move", "--config", str(config), "--tenants", "0..999", "--to", "b")
        ingest(2)
        count = f"SELECT count(*) FROM agent_data WHERE tenant_id = {tenant}"
        assert [sql(f"{postgres}/{name}", count) for name in names] == ["0", "2"]
    finally:
        pooler.close()


def test_tasks_wait_for_a_worker_that_knows_their_new_server(worker: Start, queue: str, make_app: MakeApp,
                                                             chard: Command, postgres: str,
                                                             database: Callable[..., str], tmp_path: Path) -> None:
    old = {"servers": {"a": {"url": f"{postgres}/{database()}", "tenants": "0..9999"}}}
    new = {"servers": {**old["servers"], "b": {"url": f"{postgres}/{database()}", "tenants": "10000..19999"}}}
    queues = {queue: catalogue.queue(["data.processing.*"], retry={"max_retries": 0})}
    config = catalogue.write(tmp_path / "new.yaml", queues, shards=new)
    assert "run: chard shards migrate" in chard("check", "--config", config, status=1)[0]
    chard("shards", "migrate", "--config", config)
    first = worker(queues, program=[CHARD, "worker"], top={"shards": old})
    app = make_app(queue)
    chard("shards", "move", "--config", config, "--tenants", "1000..1999", "--to", "b")
    result = app.send_task("data.processing.ingest", [1500, [row(1)]])
    eventually(lambda: result.state == "RETRY", WAIT)
    assert "add it to shards.servers" in str(result.result)
    assert app.send_task("data.processing.ingest", [5, [row(1)]]).get(timeout=WAIT)["inserted"] == 1
    first.stop()
    worker(queues, program=[CHARD, "worker"], top={"shards": new})
    assert result.get(timeout=WAIT)["inserted"] == 1


def test_a_full_or_read_only_server_does_what_it_can(worker: Start, queue: str, make_app: MakeApp, chard: Command,
                                                     postgres: str, database: Callable[..., str],
                                                     tmp_path: Path) -> None:
    name = database()
    admin = f"{postgres}/postgres"
    shards = {"pool": 1, "servers": {"a": {"url": f"{postgres}/{name}", "tenants": "0..9999"}}}
    queues = {queue: catalogue.queue(["data.processing.*"], retry={"max_retries": 0})}
    app = make_app(queue)
    chard("shards", "migrate", "--config", catalogue.write(tmp_path / "migrate.yaml", queues, shards=shards))
    worker(queues, program=[CHARD, "worker"], top={"shards": shards})
    app.send_task("data.processing.ingest", [1, [row(1)]]).get(timeout=WAIT)
    sessions = f"FROM pg_stat_activity WHERE datname = '{name}'"

    with psycopg.connect(f"{postgres}/{name}") as other:          # a call fails, and the probe cannot connect
        other.execute("LOCK TABLE agent_data")
        sql(admin, f"ALTER DATABASE {name} ALLOW_CONNECTIONS false")
        blocked = app.send_task("data.processing.ingest", [1, [row(2)]])
        eventually(lambda: sql(admin, f"SELECT pg_cancel_backend(pid) {sessions} AND wait_event_type = 'Lock'"), WAIT)
    assert blocked.get(timeout=WAIT)["inserted"] == 1

    sql(admin, f"ALTER DATABASE {name} ALLOW_CONNECTIONS true")
    sql(admin, f"ALTER DATABASE {name} SET default_transaction_read_only = on")
    sql(admin, f"SELECT pg_terminate_backend(pid, {WAIT * 1000}) {sessions}")
    write = app.send_task("data.processing.ingest", [1, [row(3)]])
    eventually(lambda: write.state == "RETRY" and "read-only" in str(write.result), WAIT)
    assert len(app.send_task("data.processing.query", [1]).get(timeout=WAIT)["rows"]) == 2


def test_a_write_without_its_synchronous_replica(worker: Start, queue: str, make_app: MakeApp, chard: Command,
                                                 postgres: str, database: Callable[..., str], tmp_path: Path) -> None:
    """Cancelling such a commit would make it succeed with one copy."""
    url = f"{postgres}/{database()}"
    shards = {"servers": {"a": {"url": url, "tenants": "0..9999"}}}
    queues = {queue: catalogue.queue(["data.processing.*"])}
    chard("shards", "migrate", "--config", str(catalogue.write(tmp_path / "migrate.yaml", queues, shards=shards)))
    app = make_app(queue)
    count = "SELECT count(*) FROM agent_data"

    def ingest(number: int) -> AsyncResult:
        return app.send_task("data.processing.ingest", [1, [row(number)]])

    first = worker(queues, program=[CHARD, "worker"], top={"shards": shards})
    ingest(1).get(timeout=WAIT)                           # creates the partition
    first.stop()
    try:
        require_replica(url, "absent")
        worker(queues, program=[CHARD, "worker"], top={"shards": shards})
        result = ingest(2)
        eventually(lambda: sql(url, WAITING) == "1", WAIT, what="a commit that waits")
        app.control.revoke(result.id, terminate=True)
        eventually(result.ready, WAIT)
        stays(lambda: sql(url, WAITING) == "1" and sql(url, count) == "1", 3, what="the commit waits, unseen")
        assert not result.successful()
    finally:
        require_replica(url, "")
    eventually(lambda: sql(url, count) == "2", WAIT, what="the commit's end")


def test_a_repeated_write_waits_for_the_synchronous_replica(worker: Start, queue: str, make_app: MakeApp,
                                                            chard: Command, postgres: str,
                                                            database: Callable[..., str], tmp_path: Path) -> None:
    """A restarted primary shows commits that no replica has, so finding the rows does not prove a second copy."""
    url = f"{postgres}/{database()}"
    shards = {"servers": {"a": {"url": url, "tenants": "0..9999"}}}
    queues = {queue: catalogue.queue(["data.processing.*"])}
    chard("shards", "migrate", "--config", str(catalogue.write(tmp_path / "migrate.yaml", queues, shards=shards)))
    app = make_app(queue)
    writes = {str(uuid.uuid4()): [row(n) for n in range(count)] for count in [1, 100]}    # by INSERT and by COPY

    def ingest() -> list[AsyncResult]:
        return [app.send_task("data.processing.ingest", [1, rows], task_id=task) for task, rows in writes.items()]

    first = worker(queues, program=[CHARD, "worker"], top={"shards": shards})
    for result in ingest():
        result.get(timeout=WAIT)
        result.forget()
    first.stop()
    try:
        require_replica(url, "absent")
        worker(queues, program=[CHARD, "worker"], top={"shards": shards})
        results = [*ingest(), app.send_task("data.processing.delete_tenant", [2])]
        eventually(lambda: sql(url, WAITING) == "3", WAIT, what="three commits that wait")
        assert not any(result.ready() for result in results)
    finally:
        require_replica(url, "")
    for result in results:
        result.get(timeout=WAIT)
    assert sql(url, "SELECT count(*) FROM agent_data") == "101"


def test_a_user_that_may_create_no_role(worker: Start, queue: str, make_app: MakeApp, chard: Command, postgres: str,
                                        database: Callable[..., str], tmp_path: Path) -> None:
    """An administrator has made the role and granted it."""
    admin = f"{postgres}/postgres"
    user = f"app_{uuid.uuid4().hex[:10]}"
    if not sql(admin, "SELECT 1 FROM pg_roles WHERE rolname = 'chard_tenant'"):
        sql(admin, "CREATE ROLE chard_tenant NOLOGIN NOINHERIT")
    sql(admin, f"CREATE ROLE {user} LOGIN PASSWORD 'secret'")
    sql(admin, f"GRANT chard_tenant TO {user}")
    name = database(user)
    try:
        url = f"postgres://{user}:secret@{postgres.rpartition('@')[2].rpartition('//')[2]}/{name}"
        shards = {"servers": {"a": {"url": url, "tenants": "0..9999"}}}
        queues = {queue: catalogue.queue()}
        config = catalogue.write(tmp_path / "queues.yaml", queues, shards=shards)
        chard("shards", "migrate", "--config", str(config))
        worker(queues, program=[CHARD, "worker"], top={"shards": shards})
        sent = make_app(queue).send_task("data.processing.ingest", kwargs={"tenant_id": 7, "rows": [row(1)]})
        assert sent.get(timeout=WAIT)["inserted"] == 1
    finally:
        sql(admin, f"DROP DATABASE {name} WITH (FORCE)")
        sql(admin, f"DROP ROLE IF EXISTS {user}")
