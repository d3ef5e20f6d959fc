# ruff: noqa: F811
"""An app's own tables: migrations, moves and status, as an owner who is not a superuser."""
import json
import re
import select

import psycopg
import pytest
from support.shard_pair import WAIT, empty, finish  # noqa: F401
from support.waiting import eventually

pytestmark = pytest.mark.chard

SCHEMA = """
    CREATE SCHEMA shop;
    CREATE TABLE plans (name text PRIMARY KEY);
    INSERT INTO plans VALUES ('free');
    CREATE TABLE "Users" (
        tenant_id int, id int GENERATED ALWAYS AS IDENTITY, email text, plan text REFERENCES plans, boss int,
        domain text GENERATED ALWAYS AS (split_part(email, '@', 2)) STORED,
        PRIMARY KEY (tenant_id, id), UNIQUE (tenant_id, email), FOREIGN KEY (tenant_id, boss) REFERENCES "Users"
        ON DELETE SET NULL (boss));
    CREATE TABLE shop.events (
        "at ""when"" " timestamptz, tenant_id bigint, who int, ratio float8, raw bytea,
        PRIMARY KEY ("at ""when"" ", tenant_id), FOREIGN KEY (tenant_id, who) REFERENCES "Users" ON DELETE CASCADE
    ) PARTITION BY HASH (tenant_id);
    CREATE TABLE shop.events_0 PARTITION OF shop.events FOR VALUES WITH (MODULUS 2, REMAINDER 0);
    CREATE TABLE shop.events_1 PARTITION OF shop.events FOR VALUES WITH (MODULUS 2, REMAINDER 1);
    CREATE TABLE audit (tenant_id int, id bigserial, what text, PRIMARY KEY (tenant_id, id));
    CREATE FUNCTION audit() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
        INSERT INTO audit (tenant_id, what) VALUES (coalesce(NEW.tenant_id, OLD.tenant_id), TG_OP); RETURN NULL; END $$;
    CREATE TRIGGER audit AFTER INSERT OR DELETE ON "Users" FOR EACH ROW EXECUTE FUNCTION audit();
"""
TABLES = ['"Users"', "shop.events", "audit", "chard.keyed_rows", "chard.transactions"]


@pytest.fixture
def folder(empty):
    path = empty.config.with_name("sql")
    path.mkdir()
    empty.config.write_text(empty.config.read_text() + "  migrations: sql\n")
    return path


@pytest.fixture
def shards(empty, folder):
    (folder / "1.sql").write_text(SCHEMA)
    empty.run("migrate")
    empty.sql("a", f"GRANT SET ON PARAMETER session_replication_role TO {empty.owner}")
    empty.sql("a", r"""
        INSERT INTO "Users" (tenant_id, email, plan)
        SELECT tenant, n || '@example.com', 'free'
        FROM unnest('{5, 6, 7000}'::int[]) tenant, generate_series(1, 1100) n;
        UPDATE "Users" SET boss = 3300 WHERE tenant_id = (SELECT tenant_id FROM "Users" WHERE id = 3300);
        INSERT INTO shop.events
        SELECT now() + id * interval '1 us', tenant_id, id, 0.1::float8 * id, '\x00' FROM "Users";
        INSERT INTO chard.keyed_rows VALUES (5, U&'e\0301', '1'), (5, 'é', '2'), (7000, 'k', '3');
        INSERT INTO chard.transactions (tenant_id, id, result) VALUES (5, 'record', '"result"')""")
    return empty


def rows(shards, server, condition="tenant_id < 5000"):
    return {table: shards.sql(server, f"SELECT r::text FROM {table} r WHERE {condition} ORDER BY 1")
            for table in TABLES}


def assert_moved(shards, before):
    assert rows(shards, "b") == before
    assert not any(rows(shards, "a").values())


