"""`chard autoscale` on a real Docker Engine: a Swarm service of real workers grows with its queue and shrinks without one.

The workers share this machine's network, and so the servers of the other tests.
"""
import json
import os
import signal
import sys
import threading
import time
import types
import uuid

import pytest
import yaml
from interop_fixtures import CHARD, clean_environment
from support.event_monitor import EventMonitor
from support.process import WorkerProcess
from support.services import ROOT
from support.waiting import eventually

sys.path.insert(0, str(ROOT / "scripts"))

from engines import images  # noqa: E402  the folder above makes them known
from engines.engine import Engine  # noqa: E402
from servers.process import Failure  # noqa: E402

pytestmark = [pytest.mark.chard, pytest.mark.limit(400)]
IMAGE = "chard:autoscaler-test"
#: Short cooldowns; RabbitMQ counts every 5 s.
RULES = {"min": 1, "max": 4, "queue_length": {"target": 5, "up": 10, "down": 5}, "cpu": "none", "memory": "none",
         "cooldown": {"up": 5, "down": 12}, "drain": 10}


@pytest.fixture(scope="module")
def engine():
    engine = Engine(os.environ.get("CHARD_SWARM") or ROOT / ".run" / "swarm")
    if reason := engine.why_not():
        pytest.skip(f"no Docker Engine can run here: {reason}")
    was_running = engine.process.pid
    try:
        engine.up()
        if not engine.docker("image", "ls", "-q", images.BASE):
            images.build(engine, [images.BASE])
        os.environ["CHARD"] = CHARD
        images.build_chard(engine, IMAGE)
        yield engine
    except Failure as failure:
        pytest.skip(f"no Docker Engine can run here: {str(failure)[:1000]}")
    finally:
        if not was_running:
            engine.down()


class Site:
    """A Swarm service of workers for one queue, and the settings that autoscaler and workers share."""

    def __init__(self, engine, folder, queue, broker, backend, management, **rules):
        self.engine, self.folder, self.queue = engine, folder, queue
        self.name = f"scale-{uuid.uuid4().hex[:8]}"
        self.config = folder / "queues.yaml"
        self.config.write_text(yaml.safe_dump({
            "broker": {"url": broker}, "result_backend": {"url": backend}, "management": {"url": management},
            "queues": {queue: {"routes": ["ai.training.*"], "concurrency": 2, "prefetch": 2, "time_limit": 20}},
            "worker": {"grace_period": 25, "task_events": True, "heartbeat_interval": 1},
            "autoscale": {"docker": engine.environment["DOCKER_HOST"], "interval": "1s", "lock_ttl": "3s",
                          "key_prefix": f"{self.name}:", "services": {self.name: {"queues": [queue], **RULES, **rules}}},
        }))
        self.config.chmod(0o644)

    def create(self, replicas=1, *options):
        """The name of a worker must not be that of its host, which all share here."""
        self.engine.docker(
            "service", "create", "--detach", "--name", self.name, "--network", "host", "--replicas", replicas, "--no-healthcheck",
            "--stop-grace-period", "40s", "--env", "CHARD_WORKER_HOSTNAME=w{{.Task.Slot}}-{{.Task.ID}}@swarm",
            "--env", "CHARD_HEALTH_PORT=none", "--mount", f"type=bind,source={self.config},target=/chard/queues.yaml,readonly",
            *options, "--no-resolve-image", IMAGE, "worker", "-l", "info")
        eventually(lambda: self.running == replicas, 60, 0.2, what=f"{replicas} replicas")

    @property
    def replicas(self):
        return json.loads(self.engine.docker("service", "inspect", self.name))[0]["Spec"]["Mode"]["Replicated"]["Replicas"]

    @property
    def running(self):
        return len(self.engine.docker("ps", "-q", "--filter", f"name=^{self.name}\\.").split())

    def remove(self):
        self.engine.docker("service", "rm", self.name, check=False)
        eventually(lambda: not self.engine.docker("ps", "-aq", "--filter", f"name=^{self.name}\\."), 60, 0.5, what="the end of the workers")


@pytest.fixture
def site(engine, tmp_path, queue, broker_url, backend_url, services):
    sites = []

    def make(**rules):
        sites.append(Site(engine, tmp_path, queue, broker_url, backend_url, services.management, **rules))
        return sites[-1]
    yield make
    for one in sites:
        one.remove()


@pytest.fixture
def autoscaler(request, tmp_path):
    """autoscaler(site, *options) starts one; its process."""
    request.node.workers = started = []

    def start(site, *options):
        command = [CHARD, "autoscale", "--config", str(site.config), "-l", "debug", *options]
        started.append(WorkerProcess(command, tmp_path / f"autoscaler-{len(started)}.log", clean_environment()))
        started[-1].wait_for_log("autoscaler: Watching")
        return started[-1]
    yield start
    for process in started:
        if process.running:
            process.stop()


@pytest.fixture
def listener(make_app):
    listener = EventMonitor(make_app())
    yield listener
    listener.close()


