# ruff: noqa: F811
"""`chard process`: durable workflows of ordinary tasks, with compensation and approvals."""
import re
import uuid
from collections.abc import Callable
from pathlib import Path

import psycopg
import pytest
from celery import Celery
from conftest import CHARD, Command, Workers
from support.outbox import transaction_pooler
from support.processes import OPEN, Processes, processes, task  # noqa: F401
from support.services import ROOT
from support.waiting import eventually

pytestmark = pytest.mark.chard


def before(number: int) -> list[str]:
    """The step that comes before this one of s0, s1, …"""
    return [f"s{number - 1}"] if number else []


def written(log: Path) -> int:
    return len(log.read_text().splitlines()) if log.exists() else 0


@pytest.mark.parametrize("kind", ["python", "chard"])
def test_steps_are_ordinary_tasks(processes: Processes, worker: Workers, new_queue: Callable[[], str],
                                  make_app: Callable[..., Celery], kind: str) -> None:
    queue = new_queue()
    processes.publish("sums", {
        "add": task("add", "{{input.n}}", 1, queue=queue),
        "twice": task("add", "{{add.result}}", "{{add.result}}", queue=queue),
    }, input={"n": "int"}, output={"sum": "{{twice.result}}"})
    worker(queue, kind=kind)
    processes.driver()
    started = make_app().send_task("chard.process.start", ["sums", {"n": 20}], queue="chard.process")
    assert started.get(timeout=30) == {"sum": 42}, "who waits for the task gets what the process returns"
    steps = processes.show(started.id)["state"]["steps"]
    assert {name: step["status"] for name, step in steps.items()} == {"add": "done", "twice": "done"}
    refused = make_app().send_task("chard.process.start", ["sums", {"m": 20}], queue="chard.process")
    with pytest.raises(ValueError, match="requires the input n"):
        refused.get(timeout=30)


def test_processes_run_behind_a_pooler(processes: Processes, worker: Workers, queue: str) -> None:
    with transaction_pooler(processes.url) as url:
        processes.environment["CHARD_PROCESSES_URL"] = url
        processes.publish("sums", {
            "add": task("add", "{{input.n}}", 1, queue=queue),
            "twice": task("add", "{{add.result}}", "{{add.result}}", queue=queue),
        }, input={"n": "int"}, output={"sum": "{{twice.result}}"})
        worker(queue)
        drivers = [processes.driver(), processes.driver()]
        started = [processes.start("sums", n=number) for number in range(8)]
        assert {processes.ended(process) for process in started} == {"completed"}
        assert len(processes.json("list", "sums")) == 8
        for driver in drivers:
            driver.stop()
            assert "prepared statement" not in driver.log()


def test_what_failed_is_undone_in_reverse(processes: Processes, worker: Workers, queue: str, tmp_path: Path) -> None:
    log = tmp_path / "log"

    def write(line: str, **more: object) -> dict[str, object]:
        return task("append", str(log), line, queue=queue, **more)

    processes.publish("order", {
        "reserve": write("reserve", undo=write("release")),
        "charge": write("charge", undo=write("refund"), after="reserve"),
        "ship": task("fail", "no lorry", queue=queue, after="charge"),
    })
    worker(queue, kind="python")
    processes.driver()
    process = processes.start("order")
    assert processes.ended(process) == "failed"
    assert log.read_text().split() == ["reserve", "charge", "refund", "release"]
    assert processes.show(process)["reason"] == "step ship: ValueError: no lorry"
    assert "undoBegan" in processes("show", process, "--events")