def test_files_are_applied_in_order_and_once(empty, folder):
    (folder / "2_table.sql").write_bytes(b"\xef\xbb\xbfCREATE TABLE t (tenant_id int PRIMARY KEY);\r\n")
    (folder / "10_column.sql").write_text("ALTER TABLE t ADD n int")
    for name in ("10_column.down.sql", ".hidden.sql", "README.md"):
        (folder / name).write_text("DROP TABLE t")
    outputs = [finish(process) for process in [empty.start("migrate") for _ in range(3)]]
    assert sorted(re.findall(r"(\w): applied (\S+sql)", "".join(outputs))) == [
        (server, name) for server in "ab" for name in ("10_column.sql", "2_table.sql")]
    (folder / "2_table.sql").write_text("CREATE TABLE t (tenant_id int PRIMARY KEY);\n")
    assert "nothing to do" in empty.run("migrate")

    (folder / "3_late.sql").write_text("")
    assert "name new ones so that they sort last" in empty.run("migrate", status=1)
    (folder / "3_late.sql").unlink()
    (folder / "10_column.sql").write_text("ALTER TABLE t ADD n bigint")
    assert "10_column.sql was edited" in empty.run("migrate", status=1)
    (folder / "10_column.sql").unlink()
    assert "nothing to do" in empty.run("migrate"), "as after a rollback of the app"


def test_a_file_that_fails_changes_nothing(empty, folder):
    parent = "CREATE TABLE p (tenant_id int, id int, PRIMARY KEY (tenant_id, id));\n"
    child = parent + "CREATE TABLE c (tenant_id int PRIMARY KEY, x int, {})"
    for text, reason in {
        "CREATE TABLE p (tenant_id int, id bigserial PRIMARY KEY)": "write it as: PRIMARY KEY (tenant_id, id)",
        "CREATE TABLE p (tenant_id int)": "has no primary key",
        "CREATE TABLE p (tenant_id uuid PRIMARY KEY)": "make it int",
        parent + "CREATE UNIQUE INDEX ON p (abs(id)) INCLUDE (tenant_id)": "(tenant_id, abs(id))",
        child.format("FOREIGN KEY (x) REFERENCES p (id)"): "include tenant_id on both sides",
        child.format("FOREIGN KEY (x, tenant_id) REFERENCES p"): "does not link tenant_id to p.tenant_id",
        child.format("FOREIGN KEY (tenant_id, x) REFERENCES agent_data"): "refers to agent_data",
        child.format("FOREIGN KEY (tenant_id, x) REFERENCES p ON DELETE SET NULL"): "ON DELETE SET NULL (x)",
        parent + "CREATE POLICY positive ON p USING (id > 0)": "applies to tasks",
        parent + "CREATE TABLE c () INHERITS (p)": "use PARTITION BY",
        "-- +goose Up\n" + parent + "-- +goose Down\nDROP TABLE p": "would undo itself",
        parent + "COMMIT": "remove its BEGIN and COMMIT",
        parent + "\nSELEC 1": "line 3: syntax error",
    }.items():
        (folder / "1.sql").write_text(text)
        assert reason in empty.run("migrate", status=1)
        assert empty.sql("a", "SELECT to_regclass('p'), count(*) FROM chard.app_migrations") == [(None, 0)]
    (folder / "1.sql").write_text(parent, encoding="utf-16")
    assert "save it as UTF-8" in empty.run("migrate", status=1)


def test_a_migration_sees_all_tenants_and_leaves_other_tables_alone(empty, folder):
    empty.run("migrate")
    empty.ddl("a", "CREATE TABLE mine (tenant_id int, id serial PRIMARY KEY)")
    empty.fill(5, 2)
    empty.fill(7000, 3)
    (folder / "1.sql").write_text("""
        CREATE TABLE counts (tenant_id int PRIMARY KEY, n int);
        INSERT INTO counts SELECT tenant_id, count(*) FROM agent_data GROUP BY 1""")
    (folder / "2.sql").write_text("UPDATE counts SET n = n * 10; SET search_path = ''")
    empty.run("migrate")
    assert empty.sql("a", "SELECT * FROM counts ORDER BY 1") == [(5, 20), (7000, 30)]
    assert empty.sql("a", "SELECT relrowsecurity, relacl FROM pg_class WHERE relname = 'mine'") == [(False, None)]
    status = json.loads(empty.run("status", "--json", "--exact"))[0]
    assert status["migrations"] == ["1.sql", "2.sql"]
    assert {table["name"]: table["rows"] for table in status["tables"]}["public.counts"] == 2


