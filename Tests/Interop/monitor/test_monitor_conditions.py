"""Conditions of the broker, of workers' machines and of the event stream, made on real servers, and who is told of them."""
import json
import os
import re
import signal
import time
import urllib.parse
import uuid
from collections.abc import Callable
from typing import Any

import pytest
from conftest import Workers
from support import catalogue, cluster
from support.broker import Bare
from support.cluster import SecondNode
from support.event_sender import EventSender, received
from support.management import Management
from support.monitor import Monitor
from support.page_fixtures import LOOKS, MARKS, _browser, cells, flaws  # noqa: F401
from support.waiting import eventually
from test_monitor_alerts import settings, told  # noqa: F401

pytestmark = pytest.mark.chard

OPEN = {"FLOWER_UNAUTHENTICATED_API": "true"}


@pytest.fixture
def place(vhost, new_monitor, tmp_path, services):
    """A vhost with a monitor: `.start(settings)`, `.worker(queue)`."""
    workers = Workers(tmp_path, vhost, services.backend)

    class Place:
        url, worker = vhost, workers

        @staticmethod
        def start(settings, **more):
            return new_monitor(settings, broker=vhost, env=OPEN, **more)

    yield Place
    workers.end()


def findings(monitor, text):
    return [one for one in monitor.json("/api/v1/findings")["findings"] if text in one["text"]]


# --- the broker -------------------------------------------------------------------------------------------------------

def test_an_alarm_of_the_broker(place, told, services, alone):
    place.start(settings(told, broker_alarm={"for": 0}))
    with services.alarm("memory"):
        alert = eventually(lambda: told.fired("broker-alarm"), 30, what="the alert")[0]
        assert alert["severity"] == "critical" and "memory" in alert["text"]
    eventually(lambda: told.resolved("broker-alarm", alert["subject"]), 30, what="its end")


def test_a_management_api_that_does_not_answer(place, told, proxy, services):
    management = proxy(services.management)
    monitor = place.start(settings(told, broker_silent={"for": "500ms"}), management=management.url)
    monitor.eventually("/broker", lambda answer: "running" in answer.text, what="the node")
    assert not told.fired("broker-silent")
    management.refuse()
    alert = eventually(lambda: told.fired("broker-silent"), what="the alert")[0]
    assert "management API is unavailable" in alert["text"] and "guest:guest" not in json.dumps(told.notices())
    management.up()
    eventually(lambda: told.resolved("broker-silent"), what="its end")


@MARKS[1]
def test_a_node_of_the_broker_that_dies(place, told, services, tmp_path, management, _browser, alone):
    """A second node joins the cluster, is killed, and comes back. It had a copy of a quorum queue."""
    (tmp_path / "node").mkdir()
    node = SecondNode(services, tmp_path / "node")
    copied = f"copied-{uuid.uuid4().hex[:6]}"
    try:
        client = Bare(place.url)
        client.declare(copied, **{"x-queue-type": "quorum"})
        client.close()
        monitor = place.start({**settings(told, broker_node={"for": "200ms"}), "broker_interval": "1s"})
        monitor.eventually("/broker", lambda answer: cluster.NAME in answer.text, what="the second node")
        assert not told.fired("broker-node")

        def nodes():
            return {one["name"]: one for one in monitor.json("/api/v1/broker")["nodes"]}
        eventually(lambda: nodes()[cluster.NAME]["queues_held"] == 1, 30, what="its copy of the queue")
        # The second node has no plugin that tells its figures.
        truth = eventually(lambda: "fd_total" in (found := management.call("GET", "/nodes/rabbit@localhost")) and found)
        first = eventually(lambda: (found := nodes()["rabbit@localhost"])["run_queue"] is not None and found)
        assert (first["memory_limit"], first["descriptors_total"]) == (truth["mem_limit"], truth["fd_total"])
        assert first["is_running"] and first["uptime"] > 1
        node.kill()
        eventually(lambda: not nodes()[cluster.NAME]["is_running"], 30, what="its end on the page")
        look_at_a_broken_cluster(_browser, monitor.url.rstrip("/"), copied)
        alert = eventually(lambda: told.fired("broker-node"), 30, what="the alert")[0]
        assert (alert["subject"], alert["severity"]) == (cluster.NAME, "critical") and "is down" in alert["text"]
        node.start()
        eventually(lambda: told.resolved("broker-node", cluster.NAME), 30, what="its end")
    finally:
        node.leave()
    eventually(lambda: [one["name"] for one in management.call("GET", "/nodes")] == ["rabbit@localhost"])


def look_at_a_broken_cluster(browser, url, queue):
    for look in LOOKS:
        found = flaws(browser, url, {"broker-broken": "/broker"}, look)
        assert not found, json.dumps(found, indent=1)
    browser.look()
    browser.open(f"{url}/broker")
    browser.wait_text(".findings", f"Broker node {cluster.NAME} is down.")
    assert "without a majority" in browser.wait_text(".findings", f"Queue {queue} is not in sync on {cluster.NAME}.")
    row = cells(browser)[queue]
    assert (row["In sync"], row["Missing"]) == ("no majority", cluster.NAME)
    assert cells(browser)[cluster.NAME]["State"] == "down"