@pytest.mark.faults
def test_a_process_outlives_its_workers(processes: Processes, worker: Workers, queue: str, tmp_path: Path) -> None:
    """The driver is killed repeatedly. Every step runs once, in order."""
    log = tmp_path / "log"
    processes.publish("long", {
        f"s{number}": task("append", str(log), f"{{{{process.id}}}} {number}", queue=queue, after=before(number))
        for number in range(12)})
    worker(queue)
    drivers = [processes.driver(), processes.driver()]
    started = [processes.start("long") for _ in range(10)]
    for number in range(6):
        eventually(lambda number=number: written(log) > number * 15, 30, what="steps")
        drivers[number % 2].kill()
        drivers[number % 2] = processes.driver()
    assert {processes.ended(process, 60) for process in started} == {"completed"}
    lines = log.read_text().splitlines()
    for process in started:
        own = [line.split()[1] for line in lines if line.startswith(process)]
        assert own == [str(number) for number in range(12)], f"{process}: {own}"


def test_people_decide_and_processes_are_parts_of_others(processes: Processes, worker: Workers, queue: str) -> None:
    processes.publish("parcel", {
        "pack": task("echo", "{{input.what}}", queue=queue, undo={"task": "examples.echo", "queue": queue}),
        "paid": {"wait": {"signal": "paid"}, "after": "pack"},
    }, input={"what": "string"}, output="{{pack.result}} {{paid.result}}")
    processes.publish("sale", {
        "allow": {"approval": {"role": "boss", "within": "1h"}, "when": "{{input.price}} > 100"},
        "send": {"process": "parcel", "version": "^1", "input": {"what": "{{input.what}}"}, "after": "allow"},
        "end": task("fail", "late", queue=queue, when="{{input.price}} > 1000", after="send"),
    }, input={"price": "number", "what": "string"}, output="{{send.result}}")
    worker(queue)
    processes.driver()
    odd = 'a "quoted" \\ text {with}, commas é 😀'
    process = processes.start("sale", price=5000, what=odd)
    waiting = processes.json("approvals", "--role", "boss")
    assert [(one["id"], one["step"]) for one in waiting] == [(process, "allow")]
    assert processes.json("approvals", "--role", "clerk") == []
    assert "is not an approval" in processes("approve", process, "end", status=1)
    assert processes("approve", process, "allow", "--as", "ann", "--comment", "fine").strip() == "running"
    part = processes.part("parcel")
    assert processes("signal", part, "paid", '"\\u0000 in cash"').strip() in ("running", "completed")
    assert processes.ended(process) == "failed", "its last step fails"
    assert processes.ended(part) == "undone", "and then its parts are undone with it"
    assert processes.show(process)["state"]["steps"]["send"]["result"] == f"{odd} \0 in cash"

    cheap = processes.start("sale", price=5, what="x")
    part = processes.part("parcel")
    processes("cancel", cheap, "--reason", "no more x")
    assert processes.ended(cheap) == "cancelled" and processes.ended(part) == "cancelled"
    assert "no more x" in processes("show", cheap)


def test_what_is_stuck_is_mended_by_hand(processes: Processes, worker: Workers, queue: str) -> None:
    processes.publish("mend", {
        "one": task("fail", "broken", queue=queue),
        "two": task("echo", "{{input.n}} {{one.result}}", queue=queue, after="one"),
    }, on_failure="wait", input={"n": "int"}, output="{{two.result}}")
    worker(queue)
    driver = processes.driver()
    skipped, resolved, retried = [processes.start("mend", n=1) for _ in range(3)]
    for process in (skipped, resolved, retried):
        processes.stuck(process)
    driver.wait_for_log("needs an operator: step one: ValueError: broken")
    processes("skip", skipped, "one")
    processes("resolve", resolved, "one", '"by hand"')
    processes("retry", retried, "--input", '{"n": 2}')
    assert processes.ended(skipped) == processes.ended(resolved) == "completed"
    assert [processes.show(process)["state"]["output"] for process in (skipped, resolved)] == ["1 ", "1 by hand"]
    processes.stuck(retried)
    assert processes.show(retried)["state"]["input"] == {"n": 2}
    assert "broken" in processes("list", "--status", "stuck")
    processes("cancel", retried)
    assert processes.ended(retried) == "cancelled"


