"""`chard relay`: tasks that are sent with a database transaction, or not at all."""
import itertools
import json
import random
import re
import signal
import threading
import time
import urllib.request
from collections.abc import Callable, Iterator
from datetime import UTC, datetime, timedelta
from pathlib import Path

import psycopg
import pytest
from celery import Celery
from conftest import CHARD, Workers, clean_environment
from psycopg.types.json import Json, Jsonb
from support.broker import Bare
from support.outbox import PGBOUNCER, Outbox, transaction_pooler
from support.ports import own_port
from support.waiting import eventually

pytestmark = pytest.mark.chard

RELEASED_SQL = (Path(__file__).parents[1] / "data" / "outbox-0.1.0.sql").read_text()
LOCK = 0x63686F75


@pytest.fixture
def database(request: pytest.FixtureRequest, services: object, tmp_path: Path, broker_url: str,
             backend_url: str) -> Iterator[Outbox]:
    environment = {**clean_environment(), "CELERY_BROKER_URL": broker_url, "CELERY_RESULT_BACKEND": backend_url}
    made = Outbox(services.store("postgres1"), CHARD, tmp_path, environment)
    request.node.workers = made.relays
    yield made
    made.close()


@pytest.fixture
def outbox(database: Outbox) -> Outbox:
    database.install()
    return database


def ids_in(bare, queue):
    return [headers["id"] for headers in taken(bare, queue)]


def metric(port, name):
    with urllib.request.urlopen(f"http://127.0.0.1:{port}/metrics", timeout=30) as response:
        found = re.search(rf"^{name}\S* (\S+)$", response.read().decode(), re.MULTILINE)
    return float(found[1] if found else "nan")


def nested(depth):
    return json.loads("[" * depth + "1" + "]" * depth)


def taken(bare: Bare, queue: str) -> list[dict[str, object]]:
    """The headers of all messages in the queue, which is empty then."""
    found = []
    while (message := bare.channel.basic_get(queue, auto_ack=True))[0] is not None:
        found.append(message[1].headers)
    return found


def test_a_task_is_sent_with_its_transaction_or_not_at_all(
        outbox: Outbox, worker: Workers, new_queue: Callable[[], str], make_app: Callable[..., Celery]) -> None:
    queue = new_queue()
    worker(queue)
    outbox.relay()
    enqueue = "SELECT chard.enqueue('examples.add', %s, '[40]', %s)"
    words = json.dumps({"y": 2}), json.dumps({"queue": queue})
    with outbox.connect() as connection:
        kept = str(connection.execute(enqueue, words).fetchone()[0])
        time.sleep(0.2)                                           # ten polls of the relay
        assert outbox.waiting() == 0, "nobody sees it before it is committed"
    app = make_app(queue)
    assert app.AsyncResult(kept).get(timeout=30) == 42
    with outbox.connect() as connection:
        gone = str(connection.execute(enqueue, words).fetchone()[0])
        connection.rollback()
        after = str(connection.execute(enqueue, words).fetchone()[0])
    assert app.AsyncResult(after).get(timeout=30) == 42 and app.AsyncResult(gone).state == "PENDING"
    outbox.drain()


