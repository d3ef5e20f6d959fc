"""Two shards of one test's own, and moves between them that stop at chosen points."""
from __future__ import annotations

import contextlib
import subprocess
import uuid
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import psycopg
import pytest
from conftest import CHARD

from support.postgres import execute, new_database
from support.services import Services
from support.waiting import eventually

WAIT = 60
# The server and the new state of the range at which a move stops.
POINTS = {"before the pause": ("a", "fenced"), "in the pause": ("a", "moved"), "after the switch": ("b", "owned")}


class ShardPair:
    """Server `a` owns the tenants 0..9999, and `b` none. Chard connects as `owner`, and the test as a superuser."""

    def __init__(self, program: str, urls: dict[str, str], owner: str, folder: Path) -> None:
        self.program = program
        self.urls = urls
        self.owner = owner
        self.config = folder / "shards.yaml"
        self.connections = {name: psycopg.connect(url, autocommit=True) for name, url in urls.items()}
        a, b = (f"postgres://{owner}@{urls[name].rpartition('@')[2]}" for name in "ab")
        self.config.write_text("shards:\n  partition_width: 1000\n  servers:\n"
                               f"    a: {{url: '{a}', tenants: 0..9999}}\n    b: {{url: '{b}'}}\n")

    def close(self) -> None:
        for connection in self.connections.values():
            connection.close()

    def sql(self, servers: str, statement: str) -> list[tuple[Any, ...]]:
        """Runs on each of the servers, and returns the last one's rows."""
        cursors = [self.connections[name].execute(statement) for name in servers]
        return cursors[-1].fetchall() if cursors[-1].description else []

    def ddl(self, servers: str, statement: str) -> None:
        self.sql(servers, f"SET LOCAL ROLE {self.owner}; {statement}")

    def fill(self, tenant: int, count: int) -> None:
        self.sql("a", f"SELECT chard.ensure_partition({tenant}, 1000, 0)")
        self.sql("a", f"INSERT INTO agent_data (tenant_id, agent_id, data) "
                      f"SELECT {tenant}, gen_random_uuid(), to_jsonb(n) FROM generate_series(1, {count}) n")

    def rows(self, server: str, columns: str = "r.*") -> list[tuple[Any, ...]]:
        return self.sql(server, f"SELECT ROW({columns})::text FROM agent_data r ORDER BY tenant_id, id")

    def start(self, *words: str) -> subprocess.Popen[str]:
        return subprocess.Popen([self.program, "shards", *words, "--config", str(self.config)], text=True,
                                stdout=subprocess.PIPE, stderr=subprocess.STDOUT)

    def run(self, *words: str, status: int = 0) -> str:
        return finish(self.start(*words), status)

    def move(self, *words: str, to: str = "b", status: int = 0) -> str:
        return self.run("move", "--tenants", "0..4999", "--to", to, *words, status=status)

    def kill(self, mover: subprocess.Popen[str]) -> None:
        """Also ends its statements, which the servers would otherwise complete."""
        mover.kill()
        mover.communicate()
        self.sql("ab", f"SELECT pg_terminate_backend(pid, {WAIT * 1000}) FROM pg_stat_activity "
                       "WHERE datname = current_database() AND application_name = 'chard move'")

    def wait_for_blocked(self, server: str, count: int) -> None:
        blocked = "SELECT FROM pg_stat_activity WHERE datname = current_database() AND wait_event = 'advisory'"
        eventually(lambda: self.connections[server].execute(blocked).rowcount == count, WAIT, what="a lock request")

    @contextlib.contextmanager
    def move_stopped(self, point: str) -> Iterator[subprocess.Popen[str]]:
        """Starts a move, which waits at `point` until the block ends."""
        server, state = POINTS[point]
        self.sql(server, f"""
            CREATE OR REPLACE FUNCTION stop() RETURNS trigger LANGUAGE plpgsql
                AS $$ BEGIN PERFORM pg_advisory_xact_lock_shared(1); RETURN NEW; END $$;
            CREATE OR REPLACE TRIGGER stop BEFORE UPDATE ON chard.tenant_ranges FOR EACH ROW
                WHEN (NEW.state = '{state}') EXECUTE FUNCTION stop();
            SELECT pg_advisory_lock(1)""")
        mover = self.start("move", "--tenants", "0..4999", "--to", "b")
        try:
            self.wait_for_blocked(server, 1)
            yield mover
        except BaseException:
            mover.kill()
            print(mover.communicate()[0])
            raise
        finally:
            self.sql(server, "SELECT pg_advisory_unlock(1)")


def finish(process: subprocess.Popen[str], status: int = 0) -> str:
    try:
        output = process.communicate(timeout=WAIT)[0]
    finally:
        process.kill()
    assert process.returncode == status, output
    return output


@pytest.fixture
def empty(services: Services, tmp_path: Path) -> Iterator[ShardPair]:
    admin = services.store("postgres1")
    owner = f"app_{uuid.uuid4().hex[:10]}"
    with contextlib.suppress(psycopg.errors.DuplicateObject, psycopg.errors.UniqueViolation):
        execute(admin, "CREATE ROLE chard_tenant NOLOGIN NOINHERIT")
    with contextlib.ExitStack() as stack:
        execute(admin, f"CREATE ROLE {owner} LOGIN IN ROLE chard_tenant")
        stack.callback(execute, admin, f"DROP OWNED BY {owner}", f"DROP ROLE {owner}")
        urls = {name: stack.enter_context(new_database(admin, f"OWNER {owner}")) for name in "ab"}
        yield stack.enter_context(contextlib.closing(ShardPair(str(CHARD), urls, owner, tmp_path)))
