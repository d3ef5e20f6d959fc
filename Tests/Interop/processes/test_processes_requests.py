# ruff: noqa: F811
"""Requests to durable processes arrive in any order, more than once, and under the users' own IDs."""
import uuid
from collections.abc import Callable

import psycopg
import pytest
from support.process import WorkerProcess
from support.process_site import Site, site, unique  # noqa: F401
from support.proxy import FaultProxy
from support.waiting import eventually

pytestmark = pytest.mark.chard

ECHO = {"task": "ai.inference.echo"}
PAID = {"wait": {"signal": "paid"}}
QUEUES = {"steps": {"routes": ["ai.*"]}}


@pytest.fixture(scope="module", autouse=True)
def drivers(site: Site) -> list[WorkerProcess]:
    site.publish(
        pay={"input": {"n": "any", "m": {"type": "int", "default": 5}}, "steps": {"w": PAID}, "output": "{{w.result}}"},
        twice={"steps": {"a": PAID, "b": {**PAID, "after": "a"}}, "output": ["{{a.result}}", "{{b.result}}"]},
        echo={"steps": {"a": {**ECHO, "args": ["{{process.id}}"]}, "ok": {"approval": "boss", "after": "a"}},
              "output": "{{a.result}}"},
        endless={"steps": {"a": {"process": "endless"}}},
        orphan={"steps": {"a": {"process": "unpublished"}}},
        tree={"steps": {"a": {"process": "branch", "each": [1, 2]}}},
        branch={"steps": {"a": {"process": "twice", "each": [1, 2]}}},
        ticks={"steps": {f"s{n}": {"wait": "200ms", "after": [f"s{n - 1}"] if n else []} for n in range(5)}},
    )
    return [site.driver(QUEUES), site.driver(QUEUES)]


def logged(drivers: list[WorkerProcess], text: str) -> None:
    eventually(lambda: any(text in driver.log() for driver in drivers), 20, what=text)


def kept(site: Site, process: str) -> int:
    return len(site.sql("SELECT 1 FROM chard.process_requests WHERE label = %s AND request IS NOT NULL", process))


def test_a_signal_next_to_its_start_counts(site: Site) -> None:
    """Two workers get the halves of each pair at the same moment, in either order."""
    started = []
    for number in range(100):
        process = str(uuid.uuid4())
        if number % 2:
            site.send("signal", process, "paid", number)
        started.append(site.send("start", "pay", {"n": number}, task_id=process))
        if not number % 2:
            site.send("signal", process, "paid", number)
    assert [process.get(timeout=30) for process in started] == list(range(100))


def test_a_signal_that_the_start_could_not_see_counts(site: Site) -> None:
    """The signal's transaction found no process, and commits only after the start's."""
    process = str(uuid.uuid4())
    with psycopg.connect(site.url) as connection:
        connection.execute("""INSERT INTO chard.process_requests (process, task, label, request)
                              VALUES (%s, 't', 'l', '{"kind": "signal", "name": "paid", "value": 7}')""", [process])
        started = site.send("start", "pay", {"n": 1}, task_id=process)
        eventually(lambda: site.status(process) == "running", what="the start")
    assert started.get(timeout=10) == 7


def test_early_requests_are_kept_and_count_once(site: Site, drivers: list[WorkerProcess]) -> None:
    process = unique("early")
    signal = str(uuid.uuid4())
    for name, task_id in (("paid", signal), ("paid", signal), ("payed", None)):
        site.send("signal", process, name, 1, task_id=task_id)
    eventually(lambda: kept(site, process) == 2, what="kept signals")
    with pytest.raises(ValueError, match="there is no process nope"):
        site.request("start", process, name="nope")
    assert site.status(process) is None and kept(site, process) == 2, "a rejected start changes nothing"
    started = site.send("start", "twice", task_id=process)
    logged(drivers, "no step waits for the signal payed")
    eventually(lambda: site.status(process), what="the commit of its start")
    site.request("signal", process, name="paid", value=1, signal_id=signal)
    site.send("signal", process, "paid", 2)
    assert started.get(timeout=30) == [1, 2]
    site.send("signal", process, "paid", 3)
    logged(drivers, f"rejected a request to process {process}")


