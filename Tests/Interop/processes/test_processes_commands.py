# ruff: noqa: F811
"""`chard process`: tests of definitions, own IDs, bulk changes, and lists that are cut off."""
import json
import re
import shlex
from pathlib import Path

import pytest
from conftest import Command, Workers
from support.processes import Processes, processes, task  # noqa: F401
from support.services import ROOT
from support.waiting import eventually

pytestmark = pytest.mark.chard

WAITING = {"go": {"wait": {"signal": "go"}}}


@pytest.fixture
def offline(tmp_path: Path) -> Command:
    """The command line without servers, in a folder with the files of the manual's page."""
    page = (ROOT / "docs/extras/process-testing.md").read_text("utf-8")
    (tmp_path / "processes").mkdir()
    for text, name in re.findall(r"^```yml\n(# (\S+)\n.*?)^```", page, re.M | re.S):
        (tmp_path / name).write_text(text)
    return Command("", "", tmp_path)


def test_the_manuals_examples_print_what_it_shows(offline: Command, tmp_path: Path) -> None:
    (tmp_path / "queues.yaml").write_text("not: [valid")
    page = (ROOT / "docs/extras/process-testing.md").read_text("utf-8")
    examples = re.findall(r"^```console\n\$ chard ([^\n]*)\n(.*?)^```", page, re.M | re.S)
    assert len(examples) == 2
    for line, shown in examples:
        assert offline(*shlex.split(line))[0] == shown
    out, _ = offline(*shlex.split(re.findall(r"^    chard (.*--stub.*)", page, re.M)[0]), "--json")
    assert json.loads(out)["output"] == "r-1"


def test_a_failing_case_is_reported_with_its_line(offline: Command, tmp_path: Path) -> None:
    file = tmp_path / "processes" / "order.test.yaml"
    text = file.read_text()
    line = text[:text.index("elapsed: 3h")].count("\n") + 1
    file.write_text(text.replace("elapsed: 3h", "elapsed: 4h"))
    out, _ = offline("process", "test", "processes", status=1)
    assert f"processes/order.test.yaml:{line}: expected elapsed 4h, got 3h" in out
    assert "waiting for approval by manager" in out and out.endswith("3 passed, 1 failed\n")
    report = json.loads(offline("process", "test", file, "--case", "large", "--json", status=1)[0])
    assert (report["passed"], report["failed"], report["cases"][0]["seconds"]) == (0, 1, 3 * 3600)
    offline("process", "test", file, "--case", "no such case", status=64)
    file.write_text(text.replace("  reserve: {result", "  reserv: {result"))
    problems = json.loads(offline("process", "test", "processes", "--json", status=1)[0])["problems"]
    assert [(one["line"], one["text"][:22]) for one in problems] == [(5, "stub reserv matches no")]


def test_check_prints_json_and_skips_tests(offline: Command, tmp_path: Path) -> None:
    words = ("process", "publish", "--check", "--json", "processes")
    assert json.loads(offline(*words)[0]) == [{"process": "order", "version": "1.0.0", "file": "processes/order.yaml"}]
    (tmp_path / "processes" / "bad.yaml").write_text("process: bad\nversion: one\nsteps: {a: {task: t}}\n")
    problems = json.loads(offline(*words, status=1)[0])["problems"]
    assert [(one["file"], one["line"]) for one in problems] == [("processes/bad.yaml", 2)]


def test_start_warns_if_the_process_is_stuck_at_once(processes: Processes, chard: Command) -> None:
    processes.publish("doomed", {"a": {"fail": "boom"}}, on_failure="wait")
    out, err = chard("process", "start", "doomed", "--id", "d", env={"CHARD_PROCESSES_URL": processes.url})
    assert out == "d\n" and "warning: process d is stuck" in err and "boom" in err