def test_enqueue_rejects_tasks_that_could_never_be_sent(outbox):
    for arguments, message in (("''", "the name of a task is missing"), ("'t', '[]'", "kwargs must be an object"),
                               ("'t', '{}', '{}'", "args must be an array"), ("'t', options => '[]'", "options must"),
                               ("'t', '{'", "invalid input"), (f"'t', args => '{nested(127)}'", "nested more than")):
        with pytest.raises(psycopg.DataError, match=message):
            outbox.column(f"SELECT chard.enqueue({arguments})")
    for options, message in (
        ({"qeue": "x"}, "unknown option qeue"), ({"priority": 256}, "priority must"),
        ({"eta": "soon"}, "invalid input"), ({"eta": "infinity"}, "eta must"), ({"countdown": 1e12}, "eta must"),
        ({"expires": 1798260000}, "not seconds since 1970"), ({"expires": "infinity"}, "within ten years"),
        ({"queue": "amq.mine"}, "reserves"), ({"queue": "é" * 128}, "queue must"), ({"queue": ["a"]}, "queue must"),
        ({"task_id": ""}, "task_id must"), ({"task_id": "x" * 256}, "task_id must"),
        ({"headers": [1]}, "headers must"), ({"headers": {"CC": "a"}}, "CC and BCC"),
        ({"headers": {"BCC": [1]}}, "CC and BCC"), ({"headers": {"a": [{"k" * 256: 1}]}}, "name of a header"),
        ({"headers": {"a": nested(33)}}, "nested more than"), ({"headers": {"a": "x" * 140_000}}, "larger than"),
        ({"headers": {"a": [1] * 30_000}}, "in AMQP"), ({"headers": {"a": [{"b": [0.5] * 15_000}]}}, "in AMQP"),
    ):
        with pytest.raises(psycopg.DataError, match=message):
            outbox.enqueue(**options)
    assert outbox.waiting() == 0
    outbox.enqueue(headers={"a": [1] * 25_000})


def test_enqueue_takes_ordinary_input(outbox, bare, queue):
    values = {"kwargs": {"to": 7}, "args": [1], "options": {"queue": "q"}}
    for task in ("'t'", "'t'::text", "'t'::varchar"):
        for kinds in itertools.product((None, json.dumps, Json, Jsonb), repeat=3):
            given = {name: kind(values[name]) for name, kind in zip(values, kinds, strict=True) if kind}
            named_arguments = "".join(f", {name} => %s" for name in given)
            outbox.column(f"SELECT chard.enqueue({task}{named_arguments})", *given.values())
            [row] = outbox.connection.execute("DELETE FROM chard.outbox RETURNING kwargs, args, queue")
            assert row == ({"to": 7} if kinds[0] else {}, [1] if kinds[1] else [], "q" if kinds[2] else None)

    outbox.column("SELECT chard.enqueue('t', NULL, 'null', NULL)")
    outbox.connection.execute("DELETE FROM chard.outbox")
    outbox.column(
        """SELECT chard.enqueue('t', jsonb_build_object('b', 1), NULL, json_build_object('queue', %s::text,
           'countdown', interval '5 minutes', 'expires', now() + interval '1 hour', 'priority', 3))""", queue)
    assert outbox.enqueue(queue=queue, task_id="order-7", headers=None, eta=None, priority=None) == [None]
    outbox.enqueue(queue=queue, eta="2020-01-01T00:00Z", expires=3600, headers={"tenant": 7, "deep": nested(32)})
    outbox.column("SELECT chard.enqueue('t', %s, %s, %s)", json.dumps({"z": "\0\ud800", "a": [[]] * 200}),
                  json.dumps(nested(126)), json.dumps({"queue": queue}))
    relay = outbox.relay()
    outbox.drain()
    relay.stop()
    assert "Shutting down" in relay.log() and "ancel" not in relay.log()
    delayed, named, dated, odd = taken(bare, queue)
    for when, minutes in ((delayed["eta"], 5), (delayed["expires"], 60), (dated["expires"], 60)):
        left = datetime.fromisoformat(when) - datetime.now(UTC)
        assert timedelta(minutes=minutes - 2) < left <= timedelta(minutes=minutes)
    assert named["id"] == named["root_id"] == "order-7"
    assert dated["tenant"] == 7 and dated["eta"].startswith("2020-01-01T00:00:00")
    assert odd["kwargsrepr"].startswith("{'z'")