def test_a_service_follows_its_queue_and_no_task_is_killed(site, autoscaler, listener, make_app, queue, tell):
    """Tasks go on while it shrinks; each begins once and ends once."""
    site = site(oldest_message="none")
    site.create()
    process = autoscaler(site)
    app, begun, sent = make_app(queue), time.monotonic(), []

    def send(count):
        sent.extend(app.send_task("ai.training.countdown", (1, 0.5)) for _ in range(count))

    send(200)
    eventually(lambda: site.replicas >= 3, 60, 0.2, what="a larger service")
    tell(f"grown {time.monotonic() - begun:.0f} s after 200 tasks were sent")
    while not (site.replicas == 1 and site.running == 1):
        assert time.monotonic() < begun + 240, process.tail()
        send(1)
        time.sleep(0.5)
    tell(f"shrunk again after {time.monotonic() - begun:.0f} s and {len(sent)} tasks")
    assert all(result.get(timeout=60) == {"steps": 1} for result in sent)
    for kind in ("task-started", "task-succeeded"):
        eventually(lambda: len(listener.all(kind)) >= len(sent), 30, what=f"{kind} of all")
        assert sorted(event["uuid"] for event in listener.all(kind)) == sorted(result.id for result in sent)

    decisions = listener.all("autoscaler-decision")
    assert [(one["from"], one["to"]) for one in decisions][0][0] == 1 and decisions[-1]["to"] == 1
    assert all(after["from"] == before["to"] for before, after in zip(decisions, decisions[1:]))
    assert {one["rule"] for one in decisions} <= {"queue_length", "idle"}
    assert all(one["applied"] and not one["dry_run"] and one["error"] is None for one in decisions)
    first = decisions[0]
    assert first["rule"] == "queue_length" and f"queue {queue} holds" in first["reason"]
    assert first["metrics"]["queue_length"] > 10 and first["service"] == site.name
    status = listener.all("autoscaler-status")[-1]
    assert status["leader"] and status["services"][0]["max"] == 4 and status["hostname"].startswith("autoscaler@")
    assert not any(name.startswith("autoscaler@") for name in listener.state.workers)


def settings_of(site):
    """All that the engine knows of the service but the number of replicas."""
    spec = json.loads(site.engine.docker("service", "inspect", site.name))[0]["Spec"]
    return {**spec, "Mode": None}


def test_a_dry_run_changes_nothing_and_a_full_swarm_is_not_asked_for_more(site, autoscaler, listener, make_app, queue):
    """Somebody changes the service all the time meanwhile, so that the engine refuses stale versions."""
    site = site()
    site.create(1, "--replicas-max-per-node", "2", "--label", "kept=1")
    before, app = settings_of(site), make_app(queue)
    # Only a demand that lasts ten seconds counts, and this one must still exceed `max` when two replicas run.
    results = [app.send_task("ai.training.countdown", (1, 1)) for _ in range(300)]
    dry = autoscaler(site, "--dry-run")
    found = eventually(lambda: listener.all("autoscaler-decision"), 60, what="a decision")[0]
    assert found["dry_run"] and not found["applied"] and found["from"] == 1 < found["to"] and found["error"] is None
    dry.stop()
    assert site.replicas == 1 and "Would scale" in dry.log()

    over = threading.Event()

    def disturb():
        while not over.wait(0.1):
            site.engine.docker("service", "update", "--detach", "--label-add", f"now={time.monotonic()}", site.name, check=False)
    disturber = threading.Thread(target=disturb)
    disturber.start()
    try:
        process = autoscaler(site)
        eventually(lambda: site.replicas > 1, 60, 0.2, what="a larger service")
    finally:
        over.set()
        disturber.join()
    eventually(lambda: site.replicas > 2, 60, 0.2, what="more than there is place for")
    process.wait_for_log("cannot place all", 60)
    wanted = site.replicas
    after = settings_of(site)
    after["Labels"].pop("now")
    assert after == before
    assert all(result.get(timeout=150) == {"steps": 1} for result in results)
    assert max(event["to"] for event in listener.all("autoscaler-decision")) == wanted and site.running <= 2


def test_a_leader_that_was_frozen_changes_nothing(site, autoscaler, listener, make_app, queue):
    site = site()
    site.create()
    first = autoscaler(site)
    first.wait_for_log("autoscaler: Leading")
    second = autoscaler(site)
    second.wait_for_log("autoscaler: Another autoscaler is the leader")
    first.signal(signal.SIGSTOP)
    second.wait_for_log("autoscaler: Leading", 60)
    app = make_app(queue)
    # Ten seconds later, more must be left than one replica completes within `drain`.
    results = [app.send_task("ai.training.countdown", (1, 0.5)) for _ in range(200)]
    first.signal(signal.SIGCONT)
    first.wait_for_log("Lost the leader lock")
    eventually(lambda: site.replicas > 1, 60, 0.2, what="a larger service")
    assert all(result.get(timeout=100) == {"steps": 1} for result in results)
    assert {event["pid"] for event in listener.all("autoscaler-decision")} == {second.pid}
    seen = {event["pid"]: event["leader"] for event in listener.all("autoscaler-status")}
    assert seen == {first.pid: False, second.pid: True}


def test_one_that_cannot_reach_its_engine_lets_another_lead(site, autoscaler, tmp_path):
    site = site()
    settings = yaml.safe_load(site.config.read_text())
    settings["autoscale"]["docker"] = f"unix://{tmp_path}/nowhere.sock"
    blind = types.SimpleNamespace(config=tmp_path / "blind.yaml")
    blind.config.write_text(yaml.safe_dump(settings))
    first = autoscaler(blind)
    first.wait_for_log("autoscaler: Leading")
    second = autoscaler(site)
    second.wait_for_log("autoscaler: Leading", 60)
    assert "Released the leader lock" in first.log()
    second.stop()
    time.sleep(3)
    assert first.log().count("autoscaler: Leading") == 1, "it asked for the lock again"
