"""The Helm chart on two nodes. The tests share one release, and those that disturb it do so under load."""

import itertools
import json
import os
import ssl
import urllib.request
import uuid

import pytest
from celery.exceptions import WorkerLostError
from kubernetes_under_test import cluster, is_ready, name_of, release, run  # noqa: F401
from stack_load import Load
from support.monitor import Client
from support.waiting import eventually

pytestmark = [pytest.mark.chard, pytest.mark.limit(1200)]
WAIT = 240
WORKERS = "worker-default"
TOKEN = "a-token-for-the-test-gateway"
TENANTS = itertools.count(1)
ON_NODE2 = {"matchExpressions": [{"key": "kubernetes.io/hostname", "operator": "In", "values": ["node2"]}]}

VALUES = {
    "settings": {
        "broker": {"heartbeat": 10},
        "queues": {"celery": {"concurrency": 4, "prefetch": 8}},
        "worker": {"grace_period": "5m"},
        "health": {"startup_task": "version"},
        "tasks": {
            "version": {"command": ["sh", "-c", 'test "$VERSION" != broken && echo "$VERSION"']},
            "hold": {"command": ["sh", "-c", "touch /tmp/held; until rm /tmp/go; do sleep 1; done 2>&-; hostname"]},
        },
        "beat": {"entries": {"ping": {"task": "system.health.ping", "schedule": "5s"}}},
        "gateway": {"clients": {"test": {"token": TOKEN, "tasks": ["version"]}}},
    },
    "workers": {
        "default": {
            "env": {"VERSION": "one"},
            # The workers run on the node that fails, and leave it after 5 s instead of 5 minutes.
            "spreadOver": [],
            "affinity": {
                "nodeAffinity": {
                    "preferredDuringSchedulingIgnoredDuringExecution": [{"weight": 100, "preference": ON_NODE2}]
                }
            },
            "tolerations": [
                {"key": "node.kubernetes.io/unreachable", "effect": "NoExecute", "tolerationSeconds": 5},
            ],
        }
    },
    **{name: {"enabled": True, "replicas": 1} for name in ("beat", "relay", "gateway")},
    "monitor": {"enabled": True},
}


@pytest.fixture(scope="module")
def chard(release):  # noqa: F811
    release.upgrade(VALUES)
    return release


@pytest.fixture
def client(chard):
    with chard.client() as app:
        yield app


@pytest.fixture
def load(chard, tell):
    """Sends tasks during the test. Afterwards, each must have succeeded and written exactly one row."""
    with chard.client() as app:
        sender = Load(app, chard, next(TENANTS), rate=10)
        yield sender
        tell(f"{sender.sent} tasks")


def ready(release, component=WORKERS):  # noqa: F811
    return {name_of(pod) for pod in release.pods(component) if is_ready(pod)}


def nodes(chard):
    return {pod["spec"]["nodeName"] for pod in chard.pods(WORKERS) if is_ready(pod)}


def restarts(release):  # noqa: F811
    return {name_of(pod): pod["status"]["containerStatuses"][0]["restartCount"] for pod in release.pods(WORKERS)}


def change_workers(chard, options, *flags, **more):
    return chard.upgrade({"workers": {"default": options}}, *flags, **more)


def versions(client, count=20):
    return {result.get(timeout=WAIT) for result in [client.send_task("version") for _ in range(count)]}


def holder(chard):
    """Waits until a worker runs the task `hold`, and returns that pod's name."""

    def find():
        for name in ready(chard):
            if chard.kubectl("exec", name, "--", "sh", "-c", "rm /tmp/held && echo yes", check=False):
                return name

    return eventually(find, WAIT, 0.5, what="a pod that runs the task")


def let_go(chard, pod):
    chard.kubectl("exec", pod, "--", "touch", "/tmp/go")


def move_to_node2(chard):
    if nodes(chard) != {"node2"}:
        chard.kubectl("rollout", "restart", f"deployment/chard-{WORKERS}")
        chard.kubectl("rollout", "status", f"deployment/chard-{WORKERS}")
    eventually(lambda: nodes(chard) == {"node2"}, WAIT, 1, what="all workers on node2")