# --- workers' machines ------------------------------------------------------------------------------------------------

def percent(alert):
    return float(re.search(r"([\d.,]+)\s?%", alert["text"])[1].replace(",", ""))


@pytest.mark.heavy
def test_a_machine_with_more_to_do_than_it_can(place, told, make_app):
    """The worker really burns. What is told is the machine's load, whatever else runs on it."""
    processors = len(os.sched_getaffinity(0))
    worker = place.worker("q", options=["-E"], concurrency=2 * processors)
    app = make_app("q", broker=place.url)
    for _ in range(2 * processors):
        app.send_task("examples.burn", (60,))
    monitor = place.start(settings(told, worker_cpu={"for": "200ms", "threshold": 5}))
    name = worker.command[worker.command.index("-n") + 1]
    # A worker that is so busy may not answer in time at first, and is asked again after half a minute only.
    eventually(lambda: monitor.json("/api/workers?refresh=1").get(name, {}).get("stats"), what="how many processors it has")
    alert = eventually(lambda: told.fired("worker-cpu", name), 45, what="the alert")[0]
    load = os.getloadavg()[0] / processors * 100
    assert percent(alert) > 5 and abs(percent(alert) - load) < 15 + load * 0.2
    worker.kill()                                         # a shutdown would wait for the tasks


def test_a_machine_that_runs_out_of_memory(place, told):
    """What is told is what the machine, or its control group, says."""
    worker = place.worker("q", options=["-E"])
    name = worker.command[worker.command.index("-n") + 1]
    monitor = place.start(settings(told, worker_memory={"for": "200ms", "threshold": 1}))
    alert = eventually(lambda: told.fired("worker-memory", name), what="the alert")[0]
    machine = monitor.json(f"/api/workers?workername={name}&refresh=1")[name]["stats"]["chard"]["machine"]
    used = (1 - machine["memory_available"] / machine["memory_total"]) * 100
    assert abs(percent(alert) - used) < 15
    facts = dict(line.split(":") for line in open("/proc/meminfo").read().splitlines())
    assert machine["memory_total"] <= int(facts["MemTotal"].split()[0]) * 1024


# --- events -----------------------------------------------------------------------------------------------------------

@pytest.mark.heavy
def test_events_that_waited_too_long_are_missed_and_not_in_silence(place, vhost):
    """The monitor's process stands still for longer than events may wait in the broker."""
    monitor = place.start({"event_patience": "2s"})
    with EventSender(vhost, monitor) as sender:
        assert not findings(monitor, "waited in the broker")
        monitor.process.signal(signal.SIGSTOP)
        try:
            for _ in range(250):              # 50 MB: more than sockets hold, so what comes behind it waits in the broker
                sender.send(received(str(uuid.uuid4()), padding="x" * 200_000))
            for _ in range(2000):             # and more than the broker hands on before it must
                sender.send(received(str(uuid.uuid4())))
            lost, after = str(uuid.uuid4()), str(uuid.uuid4())
            sender.send(received(lost))
            sent = time.monotonic()
            eventually(lambda: time.monotonic() - sent > 4, 15, 0.1, what="more than its patience")
            sender.send(received(after))
        finally:
            monitor.process.signal(signal.SIGCONT)
        monitor.eventually(f"/api/task/info/{after}", lambda answer: answer.status == 200, what="the event after")
    found = eventually(lambda: findings(monitor, "waited in the broker for longer than 2"), 60, what="the finding")[0]
    assert found["severity"] == "note" and "the monitor stood still" in monitor.log()
    monitor.get(f"/api/task/info/{lost}", 404)


def test_workers_that_run_tasks_without_telling_are_a_finding(place, make_app):
    worker = place.worker("q")                                                        # without -E
    monitor = place.start({"enable_events": False})
    name = worker.command[worker.command.index("-n") + 1]
    # What it answers at first has no counts yet: those are in its regular heartbeats, as its load is.
    monitor.eventually("/workers", lambda answer: re.search(r"15 minutes: \d", answer.text), what="a heartbeat")
    assert not findings(monitor, "without sending task events")
    app = make_app("q", broker=place.url)
    for number in range(5):
        app.send_task("examples.add", (1, number)).get(timeout=20)
    found = eventually(lambda: findings(monitor, "without sending task events"), 60, 0.2, what="the finding")[0]
    assert name in found["text"] and found["link"] == "/workers/" + urllib.parse.quote(name)
    def switch():
        return re.search(r'value="(\w+)" role="switch" aria-checked="(\w+)"[^>]*> ?Task events: <b>([^<]+)', monitor.get(f"/workers/{name}").text).groups()
    assert switch() == ("yes", "false", "off")
    monitor.act("worker-events", f"/workers/{name}", worker=name, enable="yes")
    assert switch() == ("no", "true", "on")
    done = [app.send_task("examples.add", (1, number)) for number in range(3)]
    for task in done:
        monitor.eventually(f"/api/task/info/{task.id}", lambda answer: answer.status == 200, what="its events")


