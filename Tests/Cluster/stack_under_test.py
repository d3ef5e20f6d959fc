"""The whole stack on a Docker Engine of its own: deployed as it ships, with fewer replicas and with ports that are free."""
import contextlib
import json
import os
import re
import shutil
import subprocess
import time

import pytest
from engines import images
from engines.engine import Engine
from interop_fixtures import CHARD
from servers import ports
from servers.debian13 import RabbitMQ42
from servers.process import Failure
from support.services import ROOT
from support.waiting import eventually

NAME = "chardtest"
PORTS = ("AMQP", "REDIS", "MONITOR", "MANAGEMENT", "STATS", "CONSUL", "PROMETHEUS", "JAEGER", "GRAFANA", "GATEWAY")


def copy_files(folder):
    """The stack as it ships, prepared: with secrets of its own and names of configs that fit."""
    shutil.copytree(ROOT / "deploy", folder / "deploy", ignore=shutil.ignore_patterns("secrets"))
    shutil.copy(ROOT / "swarm-stack.yml", folder)
    prepare(folder)


def prepare(folder):
    subprocess.run([folder / "deploy" / "prepare"], check=True, capture_output=True)


class Stack:
    """`engine` runs. The files are copied to `folder`, with secrets of their own. `host`: where its ports are."""

    def __init__(self, engine, folder, host="127.0.0.1", **settings):
        self.engine, self.folder, self.host = engine, folder, host
        first = ports.choose()
        self.ports = {name: first + offset for offset, name in enumerate(PORTS)}
        copy_files(folder)
        laptop = dict(re.findall(r"^(\w+)=(\S+)", (ROOT / "deploy" / "laptop.env").read_text(), re.M))
        self.settings = {**laptop, "STACK": NAME, "SUBNET": "10.78.0.0/20",
                         "DOCKER_SOCKET": engine.environment["DOCKER_HOST"].removeprefix("unix://"),
                         **{f"{name}_PORT": str(port) for name, port in self.ports.items()}, **settings}

    def secret(self, name):
        return (self.folder / "deploy" / "secrets" / name).read_text()

    @property
    def broker(self):
        return f"amqp://chard:{self.secret('rabbitmq_password')}@{self.host}:{self.ports['AMQP']}//"

    @property
    def backend(self):
        return f"redis://:{self.secret('redis_password')}@{self.host}:{self.ports['REDIS']}/0"

    def docker(self, *words, **options):
        return self.engine.docker(*words, **options)

    def deploy(self):
        done = subprocess.run(["docker", "stack", "deploy", "--resolve-image", "never", "-c", "swarm-stack.yml", NAME],
                              cwd=self.folder, env={**os.environ, **self.engine.environment, **self.settings},
                              stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=120)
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
            behind = self.missing()
        return time.monotonic() - begun

    def troubles(self, names):
        """The last errors and lines of services that do not come up."""
        told = []
        for name in names:
            errors = self.docker("service", "ps", "--no-trunc", "--format", "{{.CurrentState}}: {{.Error}}", name, check=False)
            container = self.docker("ps", "-aq", "--latest", "--filter", f"name=^{name}\\.", check=False)
            log = subprocess.run(["docker", "logs", "--tail", "20", container], capture_output=True, text=True, timeout=30,
                                 env={**os.environ, **self.engine.environment}) if container else None
            lines = f"{log.stdout}{log.stderr}".splitlines() if log else []
            told.append("\n    ".join([name, *errors.splitlines()[:3], *lines]))
        return "\n".join(told)

    def containers(self, service=None):
        """Ids of the running containers of one service, or of all."""
        return self.docker("ps", "-q", "--filter", f"name=^{NAME}_{service}\\." if service else f"name=^{NAME}_").split()

    def scale(self, service, replicas):
        self.docker("service", "scale", "--detach", f"{NAME}_{service}={replicas}")

    def run(self, service, *words):
        """A command in one of its containers; the output, or None when it fails."""
        found = self.containers(service)
        if not found:
            return None
        done = subprocess.run(["docker", "exec", found[0], *words], capture_output=True, text=True, timeout=60,
                              env={**os.environ, **self.engine.environment})
        return done.stdout if done.returncode == 0 else None

    def redis(self, *words):
        return self.run("redis", "sh", "-c", 'REDISCLI_AUTH="$(cat /run/secrets/redis_password)" redis-cli "$@"', "-", *words)

    def sql(self, text, service="postgres"):
        return (self.run(service, "psql", "-U", "chard", "-Atc", text) or "").strip()

    def update(self, service, *options):
        """Changes a service without waiting for it."""
        self.docker("service", "update", "--detach", "--no-resolve-image", *options, f"{NAME}_{service}")

    def update_state(self, service):
        state = json.loads(self.docker("service", "inspect", "-f", "{{json .UpdateStatus}}", f"{NAME}_{service}"))
        return (state or {}).get("State")

    def wait_for_update(self, service, wanted, seconds=240):
        eventually(lambda: self.update_state(service) == wanted, seconds, 0.5, what=f"{wanted} of {service}")

    def remove(self):
        self.docker("stack", "rm", NAME, check=False)
        eventually(lambda: not self.containers(), 180, 1, what="the end of the stack's containers")
        ended = self.docker("ps", "-aq", "--filter", f"name=^{NAME}_").split()         # jobs leave theirs behind
        if ended:
            self.docker("rm", "--force", "--volumes", *ended)
        eventually(lambda: not self.docker("network", "ls", "-q", "--filter", f"name={NAME}_"), 60, 1,
                   what="the end of its network")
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
        stack = Stack(engine, folder, **settings)
        try:
            stack.deploy()
            yield stack
        finally:
            stack.remove()
