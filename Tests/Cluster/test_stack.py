"""swarm-stack.yml as it ships, on a real Docker Engine. Images that no registry gives here are built from Debian's packages
(scripts/swarm images): this shows nothing of Grafana's and Jaeger's own work, nor of newer versions of the servers."""
import base64
import json
import os
import re
import subprocess
import time
import urllib.request

import pytest
import redis
from celery import Celery
from interop_fixtures import close
from support.services import ROOT
from support.waiting import eventually

import stack_under_test
from stack_load import Load

pytestmark = pytest.mark.limit(900)
ROUTES = {
    "ai.inference.*": {"queue": "inference", "routing_key": "ai.inference"},
    "data.processing.*": {"queue": "processing", "routing_key": "data.proc"},
    "system.health.*": {"queue": "health", "routing_key": "system.health"},
}


@pytest.fixture(scope="module")
def stack(tmp_path_factory):
    """The stack, deployed from nothing and removed in the end; skipped where no engine can run."""
    yield from stack_under_test.deployed(tmp_path_factory.mktemp("stack"), PROCESSING_REPLICAS="2")


@pytest.fixture
def new_client(stack):
    """Plain Celery applications on another machine: they know two URLs and the prefix of the results."""
    apps = []

    def make():
        apps.append(Celery("client", broker=stack.broker, backend=stack.backend, set_as_current=False))
        apps[-1].conf.update(task_routes=ROUTES, result_backend_transport_options={"global_keyprefix": "{chard}"},
                             broker_transport_options={"confirm_publish": True})
        return apps[-1]

    yield make
    for app in apps:
        close(app)


@pytest.fixture
def client(new_client):
    return new_client()


def page(stack, port, path):
    """What a browser gets at a published port, with the login; None when it gets nothing."""
    request = urllib.request.Request(f"http://127.0.0.1:{stack.ports[port]}{path}")
    login = base64.b64encode(f"admin:{stack.secret('admin_password')}".encode()).decode()
    request.add_header("authorization", f"Basic {login}")
    try:
        with urllib.request.urlopen(request, timeout=10) as answer:
            text = answer.read().decode()
    except OSError:
        return None
    return json.loads(text) if text[:1] in "[{" else text


def workers(stack, status="passing"):
    """Names of the workers that Consul knows, with that state of their health."""
    entries = page(stack, "CONSUL", "/v1/health/service/chard-worker") or []
    return {entry["Service"]["Meta"]["name"] for entry in entries
            if any(check["CheckID"].startswith("service:") and check["Status"] == status for check in entry["Checks"])}


def followers(stack):
    """How many replicas follow PostgreSQL's primary."""
    return stack.sql("select count(*) from pg_stat_replication where state = 'streaming'")


def copies(stack):
    """Durable queue -> the nodes that keep it and are in step."""
    columns = ("name", "durable", "exclusive", "online")
    listed = stack.run("rabbitmq1", "rabbitmqctl", "-q", "list_queues", *columns, "--formatter", "json")
    return {queue["name"]: queue["online"] or [] for queue in json.loads(listed or "[]") if queue["durable"] and not queue["exclusive"]}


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
    assert followers(stack) == "1"
    # Plain clients declare a queue without a type, and get one that is replicated.
    client.send_task("nobody.takes.it", queue="declared-by-a-plain-client")
    def behind():
        """The first queues were declared before all nodes were there."""
        return {name: nodes for name, nodes in copies(stack).items() if len(nodes) < 3} or "none"
    eventually(lambda: behind() == "none", 120, 1, what="three copies of every queue")
    assert {"inference", "inference.dead", "declared-by-a-plain-client"} <= copies(stack).keys()


@pytest.mark.short
def test_the_gateway_runs_a_task(stack):
    key = eventually(lambda: stack.run("gateway", "chard", "gateway", "keys", "create", "app"), 60, 1, what="an API key").strip()
    headers = {"Authorization": f"Bearer {key}", "Content-Type": "application/json", "Prefer": "wait=20"}
    body = json.dumps({"task": "ai.inference.echo", "args": ["hello"]}).encode()

    def result():
        request = urllib.request.Request(f"http://127.0.0.1:{stack.ports['GATEWAY']}/v1/tasks", body, headers)
        try:
            with urllib.request.urlopen(request, timeout=30) as answer:
                return json.load(answer).get("result")
        except OSError:                                           # HAProxy has not found a replica yet
            return None
    assert eventually(result, 90, 1, what="a result through HAProxy") == "hello"
    eventually(lambda: page(stack, "CONSUL", "/v1/health/service/chard-gateway?passing"), 60, 1, what="a gateway in Consul")


@pytest.mark.short
def test_pages_and_metrics(stack):
    eventually(lambda: len(workers(stack)) >= 5, 60, 1, what="five workers in Consul")
    assert page(stack, "MONITOR", "/ready")

    def down():
        """Jobs of Prometheus without a target, and targets that it can't read."""
        targets = page(stack, "PROMETHEUS", "/api/v1/targets")["data"]["activeTargets"]
        missing = {"chard", "rabbitmq", "consul", "haproxy"} - {target["labels"]["job"] for target in targets}
        return missing | {target["scrapeUrl"] + target["lastError"] for target in targets if target["health"] != "up"} or "none"
    eventually(lambda: down() == "none", 90, 1, what="all that Prometheus reads")
    [board] = page(stack, "GRAFANA", "/api/search")
    assert board["title"] == "Chard" and board["panels"] > 10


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