def test_a_bad_row_affects_only_itself(outbox, bare, queue):
    """0.1.0 accepted most of these rows, and a direct INSERT still does."""
    faults = ["eta = 'infinity'", "eta = '294000-01-01'", "expires = 'infinity'", "expires = now() + '57 years'",
              "queue = 'amq.mine'", "queue = repeat('é', 200)", "args = NULL", "kwargs = '[]'",
              """headers = '{"CC": "x"}'""", "headers = json_build_object('a', repeat('x', 140000))",
              "headers = json_build_object(repeat('k', 300), 1)", "args = (repeat('[', 200) || repeat(']', 200))::json"]
    outbox.relay().wait_for_log("relay: Leading")
    with outbox.connection.transaction():
        ids = outbox.enqueue(100 * len(faults), queue=queue)
        bad = ids[50::100]
        for task_id, fault in zip(bad, faults, strict=True):
            outbox.connection.execute(f"UPDATE chard.outbox SET {fault} WHERE task_id = %s", [task_id])
    outbox.drain()
    assert outbox.column("SELECT task_id::text FROM chard.outbox_refused WHERE reason <> '' ORDER BY id") == bad
    assert ids_in(bare, queue) == [one for one in ids if one not in bad]

    # The queue is declared again after it was deleted.
    bare.delete(queue)
    outbox.connection.execute("UPDATE chard.outbox_refused SET queue = %s WHERE queue = 'amq.mine'", [queue])
    assert outbox.column("SELECT chard.retry_refused()") == [len(faults)]
    outbox.drain()
    assert ids_in(bare, queue) == [bad[4]]


def test_a_full_queue_holds_only_its_own_rows(outbox, bare, new_queue):
    full = new_queue()
    free = new_queue()
    port = own_port()
    bare.declare(full, **{"x-max-length": 400, "x-overflow": "reject-publish"})
    relay = outbox.relay(CHARD_HEALTH_PORT=str(port))
    held = outbox.enqueue(1600, queue=full)
    others = outbox.enqueue(5, queue=free)
    outbox.drain(left=1200)
    assert ids_in(bare, free) == others
    relay.wait_for_log(f"rows for queue {full} wait in the outbox")
    eventually(lambda: metric(port, "chard_relay_age_seconds") > 0, what="the age of the held rows")
    arrived = []
    eventually(lambda: arrived.extend(ids_in(bare, full)) or len(arrived) >= len(held), 60, what="the held rows")
    outbox.drain()
    assert sorted(arrived + ids_in(bare, full)) == sorted(held)
    assert outbox.column("SELECT count(*) FROM chard.outbox_refused") == [0]
    assert relay.log().count("wait in the outbox") == 1


@pytest.mark.faults
def test_a_frozen_or_killed_leader_is_replaced(outbox, bare, queue, tell):
    bare.declare(queue)
    port = own_port()
    first = outbox.relay()
    first.wait_for_log("relay: Leading")
    second = outbox.relay(CHARD_HEALTH_PORT=str(port))
    second.wait_for_log("relay: Starting")
    ids = outbox.enqueue(3000, queue=queue)
    outbox.drain()
    assert "Leading" not in second.log()

    first.signal(signal.SIGSTOP)
    start = time.monotonic()
    ids += outbox.enqueue(queue=queue)
    eventually(lambda: metric(port, "chard_relay_age_seconds") > 0, what="the standby to report the age")
    assert ids_in(bare, queue)[:3000] == ids[:3000], "in their order, each once"
    outbox.drain()
    tell(f"a frozen relay was replaced after {time.monotonic() - start:.1f} s")
    first.signal(signal.SIGCONT)
    ids = outbox.enqueue(100, queue=queue)
    outbox.drain()
    second.kill()
    first.wait_for_log("relay: Leading", count=2)
    ids += outbox.enqueue(queue=queue)
    outbox.drain()
    assert ids_in(bare, queue)[-101:] == ids


@pytest.mark.skipif(not PGBOUNCER, reason="needs scripts/install tests")
def test_relays_work_behind_transaction_pooling(outbox, bare, queue):
    with transaction_pooler(outbox.url) as url:
        first = outbox.relay(CHARD_RELAY_URL=url)
        first.wait_for_log("relay: Leading")
        second = outbox.relay(CHARD_RELAY_URL=url)
        second.wait_for_log("relay: Starting")
        ids = outbox.enqueue(1500, queue=queue)
        outbox.drain()
        assert "Leading" not in second.log()
        first.stop()
        ids += outbox.enqueue(queue=queue)
        outbox.drain()
        second.stop()
        assert ids_in(bare, queue) == ids
        assert "ERROR" not in first.log() + second.log()
        locks = "SELECT pid FROM pg_locks JOIN pg_database d ON d.oid = database WHERE objid = %s AND datname = %s"
        eventually(lambda: not outbox.column(locks, LOCK, outbox.name), what="no lock on a pooled connection")


