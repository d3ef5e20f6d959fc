"""`chard relay`: tasks that are sent with a database transaction, or not at all."""
import json
import random
import threading
import time
import uuid
from collections.abc import Callable, Iterator
from datetime import UTC, datetime, timedelta
from pathlib import Path

import psycopg
import pytest
from celery import Celery
from conftest import CHARD, Command, Workers, clean_environment
from support.broker import Bare
from support.process import WorkerProcess
from support.waiting import eventually

pytestmark = pytest.mark.chard


class Outbox:
    """A database of its own, and relays for it."""

    def __init__(self, url: str, folder: Path, broker: str, backend: str) -> None:
        self.url, self.folder, self.relays = url, folder, []
        self.environment = {**clean_environment(), "CELERY_BROKER_URL": broker, "CELERY_RESULT_BACKEND": backend,
                            "CHARD_RELAY_URL": url}

    def connect(self, **options: object) -> psycopg.Connection:
        return psycopg.connect(self.url, **options)

    def relay(self, broker: str | None = None) -> WorkerProcess:
        environment = {**self.environment, **({"CELERY_BROKER_URL": broker} if broker else {})}
        log = self.folder / f"relay-{len(self.relays) + 1}.log"
        self.relays.append(WorkerProcess([CHARD, "relay"], log, environment))
        return self.relays[-1]

    def waiting(self) -> int:
        with self.connect() as connection:
            return connection.execute("SELECT count(*) FROM chard.outbox").fetchone()[0]


@pytest.fixture
def outbox(request: pytest.FixtureRequest, services: object, tmp_path: Path, chard: Command, broker_url: str,
           backend_url: str) -> Iterator[Outbox]:
    admin, name = services.store("postgres1"), f"outbox_{uuid.uuid4().hex[:8]}"
    with psycopg.connect(admin, autocommit=True) as connection:
        connection.execute(f"CREATE DATABASE {name}")
    made = Outbox(admin.rpartition("/")[0] + f"/{name}", tmp_path, broker_url, backend_url)
    request.node.workers = made.relays
    for _ in range(2):                                            # a second time changes nothing
        chard("relay", "install", "--database", made.url)
    yield made
    for relay in made.relays:
        if relay.running:
            relay.stop()
    with psycopg.connect(admin, autocommit=True) as connection:
        connection.execute(f"DROP DATABASE {name} WITH (FORCE)")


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
        time.sleep(0.2)                                           # ten looks of the relay
        assert outbox.waiting() == 0, "nobody sees it before it is committed"
    app = make_app(queue)
    assert app.AsyncResult(kept).get(timeout=30) == 42
    with outbox.connect() as connection:
        gone = str(connection.execute(enqueue, words).fetchone()[0])
        connection.rollback()
        after = str(connection.execute(enqueue, words).fetchone()[0])
    assert app.AsyncResult(after).get(timeout=30) == 42 and app.AsyncResult(gone).state == "PENDING"
    eventually(lambda: outbox.waiting() == 0, 10, what="an empty outbox")


