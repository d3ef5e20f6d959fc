"""The upgrade in deploy/README.md, from the stack of release 0.1.0 with data in every server."""

import subprocess
import uuid

import pytest
import stack_under_test
from celery import Celery
from interop_fixtures import close
from stack_load import Load
from support.services import ROOT
from support.waiting import eventually

RELEASE = "a8a5932"
STATELESS = ("INFERENCE", "HEALTH", "TRAINING", "BEAT", "MONITOR", "AUTOSCALER")  # not needed before the upgrade
pytestmark = [pytest.mark.limit(2400), pytest.mark.faults]


@pytest.fixture(scope="module")
def stack(tmp_path_factory):
    """The released stack. It runs today's Chard, and RabbitMQ is already upgraded to 4.2."""
    folder = tmp_path_factory.mktemp("upgrade")
    files = subprocess.run(["git", "archive", RELEASE, "swarm-stack.yml", "deploy"], cwd=ROOT, capture_output=True)
    if files.returncode:
        pytest.skip(f"this checkout does not have commit {RELEASE}")
    subprocess.run(["tar", "-x", "-C", folder], input=files.stdout, check=True)
    with stack_under_test.running_engine() as engine:
        stack = stack_under_test.Stack(engine, folder, RABBITMQ_IMAGE="rabbitmq:4.2-management")
        stack.prepare().check_returncode()
        try:
            stack.deploy(["swarm-stack.yml"], **{f"{name}_REPLICAS": "0" for name in STATELESS})
            yield stack
        finally:
            stack.remove()


def ingest(client, tenant):
    return client.send_task(
        "data.processing.ingest", [tenant, [{"agent_id": str(uuid.uuid4()), "data": {"kept": True}}]]
    )


def test_an_upgrade_keeps_rows_results_messages_and_settings(stack, tell):
    stack.converge(900)
    old = Celery(
        "old",
        broker=f"amqp://chard:{stack.secret('rabbitmq_password')}@{stack.host}:{stack.ports['AMQP']}//",
        backend=f"redis://:{stack.secret('redis_password')}@{stack.host}:{stack.ports['REDIS']}/0",
        set_as_current=False,
    )
    old.conf.update(
        task_routes=stack_under_test.ROUTES,
        result_backend_transport_options={"global_keyprefix": "{chard}"},
        broker_transport_options={"confirm_publish": True},
    )
    done = ingest(old, 1)
    result = done.get(timeout=180)
    assert stack.run("consul", "consul", "kv", "put", "chard/settings/tasks/mail.send/rate_limit", "10/s")
    stack.scale("worker-processing", 0)
    eventually(lambda: not stack.containers("worker-processing"), 120, 1, what="the end of the queue's workers")
    queued = ingest(old, 2).id
    close(old)

    stack_under_test.copy_files(stack.folder)
    refused = stack.prepare()
    assert refused.returncode == 1 and "Remove it first" in refused.stderr
    stack.stop()
    stack.install()
    stack.deploy()
    tell(f"the upgraded stack runs {stack.converge(900):.0f} s after the deploy")

    stack.wait_for_replicas()
    eventually(
        lambda: stack.sql("select string_agg(tenant_id::text, ' ' order by tenant_id) from agent_data") == "1 2",
        300,
        1,
        what="the old row, and that of the queued task",
    )
    new = stack.client()
    assert new.AsyncResult(done.id).get(timeout=60) == result
    new.AsyncResult(queued).get(timeout=60)
    assert stack.run("consul", "consul", "kv", "get", "chard/settings/tasks/mail.send/rate_limit") == "10/s\n"
    with Load(new, stack, tenant=5000) as load:  # a new partition needs the new owner of the tables
        pass
    load.check()
    close(new)
    # The passwords that every service knew no longer give full access.
    assert stack.sql("select rolpassword is null from pg_authid where rolname = 'chard'") == "t"
    assert (
        stack.sql(
            "select count(*) from pg_class where relnamespace = 'chard'::regnamespace and relowner <> 'admin'::regrole"
        )
        == "0"
    )
    assert "chard\t[]" in stack.run("rabbitmq1", "rabbitmqctl", "-q", "list_users")
