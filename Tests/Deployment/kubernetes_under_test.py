"""The cluster of scripts/kube, its images, and releases of the Helm chart. Test files import the fixtures from here."""

import base64
import contextlib
import copy
import ctypes
import fcntl
import hashlib
import json
import os
import re
import subprocess
import tempfile
from pathlib import Path

import pytest
from celery import Celery
from engines import images
from engines.engine import Engine
from interop_fixtures import CHARD, EXAMPLE_WORKER
from support.services import ROOT

CHART = ROOT / "deploy" / "helm" / "chard"
FOLDER = Path(os.environ.get("KUBE_DIR") or ROOT / ".run" / "kube")
SERVER_IMAGES = (images.RABBITMQ, "redis:7", "postgres:15")


def run(*command, stdin="", check=True, seconds=600):
    done = subprocess.run([str(word) for word in command], input=stdin, capture_output=True, text=True, timeout=seconds)
    assert not (check and done.returncode), f"{' '.join(map(str, command))}:\n{done.stdout}{done.stderr}"
    return done


def merged(base, changes):
    """Merges maps recursively, as Helm does. None removes a key."""
    result = dict(base)
    for key, value in changes.items():
        both_maps = isinstance(value, dict) and isinstance(base.get(key), dict)
        result[key] = merged(base[key], value) if both_maps else value
    return {key: value for key, value in result.items() if value is not None}


class Cluster:
    """Two nodes. Images are built by the Docker Engine of scripts/swarm and imported into both."""

    def __init__(self, engine):
        self.engine = engine

    def tool(self, name, *words, **options):
        return run(FOLDER / "cluster" / "bin" / name, *words, **options)

    def kubectl(self, *words, **options):
        return self.tool("kubectl", *words, **options).stdout

    def import_once(self, name, tags, build):
        """Calls `build` and imports the images `tags`, unless this cluster already has `name`."""
        marker = FOLDER / "cluster" / f"imported-{name}"
        with open(FOLDER / "import.lock", "w") as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)
            if marker.exists():
                return
            build()
            with tempfile.NamedTemporaryFile(dir=FOLDER) as archive:
                self.engine.docker("save", "-o", archive.name, *tags, seconds=900)
                run(ROOT / "scripts" / "kube", "import", archive.name, seconds=900)
            marker.touch()

    def import_servers(self):
        def build():
            needed = (images.BASE, *SERVER_IMAGES)
            if missing := [tag for tag in needed if not self.engine.docker("image", "ls", "-q", tag)]:
                images.build(self.engine, missing)

        self.import_once("servers", SERVER_IMAGES, build)

    def import_chard(self):
        """Returns the tag of deploy/Dockerfile's image around $CHARD, with `example-worker` added."""
        files = [os.stat(path) for path in (CHARD, EXAMPLE_WORKER)]
        tag = "t" + hashlib.sha256(repr([(file.st_size, file.st_mtime) for file in files]).encode()).hexdigest()[:8]

        def build():
            images.build_chard(self.engine, f"chard:{tag}-plain", Path(CHARD))
            with tempfile.TemporaryDirectory(dir=FOLDER) as folder:
                run("strip", "-o", f"{folder}/example-worker", EXAMPLE_WORKER)
                steps = "COPY example-worker /usr/lib/chard/\nENV PATH=$PATH:/usr/lib/chard"
                self.build(f"chard:{tag}", f"FROM chard:{tag}-plain\n{steps}\n", folder)

        self.import_once(tag, [f"chard:{tag}"], build)
        return tag

    def import_shop(self, tag: str) -> None:
        """Adds Python, Celery and the app shop.py to the image `chard:TAG`, as `shop:TAG`."""

        def build() -> None:
            steps = [
                f"FROM chard:{tag}",
                "USER root",
                "RUN apt-get update && apt-get install -y --no-install-recommends python3",
                "COPY packages /usr/lib/python3/dist-packages",
                "WORKDIR /app",
                "COPY shop.py .",
            ]
            with tempfile.TemporaryDirectory(dir=FOLDER) as folder:
                run("cp", Path(__file__).with_name("shop.py"), folder)
                run("cp", "-r", next((ROOT / ".run/venv/lib").glob("python*/site-packages")), f"{folder}/packages")
                self.build(f"shop:{tag}", "\n".join(steps), folder)

        self.import_once(f"shop-{tag}", [f"shop:{tag}"], build)

    def build(self, tag, dockerfile, folder):
        Path(folder, "Dockerfile").write_text(dockerfile)
        images.docker_build(self.engine, tag, Path(folder, "Dockerfile"), folder)

    @contextlib.contextmanager
    def network(self):
        """Moves this thread into the cluster's network. The threads and processes that it starts there stay in it."""
        pid = (FOLDER / "cluster" / "control" / "pid").read_text().split()[0]
        with open("/proc/thread-self/ns/net") as outside, open(f"/proc/{pid}/ns/net") as inside:
            _set_namespace(inside)
            try:
                yield
            finally:
                _set_namespace(outside)


def _set_namespace(file):
    if ctypes.CDLL(None, use_errno=True).setns(file.fileno(), 0):
        raise OSError(ctypes.get_errno(), f"cannot enter {file.name}")


