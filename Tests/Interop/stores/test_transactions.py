"""Named transactions of Tests/Ledger, while things fail."""
import contextlib
import random
import subprocess
import uuid
from collections import Counter
from pathlib import Path

import psycopg
import pytest
from conftest import CHARD, EXAMPLE_WORKER
from kombu import Queue
from support import catalogue
from support.outbox import transaction_pooler
from support.postgres import execute, new_database
from support.services import ROOT
from support.waiting import eventually

pytestmark = pytest.mark.chard

LEDGER = str(Path(EXAMPLE_WORKER).with_name("ledger-worker"))
WAIT = 120
TENANTS = [1, 2, 1500, 10_001]
ACCOUNTS = 4
BALANCE = 1_000_000


class Bank:
    """Server `a` owns the tenants 0..9999, and `b` the next 10,000."""

    def __init__(self, urls, direct, worker, queue, app, chard, folder):
        self.direct = direct
        self.worker = worker
        self.app = app
        self.chard = chard
        self.queues = {queue: catalogue.queue(["*"], concurrency=4, retry={"max_retries": 20})}
        self.shards = {"migrations": str(ROOT / "Tests/Ledger/migrations"), "servers": {
            "a": {"url": urls[0], "tenants": "0..9999"}, "b": {"url": urls[1], "tenants": "10000..19999"}}}
        self.config = str(catalogue.write(folder / "shards.yaml", self.queues, shards=self.shards))
        chard("shards", "migrate", "--config", self.config)

    def start_worker(self, *options, **top):
        return self.worker(self.queues, program=[LEDGER, "worker"], top={"shards": self.shards, **top}, options=options)

    def open(self, *tenants):
        for tenant in tenants:
            self.send("open", tenant, ACCOUNTS, BALANCE).get(timeout=WAIT)

    def send(self, task, *args, **options):
        return self.app.send_task(f"ledger.{task}", args, **options)

    def move(self, to):
        return ["shards", "move", "--config", self.config, "--tenants", "0..999", "--to", to]

    def sql(self, statement, servers=(0, 1)):
        rows = []
        for server in servers:
            with psycopg.connect(self.direct[server]) as connection:
                rows += connection.execute(statement).fetchall()
        return rows


@pytest.fixture
def bank(request, services, worker, queue, make_app, chard, tmp_path):
    with contextlib.ExitStack() as stack:
        urls = direct = [stack.enter_context(new_database(services.store(f"postgres{n}"))) for n in (1, 2)]
        if getattr(request, "param", None) == "pgbouncer":
            urls = [stack.enter_context(transaction_pooler(url)) for url in direct]
        yield Bank(urls, direct, worker, queue, make_app(queue), chard, tmp_path)


@pytest.mark.faults
@pytest.mark.parametrize("bank", ["direct", "pgbouncer"], indirect=True)
def test_each_transfer_is_applied_once(bank, services):
    choice = random.Random(91)
    workers = [bank.start_worker(), bank.start_worker()]
    bank.open(*TENANTS)
    transfers = []
    audits = []

    def send_more():
        """Returns when the first of them has ended, so that the next fault meets the others."""
        first = len(transfers)
        for _ in range(80):
            tenant = choice.choice(TENANTS)
            args = (tenant, f"t{len(transfers)}", *choice.sample(range(1, ACCOUNTS + 1), 2), choice.randint(1, 99))
            transfers.append((args, bank.send("transfer", *args)))
            if choice.random() < 0.2:
                audits.append((tenant, bank.send("audit", tenant)))
        transfers[first][1].get(timeout=WAIT)

    def kill_worker():
        workers.pop(0).kill()
        workers.append(bank.start_worker())

    def kill_shard(name):
        services("kill", name)
        services("start", name)
        eventually(lambda: bank.chard("shards", "status", "--config", bank.config, status=None)[0].count("schema") == 2,
                   WAIT, what="both shards, also through a pooler")

    def kill_move(to):
        mover = subprocess.Popen([CHARD, *bank.move(to)])
        try:
            eventually(lambda: mover.poll() is not None or bank.sql(
                f"SELECT FROM chard.moves WHERE target = '{to}' AND phase <> 'done' AND row_count > 0"), WAIT)
        finally:
            mover.kill()
            mover.wait()

    for to in "ba":
        faults = [kill_worker, lambda: kill_shard("postgres1"), lambda: kill_shard("postgres2")]
        choice.shuffle(faults)
        for fault in [faults[0], lambda to=to: kill_move(to), *faults[1:], lambda to=to: bank.chard(*bank.move(to))]:
            send_more()
            fault()

    numbers = sorted((args[0], result.get(timeout=WAIT)) for args, result in transfers)
    counts = Counter(args[0] for args, _ in transfers)
    assert numbers == [(tenant, number + 1) for tenant in TENANTS for number in range(counts[tenant])]
    assert sorted(bank.sql("SELECT tenant_id, reference, payer, payee, amount FROM transfers")) == sorted(
        args for args, _ in transfers)
    balances = Counter({(tenant, account + 1): BALANCE for tenant in TENANTS for account in range(ACCOUNTS)})
    for (tenant, _, payer, payee, amount), _ in transfers:
        balances.update({(tenant, payer): -amount, (tenant, payee): amount})
    assert sorted(bank.sql("SELECT * FROM accounts")) == sorted((*key, value) for key, value in balances.items())
    for tenant, audit in audits:
        assert audit.get(timeout=WAIT) == {"tenants": [tenant], "total": ACCOUNTS * BALANCE}


