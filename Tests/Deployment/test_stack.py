"""swarm-stack.yml as it ships, on a real Docker Engine. Images that no registry gives here are built from Debian's packages
(scripts/swarm images): this shows nothing of Grafana's and Jaeger's own work, nor of newer versions of the servers."""
import json
import re
import secrets
import socket
import subprocess
import time
import urllib.error
import urllib.request
import uuid

import pytest
import redis
from amqp.exceptions import AccessRefused
from engines import images
from interop_fixtures import close
from support.services import ROOT
from support.stack_files import copy_files, prepare
from support.waiting import eventually

import foreign_clients
import stack_under_test
from stack_capture import Capture
from stack_load import Load
from stack_writers import OutboxWriter, ProcessStarter, admin_container

pytestmark = pytest.mark.limit(900)


@pytest.fixture(scope="module")
def stack(tmp_path_factory):
    """The stack, deployed from nothing and removed in the end; skipped where no engine can run.

    Its workers run the image of Examples/helpdesk, until the rolling update gives one service Chard's own.
    """
    yield from stack_under_test.deployed(tmp_path_factory.mktemp("stack"), PROCESSING_REPLICAS="2", WORKER_IMAGE=images.HELPDESK)


@pytest.fixture
def new_client(stack):
    """Plain Celery applications on another machine: they know two URLs and the prefix of the results."""
    apps = []

    def make():
        apps.append(stack.client())
        return apps[-1]

    yield make
    for app in apps:
        close(app)


@pytest.fixture
def client(new_client):
    return new_client()


def workers(stack, status="passing"):
    """Names of the workers that Consul knows, with that state of their health."""
    entries = stack.page("CONSUL", "/v1/health/service/chard-worker") or []
    return {entry["Service"]["Meta"]["name"] for entry in entries
            if any(check["CheckID"].startswith("service:") and check["Status"] == status for check in entry["Checks"])}


@pytest.mark.short
def test_everything_comes_up(stack, client, tell):
    tell(f"all services have their tasks {stack.converge(600):.0f} s after the deploy")

    def wrong():
        """What a worker does not reach; the load of this machine is no fault of the stack."""
        checks = client.send_task("system.health.check", expires=60).get(timeout=60)["checks"]
        return {name: check for name, check in checks.items() if not check["ok"] and name not in ("load", "disk")} or "nothing"
    eventually(lambda: wrong() == "nothing", 180, 1, what="a worker that reaches every server")
    assert client.send_task("ai.inference.echo", ["héllo"]).get(timeout=60) == "héllo"


@pytest.mark.short
def test_the_clusters_are_whole(stack, client):
    def brokers():
        return len(json.loads(stack.run("rabbitmq1", "rabbitmqctl", "-q", "cluster_status", "--formatter", "json") or "{}")
                   .get("running_nodes", []))
    try:
        eventually(lambda: brokers() == 3, 120, 1, what="three nodes of RabbitMQ")
    except AssertionError as error:
        nodes = [f"{stack_under_test.NAME}_rabbitmq{number}" for number in (1, 2, 3)]
        raise AssertionError(f"{error}\n{stack.troubles(nodes)}") from None
    eventually(lambda: "cluster_state:ok" in (stack.redis("cluster", "info") or ""), 60, 1, what="a Redis Cluster that is well")
    eventually(lambda: (stack.redis("cluster", "nodes") or "").count("slave") == 3, 60, 1, what="a replica of each primary")
    peers = stack.run("consul", "consul", "operator", "raft", "list-peers")
    assert peers.count("leader") == 1 and peers.count("true") == 3, peers
    stack.wait_for_replicas()
    # Plain clients declare a queue without a type, and get one that is replicated.
    client.send_task("ai.inference.echo", ["no worker takes it yet"], queue="celery", routing_key="celery")
    def behind():
        """The first queues were declared before all nodes were there."""
        return {name: nodes for name, nodes in stack.copies().items() if len(nodes) < 3} or "none"
    eventually(lambda: behind() == "none", 120, 1, what="three copies of every queue")
    assert {"inference", "inference.dead", "celery"} <= stack.copies().keys()


