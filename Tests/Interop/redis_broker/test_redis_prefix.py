"""An app whose Redis user may use only its key prefix. A key or channel that lacks the prefix fails this test."""

import re

import pytest
from celery import chord
from support.python_apps import WAIT
from support.services import ROOT
from support.waiting import eventually

pytestmark = pytest.mark.chard

TASKS = """
from chard_worker import checkpoint, last_checkpoint, once
from chard_worker.state import State, current_session

app.conf.beat_schedule = {"tick": {"task": "pid", "schedule": 3600}}
state = State(app)

@app.task(name="long", bind=True, chard={"leased": True, "concurrency": 1})
def long(self):
    if not last_checkpoint():
        checkpoint(once("step", lambda: 7))
        raise self.retry(countdown=0.1)
    return last_checkpoint()

@app.task(name="crash", acks_late=True, reject_on_worker_lost=True)
def crash():
    if not is_open("crash"):
        open("crash.open", "w").close()
        os.kill(os.getpid(), signal.SIGKILL)

@app.task(name="visit", rate_limit="99/s", chard={"unique": True, "rate_limit_scope": "cluster"})
def visit(session_id):
    with state.watch("session") as changes:
        current_session().write(1)
        state.agent("a").write(1)
        state.weights("w").store(b"1")
        state.metric("m", "m").increment()
        return next(changes).id
"""


def test_every_feature_stays_within_the_prefix(redis_proj, redis_broker):
    rule = re.search(r"ACL SETUSER broker on (.*)", (ROOT / "docs/security/permissions.md").read_text())[1]
    # Redis compares subscription patterns literally, so the broker's are listed.
    patterns = [f"&shop:{word[1:]}" for word in rule.split() if word.startswith("&/")]
    rules = ["~shop:*", "&shop:*", *patterns, "&__redis__:invalidate", "+@all", "-@dangerous", "+info", "+role"]
    server = redis_broker.client
    server.execute_command("ACL", "SETUSER", "shop", "on", ">secret", *rules)
    redis_proj.broker = redis_proj.backend = redis_broker.url.replace("://", "://shop:secret@")
    options = {"global_keyprefix": "shop:"}
    proj = redis_proj.write(TASKS, broker_transport_options=options, result_backend_transport_options=options)
    proj.configure(partitions={"routes": ["visit"], "count": 1}).start("-c", "2", "-B", "-E")

    proj.client.control.revoke("revoked", reply=True, limit=1, timeout=WAIT)
    results = [
        proj.send("long"),
        proj.send("crash"),
        proj.send("visit", kwargs={"session_id": "s"}, exchange="ai.tasks", routing_key="ai.tasks.0"),
        chord([proj.s("add", 1, 2), proj.s("add", 3, 4)], proj.s("add", [0]), app=proj.client).delay(),
    ]
    assert [result.get(WAIT) for result in results] == [7, None, "s", [3, 7, 0]]
    assert proj.run("pause", "--task", "add").returncode == 0
    for name in "chard-lease-", "chard-retried-", "chard-revoked", "chard:beat:", "session:", "model:", "metrics:":
        eventually(lambda name=name: server.keys(f"shop:{name}*"), what=f"a key shop:{name}*")
    assert [denial["object"] for denial in server.acl_log()] == []