def test_an_outbox_of_the_last_release_is_upgraded_while_it_is_used(database, bare, queue, chard):
    outbox = database
    options = json.dumps({"queue": queue})
    outbox.connection.execute(RELEASED_SQL)
    # A view depends on the function's signature, and a prepared statement on its types.
    outbox.connection.execute("CREATE VIEW caller AS SELECT chard.enqueue('t')")
    prepared = "SELECT chard.enqueue('t', '{}', '[]', %s)::text"
    with outbox.connect(autocommit=True) as old_relay:
        old_relay.execute("SELECT pg_advisory_lock(%s)", [LOCK])
        relay = outbox.relay()
        relay.wait_for_log("relay: Starting")
        ids = [outbox.connection.execute(prepared, [options], prepare=True).fetchone()[0]]
        refused = outbox.enqueue(queue="amq.mine")
        assert "Leading" not in relay.log()
    outbox.drain()
    assert outbox.column("SELECT pg_try_advisory_lock(%s)", LOCK) == [False], "an old relay would lead too"
    report, _ = chard("check", status=None, env={"CHARD_RELAY_URL": outbox.url})
    assert "run chard relay install to upgrade" in report and "chard.outbox_refused: 1" in report

    outbox.install()
    outbox.install()
    ids += outbox.connection.execute(prepared, [options], prepare=True).fetchone()
    ids += outbox.column("SELECT chard.enqueue('t', options => %s::jsonb)::text", options)
    outbox.connection.execute("UPDATE chard.outbox_refused SET queue = %s", [queue])
    assert outbox.column("SELECT chard.retry_refused()") == [1]
    outbox.drain()
    assert ids_in(bare, queue) == ids + refused


@pytest.mark.faults
def test_nothing_is_lost_and_nothing_rolled_back_is_sent(outbox: Outbox, bare: Bare, queue: str, broker_url: str,
                                                         proxy: Callable[[str], object]) -> None:
    """During transactions, the relay is killed, and its connections to the database and the broker are cut."""
    bare.declare(queue)
    between = proxy(broker_url)
    options = json.dumps({"queue": queue})
    committed = set()
    rolled_back = set()
    stop = threading.Event()

    def write(seed: int) -> None:
        chance = random.Random(seed)
        with outbox.connect() as connection:
            while not stop.is_set():
                rows = connection.execute("SELECT chard.enqueue('t', options => %s) FROM generate_series(1, %s)",
                                          [options, chance.randint(1, 20)]).fetchall()
                ids = {str(row[0]) for row in rows}
                if chance.random() < 0.3:
                    connection.rollback()
                    rolled_back.update(ids)
                else:
                    connection.commit()
                    committed.update(ids)
                stop.wait(0.002)

    writers = [threading.Thread(target=write, args=(seed,)) for seed in range(3)]
    for writer in writers:
        writer.start()
    try:
        for trouble in ("kill", "database", "broker", "kill", "broker", "database", "kill"):
            relay = next((one for one in outbox.relays if one.running), None)
            relay = relay or outbox.relay(CELERY_BROKER_URL=between.url)
            before = len(committed)
            eventually(lambda before=before: len(committed) > before + 500, 30, what="transactions")
            if trouble == "kill":
                relay.kill()
            elif trouble == "database":
                with outbox.connect(autocommit=True) as connection:
                    connection.execute("SELECT pg_terminate_backend(pid) FROM pg_stat_activity "
                                       "WHERE application_name = 'chard' AND datname = current_database()")
            else:
                between.cut()
    finally:
        stop.set()
        for writer in writers:
            writer.join()
    outbox.relay(CELERY_BROKER_URL=between.url)
    outbox.drain()
    headers = taken(bare, queue)
    ids = [one["id"] for one in headers]
    assert set(ids) == committed and not rolled_back & set(ids)
    first = [one["id"] for one in headers if not one.get("x-chard-again")]
    assert len(first) == len(set(first)), "what may come twice says so"
