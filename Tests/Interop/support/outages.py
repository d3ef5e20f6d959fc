"""A whole system under one monitor, every way to break it, and what the Overview must then say.

test_monitor_outages.py runs the table, except for one row in test_browser_incidents.py.
Tests/Deployment/test_outages.py runs it with nothing beside it, so that it can limit every page to a second.
"""
import contextlib
import json
import re
import signal
import socket
import time
import urllib.request
import uuid
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path

import psycopg
import yaml
from celery import Celery
from conftest import CHARD, EXAMPLE_WORKER, Command, clean_environment, close
from redis import Redis

from . import catalogue
from .browser import Browser
from .event_sender import EventSender, received
from .looking import MACHINE
from .management import Management
from .monitor import Monitor
from .page_fixtures import LOOKS, shoot
from .process import WorkerProcess
from .proxy import FaultProxy
from .reader import Reader
from .services import Services
from .waiting import eventually

QUEUE = "work"
STANDSTILL = 10
#: A way to break the system for the duration of a `with` block.
Fault = Callable[["System"], contextlib.AbstractContextManager[object]]


class System:
    """Always a broker, Redis, a process database and a worker. With `whole`, one of every other dependency too."""

    def __init__(self, services: Services, management: Management, folder: Path, whole: bool) -> None:
        self.services = services
        self.management = management
        self.folder = folder
        self.whole = whole
        self.name = f"outage_{uuid.uuid4().hex[:8]}"
        self.programs: dict[str, WorkerProcess] = {}
        self.databases: dict[str, str] = {}
        self.redis = Redis.from_url(services.backend, socket_timeout=30)
        management.make_vhost(self.name)
        management.call("PUT", f"/users/{self.name}", {"password": "secret", "tags": ""})
        self.permit(".*")
        self.admin_broker = services.broker_at(self.name)
        broker = re.sub("//.*?@", f"//{self.name}:secret@", self.admin_broker)
        top = {"processes": {"url": self.database("processes", "postgres1")}, **(self.others() if whole else {})}
        queues = {QUEUE: catalogue.queue(["examples.*"], concurrency=2)}
        config = str(catalogue.write(folder / "queues.yaml", queues, **top))
        command = Command(broker, services.backend, folder)
        self.chard = lambda *words: command(*words, "--config", config)[0]
        self.environment = {**clean_environment(), "CELERY_BROKER_URL": broker,
                            "CELERY_RESULT_BACKEND": services.backend}
        definition = {"process": "order", "version": "1.0.0", "steps": {"ask": {"approval": {"role": "ops"}}}}
        (folder / "order.yaml").write_text(yaml.safe_dump(definition))
        self.chard("process", "publish", folder / "order.yaml")
        plain = str(catalogue.write(folder / "worker.yaml", queues))
        for worker in ["w1", "w2"] if whole else ["w1"]:
            self.start(worker, [EXAMPLE_WORKER, "--config", plain, "-E", "-l", "info", "-n", f"{worker}@outage"])
        if whole:
            self.chard("shards", "migrate")
            self.chard("relay", "install")
            self.start("relay", [CHARD, "relay", "--config", config])
            self.start("beat", [CHARD, "beat", "--config", config])
        rules = {**MACHINE, "error-rate": {"enabled": False}, "dependency": {"for": 0},
                 "no-progress": {"threshold": STANDSTILL}, "task-stuck": {"threshold": STANDSTILL}}
        settings = {"access": {"unauthenticated_api": True}, "alerts": {"rules": rules}, "page_timeout": "750ms"}
        if not whole:
            settings["broker_interval"] = settings["alerts"]["interval"] = "500ms"
        self.monitor = Monitor(CHARD, folder / "monitor", clean_environment(), broker, services.backend,
                               services.management, settings, queues, top)
        self.app = Celery("outages", broker=self.admin_broker, backend=services.backend, set_as_current=False)
        self.app.conf.update(task_default_queue=QUEUE, task_send_sent_event=True, task_ignore_result=True)
        self.routes = re.findall(r"^GET /changes(/[^:\s]*) ", self.chard("monitor", "routes"), re.MULTILINE)
        self.programs["w1"].wait_ready()
        self.task = self.send("add", 1, 2)

    def others(self) -> dict[str, object]:
        # Behind a proxy, the shard can fail without the process database on the same server.
        self.shard = FaultProxy(self.database("shard", "postgres1"))
        models = {"url": self.services.store("models1") + "/v1", "api": "openai"}
        return {
            "relay": {"url": self.database("outbox", "postgres2")},
            "shards": {"servers": {"a": {"url": self.shard.url, "tenants": "0..999"}}},
            "vectors": {"stores": {"one": {"url": self.services.store("chroma1").replace("http", "chroma")}}},
            "inference": {"instances": [models]},
            "beat": {"key_prefix": f"{self.name}:",
                     "entries": {"nightly": {"task": "examples.nothing", "schedule": "1d"}}},
        }

    def database(self, purpose: str, server: str) -> str:
        """A new database with a new owner, who is no superuser and so can lose permissions."""
        admin = self.services.store(server)
        name = f"{self.name}_{purpose}"
        with psycopg.connect(admin, autocommit=True) as connection:
            connection.execute(f"CREATE ROLE {name} LOGIN PASSWORD 'secret'")
            connection.execute(f"CREATE DATABASE {name} OWNER {name}")
            if purpose == "shard":
                with contextlib.suppress(psycopg.errors.DuplicateObject):
                    connection.execute("CREATE ROLE chard_tenant NOLOGIN NOINHERIT")
                connection.execute(f"GRANT chard_tenant TO {name}")
        self.databases[purpose] = admin
        return f"postgres://{name}:secret@{admin.rpartition('/')[0].rpartition('@')[2]}/{name}"

    def sql(self, purpose: str, statement: str) -> None:
        """As the administrator. `{name}` is the name of the database and of its owner."""
        name = f"{self.name}_{purpose}"
        with psycopg.connect(f"{self.databases[purpose].rpartition('/')[0]}/{name}", autocommit=True) as connection:
            connection.execute(statement.format(name=name))

    def permit(self, pattern: str) -> None:
        self.management.call("PUT", f"/permissions/{self.name}/{self.name}",
                             dict.fromkeys(("configure", "write", "read"), pattern))

    def start(self, name: str, command: list[str]) -> None:
        self.programs[name] = WorkerProcess(command, self.folder / f"{name}.log", self.environment)

    def send(self, task: str, *args: object) -> str:
        return self.app.send_task(f"examples.{task}", args).id

    def pages(self) -> list[str]:
        """Every page without a parameter, and one of each kind with one."""
        assert "/flow" in self.routes, self.routes
        return [*self.routes, f"/tasks/{self.task}", f"/tasks/{uuid.uuid4()}", f"/workflows/{self.task}",
                f"/queues/{QUEUE}", "/workers/w1@outage", "/workers/w1@outage?tab=limits",
                f"/dead-letters/{QUEUE}.dead", "/schedules/nightly", f"/processes/{uuid.uuid4()}", "/metrics",
                "/api/v1/overview"]

    def close(self) -> None:
        self.services.mend()
        self.monitor.stop()
        for program in self.programs.values():
            program.kill()
        if self.whole:
            self.shard.close()
        close(self.app)
        self.redis.close()
        self.management.drop_vhost(self.name)
        self.management.call("DELETE", f"/users/{self.name}")
        for purpose, admin in self.databases.items():
            with psycopg.connect(admin, autocommit=True) as connection:
                connection.execute(f"DROP DATABASE {self.name}_{purpose} WITH (FORCE)")
                connection.execute(f"DROP ROLE {self.name}_{purpose}")


