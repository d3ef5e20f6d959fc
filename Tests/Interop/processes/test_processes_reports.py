# ruff: noqa: F811
"""A process learns of every step's outcome, whatever the worker's settings are."""
import math
import re

import pytest
from support.process_site import Site, site, unique  # noqa: F401
from support.waiting import eventually

pytestmark = pytest.mark.chard

TASKS = """
@app.task(name="killed")
def killed(id): os.kill(os.getpid(), 9)
@app.task(name="hard_limit", time_limit=1)
def hard_limit(id): time.sleep(30)
@app.task(name="soft_limit", soft_time_limit=0.2)
def soft_limit(id): time.sleep(30)
@app.task(name="no_json")
def no_json(id): return {1, 2}
@app.task(name="unreadable")
def unreadable(id): return {"__type__": "mine", "__value__": 1}
@app.task(name="no_callback", bind=True)
def no_callback(self, id): self.request.callbacks[0]["options"]["serializer"] = "unknown"
@app.task(name="terminated", bind=True)
def terminated(self, id): app.control.revoke(self.request.id, terminate=True); time.sleep(30)
class Refused(OSError): ...
class Status(Refused):
    def __init__(self, text, *, code): super().__init__(text)
class Lone(Exception):
    def __init__(self, text, *, code): super().__init__(text)
@app.task(name="raises")
def raises(id, kind): note(id, kind); raise globals()[kind]("declined", code=402)
@app.task(name="slow")
def slow(id):
    while not os.path.exists(id): time.sleep(0.05)
    note(id, "charge"); return "receipt"
"""
#: By task: whether the step is in doubt, and its error type.
FAILURES = {
    "killed": (True, "WorkerLostError"), "hard_limit": (True, "TimeLimitExceeded"),
    "soft_limit": (True, "SoftTimeLimitExceeded"), "no_json": (True, "EncodeError"), "unreadable": (True, None),
    "no_callback": (True, "SerializerNotInstalled"), "terminated": (True, "TaskRevokedError"),
    "fail": (False, "KeyError"), "unknown": (False, "NotRegistered"),
}
UNDO = {"task": "do", "args": ["{{process.id}}", "undo"], "queue": "celery"}


def step(task: str, **more: object) -> dict:
    return {"task": task, "args": ["{{process.id}}"], "undo": UNDO, **more}


@pytest.fixture(scope="module", autouse=True)
def workers(site: Site) -> None:
    site.python("-c", "4", tasks=TASKS)
    site.driver()


def check(site: Site, process: str, in_doubt: bool, error: str | None) -> None:
    assert site.ended(process, 20) == "failed"
    state = site.request("state", process)
    assert site.ledger(process) == ["undo"] * in_doubt, state
    assert (state["error_type"] and state["error_type"].rpartition(".")[2]) == error, state


def test_failures_on_python_workers(site: Site) -> None:
    site.publish(**{task: {"steps": {"s": step(task)}} for task in FAILURES})
    started = {task: site.send("start", task).id for task in FAILURES}
    for task, process in started.items():
        check(site, process, *FAILURES[task])


def caught(site: Site, kind: str, pattern: str, queue: str) -> str:
    name = unique("caught")
    raising = {"task": "raises", "args": ["{{process.id}}", kind], "queue": queue, "retries": 2, "no_retry": pattern}
    handler = {"task": "do", "args": ["{{process.id}}", "{{s.error_type}} {{s.error}}"], "queue": "celery"}
    site.publish(**{name: {"steps": {"s": {**raising, "catch": {"KeyError": "other", pattern: "handler"}},
                                     "other": {"fail": "wrong handler"}, "handler": handler}}})
    return site.send("start", name).id


def test_catch_and_no_retry_match_the_raised_class_and_its_bases(site: Site) -> None:
    site.python("-c", "1", "-Q", "under-chard", tasks=TASKS, under_chard=True)
    cases = [("Status", one, "under-chard") for one in ("Status", "Refused", "builtins.OSError", "Exception")]
    # Celery's worker without Chard's package stores only a wrapper that names the class.
    cases += [("Lone", "Lone", "under-chard"), ("Lone", "Lone", "celery"), ("Lone", "Exception", "celery")]
    for (kind, *_), process in [(case, caught(site, *case)) for case in cases]:
        assert site.ended(process, 20) == "completed"
        assert site.ledger(process) == [kind, f"{kind} {kind}: declined"]