def test_what_could_not_be_sent_is_refused_in_its_transaction(outbox: Outbox, bare: Bare, queue: str) -> None:
    with outbox.connect(autocommit=True) as connection:
        for words, said in (("''", "the name of a task is missing"), ("'t', '[]'", "kwargs must be an object"),
                            ("'t', '{}', '{}'", "args must be an array"), ("'t', options => '[]'", "options must be"),
                            ("""'t', options => '{"qeue": "x"}'""", "unknown option qeue"),
                            ("'t', '{'", "invalid input"),
                            ("""'t', options => '{"priority": 256}'""", "priority 0 to 255"),
                            ("""'t', options => '{"eta": "soon"}'""", "invalid input")):
            with pytest.raises(psycopg.Error, match=said):
                connection.execute(f"SELECT chard.enqueue({words})")
        assert outbox.waiting() == 0
        # What only the broker can refuse does not hold up the others.
        for name in ("amq.reserved", queue):
            options = {"queue": name, "priority": 3, "headers": {"tenant": 7}, "expires": 3600,
                       "eta": "2020-01-01T00:00Z"}
            connection.execute("SELECT chard.enqueue('t', options => %s)", [json.dumps(options)])
        relay = outbox.relay()
        relay.wait_for_log("cannot be published and was moved")
        eventually(lambda: outbox.waiting() == 0, 10, what="an empty outbox")
        name, reason = connection.execute("SELECT queue, reason FROM chard.outbox_refused").fetchone()
        assert name == "amq.reserved" and reason
        connection.execute("UPDATE chard.outbox_refused SET queue = %s, name = 'mended'", [queue])
        assert connection.execute("SELECT chard.retry_refused()").fetchone()[0] == 1
        eventually(lambda: outbox.waiting() == 0, 10, what="an empty outbox")
        relay.stop()
        assert "Shutting down" in relay.log() and "ancel" not in relay.log()
    headers, mended = taken(bare, queue)
    assert mended["task"] == "mended"
    assert headers["tenant"] == 7 and headers["eta"].startswith("2020-01-01T00:00:00")
    left = datetime.fromisoformat(headers["expires"]) - datetime.now(UTC)
    assert timedelta(minutes=58) < left <= timedelta(hours=1)


def test_one_relay_works_and_another_takes_over(outbox: Outbox, bare: Bare, queue: str) -> None:
    bare.declare(queue)
    first = outbox.relay()
    first.wait_for_log("relay: Leading")
    second = outbox.relay()
    second.wait_for_log("relay: Starting")
    options = json.dumps({"queue": queue})
    with outbox.connect(autocommit=True) as connection:
        ids = [str(row[0]) for row in connection.execute(
            "SELECT chard.enqueue('t', options => %s) FROM generate_series(1, 5000)", [options])]
        eventually(lambda: outbox.waiting() == 0, 30, what="an empty outbox")
        assert [headers["id"] for headers in taken(bare, queue)] == ids, "in their order, each once"
        assert "Leading" not in second.log()
        first.kill()
        last = str(connection.execute("SELECT chard.enqueue('t', options => %s)", [options]).fetchone()[0])
    second.wait_for_log("relay: Leading")
    eventually(lambda: outbox.waiting() == 0, 10, what="an empty outbox")
    assert [headers["id"] for headers in taken(bare, queue)] == [last]


@pytest.mark.faults
def test_nothing_is_lost_and_nothing_rolled_back_is_sent(outbox: Outbox, bare: Bare, queue: str, broker_url: str,
                                                         proxy: Callable[[str], object]) -> None:
    """While transactions go on, the relay is killed, and its connections to database and broker are cut."""
    bare.declare(queue)
    between, options = proxy(broker_url), json.dumps({"queue": queue})
    committed, rolled_back, stop = set(), set(), threading.Event()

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
            relay = next((one for one in outbox.relays if one.running), None) or outbox.relay(between.url)
            before = len(committed)
            eventually(lambda before=before: len(committed) > before + 500, 30, what="transactions")
            if trouble == "kill":
                relay.kill()
            elif trouble == "database":
                with outbox.connect(autocommit=True) as connection:
                    connection.execute("SELECT pg_terminate_backend(pid) FROM pg_locks WHERE locktype = 'advisory'")
            else:
                between.cut()
    finally:
        stop.set()
        for writer in writers:
            writer.join()
    outbox.relay(between.url)
    eventually(lambda: outbox.waiting() == 0, 60, what="an empty outbox")
    headers = taken(bare, queue)
    ids = [one["id"] for one in headers]
    assert set(ids) == committed and not rolled_back & set(ids)
    first = [one["id"] for one in headers if not one.get("x-chard-again")]
    assert len(first) == len(set(first)), "what may come twice says so"