def test_versions_stay_as_they_are(processes: Processes, worker: Workers, queue: str) -> None:
    def publish(value: int, version: str) -> str:
        steps = {"a": task("echo", value, queue=queue), "b": {"wait": {"signal": "go"}, "after": "a"}}
        return processes.publish("v", steps, version, output="{{a.result}}")

    assert "now" in publish(1, "1.0.0") and "before" in publish(1, "1.0.0")
    file = processes.folder / "other.yaml"
    file.write_text((processes.folder / "v-1.0.0.yaml").read_text().replace("- 1", "- 9"))
    assert "with different content; give" in processes("publish", file, status=1)
    worker(queue)
    processes.driver()
    started = [processes.start("v")]
    publish(2, "1.1.0")
    publish(3, "2.0.0-rc.1")
    started += [processes.start("v"), processes.start("v", "--version", "2.0.0-rc.1")]
    for process in started:
        processes("signal", process, "go")
    assert [processes.ended(process) for process in started] == ["completed"] * 3
    assert [processes.show(process)["state"]["output"] for process in started] == [1, 2, 3]
    processes("retire", "v", "1.1.0")
    assert processes.show(processes.start("v"))["version"] == "1.0.0"
    assert "there are 1.0.0, 2.0.0-rc.1" in processes("start", "v", "--version", "1.1.0", status=1)
    assert [row["version"] for row in processes.json("versions", "v")] == ["2.0.0-rc.1", "1.1.0", "1.0.0"]


def test_what_is_wrong_is_said_in_a_line(processes: Processes, chard: Command) -> None:
    assert "has no process definitions yet" in processes("list", status=1)
    file = processes.folder / "bad.yaml"
    head = "process: bad\nversion: 1.0.0\nsteps:\n"
    file.write_text(head + "  a: {task: t, after: b}\n  b: {task: t, args: [{{a.result}}]}\n")
    said = processes("publish", file, status=1).splitlines()
    assert said[0].startswith("error: ") and ":5: YAML reads braces as a map" in said[-1]
    missing = str(uuid.uuid4())
    for words, reason in ((["start", "nope"], "there is no process nope"), (["start", "nope", "[]"], "a JSON object"),
                          (["show", missing], f"there is no process {missing}"),
                          (["show", "x"], "there is no process x"),
                          (["cancel", missing], "there is no process"),
                          (["list", "--status", "odd"], "unknown status"),
                          (["retire", "x", "1.0.0"], "no version 1.0.0 of x"),
                          (["publish", "gone.yaml"], "not exist")):
        assert reason in processes(*words, status=1), words
    assert "is not configured; set processes.url" in chard("process", "list", status=64)[1]


def test_a_task_that_no_worker_knows_does_not_hang_for_ever(processes: Processes, worker: Workers, queue: str) -> None:
    """Celery workers drop it silently, and the step's time limit detects that."""
    processes.publish("unknown", {"a": task("unheard_of", queue=queue, within="2s")})
    worker(queue, kind="python")
    processes.driver()
    process = processes.start("unknown")
    assert processes.ended(process) == "failed"
    assert "timed out after 2s" in processes.show(process)["reason"]


