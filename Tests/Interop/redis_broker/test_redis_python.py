"""A Python app whose broker is Redis runs under `chard -A` with its own settings."""

import datetime
import ssl
import subprocess
import uuid
from pathlib import Path

import pytest
from kombu import Exchange, Queue
from support.authority import Authority
from support.ports import own_port
from support.private_redis import PrivateRedis
from support.python_apps import PYTHON, WAIT, PythonApp
from support.services import ROOT
from support.signers import Signer
from support.waiting import eventually

pytestmark = pytest.mark.chard

AGAIN = """
@app.task(name="again", bind=True)
def again(self, x=None):
    request = self.request
    note("again", request.delivery_info, request.properties, request.get("when"))
    if not request.retries:
        raise self.retry(countdown=0)
    return x
"""
QUEUES = """
from kombu import Exchange, Queue
app.conf.task_queues = [
    Queue("celery"), Queue("orders", Exchange("events", "topic"), "order.*"), Queue("plain", Exchange("news", "fanout"))
]
"""
STEP = """
from celery import bootsteps
from kombu import Consumer

class Listener(bootsteps.ConsumerStep):
    def get_consumers(self, channel):
        note("listening")
        return [Consumer(channel, [Queue("own")], no_ack=True, callbacks=[lambda body, _: note("own", body)])]

app.steps["consumer"].add(Listener)
"""


def test_transport_options_routes_and_properties(redis_proj, redis_broker):
    options = {"global_keyprefix": "shop:", "sep": ":", "priority_steps": list(range(10)), "fanout_prefix": False}
    proj = redis_proj.write(AGAIN + QUEUES + STEP, broker_transport_options=options)
    proj.client.conf.task_queues = [
        Queue("celery"),
        Queue("orders", Exchange("events", "topic"), "order.*"),
        Queue("plain", Exchange("news", "fanout")),
    ]
    when = datetime.datetime(2030, 1, 2, 3, 4, 5, 6, datetime.timezone(datetime.timedelta(hours=2)))
    route = {"queue": "orders", "routing_key": "order.paid", "priority": 7}
    result = proj.send("again", 1, headers={"when": when}, colour=["red"], **route)
    assert redis_broker.client.llen("shop:orders:7") == 1
    worker = proj.start("-c", "1")
    assert result.get(WAIT) == 1
    (info, properties, seen), (retry_info, _, _) = proj.notes("again")
    assert info == retry_info
    assert info == {"exchange": "events", "routing_key": "order.paid", "priority": 7, "redelivered": False}
    assert properties["colour"] == ["red"] and properties["delivery_info"]["exchange"] == "events"
    assert seen == repr(when)

    # A queue on a fanout exchange is a broadcast, on the channel that Celery's workers listen to.
    assert proj.call("add", 1, 2, queue="plain") == 3
    with redis_broker.client.pubsub() as celery:
        celery.subscribe("shop:news/celery")
        assert celery.get_message(timeout=WAIT)["type"] == "subscribe"
        called = proj.run("call", "add", "--args", "[2, 3]", "--queue", "news")
        assert proj.client.AsyncResult(called.stdout.strip()).get(WAIT) == 5, called.stderr
        assert celery.get_message(timeout=WAIT)["type"] == "message"
    assert proj.client.control.ping([worker.name], timeout=WAIT) == [{worker.name: {"ok": "pong"}}]

    # The app's own consumer, also after a restart of the server.
    redis_broker.client.lpush("shop:own", own_message(1))
    proj.noted("own")
    redis_broker.restart()
    redis_broker.client.lpush("shop:own", own_message(2))
    eventually(lambda: [2] in proj.notes("own"), what="the app's consumer to reconnect")
    worker.stop()


def own_message(number):
    properties = f'{{"delivery_tag": "{number}", "delivery_info": {{"exchange": "", "routing_key": "own"}}}}'
    return f'{{"body": "{number}", "content-type": "application/json", "headers": {{}}, "properties": {properties}}}'


@pytest.mark.faults
def test_a_retry_and_a_chain_outlast_an_outage_and_a_full_server(redis_proj, redis_broker):
    source = """
    @app.task(name="first", bind=True)
    def first(self, name, retries):
        note("first", name)
        gate(name)
        if self.request.retries < retries:
            raise self.retry(countdown=0)

    @app.task(name="last")
    def last(_):
        note("last")
    """
    options = {"global_keyprefix": "shop:", "max_retries": 0}
    proj = redis_proj.write(source, backend=None, broker_transport_options=options, task_publish_retry=False)
    worker = proj.start("-c", "2")

    def start_chains(name, started):
        for retries in 0, 1:
            (proj.s("first", name, retries) | proj.s("last")).delay()
        proj.noted("first", started)

    # First, so that the children have declared nothing yet.
    start_chains("full", 2)
    redis_broker.client.config_set("maxmemory", 1)
    proj.open("full")
    proj.noted("last", 2)
    redis_broker.client.config_set("maxmemory", 0)

    start_chains("outage", 5)
    redis_broker.stop()
    proj.open("outage")
    worker.wait_for_log("waits for the broker", count=2)
    redis_broker.start()
    proj.noted("last", 4)
    assert len(proj.notes("first")) == 6


