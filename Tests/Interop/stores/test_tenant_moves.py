# ruff: noqa: F811
"""`chard shards move` and `migrate` with tables and rows that other programs have changed."""
from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor

import psycopg
import pytest
from support.postgres import execute
from support.shard_pair import WAIT, ShardPair, empty, finish  # noqa: F401

pytestmark = pytest.mark.chard
INSERT = "INSERT INTO agent_data (tenant_id, id, agent_id, data) VALUES ({}, {}, gen_random_uuid(), '0')"


@pytest.fixture
def shards(empty: ShardPair) -> ShardPair:
    empty.run("migrate")
    empty.fill(5, 300)
    return empty


def test_a_move_copies_what_other_programs_wrote(shards: ShardPair) -> None:
    added = ['"a ""b""" text', "ratio float8", "blob bytea", "tags text[]", "span interval", "raw json"]
    for server, columns in (("a", added), ("b", [*reversed(added), "only_here int DEFAULT 1"])):
        shards.ddl(server, "ALTER TABLE agent_data " + ", ".join(f"ADD {column}" for column in columns))
    database = shards.urls["a"].rpartition("/")[2]
    for setting in ("extra_float_digits = -3", "timezone = 'Asia/Kolkata'", "intervalstyle = sql_standard"):
        shards.sql("a", f"ALTER DATABASE {database} SET {setting}")
    shards.ddl("a", """
        CREATE TABLE others PARTITION OF agent_data DEFAULT;
        CREATE TABLE mine PARTITION OF agent_data FOR VALUES FROM (4000) TO (6000) PARTITION BY HASH (tenant_id);
        CREATE TABLE mine_0 PARTITION OF mine FOR VALUES WITH (MODULUS 2, REMAINDER 0);
        CREATE TABLE mine_1 PARTITION OF mine FOR VALUES WITH (MODULUS 2, REMAINDER 1)""")
    shards.sql("a", r"""
        INSERT INTO agent_data SELECT id, gen_random_uuid(), tenant, data::jsonb, created::timestamptz, text, text,
            0.1::float8 + 0.2, '\x00ff', ARRAY[text, NULL], '-1 day -2 hours', '{"a": 1,  "a": 2}'
        FROM unnest('{0, 2500, 4000, 4001, 4999, 5000, 5001, 5002, 7000}'::int[]) tenant, (VALUES
            (0, '1.500', 'infinity', ''), (-7, '1e400', '-infinity', NULL),
            (900000, '"é"', '0044-03-15 BC', E'\n\\.\n'), (9223372036854775807, 'null', 'now', E'\r\t'),
            (-9223372036854775808, '9007199254740993', 'epoch', '"a", \N')
        ) v (id, data, created, text)""")
    shards.sql("a", "UPDATE agent_data SET data = to_jsonb(repeat('x', 1500000)) WHERE tenant_id = 5 AND id < 4")
    shards.sql("a", "INSERT INTO chard.task_writes (tenant_id, task_id, row_count) VALUES (5, 'task', 1)")
    columns = 'tenant_id, id, agent_id, data, created_at, task_id, "a ""b""", ratio, blob, tags, span, raw'
    before = shards.rows("a", columns)

    assert "325 rows from a to b" in shards.move()
    assert shards.rows("b", columns) == before[:325]
    assert shards.rows("a", columns) == before[325:]
    assert shards.sql("b", "SELECT task_id FROM chard.task_writes") == [("task",)]
    assert 900000 < shards.sql("b", "SELECT nextval('agent_data_id_seq')")[0][0] < 1000000