@pytest.mark.faults
def test_servers_may_restart_meanwhile(processes: Processes, worker: Workers, queue: str, services: object,
                                       tmp_path: Path, alone: None) -> None:
    log = tmp_path / "log"

    def write(what: object, **more: object) -> dict[str, object]:
        return task("append", str(log), f"{{{{process.id}}}} {what}", queue=queue, **more)

    steps = {f"s{one}": write(one, undo=write("undo"), after=before(one)) for one in range(10)}
    steps["end"] = task("fail", "no", queue=queue, when="{{input.fails}}", after="s9")
    processes.publish("long", steps, input={"fails": "bool"})
    worker(queue)
    processes.driver()
    processes.driver()
    started = {processes.start("long", fails=number % 2 == 0): number % 2 == 0 for number in range(20)}
    for count, server in enumerate(("postgres1", "rabbit", "redis", "postgres1")):
        eventually(lambda count=count: written(log) > count * 30, 60, what="steps")
        services("restart", server)
    ends = {process: processes.ended(process, 90) for process in started}
    assert ends == {process: "failed" if fails else "completed" for process, fails in started.items()}
    lines = [line.split() for line in log.read_text().splitlines()]
    for process, fails in started.items():
        own = [what for one, what in lines if one == process]
        assert [what for what in own if what != "undo"] == [str(step) for step in range(10)], own
        assert own.count("undo") == (10 if fails else 0), own


def test_a_project_has_its_turns(processes: Processes, worker: Workers, queue: str) -> None:
    processes.publish("slow", {"a": task("echo", 1, queue=queue), "b": {"wait": {"signal": "go"}, "after": "a"}})
    worker(queue)
    processes.driver()
    processes("limit", "acme", 2)
    assert "acme     0        2        0      -      0" in processes("limit")
    started = [processes.start("slow", "--project", "acme") for _ in range(5)]
    other = processes.start("slow", "--project", "other")

    def running() -> list[str]:
        return [process for process in started if processes.status(process) == "running"]

    eventually(lambda: len(running()) == 2, 10, what="two that run")
    assert running() == started[:2] and processes.status(other) == "running"
    processes("signal", started[0], "go")
    eventually(lambda: running() == started[1:3], 10, what="the next one")
    processes("cancel", started[4])
    processes("limit", "acme", "none")
    eventually(lambda: running() == started[1:4], 10, what="all others")


def test_a_worker_drives_what_it_runs_itself(processes: Processes, worker: Workers, queue: str) -> None:
    """Its reports need no message, and failed steps still report as usual."""
    echo = {"task": "ai.inference.echo", "queue": queue}
    processes.publish("own", {
        "a": {**echo, "args": ["{{input.n}}"], "undo": echo},
        "b": {**echo, "kwargs": {"value": "{{a.result}}"}},
        "c": {**echo, "args": [1, 2, 3], "after": "b", "when": "{{input.n}} > 5"},
    }, input={"n": "int"}, output="{{b.result}}")
    worker(queue, program=[CHARD, "worker"], env=processes.environment)
    fine = processes.start("own", n=5)
    wrong = processes.start("own", n=6)
    assert processes.ended(fine) == "completed" and processes.show(fine)["state"]["output"] == 5
    assert processes.ended(wrong) == "failed"
    assert "step c: TypeError" in processes.show(wrong)["reason"]


def test_definitions_of_the_manual_are_sound(processes: Processes) -> None:
    blocks = re.findall(r"^```yml\n(.*?)^```", (ROOT / "docs/extras/processes.md").read_text("utf-8"),
                        re.MULTILINE | re.DOTALL)
    for number, block in enumerate(blocks):
        file = processes.folder / f"{number}.yaml"
        file.write_text(block)
        assert "is valid" in processes("publish", "--check", file)
    assert blocks


@pytest.mark.faults
def test_a_transaction_without_an_answer_counts(processes: Processes, worker: Workers, queue: str) -> None:
    """Connections to the database are cut repeatedly, also between a COMMIT and its response."""
    processes.publish("cut", {f"s{one}": task("echo", one, queue=queue, after=before(one)) for one in range(20)})
    worker(queue)
    processes.driver()
    started = [processes.start("cut") for _ in range(20)]
    cut = "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE datname = current_database() AND pid <> %s"
    done = "SELECT sum(events) FROM chard.processes"
    with psycopg.connect(processes.url, autocommit=True) as connection:
        for _ in range(12):
            seen = connection.execute(done).fetchone()[0]
            wanted = min(420, seen + 10)
            eventually(lambda wanted=wanted: connection.execute(done).fetchone()[0] >= wanted, 30, what="steps")
            connection.execute(cut, [connection.info.backend_pid])
    assert {processes.ended(process, 60) for process in started} == {"completed"}


