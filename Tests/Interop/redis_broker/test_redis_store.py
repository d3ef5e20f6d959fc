"""Chard's store in the Redis broker, for an app whose results are elsewhere."""

import re

import pytest
from support.private_redis import PrivateRedis
from support.python_apps import WAIT, PythonApp, ended
from support.services import ROOT
from support.waiting import eventually

pytestmark = pytest.mark.chard
RULE, ONLY_COMMANDS = re.findall(r"ACL SETUSER broker (.*)", (ROOT / "docs/security/permissions.md").read_text())

TASKS = """
from chard_worker import once

@app.task(name="quick")
def quick(label):
    note("ran", label)

@app.task(name="limited", rate_limit=os.environ.get("RATE"), chard={"rate_limit_scope": "worker"})
def limited(label):
    note("ran", label)

@app.task(name="charge")
def charge():
    return once("charge", lambda: note("charged") or 7)
"""


def write(proj: PythonApp, **conf: object) -> PythonApp:
    """Writes an app whose results are files, which stand for a database."""
    (proj.folder / "results").mkdir(exist_ok=True)
    return proj.write(TASKS, backend=f"file://{proj.folder}/results", **conf)


def use_rules(proj: PythonApp, server: PrivateRedis, rules: str) -> None:
    """Gives the app a broker user with these rules and the queue `celery`."""
    server.client.execute_command("ACL", "SETUSER", "broker", "reset", "~celery*", *rules.split())
    proj.broker = server.url.replace("//", "//broker:secret@")


def test_limits_pauses_leases_and_steps_work_without_storing_results(
    redis_proj: PythonApp, redis_broker: PrivateRedis
) -> None:
    proj = write(redis_proj, broker_transport_options={"global_keyprefix": "shop:"})
    proj.configure(tasks={"held": {"concurrency": 1}, "charge": {"leased": True}})
    proj.start("-c", "3")
    assert "in the broker, under shop:chard-own:" in proj.run("check").stdout

    results = [proj.send("held"), proj.send("held")]
    proj.noted("held")
    assert proj.call("add", 1, 2) == 3
    assert len(proj.notes("held")) == 1
    proj.open()
    assert [ended(result).state for result in results] == ["SUCCESS", "SUCCESS"]

    assert [proj.call("charge"), proj.call("charge")] == [7, 7]
    assert len(proj.notes("charged")) == 1

    pause = proj.run("pause", "--task", "quick").stdout.split()[0]
    proj.workers[0].wait_for_log("paused")
    revoked = proj.send("quick", "revoked")
    kept = proj.send("quick", "kept")
    proj.client.control.revoke(revoked.id, reply=True, limit=1, timeout=WAIT)
    eventually(lambda: redis_broker.client.exists("shop:chard-own:chard-revoked"), what="the stored revocation")
    assert not proj.notes("ran")
    assert proj.run("resume", pause).returncode == 0
    assert (ended(revoked).state, ended(kept).state) == ("REVOKED", "SUCCESS")

    keys = redis_broker.client.keys()
    assert [key for key in keys if not key.startswith("shop:")] == []
    assert [key for key in keys if key.startswith("shop:chard-own:celery-") or "receipts" in key] == []


def test_a_revocation_lasts_until_its_message_is_discarded(redis_proj: PythonApp, redis_broker: PrivateRedis) -> None:
    proj = write(redis_proj)
    server = redis_broker.client
    first = proj.start("-c", "1", "-Q", "other", CELERY_WORKER_REVOKE_EXPIRES="1")
    revoked = proj.send("quick", "revoked")
    proj.client.control.revoke([revoked.id, "daily-report"], reply=True, limit=1, timeout=WAIT)
    eventually(lambda: server.exists("chard-own:chard-revoked.pending"), what="the stored revocation")
    first.stop()
    eventually(lambda: not server.exists("chard-own:chard-revoked"), what="the end of revoke_expires")

    # An ID that the app has chosen may belong to a new task by now.
    proj.send("quick", "reused", task_id="daily-report")
    worker = proj.start("-c", "1")
    worker.wait_for_log(f"Discarding revoked task: quick[{revoked.id}]")
    assert proj.noted("ran") == [["reused"]]
    eventually(lambda: not server.exists("chard-own:chard-revoked.pending"), what="the end of the revocation")
    proj.send("quick", "again", task_id=revoked.id)
    assert proj.noted("ran", 2) == [["reused"], ["again"]]


def test_a_denied_store_stops_only_an_app_with_rules(redis_proj: PythonApp, redis_broker: PrivateRedis) -> None:
    use_rules(redis_proj, redis_broker, f"{RULE} {ONLY_COMMANDS}")
    proj = write(redis_proj)
    worker = proj.start("-c", "1", RATE="1/h")
    # Celery's senders need more commands.
    proj.client.conf.broker_url = redis_broker.url
    for number in range(10):
        proj.send("limited", number)
    assert ended(proj.send("quick", "delayed", countdown=3)).state == "SUCCESS"
    assert "9 messages" in proj.run("purge", "-f").stdout
    assert "revocations stay in memory" in proj.run("check").stdout
    assert "ERROR" not in worker.log() and "WARNING" not in worker.log()

    proj.configure(tasks={"quick": {"concurrency": 1}})
    done = proj.run("worker")
    assert done.returncode == 1 and "of quick need Redis, but the broker's user may not run GET" in done.stderr


def test_tasks_that_were_parked_without_the_store_still_run(redis_proj: PythonApp, redis_broker: PrivateRedis) -> None:
    """A worker whose store is denied parks tasks as earlier releases do."""
    use_rules(redis_proj, redis_broker, RULE.replace("&chard-own:* ", ""))
    proj = write(redis_proj)
    earlier = proj.start("-c", "1", RATE="1/h")
    for number in range(20):
        proj.send("limited", number)
    proj.call("quick", "last")
    # This user could store them, but the worker would ignore them.
    for words in ["pause", "--task", "quick"], ["flow", "set", "quick", "concurrency: 1"]:
        done = proj.run(*words)
        assert done.returncode == 1 and "docs/security/permissions.md" in done.stderr
    eventually(lambda: proj.bare.unacked() == 0, what="the parked tasks")
    earlier.kill_all()

    use_rules(proj, redis_broker, RULE)
    write(proj).start("-c", "1")
    assert sorted(label for (label,) in proj.noted("ran", 21) if label != "last") == list(range(20))
    assert redis_broker.client.exists("chard-own:chard-flow-0:made:celery")


@pytest.mark.faults
def test_an_outage_does_not_stop_the_startup(redis_proj: PythonApp, redis_broker: PrivateRedis) -> None:
    proj = write(redis_proj).configure(tasks={"add": {"concurrency": 1}})
    redis_broker.stop()
    worker = proj.start("-c", "1", wait=False)
    worker.wait_for_log("revoked tasks have not been loaded")
    redis_broker.start()
    worker.wait_ready()
    assert proj.call("add", 1, 2) == 3