def put_secret(release, name, data):  # noqa: F811
    release.apply({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": name}, "stringData": data})


def test_helm_test_runs_a_task(chard):
    assert '"pong"' in chard.test()


def test_every_component_works(chard, client):
    gateway = Client(f"http://{chard.address('gateway')}:8080", bearer=TOKEN, timeout=90)
    headers = {"Content-Type": "application/json", "Prefer": "wait=60"}
    assert b'"one"' in gateway.request("POST", "/v1/tasks", json.dumps({"task": "version"}), headers).body

    assert client.AsyncResult(chard.sql("select chard.enqueue('version')")).get(timeout=WAIT) == "one"

    url = f"http://{chard.address('monitor')}:5555"
    Client(url).get("/api/workers", status=401)
    monitor = Client(url, basic=("admin", chard.secret("chard-monitor", "password")))
    names = {f"celery@{pod}.{chard.namespace}" for pod in ready(chard)}
    eventually(lambda: names <= set(monitor.json("/api/workers?status=1")), WAIT, 1, what="the workers in the monitor")

    (beat,) = ready(chard, "beat")
    assert beat in chard.get("lease", "chard-beat")["spec"]["holderIdentity"]
    eventually(lambda: monitor.json("/api/tasks?taskname=system.health.ping"), WAIT, 1, what="a periodic task")


def test_an_upgrade_lets_running_tasks_finish(chard, client, load):
    password = chard.secret("chard-monitor", "password")
    with load:
        held = client.send_task("hold")
        pod = holder(chard)
        change_workers(chard, {"env": {"VERSION": "two"}})
        assert "deletionTimestamp" in chard.get("pod", pod)["metadata"]
        let_go(chard, pod)
        assert held.get(timeout=WAIT) == pod
        eventually(lambda: versions(client) == {"two"}, WAIT, what="only the new version")
    load.check()
    assert chard.secret("chard-monitor", "password") == password


def test_a_version_that_cannot_run_tasks_is_rolled_back(chard, client, load):
    old = ready(chard)
    good = versions(client)
    with load, chard.client() as sender:
        # The task `version` fails in the new pod, so that pod must not take any of these.
        results = [sender.send_task("version", countdown=seconds) for seconds in range(5, 45, 2)]
        done = change_workers(chard, {"env": {"VERSION": "broken"}}, "--rollback-on-failure", check=False, seconds=45)
        assert done.returncode and "rolled back" in done.stderr, done.stderr
        assert {result.get(timeout=WAIT) for result in results} == good
    load.check()
    eventually(lambda: set(restarts(chard)) == old, WAIT, 1, what="only the old pods")
    assert "value: broken" in chard.kubectl("get", "replicasets", "-o", "yaml"), "the rollout should have started"


def test_a_canary_takes_a_share_of_the_tasks(chard, client, load):
    old = ready(chard)
    (stable,) = versions(client)
    with load:
        change_workers(chard, {"canary": {"env": {"VERSION": "canary"}}})
        eventually(lambda: versions(client) == {stable, "canary"}, WAIT, what="results of both versions")
        change_workers(chard, {"canary": None})
        eventually(lambda: not chard.pods("canary-default"), WAIT, 1, what="the canary's removal")
        assert versions(client) == {stable}
    load.check()
    assert ready(chard) == old


def test_a_node_is_drained(chard, client, load):
    move_to_node2(chard)
    try:
        with load:
            output = chard.cluster.tool("kubectl", "drain", "node2", "--delete-emptydir-data", "--force")
            assert "disruption budget" in output.stderr, "the budget should have held back the second worker"
            eventually(lambda: len(ready(chard)) == 2, WAIT, 1, what="both workers")
            assert nodes(chard) == {"node1"}
        load.check()
    finally:
        chard.cluster.kubectl("uncordon", "node2")


def test_a_node_is_cut_off(chard, client, load):
    move_to_node2(chard)
    try:
        with load:
            held = client.send_task("hold")
            lost = holder(chard)
            chard.cluster.tool("inside", "ip", "link", "set", "node2", "down")
            eventually(lambda: nodes(chard) == {"node1"}, WAIT, 2, what="a replacement on node1")
            successor = holder(chard)
            let_go(chard, successor)
            assert held.get(timeout=WAIT) == successor != lost
        load.check()
    finally:
        chard.cluster.tool("inside", "ip", "link", "set", "node2", "up")
        chard.cluster.kubectl("wait", "--for=condition=Ready", "node/node2", f"--timeout={WAIT}s")
    # The task that was cut off is still running, and would keep its pod for the whole grace period.
    chard.kubectl("delete", "pod", lost, "--grace-period=1", "--ignore-not-found")
    eventually(lambda: set(restarts(chard)) == ready(chard), WAIT, 1, what="the removal of the old pods")
    load.check()


def test_a_rotated_secret_is_picked_up(chard, client, load):
    password = chard.secret("chard-trial", "password")
    management = Client(f"http://{chard.address('rabbitmq')}:15672", basic=("chard", password))

    def call(method, path, **body):
        answer = management.request(method, f"/api/{path}", json.dumps(body), {"Content-Type": "application/json"})
        assert answer.status < 300, answer

    def rotate():
        new = uuid.uuid4().hex
        call("PUT", "users/app", password=new, tags="")
        put_secret(chard, "broker", {"url": f"amqp://app:{new}@chard-rabbitmq:5672//"})

    rotate()
    call("PUT", "permissions/%2F/app", configure=".*", write=".*", read=".*")
    change_workers(chard, {"secrets": {"CELERY_BROKER_URL": {"name": "broker", "key": "url"}}})
    eventually(lambda: set(restarts(chard)) == ready(chard), WAIT, 1, what="the removal of the old pods")
    before = restarts(chard)
    with load:
        rotate()
        call("DELETE", "connections/username/app")
        for pod in before:
            eventually(lambda p=pod: "has changed" in chard.kubectl("logs", p), WAIT, 1, what="the new password")
        assert versions(client)
    load.check()
    assert restarts(chard) == before


def test_a_changed_config_map_is_applied_only_if_it_is_valid(chard, client):
    def configure(word, concurrency=1):
        settings = {"queues": {"words": {"concurrency": concurrency}}, "tasks": {"word": {"command": ["echo", word]}}}
        data = {"queues.yaml": json.dumps(settings)}
        chard.apply({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "words"}, "data": data})

    def word():
        return client.send_task("word", queue="words").get(timeout=WAIT)

    configure("first")
    with chard.sibling("words") as other:
        other.upgrade({"existingConfigMap": "words", "workers": {"default": {"replicas": 1}}})
        before = restarts(other)
        (pod,) = before
        assert word() == "first"
        configure("second")
        eventually(lambda: word() == "second", WAIT, 1, what="the new settings")
        configure("third", concurrency="many")
        eventually(lambda: "queues.words.concurrency" in other.kubectl("logs", pod), WAIT, 1, what="the error")
        assert word() == "second"
        assert restarts(other) == before and ready(other) == {pod}


def test_a_switch_to_autoscaling_keeps_the_replicas(chard):
    with chard.sibling("scaled") as other:

        def replicas_after(changes):
            other.upgrade({"workers": {"idle": changes}})
            return other.get("deployment", "scaled-chard-worker-idle")["spec"]["replicas"]

        assert replicas_after({"queues": ["idle"], "replicas": 2}) == 2
        assert replicas_after({"replicas": None, "scaledExternally": True}) == 2
        assert replicas_after({}) == 2
        other.kubectl("scale", "deployment/scaled-chard-worker-idle", "--replicas=3")
        assert replicas_after({}) == 3
        assert "replicas: 3" not in other.helm("get", "manifest", "scaled").stdout


def test_tls_signing_and_encryption(chard, client, tmp_path):
    key = tmp_path / "tls.key"
    certificate = tmp_path / "tls.crt"
    request = ["openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-days", "90", "-subj", "/CN=safe-chard"]
    run(*request, "-keyout", key, "-out", certificate)
    pair = {"tls.key": key.read_text(), "tls.crt": certificate.read_text()}
    put_secret(chard, "tls", {**pair, "ca.crt": pair["tls.crt"]})
    put_secret(chard, "signing", {**pair, "self.pem": pair["tls.crt"]})
    put_secret(chard, "encryption", {"keys": run("openssl", "rand", "-base64", "32").stdout})
    values = {
        "settings": {"queues": {"safe": {}}, "broker": {"control_exchange": "safe", "event_exchange": "safeev"}},
        "workers": {"default": {"replicas": 1}},
        "monitor": {"enabled": True},
        "tls": {"existingSecret": "tls", "requireClientCertificate": True},
        "signing": {"existingSecret": "signing"},
        "encryption": {"existingSecret": "encryption"},
    }
    with chard.sibling("safe") as other:
        other.upgrade(values)
        assert '"pong"' in other.test()
        (pod,) = other.pods(WORKERS)

        context = ssl.create_default_context(cafile=certificate)
        context.check_hostname = False
        url = f"https://{pod['status']['podIP']}:8080/ready"
        opener = urllib.request.build_opener(
            urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=context)
        )
        with pytest.raises(OSError):
            opener.open(url, timeout=60)
        context.load_cert_chain(certificate, key)
        assert opener.open(url, timeout=60).status == 200

        def inside(*words):
            return other.kubectl("exec", name_of(pod), "--", "chard", *words)

        task = str(uuid.uuid4())
        echo = ("call", "ai.inference.echo", '--args=["marker"]', "--queue=safe", f"--task-id={task}", "--wait=120")
        assert "marker" in inside(*echo)
        stored = client.backend.client.get(f"celery-task-meta-{task}")
        assert b"encrypted" in stored and b"marker" not in stored

        unsigned = client.send_task("system.health.ping", queue="safe", ignore_result=True)
        eventually(lambda: unsigned.id in inside("dead", "list", "--each", "--json"), WAIT, 1, what="a dead letter")

        # Without client certificates, the kubelet probes over HTTPS itself.
        other.upgrade({"tls": {"requireClientCertificate": False}, "monitor": {"enabled": False}})