def test_a_task_that_runs_again_after_its_retry_has_ended_does_not_stay_in_retry(redis_proj):
    source = """
    @app.task(name="flaky", bind=True, max_retries=1, acks_late=True, reject_on_worker_lost=True)
    def flaky(self):
        note("attempt", self.request.retries)
        if self.request.delivery_info["redelivered"] and not self.request.retries:
            gate()
        elif not self.request.retries:
            self.retry(countdown=0, throw=False)
            os._exit(1)
        raise self.retry(exc=ValueError("down"), countdown=0)
    """
    proj = redis_proj.write(source)
    worker = proj.start("-c", "2")
    task_id = proj.send("flaky").id

    def has_failed():
        return proj.client.backend.get_task_meta(task_id, cache=False)["status"] == "FAILURE"

    eventually(has_failed, what="the end of the first retry")
    proj.open()
    eventually(lambda: proj.notes("attempt").count([1]) == 2 and has_failed(), what="the end of the second retry")
    worker.stop()
    assert has_failed()


SENDERS = """
@app.task(name="first", bind=True)
def first(self, name):
    note("first", name)
    gate()
    if name == "retry" and not self.request.retries:
        raise self.retry(countdown=0)
    return name

@app.task(name="last")
def last(name):
    note("last", name)
"""


def start_senders(proj, names):
    """Each is in a child of its own, and sends a message when the gate opens."""
    for name in names:
        (proj.s("first", name) | proj.s("last")).delay()
    proj.noted("first", len(names))


@pytest.mark.faults
@pytest.mark.parametrize("is_connected", [False, True])
def test_retries_and_next_steps_go_to_the_next_url_when_their_server_becomes_a_replica(
    redis_proj, redis_broker, new_redis, is_connected
):
    replica = new_redis(f"replicaof 127.0.0.1 {redis_broker.port}")
    # Nothing listens at the second URL.
    redis_proj.broker = f"{redis_broker.url};redis://127.0.0.1:{own_port()}/0;{replica.url}"
    connect = f"""
from celery.signals import task_prerun

@task_prerun.connect
def connect(**_):
    if {is_connected}:
        with app.producer_or_acquire() as producer:
            producer.connection.connect()
"""
    proj = redis_proj.write(SENDERS + connect, backend=None)
    proj.start("-c", "2")
    names = ["chain", "retry"]
    start_senders(proj, names)
    eventually(lambda: redis_broker.client.info().get("slave0", {}).get("state") == "online", what="the replica")
    redis_broker.client.execute_command("FAILOVER")
    eventually(lambda: redis_broker.client.info()["master_failover_state"] == "no-failover", what="the failover")
    assert replica.client.info()["role"] == "master"
    proj.open()
    eventually(lambda: {name for (name,) in proj.notes("last")} == set(names), WAIT, what="each task's message")


@pytest.mark.faults
def test_retries_and_next_steps_leave_a_frozen_primary(redis_proj, redis_broker, new_redis):
    replica = new_redis(f"replicaof 127.0.0.1 {redis_broker.port}")
    redis_proj.broker = f"{redis_broker.url};{replica.url}"
    proj = redis_proj.write(SENDERS, backend=None)
    proj.start("-c", "2")
    names = ["chain", "retry"]
    start_senders(proj, names)
    eventually(lambda: replica.client.info()["master_link_status"] == "up", what="the replica")
    redis_broker.freeze()
    replica.client.replicaof("no", "one")
    proj.open()
    eventually(lambda: sorted(name for (name,) in proj.notes("last")) == names, 2 * WAIT, what="each task's message")


OWN_SEND = """
app.conf.task_publish_retry_policy.update(interval_start=0.1, errback=lambda *_: note("attempt"))

@app.task(name="first")
def first():
    note("first")
    gate()
    try:
        last.delay("own")
    except Exception as error:
        note("failed", type(error).__name__)

@app.task(name="last")
def last(name):
    note("last", name)
"""


@pytest.mark.faults
@pytest.mark.parametrize(("retry", "max_retries"), [(True, None), (True, 1), (False, None)])
def test_delay_in_a_task_follows_the_apps_retry_policy_with_several_urls(
    redis_proj: PythonApp, redis_broker: PrivateRedis, retry: bool, max_retries: int | None
) -> None:
    # Nothing listens at the second URL.
    redis_proj.broker = f"{redis_broker.url};redis://127.0.0.1:{own_port()}/0"
    policy = {"max_retries": max_retries}
    proj = redis_proj.write(OWN_SEND, backend=None, task_publish_retry=retry, task_publish_retry_policy=policy)
    proj.start("-c", "1")
    proj.send("first")
    proj.noted("first")
    redis_broker.stop()
    proj.open()
    outlasts_outage = retry and max_retries is None
    proj.noted("attempt" if outlasts_outage else "failed")
    assert bool(proj.notes("attempt")) == retry
    redis_broker.start()
    # There is one child, so the first task has ended when this one starts.
    proj.send("held")
    proj.noted("held")
    proj.send("last", "marker")
    eventually(lambda: ["marker"] in proj.notes("last"), WAIT, what="the marker")
    assert proj.notes("last") == [["own"]] * outlasts_outage + [["marker"]]
    assert proj.notes("failed") == [["OperationalError"]] * (not outlasts_outage)


