# ruff: noqa: F811
"""The monitor's page of what is held back, in headless Chromium: it pauses, limits and shows who waits."""
import json
from collections.abc import Callable
from typing import Any

import pytest
from conftest import Command
from support.looking import QUEUE
from support.page_fixtures import LOOKS, MARKS, _browser, browser, cells, flaws, house, place, submit  # noqa: F401

pytestmark = MARKS
HOUSE = {"settings": {"broker_interval": "300ms"}}
Thing = Any                                                     # a fixture of the pages' tests


@pytest.fixture(scope="module")
def command(house: Thing, services: Thing, tmp_path_factory: pytest.TempPathFactory) -> Callable[..., tuple[str, str]]:
    chard = Command(house.broker, house.backend, tmp_path_factory.mktemp("command"), services.management)
    return lambda *words, **more: chard(*words, "--config", house.monitor.config, **more)


def test_tasks_are_paused_and_limited_there(house: Thing, browser: Thing, command: Thing, tmp_path: Thing) -> None:
    browser.open(f"{house.url}/flow")
    assert "No tasks are paused" in browser.text("main")
    browser.click("#new-rule > summary")
    browser.fill("#new-rule [name=task]", "examples.sleep")
    browser.fill("#new-rule [name=definition]", "concurrency: {limit: 1, key: seconds}")
    submit(browser, "#new-rule button.primary", "Saved the rules for examples.sleep")
    browser.click("#new-pause > summary")
    browser.fill("#new-pause [name=task]", "examples.echo")
    browser.fill("#new-pause [name=reason]", "<b>the provider</b> is down")
    submit(browser, "#new-pause button.primary", "Paused: tasks examples.echo")
    assert "examples.sleep" in command("flow")[0]
    house.processes[house.node].wait_for_log("paused: tasks examples.echo; runtime rules set for: examples.sleep")
    waiting = [house.send("sleep", 300) for _ in range(4)] + [house.send("echo", 1) for _ in range(2)]
    browser.wait_text("main", "seconds=300")

    def waits() -> bool:
        row = cells(browser)[f"{QUEUE} examples.sleep seconds=300"]
        return (row["Running"], row["Waiting"]) == ("1", "3")
    house.eventually(waits, "who waits")
    house.eventually(lambda: any((row.get("Waiting"), row.get("Reason")) == ("2", "<b>the provider</b> is down")
                                 for row in cells(browser).values()), "what is paused")
    for look in LOOKS:
        found = flaws(browser, house.url, {"flow": "/flow"}, look)
        assert not found, json.dumps(found, indent=1)
    browser.open(f"{house.url}/flow")
    submit(browser, "button[aria-label='Resume tasks examples.echo']", "Resumed: tasks examples.echo")
    house.seen(waiting[-1], "SUCCESS")
    submit(browser, "button[aria-label='Reset the rules of examples.sleep']", "to those in queues.yaml")
    house.app.control.revoke(waiting[:4], terminate=True)


def test_deeds_of_the_command_line_are_in_the_audit_log(house: Thing, browser: Thing, command: Thing) -> None:
    pause = command("pause", "--task", "nobody.*", "--reason", "to be seen")[0].strip()
    command("resume", pause)
    command("pause", "--queue", QUEUE, "--for", "1h")
    command("resume", QUEUE)
    command("control", "rate_limit", "examples.add", "1000/s")
    browser.open(f"{house.url}/audit")
    for words in ("tasks-pause", "to be seen", "tasks-resume", "queue-pause", "queue-resume", "control-rate_limit",
                  "command line"):
        browser.wait_text("main", words)