def test_a_migration_adopts_a_table_that_it_lists(empty, folder):
    empty.ddl("ab", "CREATE TABLE mine (tenant_id int, id serial, PRIMARY KEY (tenant_id, id))")
    (folder / "1.sql").write_text("INSERT INTO chard.app_relations VALUES ('mine')")
    empty.run("migrate")
    empty.sql("a", "SET LOCAL ROLE chard_tenant; SET LOCAL chard.tenant_id = 5; INSERT INTO mine DEFAULT VALUES")
    empty.move()
    assert empty.sql("b", "SELECT *, nextval('mine_id_seq') FROM mine") == [(5, 1, 2)]


def test_a_migration_that_waits_for_a_lock_lets_others_pass(shards, folder):
    (folder / "2.sql").write_text("CREATE TABLE colours (id serial PRIMARY KEY)")
    shards.run("migrate")
    (folder / "3.sql").write_text("INSERT INTO colours DEFAULT VALUES; ALTER TABLE audit ADD note text")
    waiting = "SELECT 1 FROM pg_locks WHERE relation = 'audit'::regclass AND NOT granted"
    with psycopg.connect(shards.urls["a"]) as reader:
        reader.execute("SELECT FROM audit")
        migration = shards.start("migrate")
        eventually(lambda: shards.sql("a", waiting), WAIT)
        shards.sql("a", f"SET LOCAL lock_timeout = '{WAIT}s'; SELECT FROM audit")
    assert "a: applied 3.sql" in finish(migration)
    assert [shards.sql(server, "TABLE colours") for server in "ab"] == [[(1,)], [(1,)]], "the same IDs on each shard"


def test_a_move_finds_rows_by_their_primary_key(empty, folder):
    (folder / "1.sql").write_text("""
        CREATE SCHEMA extensions;
        CREATE EXTENSION citext SCHEMA extensions;
        CREATE TABLE people (tenant_id int, email extensions.citext, n serial, PRIMARY KEY (tenant_id, email));
        CREATE INDEX ON people (tenant_id, n)""")
    empty.run("migrate")
    empty.sql("a", """
        INSERT INTO people SELECT 5, (ARRAY['a', 'B', 'c'])[n % 3 + 1] || n, n FROM generate_series(1, 10000) n;
        SELECT setval('people_n_seq', 10001, false)""")
    empty.move()
    assert empty.sql("b", "SELECT count(*), nextval('people_n_seq') FROM people") == [(10000, 10001)]
    movers = "SELECT 1 FROM pg_stat_activity WHERE datname = current_database() AND application_name = 'chard move'"
    reads = "SELECT sum(idx_tup_read) FROM pg_stat_user_indexes WHERE relname = 'people'"
    eventually(lambda: not empty.sql("b", movers), WAIT)
    assert empty.sql("b", reads)[0][0] < 20 * 10000


def test_a_move_copies_them_without_firing_triggers(shards):
    before = rows(shards, "a")
    others = rows(shards, "a", "tenant_id = 7000")
    assert "6602 rows from a to b" in shards.move()
    assert_moved(shards, before)
    assert rows(shards, "a", "true") == others
    assert shards.sql("b", 'INSERT INTO "Users" (tenant_id) VALUES (5) RETURNING id') == [(3301,)]
    with pytest.raises(psycopg.Error, match="tenant 5 has moved to server b"):
        shards.sql("a", 'INSERT INTO "Users" (tenant_id) VALUES (5)')
    before = rows(shards, "b")
    shards.move(to="a")
    assert rows(shards, "a") == before