def test_processes_are_found_by_their_input(processes: Processes) -> None:
    steps = {"wait": {"wait": {"signal": "go"}}}
    for version in ("1.0.0", "1.1.0"):
        processes.publish("order", steps, version, input={"customer_id": "any", "order": "map?", "price": "number?"})
    processes.publish("visit", steps, input={"customer_id": "int"})
    lines = {"lines": [{"id": 7}, {"id": "odd = a 'b' \"c\""}]}
    first = processes.start("order", "--version", "1.0.0", customer_id=42, order=lines, price=1.5)
    second = processes.start("order", customer_id="42", order={"lines": [{"id": 8}]}, price=20.0)
    visit = processes.start("visit", "--project", "acme", customer_id=42)
    other = processes.start("order", customer_id=421)

    def found(*words: str) -> list[str]:
        return [row["id"] for row in processes.json("list", *words)]

    assert found("order", "--where", "customer_id=42") == [second, first], "whether it is a number or a text"
    assert found("--where", "customer_id=42") == [visit, second, first], "of all names"
    assert found("--where", "customer_id=42", "--limit", "1") == [visit]
    assert found("--where", "customer_id=42", "--project", "acme") == [visit]
    assert found("order", "--where", "customer_id=42", "--project", "acme") == []
    assert found("order", "--where", "order.lines.0.id=7") == [first]
    assert found("order", "--where", "order.lines.1.id=odd = a 'b' \"c\"") == [first]
    assert found("order", "--where", "price=1.50") == [first] and found("order", "--where", "price=20") == [second]
    assert found("order", "--where", "customer_id=42", "--where", "price=20", "--status", "running") == [second]
    assert found("--where", "customer_id=4") == found("--where", "customer_id=") == []
    assert found("order", "--version", "1.0.0") == [first]
    assert "as in customer_id=42, not \"odd\"" in processes("list", "--where", "odd", status=64)

    processes("cancel", other)
    processes("retry", other, "--input", '{"customer_id": 43}')
    assert found("order", "--where", "customer_id=421") == [] and found("--where", "customer_id=43") == [other]


def test_what_an_earlier_version_has_stored_goes_on(processes: Processes, worker: Workers, queue: str) -> None:
    stored = (ROOT / "Tests" / "Interop" / "data" / "processes-1.sql").read_text("utf-8").replace("QUEUE", queue)
    with psycopg.connect(processes.url) as connection:
        connection.execute(stored)
    old = "b0dd1f59-71b6-485d-b9b1-f598bed2fcda"
    open_one = "3fd5e4e8-de07-49e7-8b5a-5c2dd71914f2"
    assert {row["id"] for row in processes.json("list", "order")} == {old, open_one}
    worker(queue, program=[CHARD, "worker"], env=processes.environment)
    processes("signal", open_one, "paid", '"later"')
    assert processes.ended(open_one) == "completed"
    assert processes.show(open_one)["state"]["output"] == '[{"id": 7}, {"id": 8}] later'
    for value, process in ((42, old), (43, open_one)):
        eventually(lambda value=value, process=process: [process] == [
            row["id"] for row in processes.json("list", "order", "--where", f"customer_id={value}")], 20, what="it")
    assert [(row["project"], row["at_once"]) for row in processes.json("limit")] == [("acme", "3")]


