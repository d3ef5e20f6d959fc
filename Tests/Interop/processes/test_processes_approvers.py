# ruff: noqa: F811
"""Which users of the monitor may decide an approval that requires a role."""
import pytest
from support import oidc
from support.monitor import Client
from support.processes import Processes, processes  # noqa: F401

pytestmark = pytest.mark.chard

USERS = {"ann": {"password": "ann-s-password"}, "eve": {"password": "eve-s-password"},
         "oscar": {"password": "oscar-s-password", "role": "operator"}}
TOKENS = {"script": {"token": "a-fixed-token-of-a-script", "role": "operator"},
          "robot": {"token": "another-fixed-token-here"}}
APPROVERS = {"manager": {"people": ["ann", "robot"], "groups": ["leads"]}}


def person(monitor: Client, name: str) -> Client:
    """With a login session, as in a browser."""
    browser = Client(monitor.url)
    assert browser.log_in(name, USERS[name]["password"]).status == 303
    return browser


def publish(processes: Processes) -> None:
    processes.publish("sale", {
        "allow": {"approval": {"role": "manager"}}, "end": {"wait": {"signal": "end"}, "after": "allow"},
    }, on_failure="wait", output="{{allow.result.by}}")


def test_only_those_decide_who_are_named(processes: Processes, new_monitor: object) -> None:
    publish(processes)
    provider = oidc.Provider()
    access = {"users": USERS, "tokens": TOKENS, "approvers": APPROVERS,
              "oidc": provider.settings(domains=["example.org"])}
    monitor = new_monitor({"access": access}, top={"processes": {"url": processes.url}})
    first, second, third = [processes.start("sale") for _ in range(3)]
    oscar, ann, eve = (person(monitor, name) for name in ("oscar", "ann", "eve"))

    page = oscar.get("/approvals").text
    assert "ann, robot, the group leads" in page and "Approve allow of sale" not in page
    assert "ann, robot, the group leads" in oscar.get(f"/processes/{first}").text
    yes = {"process": first, "step": "allow", "decision": "approve"}
    refused = oscar.act("process-decide", status=403, **yes)["error"]
    assert refused == ("this requires the manager role, which oscar does not have; "
                       "approvers: ann, robot, the group leads")
    eve.act("process-decide", status=403, **yes)
    assert "Approve allow of sale" in ann.get("/approvals").text
    assert "Approve allow" in ann.get(f"/processes/{first}").text
    ann.act("process-decide", **yes)
    assert processes.show(first)["state"]["steps"]["allow"]["result"]["by"] == "ann", "a viewer who is a manager"
    ann.act("process-cancel", status=403, process=first)

    script, robot = (monitor.client(bearer=TOKENS[name]["token"]) for name in ("script", "robot"))
    program = {"Accept": "application/json"}
    no = {"process": second, "step": "allow", "decision": "reject"}
    assert "requires the manager role" in script.post("/actions/process-decide", no, 403, program).text
    robot.post("/actions/process-decide", no, 200, program)
    processes.stuck(second)
    oscar.act("process-skip", status=403, process=second, step="allow")
    found = script.json("/api/v1/processes")["approvals"]
    assert [(one["process"], one["approvers"]) for one in found] == [(third, "ann, robot, the group leads")]

    provider.claims = {"email": "lea@example.org", "email_verified": True, "roles": ["leads"]}
    lea = Client(monitor.url)
    away = lea.get("/login/oidc", 303, next="/").headers["location"]
    back = Client(provider.issuer).request("GET", away.removeprefix(provider.issuer)).headers["location"]
    lea.get(back.removeprefix(monitor.url), 303)
    lea.act("process-decide", process=third, step="allow", decision="approve")
    provider.close()
    said = [(entry["who"], entry["is_error"]) for entry in script.json("/api/v1/audit")["entries"]
            if entry["action"] == "process-decide"]
    assert said == [("lea@example.org", False), ("robot", False), ("script", True), ("ann", False), ("eve", True),
                    ("oscar", True)]


def test_without_approvers_every_operator_decides(processes: Processes, new_monitor: object) -> None:
    publish(processes)
    monitor = new_monitor({"access": {"users": USERS}}, top={"processes": {"url": processes.url}})
    process = processes.start("sale")
    yes = {"process": process, "step": "allow", "decision": "approve"}
    person(monitor, "ann").act("process-decide", status=403, **yes)
    person(monitor, "oscar").act("process-decide", **yes)
    assert processes.show(process)["state"]["steps"]["allow"]["result"]["by"] == "oscar"


def test_approvers_need_a_login(new_monitor: object) -> None:
    monitor = new_monitor({"access": {"approvers": APPROVERS}}, broken=True)
    assert monitor.process.wait(60) != 0
    assert "monitor.access.approvers: requires users, tokens, jwt or oidc" in monitor.process.log()