ARTICLES = [
    {"id": "a1", "title": "Passwords", "text": "To reset your password, open Settings and choose Security."},
    {"id": "a2", "title": "Invoices", "text": "Invoices are sent by email on the first day of each month."},
]


@pytest.mark.short
def test_your_own_tasks_run_on_the_four_queues(stack, client):
    """docs/swift/deploying.md, with the workers' real permissions on the stores."""
    listed = stack.docker("stack", "services", "--format", "{{.Name}} {{.Image}}", stack_under_test.NAME).splitlines()
    own = {line.split()[0] for line in listed if line.endswith(images.HELPDESK)}
    assert own == {line.split()[0] for line in listed if "_worker-" in line or "_tables " in line}

    def run(name, *args):
        return client.send_task(name, [42, *args]).get(timeout=180)

    assert run("system.health.tenant") == {"has_articles": False}
    assert run("data.processing.add_articles", ARTICLES) == 2
    assert run("system.health.tenant") == {"has_articles": True}
    assert stack.sql("select count(*) from chard.keyed_rows where tenant_id = 42") == "2"
    assert run("data.processing.rate_article", "a1", 4) == {"count": 1, "average": 4}
    assert run("ai.training.reindex") == 2
    answer = run("ai.inference.answer", "How do I reset my password?", "chard-test")
    assert answer["text"] and answer["sources"][0] == "a1"


@pytest.mark.short
@pytest.mark.faults
def test_a_deployment_that_forgets_your_image_is_rolled_back(stack, client):
    services = ("worker-inference", "worker-health", "worker-processing", "worker-training")
    image = stack.settings.pop("WORKER_IMAGE")
    try:
        stack.deploy()
    finally:
        stack.settings["WORKER_IMAGE"] = image

    def all_rolled_back():
        assert client.send_task("data.processing.add_articles", [43, ARTICLES]).get(timeout=180) == 2
        names = [f"{stack_under_test.NAME}_{service}" for service in services]
        states = stack.docker("service", "inspect", "-f", "{{.UpdateStatus.State}}", *names)
        return set(states.split()) == {"rollback_completed"}

    eventually(all_rolled_back, 240, 1, what="the rollback of all workers")
    assert client.send_task("system.health.tenant", [43]).get(timeout=180) == {"has_articles": True}
    stack.deploy()
    stack.converge(300)


@pytest.mark.short
@pytest.mark.parametrize("send", foreign_clients.SENDERS, ids=lambda send: send.__name__)
def test_a_client_in_another_language_gets_its_result(stack, send):
    replicas = int(send is foreign_clients.gocelery)
    stack.scale("worker-default", replicas)
    try:
        with foreign_clients.channel_to(stack) as channel:
            task_id = send(channel, "ai.inference.echo", "inference", "héllo")
        stored = foreign_clients.result_of(stack, task_id)
        assert (stored["status"], stored["result"], stored["task_id"]) == ("SUCCESS", "héllo", task_id)
        assert eventually(lambda: stack.page("MONITOR", f"/tasks/{task_id}"), 60, 1, what="its page in the monitor")
        if replicas:
            eventually(lambda: any(name.startswith("default@") for name in workers(stack)), 120, 1, what="a healthy worker")
    finally:
        stack.scale("worker-default", 0)
        eventually(lambda: not stack.containers("worker-default"), 120, 1, what="the end of the default queue's worker")


def call_gateway(stack, text):
    """Has the gateway run the echo task, and returns the result."""
    key = eventually(lambda: stack.run("gateway", "chard", "gateway", "keys", "create", "app"), 60, 1, what="an API key").strip()
    body, headers = {"task": "ai.inference.echo", "args": [text]}, {"Authorization": f"Bearer {key}", "Prefer": "wait=20"}
    return eventually(lambda: (stack.page("GATEWAY", "/v1/tasks", body, **headers) or {}).get("result"), 90, 1,
                      what="a result through HAProxy")