@pytest.mark.faults
def test_an_update_that_fails_is_rolled_back(stack, client, tell):
    before = set(stack.containers("worker-processing"))
    with Load(client, stack, tenant=3) as load:
        begun = time.monotonic()
        stack.update("worker-processing", "--args", "worker --config /nowhere.yaml")
        stack.wait_for_update("worker-processing", "rollback_completed")
        tell(f"rolled back {time.monotonic() - begun:.0f} s after the update")
    assert before <= set(stack.containers("worker-processing"))      # they never stopped
    load.check()


@pytest.mark.faults
def test_settings_that_change(stack, client):
    """An edit of a file, deploy/prepare, and the same command once more."""
    settings = stack.folder / "deploy" / "queues.yaml"
    settings.write_text(settings.read_text().replace("soft_time_limit: 30", "soft_time_limit: 31"))
    stack_under_test.prepare(stack.folder)
    stack.deploy()
    stack.wait_for_update("worker-inference", "completed")
    stack.converge(300)
    assert "soft_time_limit: 31" in stack.run("worker-inference", "cat", "/chard/queues.yaml")
    assert client.send_task("ai.inference.echo", [1]).get(timeout=60) == 1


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

    eventually(lambda: len(copies(stack).get("inference", [])) == 3, 120, 1, what="three copies of the queue")
    tell(f"whole again after {time.monotonic() - begun:.0f} s")
    assert client.send_task("ai.inference.echo", [2]).get(timeout=60) == 2


@pytest.mark.faults
def test_a_replica_that_was_left_behind(stack):
    """PostgreSQL's, whose changes the primary no longer has; and the recipe of deploy/README.md."""
    stack.scale("postgres-replica", 0)
    eventually(lambda: stack.sql("select pg_drop_replication_slot(slot_name) is not null from pg_replication_slots where not active"),
               90, 1, what="a replica that has ended")
    stack.scale("postgres-replica", 1)
    eventually(lambda: stack.sql("select 1", "postgres-replica") == "1", 120, 1, what="the old replica")
    assert followers(stack) == "0"
    assert stack.run("postgres-replica", "rm", "/var/lib/postgresql/data/copied") is not None
    stack.update("postgres-replica", "--force")
    eventually(lambda: followers(stack) == "1", 180, 1, what="a replica that follows")
    stack.sql("create table left_behind as select 7 as number")
    eventually(lambda: stack.sql("select number from left_behind", "postgres-replica") == "7", 30, 0.5, what="a new table on the replica")


@pytest.mark.faults
def test_all_containers_are_killed_at_once(stack, new_client, tell):
    """As when the power fails: all clusters form anew from their volumes, and nothing that was accepted is lost."""
    before = new_client()
    done = before.send_task("ai.inference.echo", ["kept"])
    assert done.get(timeout=60) == "kept"
    stack.scale("worker-processing", 0)
    eventually(lambda: not stack.containers("worker-processing"), 120, 1, what="the end of the queue's workers")
    waiting = before.send_task("data.processing.checksum", kwargs={"text": "waits"})
    begun = time.monotonic()
    stack.docker("kill", "--signal", "KILL", *stack.containers())
    stack.scale("worker-processing", 2)
    stack.converge(600)
    after = new_client()
    assert eventually(lambda: ready(after, waiting.id), 300, 1, what="the task that waited")["size"] == 5
    assert ready(after, done.id) == "kept"
    tell(f"works again {time.monotonic() - begun:.0f} s after every container was killed")


def ready(client, task_id):
    """The stored result; None while there is none, or no Redis."""
    try:
        return client.backend.get_task_meta(task_id)["result"]
    except redis.exceptions.RedisError:
        return None


@pytest.mark.short
def test_names_of_configs_are_up_to_date(tmp_path):
    """deploy/prepare was run after the last change in deploy/; else the next deploy of users would fail."""
    stack_under_test.copy_files(tmp_path)
    assert (tmp_path / "swarm-stack.yml").read_text() == (ROOT / "swarm-stack.yml").read_text(), "run deploy/prepare"


@pytest.mark.short
@pytest.mark.parametrize("labels, are_right", [
    ([""], True), (["1", "2", "3"], True), (["1", "2", "3", "0", "0"], True), (["", "0"], True),
    (["", ""], False), (["1", "2", "3", ""], False), (["1", "2"], False), (["1", "1", "2", "3"], False),
])
def test_a_warning_when_data_could_move(tmp_path, labels, are_right):
    """deploy/prepare looks at the nodes' labels `chard.member`."""
    docker = tmp_path / "docker"
    docker.write_text("#!/bin/sh\ncase $2 in ls) echo nodes ;; inspect) " +
                      "; ".join(f"echo member={label}" for label in labels) + " ;; esac\n")
    docker.chmod(0o755)
    stack_under_test.copy_files(tmp_path)
    done = subprocess.run([tmp_path / "deploy" / "prepare"], capture_output=True, text=True, check=True,
                          env={**os.environ, "PATH": f"{tmp_path}:{os.environ['PATH']}"})
    assert ("warning" in done.stderr) != are_right, done.stderr


@pytest.mark.short
def test_the_file_is_clean(tmp_path):
    stack_under_test.copy_files(tmp_path)
    done = subprocess.run(["docker", "stack", "config", "-c", "swarm-stack.yml"], cwd=tmp_path, capture_output=True, text=True)
    if "docker stack COMMAND" in done.stdout + done.stderr:
        pytest.skip("this docker client has no `stack config`")
    assert (done.returncode, done.stderr) == (0, "")
