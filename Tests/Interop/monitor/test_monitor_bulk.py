"""Bulk retries while the monitor stops or a server is unavailable."""

from concurrent.futures import ThreadPoolExecutor

import pytest
from support import catalogue
from support.dead_letters import ids_in
from support.waiting import eventually

pytestmark = pytest.mark.chard

COUNT = 1100


def fail(monitor, process, app, queue, count):
    """Returns the search for the failed tasks."""
    for number in range(count):
        app.send_task("examples.add", (number, "not a number"), queue=queue)
    query = f"state=failed&queue={queue}"
    monitor.eventually(f"/tasks.csv?{query}", lambda answer: len(answer.text.splitlines()) == count + 1, 60)
    process.stop()
    return query


def test_a_retry_that_a_restart_interrupts_sends_each_task_once(new_monitor, services, proxy, worker, queue, make_app,
                                                                bare):
    front = proxy(services.broker)
    queues = {queue: catalogue.queue(["examples.*"])}
    monitor = new_monitor(broker=front.url, queues=queues)
    query = fail(monitor, worker(queue, options=["-E"]), make_app(queue, task_send_sent_event=True), queue, COUNT)
    front.change(latency=0.1)
    assert "Started a job" in monitor.act("tasks-retry", "/tasks", scope="all", confirm="retry", query=query)["message"]
    eventually(lambda: bare.ready(queue) >= 2, 60, what="the first retries")
    monitor.stop()
    first = ids_in(bare, queue)

    history = {"history": monitor.settings["history"]}
    monitor = new_monitor(history, queues=queues, env={"FLOWER_UNAUTHENTICATED_API": "true"})
    entries = monitor.json("/api/v1/audit")["entries"]
    outcomes = [entry["outcome"] for entry in entries if entry["subject"].startswith("Retry ")]
    assert outcomes == [f"Cancelled. {len(first)} tasks were retried."]
    monitor.act("tasks-retry", "/tasks", scope="all", confirm="retry", query=query)
    eventually(lambda: bare.ready(queue) >= COUNT - len(first), 120, what="the other retries")
    monitor.stop()
    assert len(first) + len(ids_in(bare, queue)) == COUNT


def test_a_stop_also_ends_a_retry_within_one_request(new_monitor, services, proxy, worker, queue, make_app, bare):
    front = proxy(services.broker)
    monitor = new_monitor(broker=front.url, queues={queue: catalogue.queue(["examples.*"])})
    query = fail(monitor, worker(queue, options=["-E"]), make_app(queue, task_send_sent_event=True), queue, 300)
    front.change(latency=0.1)
    with ThreadPoolExecutor(1) as pool:
        pool.submit(monitor.act, "tasks-retry", "/tasks", scope="all", confirm="retry", query=query)
        eventually(lambda: bare.ready(queue) >= 2, 60, what="the first retries")
        monitor.stop()
    assert f"Cancelled. {len(ids_in(bare, queue))} tasks were retried." in monitor.log()


def test_stored_arguments_are_not_replaced_by_an_events(new_monitor, services, proxy, worker, queue, make_app, bare):
    front = proxy(services.backend)
    monitor = new_monitor({"page_timeout": "1s"}, backend=front.url, queues={queue: catalogue.queue(["examples.*"])},
                          top={"result_backend": {"extended": True}})
    query = fail(monitor, worker(queue, options=["-E"]), make_app(queue, task_send_sent_event=True), queue, 1)
    front.change(mode="refuse", reset=True)
    refusal = monitor.act("tasks-retry", "/tasks", 400, scope="all", confirm="retry", query=query)["error"]
    assert "Cannot read its message" in refusal and bare.ready(queue) == 0
