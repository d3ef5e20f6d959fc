# ruff: noqa: F811
"""The monitor's pages of processes, in headless Chromium: their graph, decisions, retries and versions."""
import json
import uuid
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any
from urllib.parse import quote

import psycopg
import pytest
import yaml
from conftest import CHARD, Command, clean_environment
from support.looking import QUEUE, House
from support.page_fixtures import LOOKS, MARKS, _browser, browser, cells, flaws, place, submit  # noqa: F401
from support.process import WorkerProcess

pytestmark = MARKS
Thing = Any                                                     # a fixture of the pages' tests


def step(name: str, *args: object, **more: object) -> dict[str, object]:
    return {"task": f"examples.{name}", "args": list(args), "queue": QUEUE, **more}


ORDER = {"process": "order", "version": "1.0.0", "input": {"amount": "int"}, "output": "{{charge.result}}", "steps": {
    "reserve": step("add", "{{input.amount}}", 1, undo=step("echo", "<i>released</i>")),
    "approve": {"approval": {"role": "manager"}, "after": "reserve"},
    "charge": step("add", "{{reserve.result}}", 1, after="approve"),
}}


@pytest.fixture(scope="module")
def house(place: str, services: Thing, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Thing]:
    admin, name = services.store("postgres1"), f"pages_{uuid.uuid4().hex[:8]}"
    with psycopg.connect(admin, autocommit=True) as connection:
        connection.execute(f"CREATE DATABASE {name}")
    url = admin.rpartition("/")[0] + f"/{name}"
    house = House(tmp_path_factory.mktemp("looking"), place, services.backend, services.management,
                  {"alerts": {"enabled": True, "interval": "300ms"}}, top={"processes": {"url": url}})
    driver = WorkerProcess([CHARD, "worker", "--config", house.monitor.config, "-Q", "chard.process", "-b", place,
                            "--result-backend", services.backend],
                           tmp_path_factory.mktemp("driver") / "log", clean_environment())
    driver.wait_for_log("ready", 30)
    yield house
    driver.stop()
    house.close()
    with psycopg.connect(admin, autocommit=True) as connection:
        connection.execute(f"DROP DATABASE {name} WITH (FORCE)")


@pytest.fixture(scope="module")
def command(house: Thing, services: Thing, tmp_path_factory: pytest.TempPathFactory) -> Callable[..., str]:
    folder = tmp_path_factory.mktemp("command")
    chard = Command(house.broker, house.backend, folder, services.management)

    def run(*words: object) -> str:
        return chard("process", *words, "--config", house.monitor.config)[0].strip()

    def publish(definition: dict[str, object]) -> str:
        file = folder / f"{definition['process']}-{definition['version']}.yaml"
        file.write_text(yaml.safe_dump(definition, sort_keys=False))
        return run("publish", file)
    run.publish = publish
    return run


def select(browser: Thing, step: str) -> str:
    """The text beside the timeline after a click on a step."""
    browser.click(f"tr[data-key='{step}'] .run-pick")
    browser.wait_text("#selection h2", step)
    return browser.text("#selection")


def test_a_cancelled_approval_loses_its_buttons(house: Thing, browser: Thing, command: Thing) -> None:
    command.publish({"process": "ask", "version": "1.0.0", "steps": {"yes": {"approval": {"role": "manager"}}}})
    first, second = (command("start", "ask", "{}") for _ in range(2))
    browser.open(f"{house.url}/approvals")
    for process in (first, second):
        browser.wait_text("main", process[:8])
    card = f".approval:has([value='{first}'])"
    browser.fill(f"{card} textarea", "not yet")
    command("cancel", first)
    browser.wait_text(f"{card} [data-if-gone]:not([hidden])", "no longer pending")
    assert browser.evaluate("document.querySelectorAll('.approval button:disabled').length") == 2
    # A click can come before the page is updated.
    browser.evaluate("document.querySelectorAll('.approval button').forEach(button => button.disabled = false)")
    submit(browser, f"{card} [value=approve]", "is not waiting for a decision")
    command("cancel", second)