class Release:
    """A release `chard` with the trial servers, in a new namespace that enforces the `restricted` security level.

    The servers run on node1, so that tests can drain node2 or cut it off.
    """

    def __init__(self, cluster, namespace, tag):
        self.cluster = cluster
        self.namespace = namespace
        self.name = "chard"
        self.values = {
            "defaults": {"image": {"tag": tag}, "minReadySeconds": 0, "resources": {"requests": {"cpu": "20m"}}},
            "trial": {"enabled": True, "nodeSelector": {"kubernetes.io/hostname": "node1"}},
        }

    def __enter__(self):
        self.cluster.kubectl("delete", "namespace", self.namespace, "--ignore-not-found")
        self.cluster.kubectl("create", "namespace", self.namespace)
        self.cluster.kubectl("label", "namespace", self.namespace, "pod-security.kubernetes.io/enforce=restricted")
        return self

    def __exit__(self, *_):
        self.cluster.kubectl("delete", "namespace", self.namespace, "--wait=false")

    @contextlib.contextmanager
    def sibling(self, name):
        """Another release in the namespace, for which this one's servers are external."""
        other = copy.copy(self)
        keys = {"CELERY_BROKER_URL": "broker-url", "CELERY_RESULT_BACKEND": "redis-url"}
        secrets = {variable: {"name": "chard-trial", "key": key} for variable, key in keys.items()}
        other.name = name
        other.values = {"defaults": {**self.values["defaults"], "secrets": secrets}}
        try:
            yield other
        finally:
            other.helm("uninstall", name, "--ignore-not-found")

    def kubectl(self, *words, **options):
        return self.cluster.kubectl("--namespace", self.namespace, *words, **options)

    def helm(self, *words, **options):
        return self.cluster.tool("helm", "--namespace", self.namespace, *words, **options)

    def upgrade(self, changes, *flags, check=True, seconds=420, chart=CHART):
        """Installs or upgrades with `changes` on top of the last values that succeeded, and waits for the result."""
        values = merged(self.values, changes)
        flags = ("--install", "--values=-", "--wait", "--wait-for-jobs", f"--timeout={seconds}s", *flags)
        done = self.helm(
            "upgrade", self.name, chart, *flags, stdin=json.dumps(values), check=False, seconds=3 * seconds
        )
        assert not (check and done.returncode), f"{done.stderr}\n{self.troubles()}"
        if not done.returncode:
            self.values = values
        return done

    def test(self):
        """Runs `helm test`, and returns its output with the pods' logs."""
        done = self.helm("test", self.name, "--logs", check=False)
        assert not done.returncode, f"{done.stdout}{done.stderr}\n{self.troubles()}"
        return done.stdout

    def apply(self, manifest):
        self.kubectl("apply", "-f", "-", stdin=json.dumps(manifest))

    def get(self, *words):
        return json.loads(self.kubectl("get", *words, "-o", "json"))

    def pods(self, component):
        """The pods of, for example, `worker-default` or `beat`, including those that are shutting down."""
        labels = f"app.kubernetes.io/instance={self.name},app.kubernetes.io/component={component}"
        return self.get("pods", "-l", labels)["items"]

    def troubles(self):
        lines = [self.kubectl("get", "pods", "-o", "wide")]
        for pod in self.get("pods")["items"]:
            if not is_ready(pod) and pod["status"]["phase"] != "Succeeded":
                lines += [name_of(pod), self.kubectl("logs", "--tail=15", name_of(pod), check=False)]
        return "\n".join(lines)

    def secret(self, name, key):
        return base64.b64decode(self.get("secret", name)["data"][key]).decode()

    def address(self, service):
        return self.get("service", f"{self.name}-{service}")["spec"]["clusterIP"]

    def url(self, server):
        """The URL of `broker`, `management`, `redis` or `postgres`, for use in the cluster's network."""
        url = self.secret("chard-trial", f"{server}-url")
        return re.sub(r"@chard-(\w+):", lambda found: f"@{self.address(found[1])}:", url)

    def client(self):
        client = Celery(broker=self.url("broker"), backend=self.url("redis"), set_as_current=False)
        client.conf.broker_transport_options = {"confirm_publish": True}
        return client

    def sql(self, statement):
        return run("psql", self.url("postgres"), "-XAtc", statement).stdout.strip()


def name_of(pod):
    return pod["metadata"]["name"]


def is_ready(pod):
    conditions = {condition["type"]: condition["status"] for condition in pod["status"].get("conditions", [])}
    return conditions.get("Ready") == "True" and "deletionTimestamp" not in pod["metadata"]


@pytest.fixture(scope="module")
def cluster():
    """A cluster or engine that is already running is used, and left running."""
    kube = ROOT / "scripts" / "kube"
    engine = Engine(os.environ.get("CHARD_SWARM") or ROOT / ".run" / "swarm")
    if reason := engine.why_not() or run(kube, "check", check=False).stderr:
        pytest.skip(reason)
    with contextlib.ExitStack() as cleanup:
        if not engine.process.pid:
            cleanup.callback(engine.down)
            engine.start()
        if run(kube, "status", check=False).returncode:
            cleanup.callback(run, kube, "down")
            run(kube, "up", seconds=900)
        result = Cluster(engine)
        result.import_servers()
        yield result


@pytest.fixture(scope="module")
def release(cluster, request):
    """A release that is not installed yet. The module's tests run in the cluster's network."""
    namespace = request.path.stem.replace("_", "-")
    tag = cluster.import_chard()
    with cluster.network(), Release(cluster, namespace, tag) as result:
        yield result
