"""Bulk actions that are large enough to run as a job."""

import pytest
from support import catalogue
from support.dead_letters import ids_in
from support.waiting import eventually

pytestmark = pytest.mark.chard

COUNT = 1100


def test_a_retry_that_a_restart_interrupts_sends_each_task_once(new_monitor, services, proxy, worker, queue, make_app,
                                                                bare):
    front, queues = proxy(services.broker), {queue: catalogue.queue(["examples.*"])}
    monitor = new_monitor(broker=front.url, queues=queues)
    process, app = worker(queue, options=["-E"]), make_app(queue, task_send_sent_event=True)
    for number in range(COUNT):
        app.send_task("examples.add", (number, "not a number"), queue=queue, ignore_result=True)
    query = f"state=failed&queue={queue}"
    monitor.eventually(f"/tasks.csv?{query}", lambda answer: len(answer.text.splitlines()) == COUNT + 1, 60)
    process.stop()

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
