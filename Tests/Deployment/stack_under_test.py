"""The whole stack on a Docker Engine of its own: deployed as it ships, with fewer replicas and with ports that are free."""
import base64
import contextlib
import json
import os
import re
import ssl
import subprocess
import time
import urllib.request

import pytest
from celery import Celery
from engines import images
from engines.engine import Engine
from interop_fixtures import CHARD
from servers import ports
from servers.debian13 import RabbitMQ42
from servers.process import Failure
from support.services import ROOT
from support.stack_files import copy_files, prepare
from support.waiting import eventually

NAME = "chardtest"
PORTS = ("AMQP", "REDIS", "MONITOR", "MANAGEMENT", "STATS", "CONSUL", "PROMETHEUS", "JAEGER", "GRAFANA", "GATEWAY")
DATABASES = ("postgres1", "postgres2", "postgres3")
ROUTES = {
    "ai.inference.*": {"queue": "inference", "routing_key": "ai.inference"},
    "data.processing.*": {"queue": "processing", "routing_key": "data.proc"},
    "system.health.*": {"queue": "health", "routing_key": "system.health"},
    "ai.training.*": {"queue": "training", "routing_key": "ai.training"},
}


class Stack:
    """`engine` runs. `install` copies the files to `folder`, with secrets of their own. `host`: where its ports are."""

    def __init__(self, engine, folder, host="127.0.0.1", **settings):
        self.engine, self.folder, self.host = engine, folder, host
        first = ports.choose()
        self.ports = {name: first + offset for offset, name in enumerate(PORTS)}
        laptop = dict(re.findall(r"^(\w+)=(\S+)", (ROOT / "deploy" / "laptop.env").read_text(), re.M))
        self.settings = {**laptop, "STACK": NAME, "SUBNET": "10.78.0.0/20",
                         "DOCKER_SOCKET": engine.environment["DOCKER_HOST"].removeprefix("unix://"),
                         **{f"{name}_PORT": str(port) for name, port in self.ports.items()}, **settings}

    def install(self):
        copy_files(self.folder)
        self.secrets.mkdir(exist_ok=True)
        (self.secrets / "public_names").write_text(f"{self.host} localhost")
        self.prepare().check_returncode()

    def prepare(self):
        return prepare(self.folder, **self.engine.environment, STACK=NAME)

    @property
    def secrets(self):
        return self.folder / "deploy" / "secrets"

    def secret(self, name):
        return (self.secrets / name).read_text()

    @property
    def tls(self):
        return ssl.create_default_context(cafile=self.secrets / "ca.crt")

    def client(self, **transport_options):
        """A plain Celery application on another machine, configured as deploy/README.md says."""
        ca = str(self.secrets / "ca.crt")
        app = Celery("client", set_as_current=False,
                     broker=f"amqps://chard:{self.secret('rabbitmq_password')}@{self.host}:{self.ports['AMQP']}//",
                     backend=f"rediss://chard:{self.secret('redis_password')}@{self.host}:{self.ports['REDIS']}/0")
        app.conf.update(
            task_routes=ROUTES, result_backend_transport_options={"global_keyprefix": "{chard}"},
            broker_transport_options={"confirm_publish": True, **transport_options},
            broker_use_ssl={"ca_certs": ca, "cert_reqs": ssl.CERT_REQUIRED, "server_hostname": self.host},
            redis_backend_use_ssl={"ssl_ca_certs": ca, "ssl_cert_reqs": ssl.CERT_REQUIRED, "ssl_check_hostname": True})
        return app

    def page(self, port, path, body=None, **headers):
        """The response at a published port, by default with the admin's login; None if the request fails."""
        login = base64.b64encode(f"admin:{self.secret('admin_password')}".encode()).decode()
        request = urllib.request.Request(f"https://{self.host}:{self.ports[port]}{path}", body and json.dumps(body).encode(),
                                         {"Authorization": f"Basic {login}", "Content-Type": "application/json", **headers})
        try:
            with urllib.request.urlopen(request, timeout=30, context=self.tls) as answer:
                text = answer.read().decode()
        except OSError:
            return None
        return json.loads(text) if text[:1] in "[{" else text

    def docker(self, *words, **options):
        return self.engine.docker(*words, **options)

    def deploy(self, files=("swarm-stack.yml", "deploy/admin-ports.yml"), **settings):
        if "WORKER_IMAGE" in self.settings:
            files = (*files, "deploy/own-workers.yml")
        done = subprocess.run(["docker", "stack", "deploy", "--resolve-image", "never", "-c", ",".join(files), NAME],
                              cwd=self.folder, env={**os.environ, **self.engine.environment, **self.settings, **settings},
                              stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=300)
        assert done.returncode == 0, f"docker stack deploy: {done.stdout}{done.stderr}"

    # --- services ------------------------------------------------------------------------------------------------------

    def missing(self):
        """Services that lack tasks, jobs that have not ended well: name -> what there is."""
        listed = self.docker("service", "ls", "--filter", f"label=com.docker.stack.namespace={NAME}",
                             "--format", "{{.Name}}={{.Replicas}}").splitlines()
        behind = {}
        for name, state in (line.split("=", 1) for line in listed):
            jobs = re.search(r"\((\d+)/(\d+) completed\)", state)
            have, want = jobs.groups() if jobs else re.match(r"(\d+)/(\d+)", state).groups()
            if have != want:
                behind[name] = state
        return behind

    def unsettled(self):
        """Names of services with a task that shall run and does not, whatever still runs on a lost node."""
        tasks = self.docker("stack", "ps", "--filter", "desired-state=running", "--format", "{{.Name}} {{.CurrentState}}", NAME)
        return {task.split(".")[0].removeprefix(f"{NAME}_") for task in tasks.splitlines() if " Running" not in task}

    def converge(self, seconds=300):
        """Waits until every service has its tasks and every job is done; returns the seconds it took."""
        begun, behind = time.monotonic(), None
        while behind != {}:
            assert time.monotonic() < begun + seconds, f"not there after {seconds} s: {behind}\n{self.troubles(behind)}"
            time.sleep(1)
            try:
                behind = self.missing()
            except Failure as failure:                      # the managers do not answer while they elect a leader
                behind = {"the Swarm": str(failure)}
        return time.monotonic() - begun

    def troubles(self, names):
        """The last errors and lines of services that do not come up."""
        told = []
        for name in names:
            errors = self.docker("service", "ps", "--no-trunc", "--format", "{{.CurrentState}}: {{.Error}}", name, check=False)
            container = self.docker("ps", "-aq", "--latest", "--filter", f"name=^{name}\\.", check=False)
            lines = self.log(container, "--tail", "20").splitlines() if container else []
            told.append("\n    ".join([name, *errors.splitlines()[:3], *lines]))
        return "\n".join(told)

    def log(self, container, *options):
        done = subprocess.run(["docker", "logs", *options, container], capture_output=True, text=True, timeout=30,
                              env={**os.environ, **self.engine.environment})
        return done.stdout + done.stderr

    def containers(self, service=None):
        """Ids of the running containers of one service, or of all."""
        return self.docker("ps", "-q", "--filter", f"name=^{NAME}_{service}\\." if service else f"name=^{NAME}_").split()

    def scale(self, service, replicas):
        self.docker("service", "scale", "--detach", f"{NAME}_{service}={replicas}")

    def command(self, service, *words):
        """Runs a command in one of the service's containers. None if it has no container."""
        found = self.containers(service)
        if not found:
            return None
        return subprocess.run(["docker", "exec", found[0], *words], capture_output=True, text=True, timeout=120,
                              env={**os.environ, **self.engine.environment})

    def run(self, service, *words):
        """A command in one of its containers; the output, or None when it fails."""
        done = self.command(service, *words)
        return done.stdout if done and done.returncode == 0 else None

    def start(self, service, *words):
        """Starts a command in one of the service's containers, and returns its `docker exec` process."""
        return subprocess.Popen(["docker", "exec", "-i", self.containers(service)[0], *words], stdin=subprocess.PIPE,
                                stdout=subprocess.PIPE, text=True, env={**os.environ, **self.engine.environment})

    def redis(self, *words):
        return self.run("redis", "redis-admin", *words)

    def copies(self):
        """Durable queue -> the nodes that keep it and are in step."""
        columns = ("name", "durable", "exclusive", "online")
        listed = self.run("rabbitmq1", "rabbitmqctl", "-q", "list_queues", *columns, "--formatter", "json")
        return {queue["name"]: queue["online"] or [] for queue in json.loads(listed or "[]")
                if queue["durable"] and not queue["exclusive"]}

    def primary(self):
        """The service that runs PostgreSQL's primary, or None."""
        return next((name for name in DATABASES if self.sql("select pg_is_in_recovery()", name) == "f"), None)

    def replicas(self):
        """The replicas that follow the primary: name -> sync or async."""
        listed = self.sql("select application_name, sync_state from pg_stat_replication where state = 'streaming'")
        return dict(line.split("|") for line in listed.splitlines())

    def wait_for_replicas(self):
        eventually(lambda: sorted(self.replicas().values()) == ["async", "sync"], 300, 1, what="two replicas, one synchronous")

    def sql(self, text, service=None):
        """Runs on the primary, unless `service` names a node."""
        service = service or eventually(self.primary, 300, 1, what="a PostgreSQL primary")
        return (self.run(service, "psql", "-U", "chard", "-Atc", text) or "").strip()

    def update(self, service, *options):
        """Changes a service without waiting for it."""
        self.docker("service", "update", "--detach", "--no-resolve-image", *options, f"{NAME}_{service}")

    def update_state(self, service):
        state = json.loads(self.docker("service", "inspect", "-f", "{{json .UpdateStatus}}", f"{NAME}_{service}"))
        return (state or {}).get("State")

    def wait_for_update(self, service, wanted, seconds=240):
        eventually(lambda: self.update_state(service) == wanted, seconds, 0.5, what=f"{wanted} of {service}")

    def stop(self):
        """Removes the stack, and keeps its volumes."""
        self.docker("stack", "rm", NAME, check=False)
        eventually(lambda: not self.containers(), 180, 1, what="the end of the stack's containers")

        def are_removed():
            """Jobs leave their containers behind. Removing one fails while Swarm is removing it too."""
            ended = self.docker("ps", "-aq", "--filter", f"name=^{NAME}_").split()
            if ended:
                self.docker("rm", "--force", "--volumes", *ended, check=False)
            return not ended
        eventually(are_removed, 120, 1, what="the removal of the stopped containers")
        eventually(lambda: not self.docker("network", "ls", "-q", "--filter", f"name={NAME}_"), 60, 1,
                   what="the end of its networks")

    def remove(self):
        self.stop()
        volumes = self.docker("volume", "ls", "-q", "--filter", f"name={NAME}_").split()
        self.docker("volume", "rm", *volumes)


@contextlib.contextmanager
def running_engine():
    """The engine that CHARD_SWARM names, or one in .run/swarm, with the stack's images. Skips where none can run."""
    engine = Engine(os.environ.get("CHARD_SWARM") or ROOT / ".run" / "swarm")
    was_running = engine.process.pid
    try:
        RabbitMQ42().check()
        engine.up()
    except Failure as failure:
        pytest.skip(str(failure))
    try:
        os.environ["CHARD"] = CHARD
        images.build(engine)
        yield engine
    finally:
        if not was_running:
            engine.down()


def deployed(folder, **settings):
    """A generator for a fixture: deploys the stack, and removes it in the end."""
    with running_engine() as engine:
        if settings.get("WORKER_IMAGE") == images.HELPDESK:
            images.build(engine, [images.HELPDESK])
        stack = Stack(engine, folder, **settings)
        stack.install()
        try:
            stack.deploy()
            yield stack
        finally:
            stack.remove()