def test_a_python_app(chard, client):
    chard.cluster.import_shop(chard.values["defaults"]["image"]["tag"])
    values = {
        "defaults": {"image": {"repository": "shop"}, "app": "shop"},
        "workers": {"default": {"replicas": 1, "queues": ["shop"], "concurrency": 1}},
        "monitor": {"enabled": True},
    }
    with chard.sibling("shop") as other:
        other.upgrade(values)
        assert '"pong"' in other.test()
        assert client.send_task("shop.add", (2, 3), queue="shop").get(timeout=WAIT) == 5


def test_a_python_worker_stays_within_the_limits_of_its_pod(chard, client):
    chard.cluster.import_shop(chard.values["defaults"]["image"]["tag"])
    values = {
        "defaults": {"image": {"repository": "shop"}, "app": "shop", "resources": {"limits": {"memory": "300Mi"}}},
        "workers": {"default": {"replicas": 1, "queues": ["small"]}},
    }
    with chard.sibling("small") as other:
        other.upgrade(values)
        (pod,) = ready(other)
        log = other.kubectl("logs", pod)
        assert "concurrency 1 (prefork)" in log
        assert os.cpu_count() == 1 or "because the container's memory limit is 300 MiB" in log
        # On cgroup v1, the kernel kills only the child.
        with pytest.raises(WorkerLostError, match="The kernel killed the process because memory ran out"):
            client.send_task("shop.grow", (600,), queue="small").get(timeout=WAIT)
        assert client.send_task("shop.add", (2, 3), queue="small").get(timeout=WAIT) == 5
        assert restarts(other) == {pod: 0}