@pytest.mark.short
def test_the_gateway_runs_a_task(stack):
    assert call_gateway(stack, "hello") == "hello"
    eventually(lambda: stack.page("CONSUL", "/v1/health/service/chard-gateway?passing"), 60, 1, what="a gateway in Consul")
    assert [bool(stack.page("GATEWAY", path)) for path in ("/openapi.json", "/metrics", "/health")] == [True, False, False]
    with pytest.raises(urllib.error.HTTPError) as refused:
        urllib.request.urlopen(f"https://{stack.host}:{stack.ports['GATEWAY']}/tasks", timeout=30, context=stack.tls)
    assert (refused.value.headers["Content-Type"], json.load(refused.value)["code"]) == ("application/problem+json", "not-found")


@pytest.mark.short
def test_pages_and_metrics(stack):
    eventually(lambda: len(workers(stack)) >= 5, 60, 1, what="five workers in Consul")
    assert stack.page("MONITOR", "/ready")

    def down():
        """Jobs of Prometheus without a target, and targets that it can't read."""
        targets = stack.page("PROMETHEUS", "/api/v1/targets")["data"]["activeTargets"]
        missing = {"chard", "rabbitmq", "consul", "haproxy"} - {target["labels"]["job"] for target in targets}
        return missing | {target["scrapeUrl"] + target["lastError"] for target in targets if target["health"] != "up"} or "none"
    eventually(lambda: down() == "none", 90, 1, what="all that Prometheus reads")
    [board] = stack.page("GRAFANA", "/api/search")
    assert board["title"] == "Chard" and board["panels"] > 10
    eventually(lambda: stack.page("JAEGER", "/")["posts"], 60, 1, what="traces")
    assert "HAProxy" in stack.page("STATS", "/") and "RabbitMQ" in stack.page("MANAGEMENT", "/")


@pytest.mark.short
def test_chard_finds_no_problem_in_its_own_stack(stack):
    def failing():
        dependencies = stack.page("MONITOR", "/api/v1/overview")["dependencies"]
        return [one for one in dependencies if one["state"] != "ok"] or "none"
    eventually(lambda: failing() == "none", 90, 1, what="healthy dependencies")
    assert [server["problem"] for server in stack.page("MONITOR", "/api/v1/shards")["servers"]] == [None] * 3
    for service in ("worker-processing", "beat", "gateway", "monitor", "autoscaler"):
        done = stack.command(service, "chard", "check", "--security")
        assert done.returncode == 0, f"{service}: {done.stdout}"


@pytest.mark.short
def test_every_published_port_requires_tls(stack):
    for name, port in stack.ports.items():
        with stack.tls.wrap_socket(socket.create_connection((stack.host, port), 30), server_hostname=stack.host):
            pass
        with socket.create_connection((stack.host, port), 30) as plain:
            plain.sendall(b"GET / HTTP/1.0\r\n\r\n")
            try:
                assert plain.recv(1) in (b"", b"\x15"), name          # closed, or a TLS alert
            except ConnectionResetError:
                pass
    for name in ("CONSUL", "PROMETHEUS", "JAEGER", "STATS"):
        assert stack.page(name, "/", Authorization="") is None, name