def test_a_project_has_so_many_a_day(processes: Processes) -> None:
    """Processes over the quota are queued, and start on the next day."""
    processes.publish("slow", {"a": {"wait": {"signal": "go"}}})
    processes.driver()
    early = processes.start("slow", "--project", "acme")
    processes("limit", "acme", "--a-day", 3)
    started = [processes.start("slow", "--project", "acme") for _ in range(5)]

    def running() -> int:
        return [processes.status(process) for process in started].count("running")

    eventually(lambda: running() == 2, 10, what="two more")
    processes("signal", early, "go")
    assert processes.ended(early) == "completed"
    assert processes.json("limit", "acme") == [
        {"project": "acme", "running": "2", "at_once": "-", "today": "3", "a_day": "3", "waiting": "3"}]
    with psycopg.connect(processes.url) as connection:                # a day passes
        connection.execute("UPDATE chard.process_limits SET day = day - 1")
    eventually(lambda: running() == 5, 10, what="the others")
    last = processes.start("slow", "--project", "acme")
    assert processes.status(last) == "queued"
    assert "a number or none, not \"many\"" in processes("limit", "acme", "--a-day", "many", status=64)
    processes("limit", "acme", "--a-day", "none")
    eventually(lambda: processes.status(last) == "running", 10, what="the last one")
    assert "acme has no limit" in processes("limit", "acme")


def count(processes: Processes, table: str) -> int:
    with psycopg.connect(processes.url) as connection:
        return connection.execute(f"SELECT count(*) FROM chard.{table}").fetchone()[0]


def test_large_values_are_kept_once(processes: Processes, worker: Workers, queue: str,
                                    make_app: Callable[..., Celery]) -> None:
    """Tasks get them unchanged, also from a worker that never saw them. They are deleted with the last process."""
    processes.publish("large", {
        "load": task("echo", "{{input.data}}", queue=queue),
        "go": {"wait": {"signal": "go"}, "after": "load"},
        "whole": task("echo", "{{load.result}}", queue=queue, after="go"),
        "part": task("echo", "{{load.result.rows.1999.id}} of {{load.result.count}}", queue=queue, after="go",
                     when="{{load.result.count}} == 2000"),
        "each": {**task("echo", "{{item.id}}", queue=queue), "each": "{{load.result.few}}", "after": "go"},
    }, input={"data": "map"}, output={name: f"{{{{{name}.result}}}}" for name in ("whole", "part", "each")})
    # Records the outgoing messages, so that they can be sent again as if their worker had died.
    with psycopg.connect(processes.url) as connection:
        connection.execute("""
            CREATE TABLE noted (id bigint, driver integer, message json);
            CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql AS
              $$ BEGIN INSERT INTO noted VALUES (NEW.id, 0, NEW.message); RETURN NEW; END $$;
            CREATE TRIGGER note AFTER INSERT ON chard.process_messages FOR EACH ROW EXECUTE FUNCTION note();
        """)
    data = {"rows": [{"id": number, "text": f"é \0 {number} " * 10} for number in range(2000)], "count": 2000,
            "few": [{"id": 1}, {"id": 2}]}
    worker(queue, kind="python")
    driver = processes.driver()
    started = [make_app().send_task("chard.process.start", ["large", {"data": data}, None, project],
                                    queue="chard.process") for project in ("one", "two")]
    for process in started:
        processes.reaches(process.id, "go")
    driver.kill()
    processes.driver()
    for process in started:
        processes("signal", process.id, "go")
    expected = {"whole": data, "part": "1999 of 2000", "each": [1, 2]}
    assert [process.get(timeout=30) for process in started] == [expected, expected]
    shown = processes.show(started[0].id)["state"]
    assert shown["output"] == expected and shown["input"] == {"data": data}
    assert count(processes, "process_artifacts") == 3, "an input, a result, an output, for both processes"
    with psycopg.connect(processes.url) as connection:
        sizes = "SELECT max(length(state::text)), (SELECT max(length(events::text)) FROM chard.process_events)"
        assert max(connection.execute(sizes + " FROM chard.processes").fetchone()) < 5000
        noted = "FROM noted WHERE message::text LIKE '%\"artifacts\": {%' AND length(message::text) < 5000"
        app = make_app()
        sent = [row[0]["options"]["task_id"] for row in connection.execute(f"SELECT message {noted}")]
        assert len(sent) == 2, "the step that gets the whole, of both"
        for ident in sent:
            app.backend.forget(ident)
        connection.execute(f"INSERT INTO chard.process_messages SELECT * {noted}")
    assert [app.AsyncResult(ident).get(timeout=30) for ident in sent] == [data, data]

    assert processes("clear", "--older-than", "0s", "--project", "one").strip() == "1 process cleared"
    assert count(processes, "process_artifacts") == 3, "the other process has them still"
    assert processes.show(started[1].id)["state"]["output"] == expected
    assert processes("clear", "--older-than", "0s").strip() == "1 process cleared"
    for table in ("process_artifacts", "process_artifact_uses", "process_events", "process_inputs", "processes"):
        assert count(processes, table) == 0, table


