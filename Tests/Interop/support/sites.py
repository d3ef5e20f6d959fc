"""Monitors in known states, each in its own virtual host, for the tests of pages with and without a browser.

Each context manager takes the servers and an empty folder, and yields a `House`.
"""
import json
import random
import socket
import uuid
from collections.abc import Iterator
from contextlib import closing, contextmanager
from pathlib import Path
from types import SimpleNamespace

import yaml
from celery import chain, group
from conftest import CHARD, Command, clean_environment

from . import catalogue, consul
from .browser import Browser
from .http_server import Endpoint
from .looking import QUEUE, House
from .monitor import Monitor
from .ports import own_port
from .postgres import new_database
from .process import WorkerProcess
from .reader import Reader
from .services import Services

IDLE = "nobody-reads"
QUIET = "nobody-reads-either"
DEAD = f"{QUEUE}.dead"
BROKEN_BODY = b"\x00\xffnot json"
USERS = {"eve": {"password": "viewer-password"}, "oscar": {"password": "operator-password", "role": "operator"}}
DOCUMENTS = 3


@contextmanager
def plain(services: Services, folder: Path, **options: object) -> Iterator[House]:
    """`options` are those of `House`. `.chard(*words)` runs a command with the monitor's settings."""
    with (services.virtual_host("site") as broker,
          closing(House(folder, broker, services.backend, services.management, **options)) as house):
        command = Command(broker, services.backend, folder, services.management)
        house.chard = lambda *words: command(*words, "--config", house.monitor.config)[0].strip()
        yield house


@contextmanager
def running(house: House, *words: str) -> Iterator[WorkerProcess]:
    """Runs `chard` with the monitor's settings."""
    command = [CHARD, *words, "--config", str(house.monitor.config), "-b", house.broker, "--result-backend",
               house.backend]
    process = WorkerProcess(command, house.monitor.config.parent / f"{words[0]}.log", clean_environment())
    try:
        yield process
    finally:
        process.stop()


@contextmanager
def empty(services: Services, folder: Path) -> Iterator[SimpleNamespace]:
    """Only a monitor, with nothing configured: `.monitor`, `.url` and `.broker`."""
    with services.virtual_host("site") as broker:
        monitor = Monitor(CHARD, folder, clean_environment(), broker, services.backend, services.management,
                          {"broker_interval": "300ms", "alerts": {"enabled": True}}, {"lonely": {}},
                          top={"beat": {"key_prefix": uuid.uuid4().hex}})
        try:
            yield SimpleNamespace(monitor=monitor, url=monitor.url.rstrip("/"), broker=broker)
        finally:
            monitor.stop()


@contextmanager
def with_tasks(services: Services, folder: Path) -> Iterator[House]:
    """`.tasks` has the ID of a task of each kind."""
    with plain(services, folder) as house:
        house.tasks = tasks = {
            "succeeded": house.send("add", 19, 23), "failed": house.send("fail", "the disk is full"),
            "retried": house.send("retry", 1, 0.1), "waiting": house.send("add", 1, 1, queue=IDLE),
            "running": house.send("sleep", 3600)}
        last = chain(house.signature("add", 1, 2), group(house.signature("add", n) for n in range(8)),
                     house.signature("echo")).apply_async()
        tasks["root"] = last.parent.parent.id if last.parent.parent else last.parent.id
        last.get(timeout=30)
        for kind, state in (("succeeded", "SUCCESS"), ("failed", "FAILURE"), ("retried", "SUCCESS"),
                            ("waiting", "PENDING"), ("running", "STARTED"), ("root", "SUCCESS")):
            house.seen(tasks[kind], state)
        house.all_seen([task.id for task in (*last.parent.results, last)], "SUCCESS")
        yield house
        house.app.control.revoke(tasks["running"], terminate=True)


@contextmanager
def with_queues(services: Services, folder: Path) -> Iterator[House]:
    """Three messages have no consumer, one runs and two are dead letters. A beat has the key prefix `.beat`."""
    prefix = f"site-{uuid.uuid4().hex[:8]}:"
    entries = {
        "tick": {"task": "examples.add", "args": [1, 1], "schedule": 1.0, "queue": QUEUE},
        "weekly-report": {"task": "reports.weekly", "schedule": {"crontab": "0 4 * * mon"},
                          "timezone": "Europe/Berlin"},
        "asleep": {"task": "reports.never", "schedule": "1h", "enabled": False}}
    top = {"beat": {"key_prefix": prefix, "entries": entries}}
    with plain(services, folder, settings={"broker_interval": "300ms"}, top=top) as house, running(house, "beat"):
        house.beat = prefix
        house.bare.declare(IDLE)
        for n in range(3):
            house.send("add", n, n, queue=IDLE)
        sleeping = house.seen(house.send("sleep", 3600), "STARTED")
        for n in range(2):
            house.bare.send_task(QUEUE, "never.heard", [n])
        house.eventually(lambda: house.bare.ready(DEAD) == 2, "the dead letters")
        house.monitor.eventually("/queues", lambda answer: IDLE in answer.text and "2 dead letters" in answer.text)
        house.eventually(lambda: house.redis.hget(f"{prefix}last", "tick"), "a run of tick")
        yield house
        house.app.control.revoke(sleeping, terminate=True)


