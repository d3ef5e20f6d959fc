"""Each program does its usual work on Redis Cluster with the permissions that the stack or the manual gives it."""

import contextlib
import json
import re
import uuid

import pytest
import yaml
from celery import chord
from conftest import CHARD, Command, clean_environment
from support import messages, redis_users
from support.gateway import running_gateway
from support.monitor import Monitor
from support.ports import own_port
from support.postgres import new_database
from support.probes import fetch
from support.process import WorkerProcess
from support.services import ROOT
from support.waiting import eventually

pytestmark = pytest.mark.chard

WAIT = 60
HEALTH = re.compile(r"serving health checks at (http://\S+)/health")
STACK = yaml.safe_load((ROOT / "deploy/queues.yaml").read_text())
PREFIX = STACK["result_backend"]["key_prefix"]
PAGES = "/", "/queues", "/queues/inference", "/workers", "/flow", "/schedules", "/sessions", "/dependencies", "/audit"
#: What the stack's settings do not use, but its users are meant to be able to.
MORE = {
    "tasks": {
        "ai.inference.echo": {"concurrency": {"limit": 2}, "rate_limit": "1000/s", "rate_limit_scope": "cluster"},
        "data.processing.checksum": {"unique": {"while": "waiting"}, "throttle": {"rate": "1000/s"}},
        "ai.training.countdown": {"leased": True},
    },
    "partitions": {"routes": ["agents.*"], "count": 2},
}


class Site:
    """The stack's settings on this machine. A program logs in as the user of its name, or else as `app`."""

    def __init__(self, folder, server, services, ends, logged):
        self.folder = folder
        self.server = server
        self.services = services
        self.ends = ends
        self.logged = logged
        self.settings = {key: STACK[key] for key in ("result_backend", "state", "queues", "worker", "beat", "gateway")}
        self.settings["gateway"] = {"clients": {"app": {**STACK["gateway"]["clients"]["app"], "sessions": ["*"]}}}
        self.settings |= {**MORE, "health": {"port": 0}}

    def add_users(self, users, prefix=PREFIX):
        self.users = users
        for name, rules in users.items():
            self.server.client.execute_command("ACL", "SETUSER", name, *rules)
        self.settings["result_backend"] = {"extended": True} | ({"key_prefix": prefix} if prefix else {})
        if "app" in users:
            del self.settings["state"]

    def url(self, user, scheme="redis+cluster"):
        return f"{scheme}://{user if user in self.users else 'app'}:secret@127.0.0.1:{self.server.port}/0"

    def variables(self, user):
        servers = {"CELERY_BROKER_URL": self.services.broker, "CHARD_MANAGEMENT_URL": self.services.management}
        return {**servers, "CELERY_RESULT_BACKEND": self.url(user)}

    def config(self):
        # The program that started last may be reading the file, so it must never be empty.
        draft = self.folder / "queues.yaml.new"
        draft.write_text(yaml.safe_dump(self.settings, sort_keys=False))
        return draft.replace(self.folder / "queues.yaml")

    def start(self, user, command):
        words = [CHARD, command, "--config", str(self.config()), "-l", "info"]
        process = WorkerProcess(words, self.folder / f"{user}.log", clean_environment() | self.variables(user))
        self.logged.append(process)
        self.ends.callback(process.kill)
        return process

    def chard(self, *words, user="admin", status=0):
        command = Command(self.services.broker, self.url(user), self.folder, self.services.management)
        self.config()
        return command(*words, status=status)[0]

    def call(self, task, **kwargs):
        return json.loads(self.chard("call", task, "--kwargs", json.dumps(kwargs), f"--wait={WAIT}").splitlines()[-1])

    def denied(self):
        return [(entry["username"], entry["reason"], entry["object"]) for entry in self.server.client.acl_log(100)]


@pytest.fixture
def site(request, tmp_path, new_redis, services):
    """One node with every slot enforces the same rules as six."""
    server = new_redis("cluster-enabled yes", f"cluster-port {own_port()}", "cluster-announce-ip 127.0.0.1")
    server.client.execute_command("CLUSTER", "ADDSLOTSRANGE", 0, 16383)
    eventually(lambda: server.client.cluster("info")["cluster_state"] == "ok", WAIT, what="the cluster")
    with contextlib.ExitStack() as ends:
        yield Site(tmp_path, server, services, ends, vars(request.node).setdefault("workers", []))


def readiness(process):
    status, body = fetch(process.wait_for_log(HEALTH, WAIT)[0][1] + "/ready")
    return status, json.loads(body)["checks"]