def fault(begin: Callable[[System], object], end: Callable[[System], object]) -> Fault:
    @contextlib.contextmanager
    def during(system: System) -> Iterator[None]:
        begin(system)
        try:
            yield
        finally:
            end(system)
    return during


def server(verb: str, name: str) -> Fault:
    return fault(lambda system: system.services(verb, name), lambda system: system.services.mend())


def killed(*names: str) -> Fault:
    return fault(lambda system: [system.programs[name].kill() for name in names],
                 lambda system: [system.start(name, system.programs[name].command) for name in names])


def frozen(name: str) -> Fault:
    return fault(lambda system: system.programs[name].signal(signal.SIGSTOP),
                 lambda system: system.programs[name].signal(signal.SIGCONT))


def redis(begin: str, end: str) -> Fault:
    return fault(lambda system: system.redis.execute_command(*begin.split()),
                 lambda system: system.redis.execute_command(*end.split()))


def sql(purpose: str, begin: str, end: str) -> Fault:
    return fault(lambda system: system.sql(purpose, begin), lambda system: system.sql(purpose, end))


def revoked(purpose: str, grant: str) -> Fault:
    return sql(purpose, f"REVOKE {grant} FROM {{name}}", f"GRANT {grant} TO {{name}}")


def read_only(purpose: str) -> Fault:
    """As after a failover: the connections end, and the new ones cannot write."""
    reconnect = "; SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = '{name}'"
    return sql(purpose, "ALTER ROLE {name} SET default_transaction_read_only = on" + reconnect,
               "ALTER ROLE {name} RESET default_transaction_read_only" + reconnect)


def shard(mode: str) -> Fault:
    return fault(lambda system: system.shard.change(mode=mode), lambda system: system.shard.up())