def add_dead_letters(house: House) -> None:
    """The worker rejects three messages of an unknown task, one with a broken body, and one that raises Reject."""
    for n in range(3):
        house.bare.send_task(QUEUE, "never.heard", [n], {"password": "hush", "plain": f"text {n}"}, f"unknown-{n}")
    house.bare.publish(QUEUE, BROKEN_BODY, {"task": "a.b", "id": "broken"}, content_type="application/json",
                       content_encoding="utf-8")
    house.send("reject", task_id="rejected")
    house.eventually(lambda: house.bare.ready(DEAD) == 5, "five dead letters")
    house.monitor.eventually("/dead-letters", lambda answer: "5 messages" in answer.text)


@contextmanager
def with_alerts(services: Services, folder: Path) -> Iterator[House]:
    """The monitor needs a login. Its webhook posts to `.webhook`, and its Slack refuses connections."""
    with closing(Endpoint()) as webhook:
        webhook.on("/hook", (200, {}))
        alerts = {"interval": "200ms", "resolve_after": "300ms", "webhook": {"url": f"{webhook.url}/hook"},
                  "slack": {"url": f"http://127.0.0.1:{own_port()}/services/T0/B0/very-secret"},
                  "rules": {"no-consumer": {"for": 0}, "dead-letters": {"for": 0}, "error-rate": {"for": "1h"}}}
        settings = {"broker_interval": "300ms", "alerts": alerts, "access": {"users": USERS, "login_rate": 10000}}
        with plain(services, folder, settings=settings, basic=("oscar", USERS["oscar"]["password"])) as house:
            house.webhook = webhook
            yield house


def fire_alerts(house: House, *queues: str) -> None:
    """Creates queues that have a message and no consumer, and waits for their alerts."""
    for queue in queues:
        house.bare.declare(queue)
        house.bare.publish(queue, b"{}")
    house.monitor.eventually("/alerts", lambda answer: all(
        f'Acknowledge no-consumer {queue}"' in answer.text for queue in queues))


def log_in(page: Reader | Browser, url: str, name: str) -> None:
    page.open(f"{url}/alerts")
    page.fill("input[name=name]", name)
    page.fill("input[name=password]", USERS[name]["password"])
    page.click(".login button")
    page.wait_text(".side:has(.who)", name)  # On a phone, the name is in the closed menu.


def step(name: str, *args: object, **more: object) -> dict[str, object]:
    return {"task": f"examples.{name}", "args": list(args), "queue": QUEUE, **more}


ORDER = {"process": "order", "version": "1.0.0", "input": {"amount": "int"}, "output": "{{charge.result}}", "steps": {
    "reserve": step("add", "{{input.amount}}", 1, undo=step("echo", "<i>released</i>")),
    "approve": {"approval": {"role": "manager"}, "after": "reserve"},
    "charge": step("add", "{{reserve.result}}", 1, after="approve"),
}}
#: With these settings, oscar may not decide for the role `manager`.
OTHER_APPROVERS = {"access": {"users": USERS,
                              "approvers": {"manager": {"people": ["ann@example.org", "bob"], "groups": ["leads"]}}}}


@contextmanager
def with_processes(services: Services, folder: Path) -> Iterator[House]:
    """A process database, which `.top` names, and a worker that drives its processes."""
    with new_database(services.store("postgres1")) as url:
        top = {"processes": {"url": url}}
        with (plain(services, folder, settings={"alerts": {"enabled": True, "interval": "300ms"}}, top=top) as house,
              running(house, "worker", "-Q", "chard.process") as driver):
            driver.wait_for_log("ready", 30)
            house.top = top
            yield house


def publish(house: House, definition: dict[str, object]) -> None:
    file = house.monitor.config.parent / f"{definition['process']}-{definition['version']}.yaml"
    file.write_text(yaml.safe_dump(definition, sort_keys=False))
    house.chard("process", "publish", file)


def start_order(house: House) -> str:
    """Starts a process with a secret and a long input, which then waits for an approval. Returns its ID."""
    publish(house, {**ORDER, "input": {"amount": "int", "card_token": "string", "notes": "any"}})
    notes = {f"line {n}": "a long input" for n in range(60)}
    process = house.chard("process", "start", "order",
                          json.dumps({"amount": 40, "card_token": "hunter2", "notes": notes}))
    house.monitor.eventually("/approvals", lambda answer: process in answer.text)
    return process