def add_stores(site):
    at = site.services.store
    database = site.ends.enter_context(new_database(at("postgres1")))
    site.settings["shards"] = {"servers": {"a": {"url": database, "tenants": "0..999"}}}
    site.settings["vectors"] = {"stores": {"one": {"url": at("chroma1").replace("http", "chroma")}}}
    site.settings["inference"] = {"instances": [at("models1")], "embedding_model": "all-minilm"}
    site.chard("shards", "migrate")


def run_tasks(site):
    assert site.call("ai.inference.echo", value=1) == 1
    assert site.call("data.processing.checksum", text="abc")["size"] == 3
    assert site.call("ai.training.countdown", steps=2, seconds_per_step=0) == {"steps": 2}
    greeting = {"role": "user", "content": "Hi"}
    assert site.call("ai.inference.chat", model="chard-test", messages=[greeting], session_id="c")
    assert site.call("ai.inference.embed", model="all-minilm", texts=["cached"])
    collection = f"notes-{uuid.uuid4().hex[:8]}"
    assert site.call("data.processing.index", tenant_id=1, collection=collection, documents=["one"])["indexed"] == 1
    assert site.call("chard.agent.write", agent_id="a", data=1)
    assert site.call("chard.weights.store", name="w", data={"__type__": "bytes", "__value__": "1"})
    site.call("chard.metric.increment", service="shop", name="orders")
    assert site.call("system.health.check")["checks"]["redis"]["ok"]


def send_with_celery(app):
    def echo(*args):
        return app.signature("ai.inference.echo", args, queue="inference", routing_key="ai.inference")

    assert chord([echo(1), echo(2)], echo(), app=app).delay().get(timeout=WAIT) == [1, 2]
    assert (echo(3).set(countdown=0.1) | echo()).delay().get(timeout=WAIT) == 3
    assert app.send_task("unknown", queue="inference", routing_key="ai.inference").get(timeout=WAIT, propagate=False)


def use_the_gateway(site):
    key = site.chard("gateway", "keys", "create", "app", user="gateway").strip()
    with running_gateway(site.folder, site.settings, site.variables("gateway")) as gateway:
        task = {"task": "ai.inference.echo", "args": [4]}
        headers = {"Prefer": "wait=50", "Idempotency-Key": "one"}
        sent = gateway.call("POST", "/v1/tasks", task, key, headers).json
        assert sent["result"] == 4
        assert gateway.call("GET", "/v1/tasks", key=key).status == 200
        later = gateway.call("POST", "/v1/tasks", {**task, "countdown": 600}, key).json
        assert gateway.call("POST", f"/v1/tasks/{later['id']}/cancel", key=key).status in (200, 202)
        assert gateway.call("PUT", "/v1/sessions/s", {"value": 1}, key).status == 200
    return sent["id"]


def use_the_monitor(monitor, task_id):
    monitor.eventually(f"/api/task/info/{task_id}", lambda answer: '"SUCCESS"' in answer.text, WAIT)
    monitor.get(f"/tasks/{task_id}")
    monitor.act("task-retry", id=task_id)
    monitor.act("task-revoke", id=str(uuid.uuid4()))
    monitor.act("tasks-pause", task="nothing")
    monitor.act("flow-set", task="nothing", definition="concurrency: {limit: 1}")
    monitor.act("queue-pause", queue="training")
    monitor.act("queue-resume", queue="training")
    monitor.act("schedule-trigger", entry="health")
    for page in PAGES:
        monitor.get(page)
    monitor.act("session-delete", id="s")


USERS = {
    "stack": (redis_users.of_the_stack(), PREFIX),
    "manual": ({"app": redis_users.of_the_manual()}, ""),
    "manual with a hash tag": ({"app": redis_users.of_the_manual(PREFIX)}, PREFIX),
    "manual with a prefix": ({"app": redis_users.of_the_manual("shop:")}, "shop:"),
}


@pytest.mark.parametrize(("users", "prefix"), USERS.values(), ids=USERS)
def test_no_program_is_denied_a_command(site, services, make_app, users, prefix):
    site.add_users(users, prefix)
    site.settings["beat"] = {"entries": {"health": {**STACK["beat"]["entries"]["health"], "schedule": "1s"}}}
    site.settings["beat"]["entries"]["health"]["overlap"] = "skip"
    site.settings["autoscale"] = {"docker": "unix:///nowhere.sock", "services": {"w": {"queues": ["inference"]}}}
    add_stores(site)
    top = {key: value for key, value in site.settings.items() if key not in ("queues", "health")}
    settings = {"access": {"unauthenticated_api": True}}
    servers = services.broker, site.url("monitor"), services.management
    monitor = Monitor(CHARD, site.folder / "monitor", clean_environment(), *servers, settings, STACK["queues"], top)
    site.ends.callback(monitor.process.kill)
    worker = site.start("worker", "worker").wait_ready()
    beat = site.start("beat", "beat")
    autoscaler = site.start("autoscaler", "autoscale")

    run_tasks(site)
    if prefix == PREFIX:  # Celery needs all of its keys in one slot
        send_with_celery(
            make_app(backend=site.url("chard", "redis"), result_backend_transport_options={"global_keyprefix": prefix})
        )
    use_the_monitor(monitor, use_the_gateway(site))
    worker.wait_for_log(re.compile(r"system\.health\.ping\[\S+\] succeeded"), WAIT, count=2)
    autoscaler.wait_for_log("can't be reached", WAIT)
    assert "lacks permissions" not in site.chard("check", status=None)
    assert [name for name in ("work", "redis_permissions") if readiness(worker)[1].get(name, "ok") != "ok"] == []
    for process in monitor.process, autoscaler, beat, worker:
        process.stop()
    assert site.denied() == []