def model_key(system: System, key: str | None) -> None:
    url = system.services.url("models1") + "/_control"
    body = json.dumps({"api_key": key}).encode()
    urllib.request.urlopen(urllib.request.Request(url, body, method="PUT"), timeout=10).close()


@contextlib.contextmanager
def redis_replica(system: System) -> Iterator[None]:
    with socket.create_server(("127.0.0.1", 0)) as primary:
        with redis(f"REPLICAOF 127.0.0.1 {primary.getsockname()[1]}", "REPLICAOF NO ONE")(system):
            yield


@contextlib.contextmanager
def pause(system: System) -> Iterator[None]:
    """The Overview's button ends it."""
    system.chard("pause", "--task", "examples.echo", "--reason", "the bank is closed")
    # Workers learn of a pause within a second.
    eventually(lambda: system.send("echo", 1) and system.monitor.json("/api/v1/overview")["status"]["level"] != "ok",
               30, 0.5, "a task that the pause holds")
    yield


@contextlib.contextmanager
def hanging_tasks(system: System) -> Iterator[None]:
    """A cause that no check knows: a task that is usually quick now hangs in every slot."""
    quick = [system.send("sleep", 0) for _ in range(25)]
    for task in quick:
        system.monitor.eventually(f"/api/task/info/{task}", lambda answer: '"SUCCESS"' in answer.text)
    hanging = [system.send("sleep", 600) for _ in range(12)]
    try:
        yield
    finally:
        system.app.control.revoke(hanging, terminate=True)


def run_ends(system: System, *ends: str) -> None:
    with EventSender(system.admin_broker) as sender:
        for end in ends:
            task = received(str(uuid.uuid4()), name="shop.charge", hostname="w1@outage")
            sender.send([task, {**task, "type": f"task-{end}", "exception": "KeyError('iban')", "runtime": 0.1}])


@dataclass
class Outage:
    fault: Fault
    #: Part of the headline.
    headline: str
    #: The ID and the state of the dependency that the strip, the API and the metrics must show.
    dependency: str = ""
    #: The rule of the alert that must fire.
    alert: str = "dependency"
    #: Pressed to fix it.
    button: str = ""
    #: Seconds that it must last before it counts as a problem.
    threshold: float = 0


OUTAGES = {
    "broker killed": Outage(server("kill", "rabbit"), "The broker is not responding", "broker unreachable", ""),
    "broker frozen": Outage(server("freeze", "rabbit"), "The broker is not responding", "broker unreachable", ""),
    "broker permission": Outage(fault(lambda system: system.permit("^celery"), lambda system: system.permit(".*")),
                                "The broker denies access", "broker failing"),
    "broker disk full": Outage(lambda system: system.services.alarm("disk"), "The broker is blocking publishers",
                               "broker failing", "broker-alarm"),
    "redis killed": Outage(server("kill", "redis"), "Redis is not responding", "redis unreachable"),
    "redis frozen": Outage(server("freeze", "redis"), "Redis is not responding", "redis unreachable"),
    "redis permission": Outage(redis("ACL SETUSER default -@write", "ACL SETUSER default +@all"),
                               "Redis denies access", "redis failing"),
    "redis replica": Outage(redis_replica, "Redis is a read-only replica", "redis failing"),
    "redis full": Outage(redis("CONFIG SET maxmemory 1", "CONFIG SET maxmemory 0"), "Redis is out of memory",
                         "redis failing"),
    "processes killed": Outage(server("kill", "postgres1"), "The process database is not responding",
                               "postgres:processes unreachable"),
    "processes frozen": Outage(server("freeze", "postgres1"), "The process database is not responding",
                               "postgres:processes unreachable"),
    "processes permission": Outage(revoked("processes", "UPDATE ON chard.processes"),
                                   "The process database denies access", "postgres:processes failing"),
    "processes read-only": Outage(read_only("processes"), "The process database is read-only",
                                  "postgres:processes failing"),
    "outbox killed": Outage(server("kill", "postgres2"), "The outbox database is not responding",
                            "postgres:outbox unreachable"),
    "outbox frozen": Outage(server("freeze", "postgres2"), "The outbox database is not responding",
                            "postgres:outbox unreachable"),
    "outbox permission": Outage(revoked("outbox", "DELETE ON chard.outbox"), "The outbox database denies access",
                                "postgres:outbox failing"),
    "shard killed": Outage(shard("refuse"), "Shard a is not responding", "postgres:shard:a unreachable"),
    "shard frozen": Outage(shard("hang"), "Shard a is not responding", "postgres:shard:a unreachable"),
    "shard permission": Outage(revoked("shard", "chard_tenant"), "Shard a denies access", "postgres:shard:a failing"),
    "vectors killed": Outage(server("kill", "chroma1"), "Vector store one is not responding",
                             "vectors:one unreachable"),
    "vectors frozen": Outage(server("freeze", "chroma1"), "Vector store one is not responding",
                             "vectors:one unreachable"),
    "models killed": Outage(server("kill", "models1"), "/v1 is not responding"),
    "models frozen": Outage(server("freeze", "models1"), "/v1 is not responding"),
    "models permission": Outage(fault(lambda system: model_key(system, "new"), lambda system: model_key(system, None)),
                                "/v1 denies access"),
    "beat killed": Outage(killed("beat"), "beat has stopped", "beat failing"),
    "beat frozen": Outage(frozen("beat"), "beat has stopped", "beat failing"),
    "relay killed": Outage(killed("relay"), "No relay is running", "relay failing"),
    "relay frozen": Outage(frozen("relay"), "No relay is running", "relay failing"),
    "worker killed": Outage(killed("w1"), "w1@outage has stopped sending", "workers degraded", "worker-lost"),
    "worker frozen": Outage(frozen("w1"), "w1@outage has stopped sending", "workers degraded", "worker-lost"),
    "all workers killed": Outage(killed("w1", "w2"), "No workers are online", "workers failing", "worker-lost"),
    "tasks paused": Outage(pause, "A pause of examples.echo holds", "pauses degraded", "", "Resume"),
    "tasks hang": Outage(hanging_tasks, "Task examples.sleep is stuck on", "progress failing", "no-progress",
                         threshold=STANDSTILL),
    "task always fails": Outage(fault(lambda system: run_ends(system, *["failed"] * 3),
                                      lambda system: run_ends(system, "succeeded")),
                                "Task shop.charge keeps failing", alert=""),
}