def test_changes_during_a_move_are_copied_and_later_ones_rejected(shards: ShardPair) -> None:
    shards.fill(7000, 1)
    with shards.move_stopped("before the pause") as mover:
        shards.kill(mover)
    shards.sql("a", "UPDATE agent_data SET data = '\"while no mover ran\"' WHERE id = 9")
    with psycopg.connect(shards.urls["a"]) as old:
        old.isolation_level = psycopg.IsolationLevel.REPEATABLE_READ
        old.execute("SELECT 1")
        with shards.move_stopped("before the pause") as mover:
            shards.sql("a", f"""
                UPDATE agent_data SET data = '"updated"' WHERE id = 1;
                DELETE FROM chard.agent_data_0_999 WHERE id = 2;
                UPDATE agent_data SET id = -3 WHERE id = 3;
                UPDATE agent_data SET tenant_id = 7005 - tenant_id WHERE id IN (4, 301);
                SET LOCAL session_replication_role = replica;
                {INSERT.format(6, 1)}""")
            with pytest.raises(psycopg.Error, match="tenant 5 is being moved"):
                shards.sql("b", "DELETE FROM agent_data WHERE id = 5")
            before = shards.rows("a")
        finish(mover)
        assert (shards.rows("b"), shards.rows("a")) == (before[:-1], before[-1:])
        shards.ddl("a", "CREATE TABLE others PARTITION OF agent_data DEFAULT")
        with pytest.raises(psycopg.errors.SerializationFailure):
            old.execute(INSERT.format(5, 1000))
    with pytest.raises(psycopg.Error, match="tenant 5 has moved to server b"):
        shards.sql("a", INSERT.format(5, 1000))
    shards.move(to="a")
    assert (shards.rows("a"), shards.rows("b")) == (before, [])


def test_a_write_in_the_pause_waits_and_is_rejected(shards: ShardPair) -> None:
    with ThreadPoolExecutor() as threads:
        with shards.move_stopped("in the pause") as mover:
            write = threads.submit(execute, shards.urls["a"], "UPDATE agent_data SET data = '0' WHERE id = 1")
            shards.wait_for_blocked("a", 2)
        with pytest.raises(psycopg.Error, match="tenant 5 has moved to server b"):
            write.result(WAIT)
    finish(mover)


@pytest.mark.parametrize("point", ["in the pause", "after the switch"])
def test_a_killed_move_is_finished_by_the_next(shards: ShardPair, point: str) -> None:
    before = shards.rows("a")
    with shards.move_stopped(point) as mover:
        shards.kill(mover)
    assert "300 rows from a to b" in shards.move()
    assert (shards.rows("a"), shards.rows("b")) == ([], before)


@pytest.mark.parametrize("change", ["{}", "ALTER TABLE agent_data DISABLE TRIGGER USER; {}; "
                                          "ALTER TABLE agent_data ENABLE TRIGGER USER"], ids=["logged", "unseen"])
def test_a_resumed_move_copies_what_changed_meanwhile(shards: ShardPair, change: str) -> None:
    with shards.move_stopped("before the pause") as mover:
        shards.kill(mover)
    assert shards.sql("a", "SELECT count(*) FROM chard.move_progress") == [(1,)]
    shards.sql("a", change.format("UPDATE agent_data SET data = '[]' WHERE id % 7 = 0"))
    before = shards.rows("a")
    shards.move()
    assert (shards.rows("a"), shards.rows("b")) == ([], before)


