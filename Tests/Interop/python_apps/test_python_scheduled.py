"""`inspect scheduled` lists each delayed task once, whichever worker has delayed it."""

import pytest
from support.waiting import eventually

pytestmark = pytest.mark.chard


def scheduled(proj, *workers, **arguments):
    """The entries of all replies."""
    names = [worker.name for worker in workers]
    replies = proj.client.control.broadcast(
        "scheduled", arguments, destination=names, reply=True, limit=len(names), timeout=30
    )
    assert len(replies) == len(names)
    return [entry for reply in replies for entries in reply.values() for entry in entries]


def orders(entries):
    return sorted(entry["request"]["args"][0] for entry in entries)


@pytest.mark.both_brokers
def test_reminders_are_listed_once_after_a_deploy_until_they_are_purged(proj):
    old = proj.write().start("-c", "1")
    ids = [proj.send("add", order, 0, countdown=1800 + order).id for order in range(3)]
    eventually(lambda: orders(scheduled(proj, old)) == [0, 1, 2], what="the reminders")
    before = scheduled(proj, old)
    assert [entry["request"]["id"] for entry in before] == ids

    first = proj.start("-c", "1")
    second = proj.start("-c", "1")
    assert orders(scheduled(proj, old, first, second)) == [0, 1, 2]
    old.kill()
    after = scheduled(proj, first, second)
    assert [one["request"]["id"] for one in after] == ids
    assert [one["eta"] for one in after] == [one["eta"] for one in before]
    assert orders(scheduled(proj, second)) == [0, 1, 2]
    assert scheduled(proj, first, second, own=True) == []

    assert "3 messages" in proj.run("purge", "-f", "--delayed").stdout
    assert scheduled(proj, first, second) == []


@pytest.mark.both_brokers
def test_a_task_that_has_run_is_not_listed(proj):
    worker = proj.write().start("-c", "1")
    assert proj.call("add", 1, 2, countdown=3) == 3
    assert scheduled(proj, worker) == []


@pytest.mark.any_broker
def test_large_tasks_are_listed_page_by_page(proj):
    worker = proj.write().start("-c", "1")
    ids = {proj.send("add", "x" * 700_000, "", countdown=1800).id for _ in range(30)}
    eventually(lambda: {entry["request"]["id"] for entry in scheduled(proj, worker)} == ids, what="all tasks")
    assert len(scheduled(proj, worker)) == 30


def test_without_redis_a_worker_lists_what_it_has_delayed(proj):
    worker = proj.write(backend=None).start("-c", "1")
    proj.send("add", 7, 0, countdown=1800)
    eventually(lambda: orders(scheduled(proj, worker)) == [7], what="the reminder")