def test_a_repeated_send_runs_once_also_if_format_5_has_claimed_it(site, bare):
    def send(task_id, token):
        headers = messages.headers(task_id, "system.health.ping", **{"x-chard-token": token})
        bare.publish("health", messages.body(()), headers, content_type="application/json", content_encoding="utf-8")

    def repeat_is_skipped(task_id, before_repeat=lambda: None):
        send(task_id, f"{task_id}/first/")
        worker.wait_for_log(f"[{task_id}] succeeded", WAIT)
        before_repeat()
        send(task_id, f"{task_id}/second/r")
        worker.wait_for_log(f"[{task_id}] was published twice", WAIT)

    def move_to_the_former_key():
        site.server.client.execute_command("ACL", "SETUSER", "worker", "~*")
        site.server.client.rename("{chard}_chard-tokens", "{chard}_{chard-tokens}")

    site.add_users(redis_users.of_the_stack())
    site.settings["queues"] = {"health": {"routes": ["system.health.*"]}}
    worker = site.start("worker", "worker").wait_ready()
    repeat_is_skipped("now")
    # The worker's own memory would find the repeat too, but only Redis has the claim.
    assert site.server.client.hlen("{chard}_chard-tokens") == 1 and site.denied() == []
    repeat_is_skipped("upgraded", move_to_the_former_key)


def test_health_and_check_name_a_missing_permission(site):
    site.add_users({"app": [rule for rule in redis_users.of_the_manual() if rule != "~{chard*"]}, "")
    site.settings |= {"tasks": {}}
    del site.settings["partitions"]
    worker = site.start("worker", "worker").wait_ready()
    site.chard("call", "system.health.ping")
    _, checks = eventually(lambda: "redis_permissions" in (now := readiness(worker))[1] and now, WAIT)
    assert re.match(r"warning: .*missing permission: ~\{chard-\*.*, last \d+ s ago", checks["redis_permissions"])
    assert "lacks permissions: keys {chard-*" in site.chard("check", status=1)


def test_check_names_the_key_of_the_tokens_behind_a_prefix_without_a_hash_tag(site):
    rules = "on >secret ~shop_celery* ~shop_chard* ~{shop* ~shopchard* &* +@all -@dangerous +info +role"
    site.add_users({"app": rules.split()}, "shop")
    assert "lacks permissions: keys shop_{chard-*" in site.chard("check", status=1)


def test_a_worker_that_lacks_only_an_optional_permission_stays_ready(site):
    site.add_users({"app": [rule for rule in redis_users.of_the_manual() if "metrics:" not in rule]}, "")
    site.settings["inference"] = {"instances": [site.services.store("models1")]}
    worker = site.start("worker", "worker").wait_ready()
    assert site.call("ai.inference.chat", model="chard-test", messages=[{"role": "user", "content": "Hi"}])
    status, checks = eventually(lambda: "redis_permissions" in (now := readiness(worker))[1] and now, WAIT)
    assert status == 200 and "missing permission: ~metrics:*" in checks["redis_permissions"]
    worker.wait_for_log("grant it with ACL SETUSER", WAIT)


def test_health_names_a_permission_that_the_apps_own_backend_lacks(proj, redis, backend_url):
    redis.execute_command("ACL", "SETUSER", "app", "on", ">secret", "~*chard*", "&*", "+@all")
    # Python stores pickled results itself.
    proj.write(backend=backend_url.replace("//", "//app:secret@"), result_serializer="pickle")
    worker = proj.start("-c", "1", CHARD_HEALTH_PORT="0")
    proj.bare.send_task("celery", "add", (1, 2))
    eventually(lambda: "needs ~celery-*" in readiness(worker)[1]["work"], WAIT, what="the missing permission")
    redis.execute_command("ACL", "SETUSER", "app", "~*")
    worker.wait_for_log("succeeded", WAIT)