def test_a_move_that_cannot_be_exact_leaves_the_source_alone(shards: ShardPair) -> None:
    before = shards.rows("a")
    shards.ddl("ab", """
        CREATE FUNCTION edit() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN NEW.data = '0'; RETURN NEW; END $$;
        CREATE TABLE others PARTITION OF agent_data DEFAULT""")
    notes = "CREATE TABLE notes (t int, i bigint, FOREIGN KEY (t, i) REFERENCES agent_data {})"
    trigger = "CREATE TRIGGER edit BEFORE {} ON agent_data FOR EACH ROW EXECUTE FUNCTION edit()"
    alter = "ALTER TABLE agent_data"
    cases = [
        ("a", f"{alter} ADD x int", f"{alter} DROP x", f"on b: {alter} ADD COLUMN x integer"),
        ("b", f"{alter} ADD x int NOT NULL", f"{alter} DROP x", "is NOT NULL on server b"),
        ("b", f"{alter} ALTER task_id TYPE char(9)", f"{alter} ALTER task_id TYPE text", "same type"),
        ("a", notes.format(""), "DROP TABLE notes", "table notes on server a has a foreign key"),
        ("a", notes.format("ON DELETE CASCADE"), "DROP TABLE notes", "table notes on server a has a foreign key"),
        ("a", trigger.format("DELETE"), "DROP TRIGGER edit ON agent_data", "DISABLE TRIGGER edit"),
        ("b", INSERT.format(9, 1), "DELETE FROM agent_data", "server b has rows of these tenants"),
    ]
    for server, change, undo, advice in cases:
        shards.sql(server, change)
        assert advice in shards.move(status=1)
        shards.sql(server, undo)
    assert shards.sql("a", "SELECT * FROM chard.moves") == []

    shards.sql("b", trigger.format("INSERT"))
    assert "server b stored other values" in shards.move(status=1)
    shards.sql("b", "DROP TRIGGER edit ON agent_data")
    with psycopg.connect(shards.urls["a"]) as long:
        long.execute("UPDATE agent_data SET data = data WHERE id = 1")
        assert f"(PostgreSQL process {long.info.backend_pid})" in shards.move("--timeout", "0.1", status=1)
    assert shards.rows("a") == before
    shards.move()
    assert shards.rows("b") == before


def test_changes_that_fire_no_trigger_are_noticed(shards: ShardPair) -> None:
    unseen = "ALTER TABLE agent_data DISABLE TRIGGER USER; {}; ALTER TABLE agent_data ENABLE TRIGGER USER"
    for server, change, reason in [
        ("b", "TRUNCATE agent_data", "altered or truncated"),
        ("ab", "ALTER TABLE agent_data ADD x int DEFAULT 1", "altered or truncated"),
        ("a", unseen.format(INSERT.format(5, -1)), "were disabled"),
    ]:
        with shards.move_stopped("before the pause") as mover:
            shards.sql(server, change)
        assert reason in finish(mover, 1)
    before = shards.rows("a")

    with shards.move_stopped("after the switch") as mover:
        shards.kill(mover)
    shards.sql("a", unseen.format(INSERT.format(5, -2)))
    assert "row -2 of tenant 5 is different or missing on b" in shards.move(status=1)
    assert shards.rows("a")[1:] == before
    shards.sql("a", "SET LOCAL chard.mover = on; DELETE FROM agent_data WHERE id = -2")
    shards.move()
    assert (shards.rows("a"), shards.rows("b")) == ([], before)

    shards.ddl("a", "CREATE TABLE others PARTITION OF agent_data DEFAULT")
    shards.sql("a", unseen.format(INSERT.format(5, -2)))
    assert "are on b, but server a has rows" in shards.move(status=1)


def test_migrate_explains_an_existing_table(empty: ShardPair) -> None:
    empty.ddl("a", """
        CREATE TABLE agent_data (id bigserial PRIMARY KEY, agent_id uuid, tenant_id int, data jsonb);
        INSERT INTO agent_data VALUES (1, gen_random_uuid(), 5, '1')""")
    said = empty.run("migrate", status=1)
    assert "table public.agent_data (id bigint, agent_id uuid, tenant_id integer, data jsonb)" in said
    assert empty.sql("a", "SELECT to_regnamespace('chard')") == [(None,)]

    empty.sql("a", "ALTER TABLE agent_data RENAME TO earlier")
    said = empty.run("migrate", status=1)
    assert "sequence public.agent_data_id_seq (of table earlier)" in said
    empty.ddl("a", said.split("`")[1])
    empty.run("migrate")

    # The import of docs/extras/tenant-moves.md
    empty.sql("a", """
        SELECT chard.ensure_partition(tenant_id, 1000, 0) FROM old.earlier GROUP BY tenant_id;
        INSERT INTO agent_data (tenant_id, agent_id, data) SELECT tenant_id, agent_id, data FROM old.earlier""")
    assert len(empty.rows("a")) == 1