@pytest.mark.parametrize("how", ["in the pause", "after a kill", "unseen", "migration"])
def test_changes_during_a_move_are_copied(shards, folder, how):
    change = """
        SET LOCAL timezone = 'Asia/Kolkata';
        UPDATE "Users" SET email = 'x' || email WHERE tenant_id < 5000;
        UPDATE "Users" u SET email = (1101 - split_part(substr(email, 2), '@', 1)::int) || '@example.com'
        WHERE tenant_id < 5000;
        DELETE FROM "Users" WHERE id % 50 = 1;
        UPDATE shop.events SET "at ""when"" " = "at ""when"" " - interval '1 day' WHERE who % 7 = 0;
        INSERT INTO chard.keyed_rows SELECT 6, 'new', '4' WHERE EXISTS (SELECT FROM audit)"""
    with shards.move_stopped("before the pause") as mover:
        if how != "in the pause":
            shards.kill(mover)
        if how == "migration":
            (folder / "2.sql").write_text("UPDATE \"Users\" SET email = 'x' || email")
            assert "finish it: chard shards move --tenants 0..4999 --to b" in shards.run("migrate", status=1)
        elif how == "unseen":
            shards.sql("a", "TRUNCATE shop.events")
        else:
            shards.sql("a", change)
        before = rows(shards, "a")
    finish(mover) if how == "in the pause" else shards.move()
    assert_moved(shards, before)


@pytest.mark.parametrize("point", ["in the pause", "after the switch"])
def test_a_killed_move_is_finished_by_the_next(shards, point):
    before = rows(shards, "a")
    with shards.move_stopped(point) as mover:
        shards.kill(mover)
    shards.move()
    assert_moved(shards, before)


def test_a_move_that_cannot_be_exact_leaves_the_source_alone(shards):
    before = rows(shards, "a")
    permission = f"SET ON PARAMETER session_replication_role {{}} {shards.owner}"
    for server, change, reason, undo in [
        ("b", "UPDATE chard.app_migrations SET name = '0.sql'", "different migrations",
         "UPDATE chard.app_migrations SET name = '1.sql'"),
        ("b", "REVOKE " + permission.format("FROM"), "GRANT " + permission.format("TO"),
         "GRANT " + permission.format("TO")),
        ("a", 'CREATE TABLE mine (t int, u int, FOREIGN KEY (t, u) REFERENCES "Users")', "is not moved",
         "DROP TABLE mine"),
        ("b", "INSERT INTO audit VALUES (5, 1)", "rows of these tenants in public.audit", "DELETE FROM audit"),
        ("b", "DELETE FROM plans", "give plans the same rows", "INSERT INTO plans VALUES ('free')"),
        ("b", 'CREATE UNIQUE INDEX one ON "Users" (email)', "rejected a row", "DROP INDEX one"),
    ]:
        shards.sql(server, change)
        assert reason in shards.move(status=1)
        assert rows(shards, "a") == before
        shards.sql(server, undo)
    shards.move()
    assert_moved(shards, before)


def test_a_move_reports_its_progress_to_a_pipe(shards):
    with shards.move_stopped("before the pause") as mover:
        assert select.select([mover.stdout], [], [], WAIT)[0]
        assert mover.stdout.readline() == "tenants 0..4999: copying from a to b\n"
    finish(mover)


def test_new_partitions_have_the_columns_and_checks_that_users_added(empty):
    empty.run("migrate")
    empty.ddl("ab", "ALTER TABLE agent_data ADD size int GENERATED ALWAYS AS (length(data::text)) STORED, "
                    "ADD CHECK (id <> 0)")
    empty.fill(5, 10)
    empty.move()
    assert empty.sql("b", "SELECT sum(size) FROM agent_data") == [(11,)]


def test_old_transaction_records_are_forgotten(shards):
    shards.sql("a", "INSERT INTO chard.transactions VALUES (5, 'old', NULL, now() - interval '31 days')")
    assert shards.sql("a", "SELECT chard.forget_writes('30 days')") == [(1,)]
    assert shards.sql("a", "SELECT id FROM chard.transactions") == [("record",)]
