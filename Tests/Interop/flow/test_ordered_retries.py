"""An ordered task keeps its partition waiting until it can no longer run again."""

import re
import sys
import uuid
from contextlib import closing

import pika
import pytest
from support.services import ROOT
from support.waiting import eventually

sys.path.append(str(ROOT / "python"))
from chard_worker.state import PartitionRouter  # noqa: E402

pytestmark = pytest.mark.chard
ROUTER = {"exchange": "ledger", "agent": "owner", "count": 1}
APP = """
from chard_worker.state import PartitionRouter
app.conf.task_routes = (PartitionRouter("book", exchange="ledger", agent="owner", count=1, queue_type={kind!r}),)

@app.task(name="book", bind=True, max_retries=None)
def book(self, owner, value, until=None, **retry):
    note("try", value, self.request.retries, self.request.delivery_info["routing_key"])
    note("redelivered", self.request.delivery_info["redelivered"])
    if until and not is_open(until):
        raise self.retry(**retry)
    note("book", value)
"""


def prepare(proj, kind="classic", **conf):
    proj.configure(partitions={"routes": ["book"], "type": kind, "heartbeat": 0.3, "expires": 2, **ROUTER})
    proj.write(APP.format(kind=kind), **conf)
    proj.client.conf.task_routes = (PartitionRouter("book", queue_type=kind, **ROUTER),)


def book(proj, value, **kwargs):
    return proj.client.send_task("book", kwargs={"owner": "a", "value": value, **kwargs})


def booked(proj, count):
    return [value for (value,) in proj.noted("book", count)]


@pytest.mark.both_brokers
@pytest.mark.parametrize("acks_late", [False, True])
def test_a_retry_keeps_its_position_through_a_restart(proj, acks_late):
    prepare(proj, task_acks_late=acks_late)
    first = proj.start("-c", "2")
    book(proj, 1, until="gate", countdown=0.2)
    book(proj, 2)
    book(proj, 3)
    proj.noted("try", 3)
    assert proj.call("add", 1, 2) == 3
    first.stop()
    before = len(proj.notes("try"))
    proj.start("-c", "2")
    proj.noted("try", before + 2)
    proj.open()

    assert booked(proj, 3) == [1, 2, 3]
    tries = [retries for value, retries, _ in proj.notes("try") if value == 1]
    assert tries == list(range(len(tries)))
    assert {key for *_, key in proj.notes("try")} == {"ledger.0"}
    assert not proj.bare.ready("ledger.dead")


@pytest.mark.parametrize(("kind", "has_redis"), [("classic", True), ("quorum", False)])
def test_the_retry_of_an_empty_partition_survives_a_kill(proj, kind, has_redis):
    prepare(proj, kind, **({} if has_redis else {"backend": None}))
    first = proj.start("-c", "1")
    book(proj, 1, until="gate", countdown=5)
    first.wait_for_log("Retry in")
    eventually(lambda: any((proj.client.control.inspect().scheduled() or {}).values()), what="the waiting retry")
    first.kill_all()
    proj.open()
    proj.start("-c", "1")
    assert booked(proj, 1) == [1]


def test_a_retry_keeps_its_position_when_the_broker_takes_its_messages_back(proj, proxy):
    """As after the consumer timeout."""
    front = proxy(proj.broker)
    prepare(proj, task_acks_late=True)
    worker = proj.start("-c", "1", CELERY_BROKER_URL=front.url)
    result = book(proj, 1, until="gate", countdown=3600)
    book(proj, 2)
    eventually(lambda: any((proj.client.control.inspect().scheduled() or {}).values()), what="the waiting retry")
    front.cut()
    worker.wait_for_log("consuming from ", count=worker.log().count("consuming from ") + 1)
    eventually(lambda: any((proj.client.control.inspect().scheduled() or {}).values()), what="the waiting retry")
    assert proj.notes("book") == []

    result.revoke()
    assert booked(proj, 1) == [2]
    assert result.state == "REVOKED"


def test_without_redis_no_attempt_runs_into_the_consumer_timeout(proj, services):
    """The worker reopens its channel between two attempts. Without Redis, a timeout would repeat an attempt."""
    prepare(proj, task_acks_late=True, backend=None)
    arguments = {"x-single-active-consumer": True, "x-consumer-timeout": 2000}
    with closing(pika.BlockingConnection(pika.URLParameters(proj.broker))) as connection:
        connection.channel().queue_declare("ledger.0", durable=True, arguments=arguments)
    proj.start("-c", "1", CHARD_MANAGEMENT_URL=services.management)
    book(proj, 1, until="gate", countdown=0.2)
    book(proj, 2)
    eventually(lambda: any(is_redelivered for (is_redelivered,) in proj.notes("redelivered")), what="a new channel")
    proj.open()
    assert booked(proj, 2) == [1, 2]
    tries = [retries for value, retries, _ in proj.notes("try") if value == 1]
    assert tries == list(range(len(tries)))


def test_a_retry_stays_first_when_it_nears_the_delivery_limit(proj):
    """As after 15 consumer timeouts. Its copy makes the first fetch fail, so the partition must ask again."""
    prepare(proj, "quorum")
    turn_queue = "chard.turn.ledger.0"
    with closing(pika.BlockingConnection(pika.URLParameters(proj.broker))) as connection:
        connection.channel().queue_declare(turn_queue, durable=True, arguments={"x-queue-type": "quorum"})
        proj.bare.send_task(turn_queue, "book", ("a", 1))
        for _ in range(16):
            with connection.channel() as channel:
                eventually(lambda: channel.basic_get(turn_queue)[0], what="the retry")
    book(proj, 2)
    proj.start("-c", "1")
    assert booked(proj, 2) == [1, 2]


@pytest.mark.any_broker
def test_a_retry_to_another_queue_releases_the_partition(proj):
    prepare(proj)
    proj.start("-c", "1")
    book(proj, 1, until="gate", countdown=0.2, queue="celery")
    book(proj, 2)
    assert booked(proj, 1) == [2]
    proj.open()
    assert booked(proj, 2) == [2, 1]
    assert proj.notes("try")[-1][2] == "celery"


@pytest.mark.parametrize("denied", ["configure", "read"])
def test_without_permission_for_the_turn_queue_a_retry_still_runs(proj, services, management, denied):
    name = f"user-{uuid.uuid4().hex[:8]}"
    management.call("PUT", f"/users/{name}", {"password": "secret", "tags": ""})
    try:
        allowed = {"configure": ".*", "write": ".*", "read": ".*", denied: r"^(?!chard\.turn\.ledger).*"}
        management.call("PUT", f"/permissions/{services.vhost}/{name}", allowed)
        prepare(proj)
        worker = proj.start("-c", "1", CELERY_BROKER_URL=re.sub("//.*?@", f"//{name}:secret@", proj.broker))
        book(proj, 1, until="gate", countdown=0.2)
        worker.wait_for_log("later tasks overtake retries")
        proj.open()
        assert booked(proj, 1) == [1]
        worker.stop()
    finally:
        management.call("DELETE", f"/users/{name}")