def test_own_ids_signals_and_publishing(processes: Processes, chard: Command, tmp_path: Path) -> None:
    steps = {**WAITING, "again": {"wait": {"signal": "go"}, "after": "go"}}
    processes.publish("twice", steps, input={"n": "int"},
                      output=["{{go.result}}", "{{again.result}}", "{{process.id}}"])
    name = "order 7/ä"
    for _ in range(2):
        assert processes.start("twice", "--id", name, "--signal", "go", "--signal-value", 1, "--signal-id", "a",
                               n=1) == name
    assert processes.json("signal", name, "go", 2, "--id", "a") == {"id": name, "status": "running"}
    assert name in processes("start", "twice", '{"n": 2}', "--id", name, status=1)
    assert "no step waits for the signal og" in processes("signal", name, "og", status=1)
    assert processes("signal", name, "go", 3, "--id", "b") == "completed\n"
    assert json.loads(processes("start", "twice", '{"n": 1}', "--id", name, "--wait")) == [1, 3, name]
    assert [one["id"] for one in processes.json("list")] == [name]

    (tmp_path / "a.yaml").write_text("process: a\nversion: 1.0.0\nsteps: {s: {wait: 1s}}\n")
    (tmp_path / "b.yaml").write_text("process: twice\nversion: 1.0.0\nsteps: {s: {wait: 1s}}\n")
    assert "twice 1.0.0" in processes("publish", "a.yaml", "b.yaml", status=1)
    assert [one["process"] for one in processes.json("versions")] == ["twice"]

    def state(url: str) -> list[str]:
        out, _ = chard("check", "--json", env={"CHARD_PROCESSES_URL": url}, status=None)
        return [row["state"] for row in json.loads(out) if row["what"] == "processes"]

    assert (state(processes.url), state(processes.url + "_missing")) == (["ok"], ["problem"])


def test_many_are_migrated_retried_and_cancelled(processes: Processes, chard: Command) -> None:
    head = {"on_failure": "wait", "input": {"n": "int"}}
    processes.publish("job", {"check": {"fail": "a bug", "when": "{{input.n}} > 0"}, **WAITING}, **head)
    for number in range(4):
        processes.start("job", "--id", f"job-{number}", n=number)

    def ids(*words: object) -> list[str]:
        return sorted(one["id"] for one in processes.json(*words))

    out, err = chard("process", "list", "--limit", 3, "--json", env=processes.environment)
    assert len(json.loads(out)) == 3 and "more than 3 processes match" in err
    assert ids("list", "--after", err.split()[-1]) == ["job-0"]

    for words in (["cancel"], ["cancel", "--yes"], ["cancel", "--name", "", "-y"], ["cancel", "--status", "", "-y"],
                  ["cancel", "job-0", "--name", "job"], ["migrate", "--to", "1.0.1", "--status", "stuck", "-y"]):
        processes(*words, status=64)
    assert "would cancel 4 processes; add --yes" in processes("cancel", "--name", "job", status=64)
    assert ids("retry", "--name", "job", "--dry-run") == ["job-1", "job-2", "job-3"]
    assert ids("list", "--status", "stuck") == ["job-1", "job-2", "job-3"]

    processes.publish("job", {"check": {"wait": {"signal": "go"}}, **WAITING}, "1.0.1", **head)
    assert processes("migrate", "job-1", "--to", "1.0.1", "--retry") == "running\n"
    moved = processes.json("migrate", "--name", "job", "--status", "stuck", "--to", "1.0.1", "--retry", "--yes")
    assert moved == [{"id": f"job-{number}", "status": "running", "error": None} for number in (3, 2)]
    assert ids("list", "job", "--version", "1.0.0") == ["job-0"]

    out, err = chard("process", "cancel", "job-0", "nothing", "job-1", env=processes.environment, status=1)
    assert out == "Changed 2 of 3 processes.\n"
    assert len(err.splitlines()) == 1 and err.startswith("error: cannot cancel nothing: ")
    assert processes("cancel", "--where", "n=2", "--yes") == "Changed 1 of 1 process.\n"
    assert ids("list", "--status", "running") == ["job-3"]


def test_show_names_tasks_and_subprocesses(processes: Processes, worker: Workers, queue: str) -> None:
    processes.publish("part", WAITING)
    processes.publish("whole", {
        "parts": {"process": "part", "each": [1, 2]},
        "bad": task("fail", "no stock", queue=queue, optional=True),
    })
    worker(queue)
    processes.driver()
    processes.start("whole", "--id", "whole-1")
    eventually(lambda: len(processes.json("list", "--parent", "whole-1")) == 2
               and processes.show("whole-1")["steps"]["bad"]["status"] == "failed", 20, what="parts and a failure")
    steps = processes.show("whole-1")["steps"]
    text = processes("show", "whole-1")
    children = [one["id"] for one in steps["parts"]["attempts"]]
    assert [processes.show(child)["parent"] for child in children] == ["whole-1"] * 2
    for word in (*children, steps["bad"]["attempts"][0]["id"], queue, steps["bad"]["error_type"].split(".")[-1]):
        assert word in text
    assert processes("cancel", "--status", "running", "--yes") == "Changed 1 of 1 process.\n", "not its subprocesses"
    eventually(lambda: len(processes.json("list", "--status", "cancelled")) == 3, 20, what="three cancellations")
