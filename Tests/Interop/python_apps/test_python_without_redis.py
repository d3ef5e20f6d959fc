"""An app on RabbitMQ whose results are not in Redis, so that Chard has no store."""

import pytest
from support.python_apps import WAIT, PythonApp
from support.waiting import eventually

pytestmark = pytest.mark.chard

TASKS = """
@app.task(name="quick")
def quick(label):
    note("ran", label)
"""


def test_a_stored_revocation_decides_for_a_delayed_task(proj: PythonApp) -> None:
    (proj.folder / "results").mkdir()
    proj.write(TASKS, backend=f"file://{proj.folder}/results")
    first = proj.start("-c", "1", "-Q", "other")
    revoked = proj.send("quick", "revoked", countdown=1)
    proj.client.control.revoke([revoked.id, "daily-report"], reply=True, limit=1, timeout=WAIT)
    eventually(lambda: proj.client.AsyncResult("daily-report").state == "REVOKED", what="the stored states")
    first.stop()

    # The state under an ID that the app has chosen may be that of an earlier task.
    proj.send("quick", "reused", countdown=1, task_id="daily-report")
    proj.send("quick", "kept", countdown=1)
    proj.start("-c", "1").wait_for_log(f"Discarding revoked task: quick[{revoked.id}]")
    assert sorted(proj.noted("ran", 2)) == [["kept"], ["reused"]]


@pytest.mark.parametrize(
    ("command", "rule"),
    [
        ("worker", {"concurrency": 1}),
        ("worker", {"leased": True}),
        ("check", {"rate_limit": "1/s", "rate_limit_scope": "cluster"}),
    ],
)
def test_a_rule_that_needs_redis_stops_the_startup(proj: PythonApp, command: str, rule: dict[str, object]) -> None:
    done = proj.write(TASKS, backend=None).configure(tasks={"quick": rule}).run(command)
    assert done.returncode == 1 and "of quick need Redis; set result_backend.url" in done.stderr
