"""Two environments with one settings file on the same servers, and one gateway in front of both."""
import contextlib
import uuid

import pytest
import redis as redis_client
from celery import Celery, chord
from conftest import CHARD, Command, Workers, close
from support import catalogue
from support.gateway import digest, running_gateway
from support.management import quoted
from support.process import WorkerProcess
from support.waiting import eventually

pytestmark = pytest.mark.chard
NAMES = ("live", "qa")
WAIT = 60
#: No other test uses it, so every key in it is from this file.
DATABASE = 13
SETTINGS = {
    "tasks": {
        "examples.echo": {"concurrency": 1, "unique": True, "rate_limit": "999/s", "rate_limit_scope": "cluster"},
    },
    "partitions": {"routes": ["agents.*"], "count": 1},
    "beat": {"entries": {"tick": {"task": "examples.nothing", "schedule": "1h"}}},
}


class Site:
    """The shared servers. Each environment's Redis user has only the permissions that the manual lists."""

    def __init__(self, services, management, folder, stack):
        self.folder = folder
        self.host = f"test-{uuid.uuid4().hex[:10]}"
        self.broker = services.broker_at(self.host)
        self.backend = f"{services.backend.rsplit('/', 1)[0]}/{DATABASE}"
        self.redis = stack.enter_context(redis_client.Redis.from_url(self.backend, decode_responses=True))
        self.redis.flushdb()
        self.redis.acl_log_reset()
        stack.callback(self.redis.flushdb)
        self.config = catalogue.write(folder / "queues.yaml", {"celery": {"concurrency": 4}}, **SETTINGS)
        self.command = Command(self.broker, self.backend, folder, services.management)
        self.workers = Workers(folder, self.broker, self.backend)
        self.clients = {}
        self.before = {}
        self.applied = {}
        for name in NAMES:
            stack.callback(management.drop_vhost, f"{self.host}.{name}")
            stack.callback(self.redis.acl_deluser, name)
        stack.callback(self.workers.end)
        self.unprepared, _ = self.chard("qa", "check", status=1)
        for name in NAMES:
            rules = f"on >secret ~{name}:* &{name}:* +@all -@dangerous +info +role"
            self.redis.execute_command("ACL", "SETUSER", name, *rules.split())
            self.applied[name], _ = self.chard(name, "topology", "apply")
            backend = self.backend.replace("://", f"://{name}:secret@")
            variables = {"CHARD_ENVIRONMENT": name}
            self.workers(config=self.config, backend=backend, options=["-B"], env=variables, wait=False)
            self.clients[name] = Celery(name, broker=f"{self.broker}.{name}", backend=self.backend,
                                        set_as_current=False)
            self.clients[name].conf.result_backend_transport_options = {"global_keyprefix": f"{name}:"}
            stack.callback(close, self.clients[name])
        self.nodes = {name: worker.wait_ready().name for name, worker in zip(NAMES, self.workers.all, strict=True)}

    def chard(self, name, *words, **options):
        return self.command(*words, env={"CHARD_ENVIRONMENT": name}, **options)

    def ran(self, task_id):
        """The environments that have a result for the task."""
        return [name for name in NAMES if self.redis.exists(f"{name}:celery-task-meta-{task_id}")]


@pytest.fixture(scope="module")
def site(services, management, tmp_path_factory):
    with contextlib.ExitStack() as stack:
        yield Site(services, management, tmp_path_factory.mktemp("environments"), stack)


def test_check_reports_a_missing_virtual_host_and_apply_creates_it(site):
    assert f"the virtual host {site.host}.qa does not exist; run chard topology apply" in site.unprepared
    assert site.applied["qa"].splitlines()[1].split()[:4] == ["created", "virtual", "host", f"{site.host}.qa"]
    report, _ = site.chard("qa", "check", status=None)
    assert f"qa: virtual host {site.host}.qa, Redis prefix qa:" in report
    assert "does not exist" not in report