@pytest.mark.short
def test_no_clear_text_between_services(stack, client):
    """A marker passes through the gateway, the broker, Redis and PostgreSQL, and to the replicas of each."""
    marker = f"marker-{secrets.token_hex(8)}"
    with Capture(stack) as capture:
        assert client.send_task("ai.inference.echo", [marker]).get(timeout=60) == marker
        assert call_gateway(stack, marker) == marker
        row = {"agent_id": str(uuid.uuid4()), "data": {"text": marker}}
        client.send_task("data.processing.ingest", [9, [row]]).get(timeout=120)
        assert stack.sql("select data->>'text' from agent_data where tenant_id = 9") == marker
        # The control: the capture does show a line of clear text, which RabbitMQ then rejects.
        stack.run("beat", "bash", "-c", "echo clear-text-control >/dev/tcp/rabbitmq1/5671")
        eventually(lambda: b"clear-text-control" in capture.data, 60, what="the control in the capture")
        eventually(lambda: capture.ports >= {5671, 25672, 6379, 16379, 5432, 8008, 8300, 8500, 8080, 15671, 15691, 4318}, 120, 1,
                   what="traffic of every kind")
    passwords = [file.read_text() for file in stack.secrets.iterdir() if not file.suffix and file.name != "public_names"]
    for text in (marker, "HTTP/1.", "ai.inference.echo", "celery-task-meta", *passwords):
        assert text.encode() not in capture.data, text


@pytest.mark.short
def test_each_identity_has_only_its_permissions(stack, client):
    def denied(service, *words):
        done = stack.command(service, *words)
        return (done.stdout + done.stderr).lower()

    # A training task has a lease and checkpoints.
    client.send_task("ai.training.countdown", [2, 0.1], queue="training", routing_key="ai.training").get(timeout=120)
    # So far, no service has lacked a permission in Redis.
    for container in stack.containers("redis"):
        assert stack.docker("exec", container, "redis-admin", "acl", "log") == ""
    with client.connection_for_write() as connection, pytest.raises(AccessRefused):
        connection.channel().exchange_declare("celery.pidbox", "fanout", auto_delete=False)
    with pytest.raises(redis.exceptions.NoPermissionError):
        client.backend.client.get("{chard}_chard:gateway:keys")
    # Beat asks the workers whether a run that blocks its schedule is still running.
    assert "pong" in denied("beat", "chard", "inspect", "ping", "--timeout", "10")
    assert "noperm" in denied("beat", "env", "CHARD_GATEWAY_PORT=8081", "chard", "gateway", "keys", "list")
    assert stack.run("beat", "ls", "/run/secrets").split() == ["ca.crt", "consul_beat", "rabbitmq_beat", "redis_beat", "tls.pem"]
    assert "postgres://" not in stack.run("gateway", "cat", "/chard/queues.yaml")
    assert stack.sql("select string_agg(rolname, ' ') from pg_roles where rolsuper or rolcreaterole or rolbypassrls") == "chard"
    assert stack.sql("select has_table_privilege('monitor', 'agent_data', 'select'), has_schema_privilege('worker', 'chard', 'create')") == "f|f"
    as_worker = ("env", "-u", "CONSUL_HTTP_TOKEN_FILE", f"CONSUL_HTTP_TOKEN={stack.secret('consul_worker')}")
    assert "permission denied" in denied("consul", *as_worker, "consul", "kv", "put", "service/postgres/x", "1")
    # The owner of the tables is allowed to do what workers are not.
    with admin_container(stack):
        assert stack.run("admin", "chard", "shards", "status")


@pytest.mark.short
@pytest.mark.faults
def test_a_rolling_update_under_load(stack, client, tell):
    """New tasks of a service replace the old ones while work goes on: each message has its effect once."""
    stack.docker("tag", "chard:latest", "chard:next")
    before = set(stack.containers("worker-processing"))
    with Load(client, stack, tenant=1) as load:
        begun = time.monotonic()
        stack.update("worker-processing", "--image", "chard:next", "--update-delay", "2s", "--update-monitor", "5s")
        stack.wait_for_update("worker-processing", "completed")
        tell(f"updated in {time.monotonic() - begun:.0f} s, {load.sent} messages meanwhile")
    assert not before & set(stack.containers("worker-processing"))
    load.check()