def test_a_process_is_approved_there(house: Thing, browser: Thing, command: Thing) -> None:
    command.publish({**ORDER, "input": {"amount": "int", "card_token": "string", "notes": "any"}})
    notes = {f"line {n}": "a long input" for n in range(60)}
    process = command("start", "order", json.dumps({"amount": 40, "card_token": "hunter2", "notes": notes}))
    browser.open(f"{house.url}/processes")
    browser.wait_text("main", "1 approval is pending")
    pages = {"processes": "/processes", "approvals": "/approvals", "process": f"/processes/{process}?step=reserve"}
    for look in LOOKS:
        found = flaws(browser, house.url, pages, look)
        assert not found, json.dumps(found, indent=1)

    # Its only task has succeeded, but it is not a finished chain.
    browser.open(f"{house.url}/workflows")
    browser.wait_text(f"tr[data-key='{process}']", "needs approval")
    assert cells(browser)[process]["Kind"] == "process"
    for text in (process, process[:8]):
        assert house.monitor.get(f"/find?q={text}", 303).headers["location"] == f"/processes/{process}"

    browser.look(width=375, height=667)
    for path in (f"/processes/{process}", "/approvals"):
        browser.open(house.url + path)
        assert browser.evaluate("document.querySelector('[value=approve]').getBoundingClientRect().bottom") <= 667
        shown = browser.pairs(".approval dl > div")
        assert (shown["amount"], shown["card_token"]) == ("40", "***")
    browser.fill("textarea[name=comment]", "a <good> customer")
    submit(browser, "button[aria-label='Approve approve of order']", "Your approval was recorded")
    browser.look()
    browser.open(f"{house.url}/processes/{process}")
    browser.wait_text("h1", "completed")
    assert "a <good> customer" in select(browser, "approve")
    for wanted, found in (("amount=40", True), ("amount=41", False)):
        browser.open(f"{house.url}/processes?input={wanted}")
        assert (process in cells(browser)) == found
    browser.open(f"{house.url}/processes?input=40")
    browser.wait_text("main", "as in order_id=7")
    browser.open(f"{house.url}/processes/{process}")
    assert cells(browser)["charge"]["State"] == "done"
    assert browser.evaluate("document.querySelectorAll('.graph .node.success').length") == 3
    browser.wait_text("main", "done: 42")
    browser.wait_for("document.querySelectorAll('[data-key=charge] .run-bar').length === 2")
    assert "42" in select(browser, "charge")
    browser.click("#selection a[href^='/tasks/']")
    browser.wait_text("h1", "examples.add")
    browser.click(".run-facts a[href^='/processes/']")
    browser.wait_text("#selected", "charge")


def test_others_see_who_may_decide(house: Thing, browser: Thing, command: Thing, new_monitor: Thing) -> None:
    access = {"users": {"oscar": {"password": "operator-password", "role": "operator"}},
              "approvers": {"manager": {"people": ["ann@example.org", "bob"], "groups": ["leads"]}}}
    url = yaml.safe_load(Path(house.monitor.config).read_text())["processes"]["url"]
    monitor = new_monitor({"access": access}, broker=house.broker, top={"processes": {"url": url}})
    command.publish({**ORDER, "process": "bought"})
    process = command("start", "bought", '{"amount": 1}')

    def enter() -> None:
        browser.open(f"{monitor.url}/approvals")
        browser.fill("input[name=name]", "oscar")
        browser.fill("input[name=password]", "operator-password")
        browser.press("Enter")
        browser.wait_text("main", "ann@example.org, bob, the group leads")

    for look in LOOKS:
        pages = {"approvers": "/approvals", "approvers-process": f"/processes/{process}"}
        found = flaws(browser, monitor.url, pages, look, enter)
        assert not found, json.dumps(found, indent=1)
    assert "ann@example.org" in browser.text(".approval")


def test_what_fails_is_told_tried_again_and_undone(house: Thing, browser: Thing, command: Thing) -> None:
    command.publish({"process": "broken", "version": "1.0.0", "on_failure": "wait", "steps": {
        "first": step("add", 1, 1, undo=step("echo", "taken back")),
        "second": step("fail", "<b>out of</b> stock", after="first"),
    }})
    process = command("start", "broken")
    browser.open(f"{house.url}/processes/{process}")
    browser.wait_text("h1", "stuck")
    browser.wait_text("main", "<b>out of</b> stock")
    browser.open(f"{house.url}/alerts")
    browser.wait_text("main", "broken 1.0.0 is stuck")
    browser.open(f"{house.url}/processes/{process}")
    submit(browser, "button[aria-label='Retry second']", "Retrying")
    browser.wait_text("h1", "stuck")
    browser.click("#cancel > summary")
    browser.fill("#cancel [name=reason]", "it can't be had")
    submit(browser, "#cancel button.danger", "compensated")
    browser.wait_text("h1", "cancelled")
    browser.wait_text("main", "it can't be had")
    names = browser.evaluate("[...document.querySelectorAll('.run-pick')].map(one => one.textContent)")
    assert names == ["first", "attempt 1", "compensation", "second", "attempt 1", "attempt 2"]
    browser.open(f"{house.url}/processes?status=cancelled")
    assert process in cells(browser)
    browser.open(f"{house.url}/audit")
    browser.wait_text("main", "process-cancel")