def test_a_new_virtual_host_gets_the_permissions_of_the_configured_one(vhost, chard, management):
    host = vhost.rsplit("/", 1)[1]
    user = quoted(management.user)
    management.call("PUT", f"/permissions/{host}/{user}", {"configure": "^.*", "write": ".*$", "read": "^.*$"})
    try:
        chard("topology", "apply", broker=vhost, env={"CHARD_ENVIRONMENT": "qa"})
        granted = management.call("GET", f"/permissions/{host}.qa/{user}")
        assert (granted["configure"], granted["write"], granted["read"]) == ("^.*", ".*$", "^.*$")
    finally:
        management.drop_vhost(f"{host}.qa")


def test_every_database_is_renamed(chard, tmp_path):
    """The error for a name that becomes too long shows that name, so this needs no server."""
    def url(letter):
        return f"postgres://app@localhost/{letter * 61}"

    shards = {"servers": {"a": {"url": url("s"), "replicas": [url("t")], "tenants": "0..9"}}}
    catalogue.write(tmp_path / "queues.yaml", {"celery": {}}, environment="qa", processes={"url": url("p")},
                    relay={"url": url("r")}, shards=shards)
    _, errors = chard("topology", "show", status=1)
    assert [letter for letter in "prst" if f"database {letter * 61}_qa is longer" in errors] == list("prst")


def test_every_key_belongs_to_one_environment(site):
    """Both environments use the same task IDs, idempotency keys, agents and sessions."""
    for name, app in site.clients.items():
        orders = str(site.folder / "orders")
        visits = str(site.folder / "visits")
        site.chard(name, "session", "create", "visitor", f'{{"in": "{name}"}}')
        results = [
            app.send_task("examples.add", (len(name), 0), task_id="same"),
            app.send_task("examples.retry", (1,), task_id="retried"),
            app.send_task("examples.resumable", (1, 0), task_id="leased"),
            app.send_task("examples.charge", (orders, "7", 0), task_id=f"charge-{name}"),
            app.send_task("examples.echo", (name,)),
            app.send_task("agents.visit", ("a", 1, visits), exchange="ai.tasks", routing_key="ai.tasks.0"),
            chord([app.signature("examples.add", (1, 2))], app.signature("examples.echo"), app=app).delay(),
        ]
        values = [result.get(timeout=WAIT) for result in results]
        assert (values[0], values[3], values[4]) == (len(name), f"charge-{name}", name)
        app.control.revoke(f"revoked-in-{name}", reply=True, limit=1, timeout=WAIT)
    for name, app in site.clients.items():
        assert app.AsyncResult("same").result == len(name)
        assert f'"{name}"' in site.chard(name, "session", "read", "visitor")[0]
        revoked = app.control.inspect(limit=1, timeout=WAIT).revoked()
        assert revoked == {site.nodes[name]: [f"revoked-in-{name}"]}

    kinds = ("celery-task-meta-", "chard-retried-", "chard-lease-", "chard-once-", "chard-revoked", "chard:beat:",
             "chard:partitions:", "session:")
    for prefix in (f"{name}:{kind}" for name in NAMES for kind in kinds):
        eventually(lambda prefix=prefix: site.redis.keys(f"{prefix}*"), what=f"a key {prefix}*")
    assert not [key for key in site.redis.scan_iter() if key.split(":")[0] not in NAMES]
    assert not [denial for denial in site.redis.acl_log() if denial["username"] in NAMES]