def test_an_environment_on_a_unix_socket_with_rpc_results(redis_proj, new_redis, tmp_path_factory):
    path = tmp_path_factory.mktemp("s") / "r.sock"
    server = new_redis(f"unixsocket {path}")
    redis_proj.broker = f"redis+socket://{path}?virtual_host=0"
    proj = redis_proj.write(AGAIN, backend="rpc://")
    proj.client.conf.broker_transport_options = {"global_keyprefix": "staging:"}
    worker = proj.start("-c", "1", CHARD_ENVIRONMENT="staging")
    assert proj.call("again", 4) == 4
    assert "pong" in proj.run("inspect", "ping", "-d", worker.name, "-t", "30", CHARD_ENVIRONMENT="staging").stdout
    assert [key for key in server.client.keys() if not key.startswith("staging:")] == []


def test_tls_is_verified_as_the_app_asks(redis_proj, new_redis, tmp_path):
    authority = Authority(tmp_path)
    port = own_port()
    pem = authority.issue()
    new_redis(f"tls-port {port}", f"tls-cert-file {pem}", f"tls-key-file {pem}", f"tls-ca-cert-file {authority.file}")
    redis_proj.broker = f"rediss://localhost:{port}/1"
    tls = {"ssl_cert_reqs": int(ssl.CERT_REQUIRED), "ssl_certfile": pem}
    proj = redis_proj.write(AGAIN, broker_use_ssl=tls | {"ssl_ca_data": Path(authority.file).read_text()})
    proj.start("-c", "1")
    # AMQP's limit for the names of headers does not apply.
    assert proj.send("again", 5, headers={"k" * 300: 1}).get(WAIT) == 5
    proj.write(broker_use_ssl=tls | {"ssl_ca_certs": authority.file})
    assert proj.run("purge", "-f").returncode == 0
    proj.write(broker_use_ssl=tls | {"ssl_ca_certs": Authority(tmp_path).file})
    refused = proj.run("purge", "-f")
    assert refused.returncode != 0 and "certificate" in refused.stderr


def test_encrypted_and_strictly_signed_messages(redis_proj, redis_broker, tmp_path):
    (tmp_path / "keys").write_text("A" * 43 + "=\n")
    files = Signer(tmp_path, "shop").settings()
    setup = f"from chard_worker import encryption, signing\nencryption.setup(app, {str(tmp_path / 'keys')!r})\n"
    proj = redis_proj.write(f"{setup}signing.setup(app, **{files!r})\n{AGAIN}")
    proj.start("-c", "1", CHARD_SIGNING_MODE="strict")
    # JSON changes each of these headers.
    client = f"""
import datetime, decimal, uuid, proj
odd = [(1, 2.0), {{3: None}}, 2**70, b"text", b"\\xff", uuid.uuid4(), decimal.Decimal("1.5"), "é"]
headers = {{"odd": odd, "when": datetime.datetime.now(datetime.UTC)}}
print(proj.again.apply_async(["s3cret"], headers=headers, root_id=uuid.UUID("{uuid.uuid4()}")).get({WAIT}))
"""
    environment = {**proj.environment, "PYTHONPATH": str(ROOT / "python")}
    done = subprocess.run([PYTHON, "-c", client], cwd=tmp_path, env=environment, capture_output=True, text=True)
    assert done.stdout == "s3cret\n", done.stderr
    assert not any(b"s3cret" in file.read_bytes() for file in redis_broker.folder.rglob("*.aof"))
    proj.send("add", 1, 2)
    eventually(lambda: proj.bare.ready("celery.dead") == 1, what="the unsigned message to be rejected")


def test_connections_grow_neither_with_queues_nor_with_children(redis_proj, redis_broker):
    others = {client["id"] for client in redis_broker.client.client_list()}
    queues = [f"q{number}" for number in range(30)]
    worker = redis_proj.write().start("-c", "3", "-Q", ",".join(queues), "--without-gossip", "--without-heartbeat")

    def names():
        return [client["name"] for client in redis_broker.client.client_list() if client["id"] not in others]

    eventually(lambda: "waiting rooms" in worker.log(), what="the first look at the queues")
    eventually(lambda: len(names()) == 7 and "chard_waiting_rooms" not in names(), what="seven connections")
    assert worker.log().count('as "chard waiting rooms"') == 1