def test_failures_on_chard_workers(site: Site) -> None:
    site.workers({"swift": {"concurrency": 4}, "limited": {"time_limit": 0.3}}, kind="chard")
    site.publish(
        limit={"steps": {"s": step("examples.sleep", args=[30], queue="limited")}},
        revoked={"steps": {"s": step("examples.sleep", args=[30], queue="swift")}},
        missing={"steps": {"s": step("examples.missing", queue="swift")}},
    )
    limit, revoked, missing = (site.send("start", name).id for name in ("limit", "revoked", "missing"))
    active = site.app.control.inspect(timeout=0.3).active
    task = eventually(lambda: [task["id"] for tasks in (active() or {}).values() for task in tasks
                               if task["delivery_info"]["routing_key"] == "swift" and "sleep" in task["name"]])
    site.app.control.revoke(task, terminate=True)
    check(site, limit, True, "TimeLimitExceeded")
    check(site, missing, False, "NotRegistered")
    check(site, revoked, True, "TaskRevokedError")


def test_a_late_success_is_compensated(site: Site) -> None:
    site.publish(late={"steps": {"s": step("slow", within="5s")}})
    process = site.send("start", "late").id
    assert site.ended(process) == "failed" and site.ledger(process) == ["undo"]
    (site.folder / process).touch()
    eventually(lambda: site.ledger(process) == ["undo", "charge", "undo"], what="a second compensation")
    assert site.ended(process) == "failed"


def test_a_skipped_task_is_revoked(site: Site) -> None:
    site.publish(skipped={"steps": {"s": step("do", args=["{{process.id}}", "charge"], queue="later")}})
    process = site.request("start", unique("skipped"), name="skipped")["id"]
    python = site.workers.all[0]
    shown = site.chard("process", "show", process)
    site.chard("process", "skip", process, "s")
    eventually(lambda: any(task in shown for task in re.findall(r"flagged as revoked: ([\w-]+)", python.log())),
               what="the revocation of this step's task")
    eventually(lambda: site.ledger(process) == ["undo"], what="the compensation")
    site.app.control.add_consumer("later", destination=["shop0@site"])
    python.wait_for_log("Discarding revoked task: do")
    assert site.ledger(process) == ["undo"]


def test_nan_and_infinity_are_kept(site: Site) -> None:
    site.publish(numbers={"input": {"x": "any"}, "output": "{{b.result}}", "steps": {
        "a": {"task": "do", "args": ["{{input.x}}"]}, "b": {"task": "do", "args": ["{{a.result}}"]}}})
    started = site.send("start", "numbers", {"x": [math.nan, math.inf, -math.inf, {"__chard__": "nan"}]})
    for value in (started.get(timeout=30), site.request("state", started.id)["output"]):
        assert math.isnan(value[0]) and value[1:] == [math.inf, -math.inf, {"__chard__": "nan"}]


def test_a_result_that_cannot_be_stored_is_in_doubt(site: Site) -> None:
    site.publish(poison={"steps": {"s": step("do", args=["poison"])}})
    site.sql("""
        CREATE FUNCTION chard.reject() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
          IF NEW.events::text LIKE '%"value": "poison"%' THEN RAISE 'too large' USING ERRCODE = '54000'; END IF;
          RETURN NEW;
        END $$;
        CREATE TRIGGER reject BEFORE INSERT ON chard.process_events FOR EACH ROW EXECUTE FUNCTION chard.reject()""")
    check(site, site.send("start", "poison").id, True, None)


@pytest.mark.parametrize("settings", [
    "task_queue_max_priority=10, task_serializer='pickle', accept_content=['json', 'pickle']",
    "task_create_missing_queues=False, task_serializer='msgpack', task_compression='zlib'",
    "task_default_queue_type='quorum', task_create_missing_queue_type='quorum', task_routes={'*': 'elsewhere'}",
], ids=["priority_pickle", "declared_msgpack", "quorum_routes"])
def test_reports_ignore_the_settings_of_the_app(site: Site, settings: str, request: pytest.FixtureRequest) -> None:
    name = request.node.callspec.id
    python = site.python(settings=f"task_default_queue={name!r}, {settings}")
    site.publish(**{name: {"output": "{{b.status}}", "steps": {
        "a": {"task": "do", "args": [name], "queue": name},
        "b": {"task": "fail", "queue": name, "after": "a", "optional": True}}}})
    python.wait_for_log("ready.")
    driver = site.workers.all[1]
    before = [driver.log().count(f"Task chard.process.{report}[") for report in ("done", "failed")]
    assert site.send("start", name).get(timeout=20) == "failed"
    for report, count in zip(("done", "failed"), before, strict=True):       # polling alone would also end the process
        driver.wait_for_log(f"Task chard.process.{report}[", 30, count + 1)
    python.kill()
