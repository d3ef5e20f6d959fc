"""Parked tasks must not escape the arguments and policies of their queue."""
import pytest
from support.management import quoted
from support.python_apps import WAIT
from support.waiting import eventually

pytestmark = pytest.mark.chard

LIMITED = """
@app.task(name="limited", acks_late=True, chard={"concurrency": 1})
def limited():
    note("limited")
    gate()
"""


def test_nothing_is_parked_from_a_queue_whose_policy_sets_a_maximum_length(proj, management, services):
    vhost = proj.broker.rsplit("/", 1)[1]
    policy = {"pattern": "^celery$", "definition": {"max-length": 1000}, "apply-to": "queues"}
    management.call("PUT", f"/policies/{quoted(vhost)}/bounded", policy)
    proj.write(LIMITED)
    results = [proj.send("limited") for _ in range(30)]
    eventually(lambda: management.queue(vhost, "celery").get("effective_policy_definition"), WAIT)
    proj.start("-c", "2", CHARD_MANAGEMENT_URL=services.management)
    proj.noted("limited")
    proj.open()
    for result in results:
        result.get(timeout=WAIT)
    assert proj.bare.ready("chard.waiting.celery.0") is None


@pytest.mark.parametrize("exists", [False, True])
def test_a_new_holding_queue_has_the_consumer_timeout_and_an_existing_one_stays_usable(proj, management, exists):
    vhost = proj.broker.rsplit("/", 1)[1]
    names = ("chard.waiting.celery.0", "chard.turn.celery")

    def park_and_run(arguments):
        queues = f"from kombu import Queue\napp.conf.task_queues = [Queue('celery', queue_arguments={arguments})]"
        worker = proj.write(queues + LIMITED).start("-c", "2")
        count = len(proj.notes("limited")) + len([proj.bare.send_task("celery", "limited") for _ in range(30)])
        eventually(lambda: proj.bare.ready(names[0]), WAIT, what="a parked task")
        proj.open()
        proj.noted("limited", count)
        worker.end(WAIT)
        (proj.folder / "gate.open").unlink()

    if exists:
        park_and_run({})
    park_and_run({"x-consumer-timeout": 7_200_000})
    timeouts = [management.queue(vhost, name)["arguments"].get("x-consumer-timeout") for name in names]
    assert timeouts == [None if exists else 7_200_000] * 2