@pytest.mark.short
@pytest.mark.faults
def test_a_killed_container_comes_back(stack, client, tell):
    before = eventually(lambda: workers(stack) if len(workers(stack)) >= 5 else None, 120, 1, what="five workers in Consul")
    with Load(client, stack, tenant=2) as load:
        victim = stack.containers("worker-processing")[0]
        name = stack.docker("inspect", "-f", "{{.Config.Hostname}}", victim)
        begun = time.monotonic()
        stack.docker("kill", "--signal", "KILL", victim)
        eventually(lambda: workers(stack) - before, 120, 0.5, what="another worker in Consul")
        tell(f"a new worker is in Consul {time.monotonic() - begun:.0f} s after a kill")
    eventually(lambda: f"processing@{name}" not in workers(stack), 60, 1, what="Consul noticing that a worker is gone")
    load.check()


def processing_workers(stack):
    """Their containers, without those of an earlier update that are still stopping."""
    replicas = int(stack.settings["PROCESSING_REPLICAS"])
    return eventually(lambda: len(found := set(stack.containers("worker-processing"))) == replicas and found, 120, 1,
                      what="one container for each replica")


@pytest.mark.faults
def test_an_update_that_fails_is_rolled_back(stack, client, tell):
    before = processing_workers(stack)
    with Load(client, stack, tenant=3) as load:
        begun = time.monotonic()
        stack.update("worker-processing", "--args", "worker --config /nowhere.yaml")
        stack.wait_for_update("worker-processing", "rollback_completed")
        tell(f"rolled back {time.monotonic() - begun:.0f} s after the update")
    assert before <= set(stack.containers("worker-processing"))      # they never stopped
    load.check()


@pytest.mark.faults
@pytest.mark.parametrize("change", ["--env-add CHARD_HEALTH_STARTUP_TASK=data.processing.ingest",
                                    "--entrypoint sleep --args infinity"],
                         ids=["failing startup task", "no health port"])
def test_a_version_that_never_becomes_ready_is_rolled_back_within_three_minutes(stack, client, tell, change):
    stack.converge(300)
    before = processing_workers(stack)
    with Load(client, stack, tenant=20 + change.count("sleep"), rate=5) as load:
        begun = time.monotonic()
        stack.update("worker-processing", *change.split())
        stack.wait_for_update("worker-processing", "rollback_completed", seconds=180)
        tell(f"rolled back {time.monotonic() - begun:.0f} s after the update")
    assert before <= set(stack.containers("worker-processing"))
    load.check()


def test_containers_may_open_many_files(stack):
    for name in ("haproxy", "consul", "rabbitmq1", "redis", "postgres1", "gateway"):
        assert stack.run(name, "sh", "-c", "ulimit -Sn").strip() == stack.settings["OPEN_FILES"], name


def test_the_monitors_metrics_need_a_login(stack):
    eventually(lambda: "chard_broker_up" in (stack.page("MONITOR", "/metrics") or ""), 60, 1, what="the metrics")
    url = f"https://{stack.host}:{stack.ports['MONITOR']}"
    for path in ("/metrics", "//metrics/"):
        with pytest.raises(urllib.error.HTTPError, match="401"):
            urllib.request.urlopen(url + path, timeout=30, context=stack.tls)


@pytest.mark.faults
def test_settings_that_change(stack, client):
    """An edit of a file, deploy/prepare, and the same command once more."""
    settings = stack.folder / "deploy" / "queues.yaml"
    settings.write_text(settings.read_text().replace("soft_time_limit: 30", "soft_time_limit: 31"))
    stack.prepare().check_returncode()
    stack.deploy()
    stack.wait_for_update("worker-inference", "completed")
    stack.converge(300)
    assert "soft_time_limit: 31" in stack.run("worker-inference", "cat", "/chard/queues.yaml")
    assert client.send_task("ai.inference.echo", [1]).get(timeout=60) == 1