def test_an_early_cancel_sends_no_step_and_counts_once(site: Site) -> None:
    process = unique("cancelled")
    cancel = str(uuid.uuid4())
    site.send("cancel", process, "too slow", task_id=cancel)
    eventually(lambda: kept(site, process), what="a kept cancel")
    with pytest.raises(Exception, match="cancelled by a client: too slow"):
        site.send("start", "echo", task_id=process).get(timeout=30)
    assert "began" not in [event["event"] for event in site.events(process)]
    site.chard("process", "retry", process)
    assert site.request("cancel", process, task_id=cancel)["status"] == "running", "a redelivery is ignored"


def test_requests_for_a_process_that_never_starts_expire(site: Site, drivers: list[WorkerProcess]) -> None:
    process = unique("never")
    site.send("signal", process, "paid")
    eventually(lambda: kept(site, process), what="a kept signal")
    site.sql("UPDATE chard.process_requests SET received = received - interval '1 day' WHERE label = %s", process)
    logged(drivers, f"because process {process} did not start within 24 hours")
    assert not kept(site, process)


@pytest.mark.parametrize("make", [lambda: unique("order é/7"), lambda: uuid.uuid4().hex,
                                  lambda: str(uuid.uuid4()).upper()], ids=["name", "hex", "capitals"])
def test_any_task_id_is_a_process_id(site: Site, make: Callable[[], str]) -> None:
    """The command line has no routes, so the step also shows that the workers' settings apply."""
    process = make()
    assert site.chard("process", "start", "echo", "--id", process).splitlines()[0] == process
    joined = site.send("start", "echo", task_id=process)
    eventually(lambda: site.request("state", process)["steps"]["ok"]["status"] == "running", what="the approval")
    assert site.request("approve", process, step="ok", by="ann")["id"] == process
    assert joined.get(timeout=30) == process


def test_a_used_id_means_the_same_process_or_a_conflict(site: Site, drivers: list[WorkerProcess]) -> None:
    process = unique("order")
    first = site.send("start", "pay", {"n": {"a": 1, "b": float("nan")}}, task_id=process)
    eventually(lambda: site.status(process), what="the start")
    same = site.request("start", process, name="pay", input={"m": 5, "n": {"b": float("nan"), "a": 1}})
    assert (same["id"], same["status"]) == (process, "running")
    for difference, fields in (("input", {"name": "pay", "input": {"n": 2}}), ("name", {"name": "twice"}),
                               ("project", {"name": "pay", "project": "acme"})):
        with pytest.raises(Exception, match=f"different {difference}") as raised:
            site.request("start", process, **fields)
        assert type(raised.value).__name__ == "ProcessConflict"
    site.send("start", "pay", {"n": 3}, task_id=process)
    site.send("start", "pay", [], task_id=process)
    logged(drivers, f"rejected a start: process {process} already exists")
    logged(drivers, "rejected a start: the input of a process must be a dict")
    assert first.state == "PENDING"
    site.request("start", process, name="pay", input={"n": 4}, signal={"name": "paid", "value": "yes"})
    assert first.get(timeout=30) == "yes"


def test_signal_with_start_is_atomic(site: Site) -> None:
    process = unique("both")
    with pytest.raises(ValueError, match="no step waits for the signal payed"):
        site.request("start", process, name="pay", input={"n": 1}, signal={"name": "payed"})
    with pytest.raises(LookupError):
        site.request("signal", process, name="paid")
    answer = site.request("start", process, name="pay", input={"n": 1}, signal={"name": "paid", "value": 9})
    assert answer["status"] == "completed" and site.app.AsyncResult(process).get(timeout=30) == 9


