# ruff: noqa: F811
"""The monitor's flow control page: pauses, limits and parked tasks."""
import pytest
from support import sites
from support.looking import QUEUE, House
from support.page_fixtures import page  # noqa: F401
from support.reader import Reader

pytestmark = pytest.mark.chard


@pytest.fixture(scope="module")
def house(services, tmp_path_factory):
    with sites.plain(services, tmp_path_factory.mktemp("site"), settings={"broker_interval": "300ms"}) as made:
        yield made


def test_tasks_are_paused_and_limited_there(house: House, page: Reader) -> None:
    page.open(f"{house.url}/flow")
    assert "No tasks are paused" in page.text("main")
    page.fill("#new-rule [name=task]", "examples.sleep")
    page.fill("#new-rule [name=definition]", "concurrency: {limit: 1, key: seconds}")
    page.submit("#new-rule button.primary", "Saved the rules for examples.sleep")
    page.fill("#new-pause [name=task]", "examples.echo")
    page.fill("#new-pause [name=reason]", "<b>the provider</b> is down")
    page.submit("#new-pause button.primary", "Paused: tasks examples.echo")
    assert "examples.sleep" in house.chard("flow")
    house.processes[house.node].wait_for_log("paused: tasks examples.echo; runtime rules set for: examples.sleep")
    waiting = [house.send("sleep", 300) for _ in range(4)] + [house.send("echo", 1) for _ in range(2)]
    page.wait_text("main", "seconds=300")

    def waits() -> bool:
        row = page.cells()[f"{QUEUE} examples.sleep seconds=300"]
        return (row["Running"], row["Waiting"]) == ("1", "3")
    page.until(waits, "who waits")
    page.until(lambda: any((row.get("Waiting"), row.get("Reason")) == ("2", "<b>the provider</b> is down")
                           for row in page.cells().values()), "what is paused")
    page.submit("button[aria-label='Resume tasks examples.echo']", "Resumed: tasks examples.echo")
    house.seen(waiting[-1], "SUCCESS")
    page.submit("button[aria-label='Reset the rules of examples.sleep']", "to those in queues.yaml")
    house.app.control.revoke(waiting[:4], terminate=True)


def test_a_throttled_key_is_redacted_and_is_no_backlog(house: House, page: Reader) -> None:
    house.chard("flow", "set", "examples.echo", "throttle: {key: value.password, rate: 1/h}")
    house.processes[house.node].wait_for_log("runtime rules set for: examples.echo")
    sent = [house.send("echo", {"password": "hunter2"}) for _ in range(4)]
    page.open(f"{house.url}/flow")
    page.until(lambda: any((row.get("Waits for"), row.get("Waiting")) == ("throttle", "3")
                           for row in page.cells().values()), "the throttled tasks")
    answer = house.monitor.get("/api/v1/flow").json
    assert [line["waits_for"] for line in answer["lines"] if line["task"] == "examples.echo"] == ["throttle"]
    assert "value.password=" in page.text("main") and "hunter2" not in page.text("main") + str(answer)
    assert [one["ready"] for one in house.monitor.get("/api/v1/queues").json["queues"] if one["name"] == QUEUE] == [0]
    house.chard("flow", "reset", "examples.echo")
    for task in sent:
        house.seen(task, "SUCCESS")


def test_deeds_of_the_command_line_are_in_the_audit_log(house: House, page: Reader) -> None:
    pause = house.chard("pause", "--task", "nobody.*", "--reason", "to be seen")
    house.chard("resume", pause)
    house.chard("pause", "--queue", QUEUE, "--for", "1h")
    house.chard("resume", QUEUE)
    house.chard("control", "rate_limit", "examples.add", "1000/s", "-d", house.node, "-t", "30")
    page.open(f"{house.url}/audit")
    for words in ("tasks-pause", "to be seen", "tasks-resume", "queue-pause", "queue-resume", "control-rate_limit",
                  "command line"):
        page.wait_text("main", words)