def test_one_gateway_routes_to_both_environments(site, tmp_path):
    keys = {name: f"{name}-{'k' * 32}" for name in ("shop", "tester")}
    gateway = {
        "clients": {name: {"token": digest(key), "tasks": ["examples.*"]} for name, key in keys.items()},
        "timeout": "30s",
        "environments": {"qa": {}},
        "routes": {
            "canary": {"environment": "qa", "tasks": ["examples.add"], "weight": 50},
            "testers": {"environment": "qa", "clients": ["tester"], "priority": 1},
        },
    }
    variables = {"CELERY_BROKER_URL": site.broker, "CELERY_RESULT_BACKEND": site.backend}
    with running_gateway(tmp_path, {"environment": "live", "gateway": gateway}, env=variables) as front:
        def send(client, body, **headers):
            return front.call("POST", "/v1/tasks", body, keys[client], {"Prefer": f"wait={WAIT}", **headers})

        for client, name in (("shop", "live"), ("tester", "qa")):
            task = send(client, {"task": "examples.echo", "args": [client]}).json
            assert (task["result"], task["environment"], site.ran(task["id"])) == (client, name, [name])
            assert front.call("GET", f"/v1/tasks/{task['id']}", key=keys[client]).json["result"] == client

        batch = {"tasks": [{"task": "examples.add", "args": [number, 1]} for number in range(40)]}
        first, again = (send("shop", batch, **{"Idempotency-Key": "batch"}).json["tasks"] for _ in range(2))
        assert {task["environment"] for task in first} == set(NAMES)
        assert again == first
        assert all(site.ran(task["id"]) == [task["environment"]] for task in first)

        assert send("shop", {"task": "examples.add", "args": [1, 2], "environment": "qa"}).json["environment"] == "qa"
        for client, name in (("shop", "qa"), ("tester", "live"), ("tester", "default"), ("shop", "unknown")):
            assert send(client, {"task": "examples.echo", "args": [1], "environment": name}).status == 403
        report, _ = site.command("check", "--config", front.config, status=None)
        assert f"qa: virtual host {site.host}.qa" in report
    assert not [key for key in site.redis.scan_iter("*gateway*") if not key.startswith("live:")]


def test_the_monitor_shows_its_environment_and_others(site, new_monitor):
    other = {"url": site.broker, "result_backend": site.backend, "environment": "qa"}
    monitor = new_monitor({"brokers": {"qa": other}}, site.broker, site.backend, top={"environment": "live"})
    for name, path in (("live", "/workers"), ("qa", "/brokers/qa/workers")):
        page = monitor.eventually(path, lambda answer, name=name: site.nodes[name] in answer.text, WAIT).text
        assert f"Chard ({name})</title>" in page
        assert [one for one in NAMES if site.nodes[one] in page] == [name]


def test_a_python_app_stays_in_the_environment_of_the_settings_file(proj, management, make_app, redis):
    """Also what it sends while it is imported, and what Celery's own beat sends for it."""
    host = proj.broker.rsplit("/", 1)[1]
    management.make_vhost(f"{host}.qa")
    proj.configure(environment="qa").write("""
        @app.task(name="tick")
        def tick(word):
            note(word)

        @app.task(name="double", bind=True)
        def double(self, number):
            return self.replace(add.s(number, number))

        app.conf.beat_schedule = {"often": {"task": "tick", "schedule": 1.0, "args": ["beat"]}}
        app.send_task("tick", ["import"])
    """)
    try:
        command = [CHARD, "-A", "proj", "beat", "--scheduler", "celery.beat:Scheduler"]
        beat = WorkerProcess(command, proj.folder / "beat.log", proj.environment)
        proj.workers.append(beat)
        proj.start("-c", "1")
        options = {"global_keyprefix": f"qa:{host}"}
        client = make_app(broker=f"{proj.broker}.qa", result_backend_transport_options=options)
        result = client.send_task("double", (21,))
        assert result.get(timeout=WAIT) == 42
        assert redis.keys(f"*{result.id}") == [f"qa:{host}_celery-task-meta-{result.id}"]
        assert proj.noted("import") and proj.noted("beat")
        assert "Celery's own beat" in beat.log()
        assert management.queue(host, "celery") is None
    finally:
        for process in proj.workers:
            process.kill()
        management.drop_vhost(f"{host}.qa")