@pytest.mark.parametrize("task_id", [None, "chosen"])
def test_the_monitors_retry_continues_the_task(bank, new_monitor, task_id):
    monitor = new_monitor(queues=bank.queues)
    bank.start_worker("-E")
    bank.open(1)
    task_id = bank.send("transfer", 1, "t", 1, 2, 10, True, task_id=task_id and f"{task_id}-{uuid.uuid4()}").id
    for _ in range(2):
        monitor.eventually(f"/tasks.csv?state=failed&queue={next(iter(bank.queues))}",
                           lambda answer, wanted=task_id: wanted in answer.text, WAIT)
        task_id = monitor.act("task-retry", f"/tasks/{task_id}", id=task_id)["message"].rstrip(".").split()[-1]
        with pytest.raises(ValueError, match="failed after transfer 1"):
            bank.app.AsyncResult(task_id).get(timeout=WAIT)
    assert bank.sql("SELECT count(*) FROM transfers", [0]) == [(1,)]


def test_a_running_worker_follows_a_change_of_a_columns_type(bank):
    bank.start_worker()
    bank.open(1)
    for _ in range(3):
        bank.send("transfer", 1, "7", 1, 2, 10).get(timeout=WAIT)
    execute(bank.direct[0], "ALTER TABLE transfers ALTER reference TYPE int USING reference::int")
    assert bank.send("transfer", 1, "8", 1, 2, 10).get(timeout=WAIT) == 4


def test_delete_tenant_fails_if_a_trigger_keeps_rows(bank):
    bank.start_worker()
    bank.open(1)
    execute(bank.direct[0], "CREATE FUNCTION keep() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NULL; END'",
            "CREATE TRIGGER keep BEFORE DELETE ON accounts FOR EACH ROW EXECUTE FUNCTION keep()")
    with pytest.raises(RuntimeError, match="public.accounts kept rows"):
        bank.app.send_task("data.processing.delete_tenant", [1]).get(timeout=WAIT)


def test_delete_tenant_empties_every_table(bank):
    bank.start_worker()
    bank.open(1, 2)
    bank.send("transfer", 1, "t", 1, 2, 10).get(timeout=WAIT)
    assert bank.app.send_task("data.processing.delete_tenant", [1]).get(timeout=WAIT)["rows"] == ACCOUNTS + 2
    tables = ["accounts", "transfers", "chard.keyed_rows", "chard.transactions"]
    assert bank.sql(" UNION ".join(f"SELECT tenant_id FROM {table}" for table in tables)) == [(2,)]


@pytest.mark.faults
def test_a_waiting_task_follows_its_tenant_from_a_server_that_is_switched_off(bank, services):
    worker = bank.start_worker()
    bank.open(1, 1500)
    bank.chard(*bank.move("b"))
    services("kill", "postgres1")
    try:
        assert bank.send("transfer", 1, "t", 1, 2, 10).get(timeout=WAIT) == 1, "the worker has not heard of the move"
        waiting = bank.send("audit", 1500)
        eventually(lambda: waiting.state == "RETRY", WAIT)
        worker.stop()
    finally:
        services("start", "postgres1")
    bank.chard("shards", "move", "--config", bank.config, "--tenants", "0..9999", "--to", "b")
    services("kill", "postgres1")
    try:
        bank.start_worker()
        assert waiting.get(timeout=WAIT)["tenants"] == [1500]
    finally:
        services("start", "postgres1")


@pytest.mark.faults
def test_an_ordered_task_for_a_dead_shard_keeps_its_position(bank, services):
    exchange = f"ledger-{uuid.uuid4().hex[:8]}"
    bank.shards["patience"] = 3
    bank.start_worker(partitions={"count": 1, "exchange": exchange, "agent": "tenant", "key_prefix": exchange})
    bank.open(1, 10_001)
    partition = Queue(f"{exchange}.0", routing_key=f"{exchange}.0", no_declare=True)
    services("kill", "postgres1")
    try:
        waiting = bank.send("audit", 1, queue=partition)
        behind = bank.send("audit", 10_001, queue=partition)
        eventually(lambda: waiting.state == "RETRY", WAIT, what="the wait for the shard")
        assert bank.send("audit", 10_001).get(timeout=WAIT)["tenants"] == [10_001]
        assert behind.state == "PENDING"
    finally:
        services("start", "postgres1")
    assert behind.get(timeout=WAIT)["tenants"] == [10_001]
    assert waiting.state == "SUCCESS"