@pytest.mark.faults
def test_the_passwords_of_the_workers_change(stack, new_client, tell):
    """The recipe of deploy/README.md. Swarm must not roll the workers back to passwords that no longer work."""
    old, before = stack.secret("redis_worker"), set(stack.containers("redis"))
    for server in ("redis", "rabbitmq", "postgres", "consul"):
        (stack.secrets / f"{server}_worker").unlink()
    stack.prepare().check_returncode()
    begun = time.monotonic()
    stack.deploy()
    eventually(lambda: not before & set(stack.containers("redis")), 600, 2, what="six new Redis nodes")
    stack.converge(300)
    for queue in ("inference", "health", "processing", "training"):
        stack.wait_for_update(f"worker-{queue}", "completed")
    row = {"agent_id": str(uuid.uuid4()), "data": {}}
    client = new_client()
    sent = eventually(lambda: accepted(client, "data.processing.ingest", [8, [row]]), 60, 1, what="a task that is accepted")
    assert eventually(lambda: ready(client, sent.id), 120, 1, what="its result") == {"tenant_id": 8, "inserted": 1}
    assert "WRONGPASS" in stack.redis("auth", "worker", old)
    tell(f"all passwords changed in {time.monotonic() - begun:.0f} s")


@pytest.mark.faults
@pytest.mark.limit(1500)
def test_all_certificates_are_renewed(stack, new_client, tell):
    """Every server restarts, and Swarm must not roll Chard's services back to their old certificates."""
    before = {name: set(stack.containers(name)) for name in ("redis", "consul")}
    for file in stack.secrets.glob("*.pem"):
        file.unlink()
    stack.prepare().check_returncode()
    begun = time.monotonic()
    stack.deploy()
    for name, old in before.items():
        eventually(lambda name=name, old=old: not old & set(stack.containers(name)), 600, 2, what=f"new {name} nodes")
    stack.converge(300)
    for name, identity in {"worker-processing": "worker", "gateway": "gateway", "monitor": "monitor"}.items():
        stack.wait_for_update(name, "completed")
        assert (stack.secrets / f"{identity}.pem").read_text() == stack.run(name, "cat", "/run/secrets/tls.pem")
    client, row = new_client(), {"agent_id": str(uuid.uuid4()), "data": {}}
    sent = eventually(lambda: accepted(client, "data.processing.ingest", [9, [row]]), 60, 1, what="a task that is accepted")
    assert eventually(lambda: ready(client, sent.id), 120, 1, what="its result") == {"tenant_id": 9, "inserted": 1}
    tell(f"all certificates renewed in {time.monotonic() - begun:.0f} s")


@pytest.mark.faults
@pytest.mark.limit(1800)
def test_a_renewal_that_fails_is_rolled_back(stack, new_client, tell, tmp_path):
    """The new certificates come from another CA. deploy/prepare would notice that, so its check is left out."""
    copy_files(tmp_path)
    prepare(tmp_path).check_returncode()
    services = ("rabbitmq1", "rabbitmq2", "rabbitmq3", *stack_under_test.DATABASES, "haproxy", "redis", "consul",
                "worker-processing")
    files = {name: stack.secrets / f"{re.match('[a-z]+', name)[0]}.pem" for name in services}
    check = stack.folder / "deploy" / "certificates"
    good = {file: file.read_text() for file in (check, *files.values())}
    try:
        check.write_text("#!/bin/sh\n")
        for file in files.values():
            file.write_text((tmp_path / "deploy" / "secrets" / file.name).read_text())
        stack.prepare().check_returncode()
        begun = time.monotonic()
        stack.deploy()
        for name, file in files.items():
            stack.wait_for_update(name, "rollback_completed", seconds=600)
            eventually(lambda n=name, old=good[file]: stack.run(n, "cat", "/run/secrets/tls.pem") == old,
                       120, 1, what=f"the old certificate in {name}")
        client, row = new_client(), {"agent_id": str(uuid.uuid4()), "data": {}}
        sent = eventually(lambda: accepted(client, "data.processing.ingest", [22, [row]]), 60, 1, what="a sent task")
        assert eventually(lambda: ready(client, sent.id), 120, 1, what="its result") == {"tenant_id": 22, "inserted": 1}
        tell(f"works with the old certificates {time.monotonic() - begun:.0f} s after the deploy")
    finally:
        for file, text in good.items():
            file.write_text(text)
        stack.prepare().check_returncode()
        stack.deploy()
    stack.converge(600)


