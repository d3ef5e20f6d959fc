"""Which Python tasks count as the same: owners, decorators, typed values, result settings and Celery's workers."""

import json
import sys
import uuid

import pytest
from celery.exceptions import TaskRevokedError
from support.python_apps import WAIT

pytestmark = pytest.mark.chard

STATEMENT = """
import functools

def with_database(function):
    @functools.wraps(function)
    def run(self, *args, **kwargs):
        return function(self, "connection", *args, **kwargs)
    return run

@app.task(name="statement", bind=True, chard={"unique": {"key": "account"}})
@with_database
def statement(self, database, account, currency="EUR"):
    note("statement", self.request.id)
    gate()
    return [getattr(self.request, "tenant_id", None), str(account), self.request.id]
"""


@pytest.mark.parametrize(
    "conf",
    [
        {"result_compression": "gzip"},
        {"result_serializer": "msgpack", "task_serializer": "pickle", "accept_content": ["pickle", "msgpack"]},
    ],
    ids=["compressed", "pickle and msgpack"],
)
def test_only_the_same_owner_and_value_share_a_result(proj, conf):
    worker = proj.write(STATEMENT, **conf).start("-P", "threads", "-c", "6")
    account = uuid.uuid4()

    def send(account, tenant, client="shop"):
        return proj.send("statement", account, "USD", headers={"tenant_id": tenant, "chard_client": client})

    first = send(account, 7)
    proj.noted("statement")
    duplicate = send(str(account), 7)
    others = [send(account, 8), send(account, 7, "app"), send(uuid.uuid4(), 7)]
    worker.wait_for_log(f"[{duplicate.id}] is not run")
    proj.noted("statement", 4)
    proj.open()
    assert duplicate.get(timeout=WAIT) == first.get(timeout=WAIT) == [7, str(account), first.id]
    assert [one.get(timeout=WAIT)[::2] for one in others] == [[8, others[0].id], [7, others[1].id], [7, others[2].id]]


def test_chard_call_knows_the_option_unique(proj):
    # Without acks_late, only a worker can tell whether the running original is alive.
    proj.write(STATEMENT, task_acks_late=True).start("-c", "1")
    first = proj.run("call", "statement", "-a", "[5]").stdout.strip()
    assert proj.noted("statement") == [[first]]
    assert proj.run("call", "statement", "-k", json.dumps({"account": 5})).stdout.strip() == first


def test_duplicates_end_when_a_celery_worker_ends_the_original(proj):
    source = """
        @app.task(name="draw", bind=True, chard={"unique": True})
        def draw(self, order):
            if not self.request.retries:
                note("draw", order)
                gate()
                raise self.retry(countdown=0, queue="spare")
            return order
    """
    worker = proj.write(source, result_compression="gzip").start("-P", "threads", "-c", "4")
    originals = [proj.send("draw", 1), proj.send("draw", 2, ignore_result=True)]
    proj.noted("draw", 2)
    duplicates = [proj.send("draw", 1), proj.send("draw", 2)]
    for one in duplicates:
        worker.wait_for_log(f"[{one.id}] is not run")
    proj.open()
    worker.stop()
    proj.start("-P", "solo", "-Q", "spare", command=[sys.executable, "-m", "celery", "-A", "proj", "worker"])
    assert originals[0].get(timeout=WAIT) == 1
    proj.start("-P", "solo", "-Q", "celery")
    assert duplicates[0].get(timeout=60) == 1
    with pytest.raises(TaskRevokedError, match=originals[1].id):
        duplicates[1].get(timeout=60)