def start_double_success(house: House, name: str) -> None:
    """Starts a process with a loop and branches, which becomes stuck because its step `charge` succeeds twice."""
    publish(house, {"process": "twice", "version": "1.0.0", "steps": {
        "poll": step("add", "{{loop.round}}", 0, repeat={"until": "{{result}} == 2", "max": 5}),
        "risky": step("fail", "no stock", after="poll", catch={"*": "handler"}),
        "handler": step("echo", "{{risky.error_type}}"),
        "normal": step("echo", "ok", after="risky"),
        # Its first attempt stays in a queue without consumers, and the test reports for it.
        "charge": step("echo", 1, after=["handler", "normal"], queue="unconsumed", undo=step("echo", "refund")),
        "yes": {"approval": "manager", "after": "charge"},
        "late": {"wait": "2d", "after": "charge"},
        "decision": {"first": ["yes", "late"]},
    }, "finally": {"unlock": step("echo", "{{process.status}}")}})
    house.chard("process", "start", "twice", "--id", name)

    def call() -> object:
        shown = json.loads(house.chard("process", "show", name, "--json"))
        return shown["steps"]["charge"]["status"] == "running" and [shown["state"]["steps"]["charge"]["call"]]

    calls = house.eventually(call, "the step charge")
    house.chard("process", "resolve", name, "charge", "1")
    house.app.send_task("chard.process.done", [1, name, *calls], queue="chard.process")


@contextmanager
def with_consul(services: Services, folder: Path) -> Iterator[House]:
    """`.agent` knows a healthy worker (`.well`), an unreachable one (`.lost`), a beat and two other services.

    The house's own worker does not register.
    """
    (folder / "consul").mkdir()
    agent, port = consul.single(folder / "consul", check_update_interval="1s")
    try:
        agent.client = consul.Consul(f"http://127.0.0.1:{port}")
        consul.eventually(lambda: agent.client.leader, 60, what="Consul")
        section = {"url": agent.client.url, "check_interval": "1s", "check_timeout": "1s"}
        beat = {"lock": "consul", "entries": {"tick": {"task": "examples.add", "args": [1, 1], "schedule": "1h"}}}
        top = {"consul": section, "beat": beat}
        with (plain(services, folder, settings={"broker_interval": "300ms"}, top=top) as house,
              running(house, "beat"), socket.socket() as dead):
            house.agent = agent
            house.well = house.start("well", consul={**section, "tags": ["blue"], "meta": {"rack": "7"}})
            # The worker does not listen at this address, so its check fails.
            house.lost = house.start("lost", consul={**section, "address": "127.0.0.9"})
            agent.client.register("postgres", "10.0.0.5", 5432, ["primary"])
            dead.bind(("127.0.0.1", 0))
            port = dead.getsockname()[1]
            agent.client.call("PUT", "agent/service/register", {
                "ID": "cache-1", "Name": "cache", "Address": "127.0.0.1", "Port": port, "Tags": ["replica"],
                "Check": {"Name": "port of the cache", "TCP": f"127.0.0.1:{port}", "Interval": "1s", "Timeout": "1s"}})
            yield house
    finally:
        agent.end()


def instances(page: Reader) -> dict[str, dict[str, str]]:
    """The rows of the Services page, by the instance's ID."""
    return {key.partition("/")[2]: row for key, row in page.cells().items() if "Address" in row}


def settled_services(house: House) -> Reader:
    """The Services page, once it has the result of every check."""
    page = Reader()
    page.open(f"{house.url}/services")

    def is_complete() -> bool:
        rows = instances(page)
        states = [rows.get(f"chard-worker-{name}", {}).get("State", "").split(" ")[0]
                  for name in (house.well, house.lost)]
        return states == ["passing", "critical"] and "refused" in rows.get("cache-1", {}).get("Checks", "")

    page.until(is_complete, "the result of every check")
    # A new check is critical without output. Consul publishes each check's output after a random delay, and the monitor
    # caches its findings, so the unreachable worker's finding may be the last to change.
    page.wait_text(".findings", "refused")
    return page


@contextmanager
def with_stores(services: Services, folder: Path, sections: dict[str, object]) -> Iterator[House]:
    """A second worker has stored rows and documents (in `.collection`) for the two `.tenants`."""
    settings = catalogue.queue(["data.processing.*"], concurrency=4)
    config = catalogue.write(folder / "stores.yaml", {"stores": settings}, **sections)
    Command(services.broker, services.backend, folder)("shards", "migrate", "--config", str(config))
    with plain(services, folder, top=sections) as house:
        house.workers({"stores": settings}, program=[CHARD, "worker"], top=sections)
        number = random.randrange(100_000)
        house.tenants = number, 100_000 + number
        house.collection = f"notes{uuid.uuid4().hex[:8]}"
        rows = [{"agent_id": str(uuid.uuid4()), "data": {"n": n}} for n in range(30)]

        def call(task: str, **kwargs: object) -> dict[str, object]:
            return house.app.send_task(f"data.processing.{task}", kwargs=kwargs, queue="stores").get(timeout=60)

        for tenant in house.tenants:
            assert call("ingest", tenant_id=tenant, rows=rows)["inserted"] == len(rows)
            documents = [f"text {n}" for n in range(DOCUMENTS)]
            call("index", tenant_id=tenant, collection=house.collection, documents=documents)
        yield house