@pytest.mark.faults
def test_a_broker_that_lost_its_disk(stack, client, tell):
    """The recipe of deploy/README.md, as it is written there."""
    lost = stack.containers("rabbitmq2")
    stack.run("rabbitmq2", "sh", "-c", "rm -rf /var/lib/rabbitmq/mnesia")
    stack.docker("kill", "--signal", "KILL", *lost)
    eventually(lambda: stack.containers("rabbitmq2") not in ([], lost) and
               stack.run("rabbitmq2", "rabbitmqctl", "await_startup", "--timeout", "5") is not None,
               240, 1, what="a node with an empty disk")
    recipe = re.findall(r"^ {6}(rabbitmq.*?)(?: +#.*)?$", (ROOT / "deploy" / "README.md").read_text(), re.M)
    assert len(recipe) == 5
    begun = time.monotonic()
    for command in recipe:
        assert stack.run("rabbitmq1", *command.split()) is not None, command

    eventually(lambda: len(stack.copies().get("inference", [])) == 3, 120, 1, what="three copies of the queue")
    tell(f"whole again after {time.monotonic() - begun:.0f} s")
    assert client.send_task("ai.inference.echo", [2]).get(timeout=60) == 2


@pytest.mark.faults
def test_postgresql_fails_over_under_load(stack, client, tell):
    """The primary is killed and stays down. No acknowledged row, outbox task or process is lost."""
    stack.wait_for_replicas()
    old = stack.primary()
    [successor] = [name for name, state in stack.replicas().items() if state == "sync"]
    with admin_container(stack):
        with Load(client, stack, tenant=4, rate=10) as load, OutboxWriter(stack, successor, tenant=5) as outbox, \
                ProcessStarter(stack) as processes:
            stack.docker("kill", "--signal", "KILL", *stack.containers(old))
            stack.scale(old, 0)                                 # before Swarm restarts it
            outbox.wait_for_more()                              # asking the nodes meanwhile would slow them down
            processes.wait_for_more()
            assert stack.primary() == successor
        tell(f"writes resumed after {outbox.longest_pause:.0f} s; {load.sent} rows, {len(outbox.acknowledged)} outbox tasks "
             f"and {len(processes.acknowledged)} processes")
        load.check()
        outbox.check()
        processes.check()
    log = stack.log(*stack.containers(successor))
    assert "received promote request" in log
    assert "read-only transaction" not in log, "clients arrived before the promotion"
    # The old primary rejoins as a replica.
    stack.scale(old, 1)
    stack.wait_for_replicas()
    eventually(lambda: stack.sql("select count(*) from agent_data where tenant_id = 4", old) == str(load.sent), 60, 1,
               what="all rows on the old primary")
    assert outbox.longest_pause < 30


@pytest.mark.faults
def test_a_replica_is_rebuilt(stack):
    """The recipe of deploy/README.md."""
    stack.wait_for_replicas()
    [replica] = [name for name, state in stack.replicas().items() if state == "async"]
    assert stack.run(replica, "touch", "/var/lib/postgresql/data/stale") is not None
    assert "Success" in stack.run(replica, "patronictl", "reinit", "--force", "postgres", replica)
    eventually(lambda: stack.run(replica, "test", "!", "-e", "/var/lib/postgresql/data/stale") is not None, 120, 1, what="a new copy")
    stack.sql("create table rebuilt as select 7 as number")
    eventually(lambda: stack.sql("select number from rebuilt", replica) == "7", 180, 1, what="a new table on the replica")