def test_a_row_that_lost_its_start_can_be_started_again(site: Site) -> None:
    """Release a8a5932 left such rows when a signal overtook the start."""
    repaired = str(uuid.uuid4())
    queued = str(uuid.uuid4())
    state = '{"status": "queued", "started": 0, "input": {}, "signals": {"paid": [8]}, "steps": {}}'
    for process, project in ((repaired, None), (queued, "lost")):
        site.sql("""INSERT INTO chard.process_events
                    VALUES (%s, 1, now(), '[{"event": "signalled", "text": "paid", "value": 8}]')""", process)
        site.sql("""INSERT INTO chard.processes (id, name, version, project, replies, status, started, changed, events,
                    snapshot, state) VALUES (%s, 'pay', '1.0.0', %s, true, 'queued', now(), now(), 1, 1, %s)""",
                 process, project, state)
    assert site.request("state", repaired)["status"] == "queued"
    assert site.send("start", "pay", {"n": 1}, task_id=repaired).get(timeout=30) == 8
    assert site.ended(queued) == "cancelled", "it must not run without its input"


def test_subprocesses_have_a_depth_limit_and_are_cancelled_together(site: Site) -> None:
    endless = site.send("start", "endless").id
    tree = site.send("start", "tree").id
    assert site.ended(endless) == "failed" and site.request("state", endless)["error_type"] == "DepthLimit"
    assert site.sql("SELECT count(*) FROM chard.processes WHERE name = 'endless'") == [(11,)]
    family = "SELECT status FROM chard.processes WHERE name IN ('tree', 'branch', 'twice') AND label IS NULL"
    eventually(lambda: len(site.sql(family)) >= 3, what="the branches")
    site.send("cancel", tree)
    assert site.ended(tree) == "cancelled"
    assert set(site.sql(family)) == {("cancelled",)} and len(site.sql(family)) == 7


def test_a_subprocess_that_never_started_has_nothing_to_compensate(site: Site) -> None:
    parent = site.send("start", "orphan").id
    assert site.ended(parent) == "failed" and "no process unpublished" in site.request("state", parent)["reason"]
    [(child,)] = site.sql("SELECT label FROM chard.process_requests WHERE task = ''")
    site.send("undo", child, 2, ignore_result=False).get(timeout=30)
    assert kept(site, child) == 1, "the undo is answered, and only the note of the rejection stays"


def test_check_names_a_missing_permission(site: Site) -> None:
    site.sql("REVOKE DELETE ON chard.process_events FROM CURRENT_USER")
    try:
        assert "GRANT SELECT, INSERT, UPDATE, DELETE ON ALL TABLES" in site.chard("check", status=1)
    finally:
        site.sql("GRANT DELETE ON chard.process_events TO CURRENT_USER")


def test_a_retry_waits_for_the_quota(site: Site) -> None:
    site.chard("process", "limit", "small", 1)
    first = unique("first")
    second = unique("second")
    for process in (first, second):
        site.request("start", process, name="twice", project="small")
    site.request("cancel", first)
    eventually(lambda: site.status(second) == "running", what="the next one")
    assert site.chard("process", "retry", first).splitlines()[0] == "queued"


@pytest.mark.heavy
@pytest.mark.faults
def test_timers_do_not_wait_for_redis(site: Site, drivers: list[WorkerProcess],
                                      proxy: Callable[[str], FaultProxy]) -> None:
    """The only worker has a result to store and an open call to poll, and its Redis is frozen."""
    for driver in drivers:
        driver.stop()
    redis = proxy(site.backend)
    frozen = site.driver(backend=redis.url)
    try:
        waiting = site.request("start", unique("open"), name="echo")["id"]
        redis.change(mode="hang")
        site.sql("UPDATE chard.processes SET poll_at = now() WHERE label = %s", waiting)
        site.send("start", "pay", {"n": 1}, task_id=(ending := unique("ending")))
        site.send("signal", ending, "paid")
        process = site.chard("process", "start", "ticks").splitlines()[0]
        assert site.ended(process, 30) == "completed"
        gaps = site.sql("""SELECT extract(epoch FROM time - lag(time) OVER (ORDER BY number))::float
                           FROM chard.process_events WHERE process = %s OFFSET 1""", process)
        # Each timer is set to 200 ms, and may fire half a second late.
        assert len(gaps) == 5 and all(0.2 <= gap < 0.7 for (gap,) in gaps), gaps
        redis.cut()
        site.app.AsyncResult(ending).get(timeout=30)
    finally:
        frozen.kill()
        drivers[:] = [site.driver(QUEUES)]