def wait_for_headline(browser: Browser | Reader, wanted: str, seconds: float) -> None:
    """On the open page, by its live updates."""
    try:
        browser.until(lambda: wanted in browser.text(".verdict h1"), f"the headline {wanted!r}", seconds)
    except AssertionError as error:
        raise AssertionError(f"{error}\n{browser.text('.verdict')}\n{browser.text('.strip')}") from None


def slow_pages(monitor: Monitor, pages: list[str], limit: float) -> dict[str, float]:
    slow = {}
    for page in pages:
        began = time.monotonic()
        assert monitor.get(page, None).status in (200, 404, 503), page
        if (seconds := time.monotonic() - began) > limit:
            slow[page] = round(seconds, 2)
    return slow


def check(system: System, browser: Browser | Reader, name: str, headline_seconds: float, page_seconds: float) -> str:
    """Runs one row of the table, and returns its times. A row with a button needs a `Browser`."""
    outage = OUTAGES[name]
    monitor = system.monitor
    pages = system.pages()
    if isinstance(browser, Browser):
        browser.look()
    browser.open(monitor.url)
    wait_for_headline(browser, "No problems", 90)
    with outage.fault(system):
        began = time.monotonic()
        # Both before and after the monitor has noticed.
        assert not (slow := slow_pages(monitor, pages, page_seconds)), slow
        wait_for_headline(browser, outage.headline, headline_seconds + outage.threshold - (time.monotonic() - began))
        noticed = time.monotonic() - began
        assert not (slow := slow_pages(monitor, pages, page_seconds)), slow
        assert outage.headline in monitor.json("/api/v1/overview")["status"]["headline"]
        if outage.dependency:
            dependency, state = outage.dependency.split()
            browser.wait_text(f"[data-key='d-{dependency}'][data-state={state}]", "")
            sample = f'chard_dependency_state{{dependency="{dependency}",state="{state}"}} 1'
            assert sample in monitor.get("/metrics").text
        if outage.alert:
            subject = outage.dependency.partition(" ")[0] if outage.alert == "dependency" else ""
            monitor.eventually("/api/v1/alerts", lambda answer: any(
                one["rule"] == outage.alert and subject in one["subject"] for one in answer.json["alerts"]), 30)
        if isinstance(browser, Browser):
            shoot(browser, f"outage-{name}")
        if outage.button:
            # On a phone, the cause, the button and all dependencies are on the first screen.
            browser.look(**LOOKS["phone"])
            browser.open(monitor.url)
            shoot(browser, f"outage-{name}-phone")
            assert browser.evaluate("document.querySelector('.strip').getBoundingClientRect().bottom < innerHeight")
            browser.click(f".verdict button:text-is('{outage.button}')")
            browser.wait_text(".changes", "Paused tasks examples.echo")
    began = time.monotonic()
    wait_for_headline(browser, "No problems", 90)
    return f"named after {noticed:.0f} s, cleared after {time.monotonic() - began:.0f} s"