def test_versions_stand_beside_each_other(house: Thing, browser: Thing, command: Thing) -> None:
    command.publish({**ORDER, "process": "sides"})
    command.publish({**ORDER, "process": "sides", "version": "1.1.0", "output": "{{reserve.result}}"})
    browser.open(f"{house.url}/process-versions?name=sides&version=1.1.0&beside=1.0.0")
    assert "output: '{{reserve.result}}'" in browser.evaluate(
        "[...document.querySelectorAll('.sides .new')].map(cell => cell.innerText).join('\\n')")
    for look in LOOKS:
        found = flaws(browser, house.url, {"process-versions": "/process-versions"}, look)
        assert not found, json.dumps(found, indent=1)
    browser.open(f"{house.url}/process-versions")
    submit(browser, "button[aria-label='Retire sides 1.0.0']", "sides 1.0.0 is retired")
    assert "retired" in cells(browser)["sides 1.0.0"]["Version"]


def test_branches_loops_and_two_successes(house: Thing, browser: Thing, command: Thing) -> None:
    command.publish({"process": "twice", "version": "1.0.0", "steps": {
        "poll": step("add", "{{loop.round}}", 0, repeat={"until": "{{result}} == 2", "max": 5}),
        "risky": step("fail", "no stock", after="poll", catch={"*": "handler"}),
        "handler": step("echo", "{{risky.error_type}}"),
        "normal": step("echo", "ok", after="risky"),
        # Its first attempt stays in a queue without consumers, and the test reports for it.
        "charge": step("echo", 1, after=["handler", "normal"], queue="unconsumed", undo=step("echo", "refund")),
        "yes": {"approval": "manager", "after": "charge"},
        "late": {"wait": "2d", "after": "charge"},
        "decision": {"first": ["yes", "late"]},
    }, "finally": {"unlock": step("echo", "{{process.status}}")}})
    name = "order 7/<b>ä?#%41"
    command("start", "twice", "--id", name)
    shown = {}

    def is_charging() -> bool:
        shown.update(json.loads(command("show", name, "--json")))
        return shown["steps"]["charge"]["status"] == "running"

    house.eventually(is_charging, "the step charge")
    command("resolve", name, "charge", "1")
    call = shown["state"]["steps"]["charge"]["call"]
    house.app.send_task("chard.process.done", [1, name, call], queue="chard.process")
    browser.open(f"{house.url}/processes?name=twice")
    path = browser.evaluate("document.querySelector('tbody[data-hold] a').getAttribute('href')")
    assert path == "/processes/" + quote(name, safe="")
    browser.open(f"{house.url}/find?q={quote(name)}")
    browser.wait_text("h1", "stuck")
    rows = cells(browser)
    assert "round 2" in rows["poll"]["name"] and "branch not taken" in rows["normal"]["name"]
    assert "handles any error from risky" in rows["handler"]["name"] and "finally" in rows["unlock"]["name"]
    assert "1 attempt succeeded late" in rows["charge"]["name"]
    assert "succeeded twice" in command("show", name)
    found = flaws(browser, house.url, {"process-branches": path}, next(iter(LOOKS)))
    assert not found, json.dumps(found, indent=1)
    browser.open(house.url + path)
    assert browser.evaluate("!!document.querySelector('[aria-label=\"Keep both successes of charge\"]')")
    submit(browser, "button[aria-label='Compensate one success of charge']", "Compensating the extra success")
    submit(browser, "button[aria-label='Approve yes of twice']", "Your approval was recorded")
    browser.wait_text("h1", "completed")
    assert "yes" in select(browser, "decision").split()
    attempts = json.loads(command("show", name, "--json"))["steps"]["charge"]["attempts"]
    assert [(one["outcome"], one["compensated"]) for one in attempts] == [("succeeded_late", True)]