def test_numbers_that_are_none_harm_nobody(place, vhost):
    """Python's JSON may hold NaN and Infinity, and workers may tell any number: every page goes on."""
    monitor = place.start({})
    strange = [float("nan"), float("inf"), float("-inf"), 1e308, -1e308, 2 ** 63 - 1, -2 ** 63, 10 ** 400, "x", None, [], {}]
    with EventSender(vhost, monitor) as sender:
        for number, value in enumerate(strange):
            heartbeat = {"type": "worker-heartbeat", "hostname": f"w{number}@strange", "timestamp": time.time(), "pid": 1,
                         "clock": value, "utcoffset": value, "freq": value, "active": value, "processed": value,
                         "loadavg": [value, value, value], "sw_ident": "x", "sw_ver": "1", "sw_sys": "y"}
            task = received(f"strange-{number}", hostname=f"w{number}@strange", clock=value, retries=value, eta=value,
                            expires=value)
            done = {**received(f"strange-{number}"), "type": "task-succeeded", "hostname": f"w{number}@strange",
                    "runtime": value, "timestamp": value, "result": "1"}
            for event in (heartbeat, {**heartbeat, "timestamp": value, "hostname": f"v{number}@strange"}, task, done):
                sender.send(event)
        last = str(uuid.uuid4())
        sender.send(received(last))
    monitor.eventually(f"/api/task/info/{last}", lambda answer: answer.status == 200, what="the last event")
    for path in ("/", "/workers", "/tasks", "/queues", "/alerts", "/broker", "/workflows", "/metrics", "/api/workers",
                 "/api/tasks", "/api/v1/overview", "/api/v1/tasks", "/api/v1/findings"):
        monitor.get(path)
    for number in range(len(strange)):
        monitor.get(f"/tasks/strange-{number}", None)
    monitor.get("/workers/w0@strange")
    assert monitor.process.running


def test_who_may_only_listen_hears_the_workers(place: Any, new_monitor: Callable[..., Monitor],
                                               management: Management) -> None:
    """As Celery's receiver does with the same rights; what is refused is told."""
    name, vhost = f"listener-{uuid.uuid4().hex[:8]}", place.url.rsplit("/", 1)[1]
    rights = "^celeryev.*"
    process = place.worker("heard", options=["-E"])
    management.call("PUT", f"/users/{name}", {"password": "secret", "tags": ""})
    try:
        management.call("PUT", f"/permissions/{vhost}/{name}", {"configure": rights, "write": rights, "read": rights})
        monitor = new_monitor({"read_only": True}, broker=re.sub("//.*?@", f"//{name}:secret@", place.url), env=OPEN)
        monitor.eventually("/workers", lambda answer: process.name in answer.text, 30, "the worker")
        monitor.eventually("/workers", lambda answer: "inspect or control workers" in answer.text, 30, "a word of what is refused")
        assert findings(monitor, "no permission for remote control")
    finally:
        management.call("DELETE", f"/users/{name}")


# --- stores -----------------------------------------------------------------------------------------------------------

def test_the_stores_are_told_by_the_api(place, services, chard, tmp_path):
    """Real shards: what the API tells is what `chard shards status` prints, and a server that is down is named."""
    secret = services.store("postgres2").replace("postgres@", "postgres:hidden-word@")
    top = {"shards": {"partition_width": 10, "servers": {
        "a": {"url": services.store("postgres1"), "tenants": "0..99999"},
        "b": {"url": secret.rsplit(":", 1)[0] + ":9/nothing", "tenants": "100000..199999"}}}}
    only = {"shards": {**top["shards"], "servers": {"a": top["shards"]["servers"]["a"]}}}
    chard("shards", "migrate", "--config", str(catalogue.write(tmp_path / "a.yaml", {"q": catalogue.queue(["q.*"])}, **only)))
    monitor = place.start({}, top=top)
    found = monitor.json("/api/v1/shards")
    one, other = sorted(found["servers"], key=lambda server: server["name"])
    assert (one["name"], one["kind"], one["problem"]) == ("a", "PostgreSQL", None)
    assert other["name"] == "b" and other["problem"]
    assert "Partitions" in one["facts"] and other["facts"] == {}
    tables = {table["title"]: table for table in found["tables"]}
    assert tables["Tenant table partitions"]["columns"][0] == "Partition"
    assert "hidden-word" not in json.dumps(found) + monitor.log()


def test_without_stores_the_api_tells_of_none(place):
    assert place.start({}).json("/api/v1/shards") == {"servers": [], "tables": []}
