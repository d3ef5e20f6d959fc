# ruff: noqa: F811
"""The monitor's pages of processes: their graph, decisions, retries and versions."""
import json
from urllib.parse import quote

import pytest
from support import sites
from support.looking import House
from support.page_fixtures import page  # noqa: F401
from support.reader import Reader
from support.sites import ORDER, publish, step

pytestmark = pytest.mark.chard


@pytest.fixture(scope="module")
def house(services, tmp_path_factory):
    with sites.with_processes(services, tmp_path_factory.mktemp("site")) as made:
        yield made


def select(page: Reader, step: str) -> str:
    """The text beside the timeline after a click on a step."""
    page.click(f"tr[data-key='{step}'] .run-pick")
    page.wait_text("#selection h2", step)
    return page.text("#selection")


def test_a_cancelled_approval_is_rejected(house: House, page: Reader) -> None:
    """A click can come before the page is updated."""
    publish(house, {"process": "ask", "version": "1.0.0", "steps": {"yes": {"approval": {"role": "manager"}}}})
    process = house.chard("process", "start", "ask", "{}")
    page.open(f"{house.url}/approvals")
    page.wait_text("main", process[:8])
    house.chard("process", "cancel", process)
    page.submit(f".approval:has([value='{process}']) [value=approve]", "is not waiting for a decision")


def test_a_process_is_approved_there(house: House, page: Reader) -> None:
    process = sites.start_order(house)
    page.open(f"{house.url}/processes")
    page.wait_text("main", "1 approval is pending")

    # Its only task has succeeded, but it is not a finished chain.
    page.open(f"{house.url}/workflows")
    page.wait_text(f"tr[data-key='{process}']", "needs approval")
    assert page.cells()[process]["Kind"] == "process"
    for text in (process, process[:8]):
        assert house.monitor.get(f"/find?q={text}", 303).headers["location"] == f"/processes/{process}"

    for path in (f"/processes/{process}", "/approvals"):
        page.open(house.url + path)
        shown = page.pairs(".approval dl > div")
        assert (shown["amount"], shown["card_token"]) == ("40", "***")
    page.fill("textarea[name=comment]", "a <good> customer")
    page.submit("button[aria-label='Approve approve of order']", "Your approval was recorded")
    page.open(f"{house.url}/processes/{process}")
    page.wait_text("h1", "completed")
    assert "a <good> customer" in select(page, "approve")
    for wanted, found in (("amount=40", True), ("amount=41", False)):
        page.open(f"{house.url}/processes?input={wanted}")
        assert (process in page.cells()) == found
    page.open(f"{house.url}/processes?input=40")
    page.wait_text("main", "as in order_id=7")
    page.open(f"{house.url}/processes/{process}")
    assert page.cells()["charge"]["State"] == "done"
    assert len(page.all(".graph .node.success")) == 3
    page.wait_text("main", "done: 42")
    page.until(lambda: len(page.all("[data-key=charge] .run-bar")) == 2, "the wait and the run of charge")
    assert "42" in select(page, "charge")
    page.click("#selection a[href^='/tasks/']")
    page.wait_text("h1", "examples.add")
    page.click(".run-facts a[href^='/processes/']")
    page.wait_text("#selected", "charge")


def test_others_see_who_may_decide(house: House, page: Reader, new_monitor) -> None:
    monitor = new_monitor(sites.OTHER_APPROVERS, broker=house.broker, backend=house.backend, top=house.top)
    publish(house, {**ORDER, "process": "bought"})
    process = house.chard("process", "start", "bought", '{"amount": 1}')
    sites.log_in(page, monitor.url.rstrip("/"), "oscar")
    for path in ("/approvals", f"/processes/{process}"):
        page.open(path)
        page.wait_text(".approval", "ann@example.org, bob, the group leads")
    house.chard("process", "cancel", process)


def test_what_fails_is_told_tried_again_and_undone(house: House, page: Reader) -> None:
    publish(house, {"process": "broken", "version": "1.0.0", "on_failure": "wait", "steps": {
        "first": step("add", 1, 1, undo=step("echo", "taken back")),
        "second": step("fail", "<b>out of</b> stock", after="first"),
    }})
    process = house.chard("process", "start", "broken")
    page.open(f"{house.url}/processes/{process}")
    page.wait_text("h1", "stuck")
    page.wait_text("main", "<b>out of</b> stock")
    page.open(f"{house.url}/alerts")
    page.wait_text("main", "broken 1.0.0 is stuck")
    page.open(f"{house.url}/processes/{process}")
    page.submit("button[aria-label='Retry second']", "Retrying")
    page.wait_text("h1", "stuck")
    page.fill("#cancel [name=reason]", "it can't be had")
    page.submit("#cancel button.danger", "compensated")
    page.wait_text("h1", "cancelled")
    page.wait_text("main", "it can't be had")
    names = page.texts(".run-pick")
    assert names == ["first", "attempt 1", "compensation", "second", "attempt 1", "attempt 2"]
    page.open(f"{house.url}/processes?status=cancelled")
    assert process in page.cells()
    page.open(f"{house.url}/audit")
    page.wait_text("main", "process-cancel")


def test_versions_stand_beside_each_other(house: House, page: Reader) -> None:
    publish(house, {**ORDER, "process": "sides"})
    publish(house, {**ORDER, "process": "sides", "version": "1.1.0", "output": "{{reserve.result}}"})
    page.open(f"{house.url}/process-versions?name=sides&version=1.1.0&beside=1.0.0")
    assert "output: '{{reserve.result}}'" in page.texts(".sides .new")
    page.open(f"{house.url}/process-versions")
    page.submit("button[aria-label='Retire sides 1.0.0']", "sides 1.0.0 is retired")
    assert "retired" in page.cells()["sides 1.0.0"]["Version"]


def test_branches_loops_and_two_successes(house: House, page: Reader) -> None:
    name = "order 7/<b>ä?#%41"
    sites.start_double_success(house, name)
    page.open(f"{house.url}/processes?name=twice")
    path = page.find("tbody[data-hold] a")["href"]
    assert path == "/processes/" + quote(name, safe="")
    page.open(f"{house.url}/find?q={quote(name)}")
    page.wait_text("h1", "stuck")
    rows = page.cells()
    assert "round 2" in rows["poll"]["name"] and "branch not taken" in rows["normal"]["name"]
    assert "handles any error from risky" in rows["handler"]["name"] and "finally" in rows["unlock"]["name"]
    assert "1 attempt succeeded late" in rows["charge"]["name"]
    assert "succeeded twice" in house.chard("process", "show", name)
    page.open(house.url + path)
    assert page.all("[aria-label='Keep both successes of charge']")
    page.submit("button[aria-label='Compensate one success of charge']", "Compensating the extra success")
    page.submit("button[aria-label='Approve yes of twice']", "Your approval was recorded")
    page.wait_text("h1", "completed")
    assert "yes" in select(page, "decision").split()
    attempts = json.loads(house.chard("process", "show", name, "--json"))["steps"]["charge"]["attempts"]
    assert [(one["outcome"], one["compensated"]) for one in attempts] == [("succeeded_late", True)]