def test_what_ended_long_ago_is_cleared_away(processes: Processes) -> None:
    processes.publish("part", {"a": {"wait": "1ms"}})
    processes.publish("whole", {"a": {"process": "part"}, "b": {"wait": {"signal": "go"}, "after": "a"}})
    driver = processes.driver()
    done = processes.start("whole")
    open_one = processes.start("whole")
    single = processes.start("part")
    wrong = processes.start("whole")
    for process in (done, open_one, wrong):
        processes.reaches(process, "b")
    processes("signal", done, "go")
    processes("cancel", wrong)
    assert [processes.ended(process) for process in (done, single, wrong)] == ["completed", "completed", "cancelled"]

    def clear(*words: str) -> int:
        return processes.json("clear", "--older-than", *words)["processes"]

    assert clear("1h") == 0
    assert clear("0s", "--dry-run") == 5, "each with its part; never what runs, or a part of that"
    assert clear("0s", "--status", "cancelled") == 2 and processes.status(wrong) == "none"
    assert clear("0s", "part") == 1 and processes.status(single) == "none"
    refused = processes("clear", "--older-than", "0s", "--status", "stuck", status=64)
    assert "a process that is stuck has not ended, so it cannot be cleared" in refused
    driver.stop()
    processes.environment["CHARD_PROCESSES_KEEP"] = "1s"
    processes.driver()
    eventually(lambda: count(processes, "processes") == 2, 20, what="a clean history")
    assert processes.status(done) == "none" and processes.status(open_one) == "running"
    processes("signal", open_one, "go")
    eventually(lambda: count(processes, "process_events") == 0, 20, what="the rest")


@pytest.mark.faults
def test_nothing_is_cleared_that_others_begin_to_use(processes: Processes, worker: Workers, queue: str,
                                                     make_app: Callable[..., Celery]) -> None:
    """Processes that share a large value start and end while the history is continuously pruned."""
    processes.publish("same", {
        "a": task("echo", "{{input.data}}", queue=queue),
        "b": task("echo", "{{a.result}}", queue=queue),
    }, input={"data": "string"}, output="{{b.result}}")
    worker(queue)
    processes.driver()
    processes.driver()
    data = "x" * 100_000
    app = make_app()
    lost = """SELECT count(*) FROM chard.process_artifact_uses u
              WHERE NOT EXISTS (SELECT 1 FROM chard.process_artifacts a WHERE a.id = u.artifact)"""
    started = []
    cleared = 0
    with psycopg.connect(processes.url, autocommit=True) as connection:
        for _ in range(20):
            started += [app.send_task("chard.process.start", ["same", {"data": data}], queue="chard.process")
                        for _ in range(10)]
            cleared += processes.json("clear", "--older-than", "0s")["processes"]
            assert connection.execute(lost).fetchone()[0] == 0
        assert all(process.get(timeout=60) == data for process in started)
        cleared += processes.json("clear", "--older-than", "0s")["processes"]
    assert cleared == len(started) and count(processes, "process_artifacts") == 0
