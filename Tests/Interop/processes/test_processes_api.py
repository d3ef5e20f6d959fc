# ruff: noqa: F811
"""The monitor's HTTP API for durable processes."""
from urllib.parse import quote, urlencode

import pytest
from support.processes import Processes, processes  # noqa: F401
from support.waiting import eventually

pytestmark = pytest.mark.chard

API = "/api/v1/processes"
TOKENS = {"script": {"token": "a-fixed-token-of-a-script", "role": "operator"},
          "robot": {"token": "another-fixed-token-here"}, "reader": {"token": "a-third-fixed-token-here"}}
ACCESS = {"tokens": TOKENS, "approvers": {"manager": {"people": ["robot"]}}}


def publish(processes: Processes) -> None:
    processes.publish("sale", {
        "allow": {"approval": {"role": "manager"}}, "paid": {"wait": {"signal": "paid"}, "after": "allow"},
    }, input={"n": "int", "password": "string?"}, output={"by": "{{allow.result.by}}", "paid": "{{paid.result}}"})


def test_a_process_is_driven_to_its_output(processes: Processes, new_monitor: object) -> None:
    publish(processes)
    monitor = new_monitor({"access": ACCESS}, top={"processes": {"url": processes.url}})
    script, robot, reader = (monitor.client(bearer=token["token"]) for token in TOKENS.values())
    name = "sale 7/ä?#%41"
    path = f"{API}/{quote(name, safe='')}"
    start = {"name": "sale", "id": name, "input": {"n": 1, "password": "hunter2"}}
    reader.post(API, data=start, status=403)
    assert [script.post(API, data=start).json for _ in range(2)] == [{"id": name}] * 2
    script.post(API, data={**start, "input": {"n": 2}}, status=409)
    assert [one["id"] for one in reader.json(API)["processes"]] == [name]

    for client in (script, reader):
        assert "manager" in client.post(f"{path}/approve", data={"step": "allow"}, status=403).json["error"]
    robot.post(f"{path}/cancel", data={}, status=403)
    robot.post(f"{path}/approve", data={"step": "paid"}, status=400)
    assert robot.post(f"{path}/approve", data={"step": "allow"}).json == {"id": name, "status": "running"}
    robot.post(f"{path}/reject", data={"step": "allow"}, status=409)
    script.post(f"{path}/signal", data={"name": "payed"}, status=400)
    signal = {"name": "paid", "value": {"sum": 5, "text": "x" * 70_000, "api_key": "hunter2"}, "id": "payment-1"}
    assert [script.post(f"{path}/signal", data=signal).json["status"] for _ in range(2)] == ["completed"] * 2
    script.post(f"{path}/cancel", data={}, status=409)

    answer = reader.get(path)
    assert answer.json["output"] == {"by": "robot", "paid": {**signal["value"], "api_key": "***"}}
    assert {step: one["status"] for step, one in answer.json["steps"].items()} == {"allow": "done", "paid": "done"}
    assert "hunter2" not in answer.text + reader.get(f"/processes/{quote(name, safe='')}").text
    assert script.json(path)["output"]["paid"] == signal["value"], "whoever started it reads the real output"
    schema = reader.json("/api/openapi.json")["paths"][API + "/{id}"]["get"]["responses"]["200"]
    assert set(schema["content"]["application/json"]["schema"]["properties"]) == set(answer.json)

    def audit(action: str) -> list[tuple[object, ...]]:
        entries = script.json("/api/v1/audit")["entries"]
        return [(one["who"], one["subject"], one["is_error"]) for one in entries if one["action"] == action]

    assert audit("api-v1-processes-approve") == [
        ("robot", name, False), ("robot", name, True), ("reader", name, True), ("script", name, True)]
    assert audit("api-v1-processes")[-1] == ("script", name, False)

    script.post(API, data={"name": "sale", "id": "early", "input": {"n": 1}, "signal": {"name": "paid", "value": 9}})
    assert robot.post(f"{API}/early/approve", data={"step": "allow"}).json["status"] == "completed"
    processes.start("sale", "--id", "by-hand", n=1)
    processes("cancel", "--name", "sale", "--yes")
    eventually(lambda: ("by-hand", False) in [one[1:] for one in audit("process-cancel")], 20, what="an audit entry")


def test_lists_have_pages_and_mistakes_are_the_callers(processes: Processes, new_monitor: object) -> None:
    publish(processes)
    monitor = new_monitor(top={"processes": {"url": processes.url}}, env={"FLOWER_UNAUTHENTICATED_API": "true"})
    for number in range(5):
        monitor.post(API, data={"name": "sale", "id": f"s{number}", "input": {"n": number % 2}, "project": "acme"})
    assert monitor.post(f"{API}/s4/cancel", data={"reason": "a test"}).json["status"] == "cancelled"

    def pages(**query: object) -> list[list[str]]:
        page = monitor.json(f"{API}?{urlencode(query)}")
        rest = pages(**{**query, "cursor": page["next"]}) if page["next"] else []
        return [[one["id"] for one in page["processes"]], *rest]

    assert pages(limit=2) == [["s4", "s3"], ["s2", "s1"], ["s0"]]
    assert pages(limit=1, where="n=0", status="running,stuck", name="sale", project="acme") == [["s2"], ["s0"]]
    assert pages(project="other") == pages(started_before="2020-01-01T00:00:00Z") == [[]]
    for query in ({"state": "running"}, {"status": "done"}, {"status": ""}, {"limit": 0}, {"limit": "x"},
                  {"cursor": "nothing"}, {"version": "1.0.0"}, {"started_after": "today"}, {"name": ["a", "b"]},
                  {"name": "a\0"}, {"where": "n"}):
        assert monitor.json(f"{API}?{urlencode(query, doseq=True)}", 400)["error"], query
    good = {"name": "sale", "input": {"n": 1}}
    for change in ({"name": "nothing"}, {"input": {}}, {"input": {"n": "one"}}, {"input": []}, {"version": "^9"},
                   {"version": 1}, {"id": ""}, {"id": "x" * 256}, {"id": 7}, {"inputs": {}},
                   {"signal": {"name": "paid"}}, {"id": "new", "signal": {"name": "payed"}}):
        assert monitor.post(API, data={**good, **change}, status=400).json["error"], change
    assert len(pages()[0]) == 5
    monitor.json(f"{API}/nothing", 404)
    monitor.post(f"{API}/nothing/signal", data={"name": "paid"}, status=404)