@pytest.mark.faults
def test_all_containers_are_killed_at_once(stack, new_client, tell):
    """As when the power fails: all clusters form anew from their volumes, and nothing that was accepted is lost."""
    before = new_client()
    done = before.send_task("ai.inference.echo", ["kept"])
    assert done.get(timeout=60) == "kept"
    stack.scale("worker-processing", 0)
    eventually(lambda: not stack.containers("worker-processing"), 120, 1, what="the end of the queue's workers")
    waiting = before.send_task("data.processing.checksum", kwargs={"text": "waits"})
    # A newer Consul than the tests' refuses to start if this file is a week old.
    assert stack.run("consul", "touch", "/consul/data/server_metadata.json") is not None
    begun = time.monotonic()
    stack.docker("kill", "--signal", "KILL", *stack.containers())
    stack.scale("worker-processing", 2)
    stack.converge(600)
    after = new_client()
    assert eventually(lambda: ready(after, waiting.id), 300, 1, what="the task that waited")["size"] == 5
    assert ready(after, done.id) == "kept"
    for consul in stack.containers("consul"):
        assert not stack.docker("exec", consul, "find", "/consul/data", "-name", "server_metadata.json", "-empty")
    stack.wait_for_replicas()
    assert json.loads(stack.run("rabbitmq1", "rabbitmqctl", "-q", "list_vhosts", "default_queue_type", "--formatter", "json")) == [
        {"default_queue_type": "quorum"}]                          # importing the users did not reset it
    tell(f"works again {time.monotonic() - begun:.0f} s after every container was killed")


@pytest.mark.faults
@pytest.mark.limit(1500)
def test_a_second_shard_is_added(stack, new_client, tell):
    """The recipe of deploy/README.md. It is the last test, because the stack is larger afterwards."""
    def ingest(tenant):
        row = {"agent_id": str(uuid.uuid4()), "data": {}}
        assert new_client().send_task("data.processing.ingest", [tenant, [row]]).get(timeout=180)["inserted"] == 1

    def rows(tenant, node):
        return stack.sql(f"select count(*) from agent_data where tenant_id = {tenant}", node)

    ingest(500_000)
    old = {name: set(stack.containers(name)) for name in ("postgres1", "haproxy", "worker-processing")}
    subprocess.run([stack.folder / "deploy" / "add-shard", "b", "1000000..1999999"], check=True)
    stack.prepare().check_returncode()
    begun = time.monotonic()
    stack.deploy()
    for name in ("haproxy", "worker-processing"):
        eventually(lambda name=name: not old[name] & set(stack.containers(name)), 600, 2, what=f"new containers of {name}")
    stack.converge(600)
    tell(f"the shard was added in {time.monotonic() - begun:.0f} s")
    assert set(stack.containers("postgres1")) == old["postgres1"]

    ingest(1_000_000)
    with admin_container(stack):
        moved = stack.command("admin", "chard", "shards", "move", "--tenants", "500000..999999", "--to", "b")
        assert moved.returncode == 0, moved.stdout + moved.stderr
    ingest(500_000)
    nodes = [f"postgres-b{number}" for number in (1, 2, 3)]
    for node in nodes:
        eventually(lambda node=node: (rows(500_000, node), rows(1_000_000, node)) == ("2", "1"), 180, 1, what=f"rows on {node}")
    assert rows(500_000, None) == "0"
    eventually(lambda: [one["problem"] for one in stack.page("MONITOR", "/api/v1/shards")["servers"]] == [None] * 4, 90, 1,
               what="both shards and both vector stores in the monitor")

    [primary] = [node for node in nodes if stack.sql("select pg_is_in_recovery()", node) == "f"]
    stack.docker("kill", "--signal", "KILL", *stack.containers(primary))
    stack.scale(primary, 0)
    ingest(1_000_000)


def accepted(client, name, args):
    """Sends a task; None while there is no Redis."""
    try:
        return client.send_task(name, args)
    except redis.exceptions.RedisError:
        return None


def ready(client, task_id):
    """The stored result; None while there is none, or no Redis."""
    try:
        return client.backend.get_task_meta(task_id)["result"]
    except redis.exceptions.RedisError:
        return None
