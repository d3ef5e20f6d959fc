"""What a worker takes from Redis, in which order, and how it waits."""
# ruff: noqa: F811
import json
import time
from collections import Counter

import pytest
from support.ports import own_port
from support.redis_site import site  # noqa: F401
from support.waiting import stays

pytestmark = pytest.mark.chard
MALFORMED = [
    b"", b"not JSON", b"\xff\x00\xfe", b"[]", b"{}", b'{"body": 1}', b'{"body": "e30=", "headers": []}',
    b'{"body": "%%%", "properties": {"body_encoding": "base64"}}', b'{"body": "", "headers": ' + b'{"a":' * 5000,
]


def test_priorities_malformed_entries_and_replies(site):
    """One worker starts beside a backlog. 0 is the highest priority, and priorities share a list in steps of three."""
    site.bare.push("celery", *MALFORMED)
    for label, priority in [("9", 9), ("5", 5), ("3", 3), ("none", None), ("6", 6), ("0", 0), ("2", 2)]:
        site.send(label, priority=priority)
    site.start("only", options=("-c", "1", "--prefetch-multiplier", "1"))
    site.wait_for_results("9")
    assert site.ended() == ["none", "0", "2", "5", "3", "6", "9"]

    letters = [site.bare.take("celery.dead") for _ in MALFORMED]
    assert sorted(body for _, body in letters) == sorted(MALFORMED)
    assert {properties.headers["x-chard-reason"] for properties, _ in letters} == {"undecodable"}
    site.wait_until_empty()

    # The sender of this command never reads the reply.
    with site.proj.client.connection_for_write() as connection:
        mailbox = site.proj.client.control.mailbox(connection)
        mailbox._publish("ping", {}, reply_ticket="ticket")
        replies = mailbox.reply_queue.name
        site.wait(lambda: site.server.client.llen(replies), "the reply")
        assert json.loads(site.bare.messages(replies)[0][1]) == {site.workers["only"].name: {"ok": "pong"}}
        assert 0 < site.server.client.ttl(replies) <= 300


def test_tasks_spread_over_idle_workers_that_do_not_poll(site):
    client = site.server.client
    names = ("a", "b", "c")
    site.start(*names, options=("-c", "1"))
    for number in range(9):
        site.wait(lambda: client.zcard("chard:broker:idle:celery") == 3 and not site.receipts(), "three idle workers")
        site.run(str(number))
    # A worker that stalls may miss a turn.
    assert min(Counter(site.runners(str(number))[0] for number in range(9))[name] for name in names) >= 2

    # Polling would fetch 20 times in 2 s.
    before = site.server.calls("evalsha")
    began = time.monotonic()
    stays(lambda: site.server.running, 4, 0.5)
    assert site.server.calls("evalsha") - before <= len(names) * (2 * (time.monotonic() - began) + 4)

    # Each task follows the last one at once. Without a wake-up, each would wait for the next renewal.
    renewals = site.server.calls("hkeys")
    for number in range(20):
        site.run(f"woken {number}", "a")
    assert site.server.calls("hkeys") - renewals < 15 * len(names)


@pytest.mark.redis_options("user default on nopass ~* &* +@all -client|tracking")
def test_a_worker_polls_where_tracking_is_denied(site):
    site.start("only", options=("-c", "1"))
    assert site.server.client.info("clients")["tracking_clients"] == 0
    renewals = site.server.calls("hkeys")
    for number in range(20):
        site.run(str(number))
    assert site.server.calls("hkeys") - renewals < 15


def test_a_cluster_node_needs_a_hash_tag(site, new_redis):
    node = new_redis("cluster-enabled yes", f"cluster-port {own_port()}")
    node.client.execute_command("CLUSTER", "ADDSLOTSRANGE", 0, 16383)
    site.wait(lambda: node.client.cluster("INFO")["cluster_state"] == "ok", "the cluster")
    worker = site.proj.start("-c", "1", wait=False, WORKER="untagged", CELERY_BROKER_URL=node.url)
    assert worker.wait() != 0
    assert "hash tag" in worker.log()

    site.proj.broker = node.url
    site.configure(broker_transport_options={"global_keyprefix": "{celery}"})
    site.start("tagged", options=("-c", "1"))
    site.run("now")
    site.send("delayed", countdown=1)
    site.wait_for_results("delayed")
    site.workers["tagged"].stop()
