# ruff: noqa: F811  fixtures are named by what they are
"""Tasks with missing or incomplete events: delayed tasks, and chords whose body never ran."""
from __future__ import annotations

import json
import re
import uuid
from collections.abc import Callable

import pytest
from celery import chord
from support.looking import WAIT, House
from support.monitor import Client, Monitor
from support.page_fixtures import house, place  # noqa: F401

pytestmark = pytest.mark.chard


def state(monitor: Client, task_id: str, *words: str) -> str:
    """The text of a task's page, once it has all these words."""
    def says(text: str) -> bool:
        return all(word in text for word in words)
    return monitor.eventually(f"/tasks/{task_id}", lambda answer: says(answer.text), WAIT, f"{words} of {task_id}").text


def test_a_delayed_task_is_there_whoever_was_restarted(house: House, new_monitor: Callable[..., Monitor]) -> None:
    other = house.start("delayed")
    task_id = house.send("add", 1, 2, queue="delayed", countdown=3600)
    page = state(house.monitor, task_id, "for its ETA", "in 59 min", "/actions/task-revoke")
    assert "No events were received" not in page

    # A monitor that starts later learns of it from the worker, or from the broker if the worker was replaced.
    late = new_monitor({"broker_interval": "300ms"}, broker=house.broker)
    late.eventually("/tasks?state=scheduled", lambda answer: task_id in answer.text, WAIT, "the worker's list")
    state(late, task_id, "examples.add", other, "in 59 min", "/actions/task-revoke")
    house.processes[other].stop()
    again = house.start("delayed")
    late = new_monitor({"broker_interval": "300ms"}, broker=house.broker)
    late.eventually("/queues?all=1", lambda answer: "chard.delay.level" in answer.text, WAIT, "the queue of its delay")
    page = state(late, task_id, "examples.add", "details are from the broker", "in 59 min", ">2</dd>",
                 "/actions/task-revoke")
    assert "It is waiting in the broker for its ETA" in page
    late.act("task-revoke", id=task_id)
    assert task_id in house.app.control.inspect([again], timeout=30).revoked()[again]
    late.get("/tasks/11111111-2222-3333-4444-555555555555", 404)
    house.processes[again].stop()


def test_retry_is_not_offered_for_a_task_that_only_the_result_backend_knows(house: House) -> None:
    task_id = str(uuid.uuid4())
    house.redis.set(f"celery-task-meta-{task_id}", json.dumps({
        "task_id": task_id, "status": "SUCCESS", "result": 3, "name": "examples.add", "args": [1, 2], "kwargs": {},
        "queue": "looked", "date_done": None, "traceback": None, "children": []}), ex=600)
    page = state(house.monitor, task_id, "No events were received", "can only retry tasks for which")
    assert "/actions/task-retry" not in page


def test_a_chord_is_one_workflow(house: House) -> None:
    def members(*names: str) -> list[object]:
        return [house.signature(name, *(("no stock",) if name == "fail" else (1, 1))) for name in names]
    well = chord(members("add", "add", "add", "add"), house.signature("echo")).apply_async()
    assert well.get(timeout=WAIT) == [2, 2, 2, 2]
    house.all_seen([task.id for task in (*well.parent.results, well)], "SUCCESS")
    page = house.monitor.get(f"/workflows/{well.id}").text
    assert "5 of 5" in page and re.search("examples.add.* → examples.echo", page)
    assert page.count('class="group-box"') == 1 and page.count('class="edge"') == 4
    assert page.count('aria-label="examples.add, succeeded"') == 4 and 'aria-label="examples.echo, succeeded"' in page

    # A chord with a failed member is shown too. Its body's ID links to it, although the body never ran.
    bad = chord(members("add", "fail", "add"), house.signature("echo")).apply_async()
    house.all_seen([task.id for task in bad.parent.results], "SUCCESS", "FAILURE")
    text = state(house.monitor, bad.id, "examples.echo", 'data-state="FAILURE"', "ChordError", "no stock", ">member<")
    assert "never ran" in text and "Attempt 1" not in text and "matches the events" not in text
    root = re.search(r'href="(/workflows/[^"?]+)', text)[1]
    page = house.monitor.eventually(root, lambda answer: answer.text.count("examples.add, succeeded") >= 2).text
    assert 'aria-label="examples.echo, not run"' in page and 'aria-label="examples.fail, failed"' in page
    listed = house.monitor.get("/workflows?state=failed").text
    assert listed.count('data-label="Kind">chord of 3<') == 1 and root in listed
    assert root in house.monitor.get("/workflows?q=no+stock").text


def test_a_chord_on_python_workers_is_a_chord(house: House) -> None:
    """Their events name no group, and each member is a root of its own."""
    house.workers("python", options=["-E"], kind="python", concurrency=1)
    members = [house.signature("add", n, n).set(queue="python") for n in range(5)]
    result = chord(members, house.signature("echo").set(queue="python")).apply_async()
    assert result.get(timeout=WAIT) == [0, 2, 4, 6, 8]
    listed = house.monitor.eventually("/workflows", lambda answer: ">chord of 5<" in answer.text, WAIT, "the chord")
    assert ">chain of 2<" not in listed.text
    for task in (result.parent.results[0], result):
        state(house.monitor, task.id, f'href="/workflows/{result.parent.id}?step={task.id}"')
    assert "chord of 5" in house.monitor.get(f"/workflows/{result.parent.id}").text


def test_tasks_without_a_final_event_do_not_stay_unfinished(house: House) -> None:
    def listed(task_id, phase):
        house.monitor.eventually(f"/tasks?state={phase}", lambda answer: task_id in answer.text, WAIT, phase)
    # An idle worker's heartbeat would already show that it does not run the ignored task.
    running = house.seen(house.send("sleep", 60), "STARTED")
    ignored = house.send("ignore")
    scheduled = house.send("add", 1, 2, countdown=900)
    listed(scheduled, "scheduled")
    house.app.control.revoke(scheduled)
    listed(scheduled, "revoked")
    listed(ignored, "unknown")
    listed(running, "running")
    house.app.control.revoke(running, terminate=True)


def test_the_rest_of_a_failed_chain_has_not_run(house: House) -> None:
    last = (house.signature("echo", 1) | house.signature("fail") | house.signature("echo")).apply_async()
    house.seen(last.parent.id, "FAILURE")
    page = state(house.monitor, last.id, "not run", "never to have run", last.parent.id)
    assert "Attempt 1" not in page and "matches the events" not in page
    assert "chain of 2 or more" in house.monitor.get(f"/workflows/{last.parent.id}").text
