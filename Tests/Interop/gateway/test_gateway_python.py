"""The gateway in front of a Python app: with `-A`, the app builds the messages and reads the results."""

import json
import os
import signal
import subprocess
import uuid

import pytest
from support.gateway import KEY, Gateway, digest
from support.proc import descendants, is_alive
from support.process import WorkerProcess
from support.python_apps import PYTHON
from support.waiting import eventually

pytestmark = pytest.mark.chard
WAIT = {"Prefer": "wait=50"}
TASKS = """

    class Declined(Exception):
        def __init__(self, card, reason):
            super().__init__(f"card {card}: {reason}")

    @app.task(name="charge")
    def charge():
        raise Declined(7, "expired")

    @app.task(name="report", bind=True)
    def report(self):
        self.update_state(state="PROGRESS", meta={"page": 1})
        gate()
        return {"pages": [1, 2]}
"""


class Front:
    """Starts gateways for the app `proj`, and calls the latest."""

    def __init__(self, proj):
        self.proj = proj
        self.started = []

    def start(self, has_app=True, settings=None, **client):
        proj = self.proj
        clients = {"shop": {"token": digest(KEY), "tasks": ["*"], "queues": ["*"], **client}}
        proj.configure(gateway={"clients": clients, "timeout": "30s"}, **(settings or {}))
        self.command = [proj.chard, "-A", "proj"] if has_app else [proj.chard]
        self.environment = dict(proj.environment)
        if not has_app:
            self.environment |= {"CELERY_BROKER_URL": proj.broker, "CELERY_RESULT_BACKEND": proj.backend}
        log = proj.folder / f"gateway-{len(self.started)}.log"
        self.started.append(WorkerProcess([*self.command, "gateway", "--port", "0"], log, self.environment))
        self.gateway = Gateway(self.started[-1], None)
        eventually(lambda: self.gateway.call("GET", "/ready").status == 200, 60, what="the gateway to be ready")
        return self.started[-1]

    def post(self, task, *args, key=None, wait=False, **options):
        headers = {**({"Idempotency-Key": key} if key else {}), **(WAIT if wait else {})}
        return self.gateway.call("POST", "/v1/tasks", {"task": task, "args": args, **options}, headers=headers)

    def send(self, task, *args, **options):
        response = self.post(task, *args, **options)
        assert response.status in (200, 202), response
        return response.json

    def get(self, task, wait=False):
        return self.gateway.call("GET", f"/v1/tasks/{task['id']}", headers=WAIT if wait else None)

    def cancel(self, task):
        return self.gateway.call("POST", f"/v1/tasks/{task['id']}/cancel", headers=WAIT)

    def check(self):
        options = {"cwd": self.proj.folder, "env": self.environment, "timeout": 60}
        return subprocess.run([*self.command, "check"], capture_output=True, text=True, **options).stdout


@pytest.fixture
def front(proj):
    made = Front(proj)
    yield made
    for process in made.started:
        process.kill()


def start_celery(proj, *options):
    command = [PYTHON, "-m", "celery", "-A", "proj", "worker"]
    return proj.start("-P", "threads", "--without-gossip", *options, command=command)


@pytest.mark.parametrize("kind", ["msgpack", "files", "rpc"])
def test_results_arrive_with_any_backend_and_serializer(proj, front, kind):
    (proj.folder / "results").mkdir()
    backend, serializer = {
        "msgpack": (proj.backend, "msgpack"),
        "files": (f"file://{proj.folder}/results", "pickle"),
        "rpc": ("rpc://", "json"),
    }[kind]
    conf = {"task_serializer": serializer, "result_serializer": serializer, "accept_content": [serializer, "json"]}
    proj.write(TASKS, backend=backend, result_compression="gzip", **conf)
    front.start(settings={} if kind == "msgpack" else {"result_backend": {"url": proj.backend}}, max_in_flight=2)
    cancelled = front.send("held", "never")
    assert front.cancel(cancelled).json["state"] == "REVOKED"
    if kind == "files":
        start_celery(proj, "-Q", "old")
    worker = proj.start("-c", "2", "-Q", "celery")
    worker.wait_for_log(f"revoked task: held[{cancelled['id']}]")

    queue = {"queue": "old"} if kind == "files" else {}
    failed = front.send("charge", wait=True, **queue)
    assert (failed["state"], failed["error"]) == ("FAILURE", {"type": "Declined", "message": "card 7: expired"})
    events = front.gateway.events(f"/v1/tasks/{front.send('report')['id']}/events")
    assert next(data for name, data, _ in events if name == "progress") == {"page": 1}
    proj.open()
    end = list(events)[-1][1]
    assert (end["state"], end["result"], "ended_at" in end) == ("SUCCESS", {"pages": [1, 2]}, True)
    # Ended tasks leave the limit although nobody has read them.
    for _ in range(4):
        last = eventually(lambda: front.post("add", 1, 2).json.get("id"), what="room below max_in_flight")
    assert front.get({"id": last}, wait=True).json["result"] == 3
    assert proj.notes("held") == []


@pytest.mark.parametrize("backend", ["rpc://", None])
def test_every_end_arrives_if_the_apps_backend_stores_nothing(proj, front, backend):
    source = """
    @app.task(name="delegate", bind=True)
    def delegate(self, fails):
        return self.replace(charge.si() | add.si(1, 2) if fails else add.si(1, 2))

    @app.task(name="single", chard={"unique": True})
    def single():
        note("single")
        gate()
    """
    proj.write(TASKS + source, backend=backend, task_ignore_result=True)
    front.start(settings={"result_backend": {"url": proj.backend, "key_prefix": proj.folder.name + proj.broker[-10:]}})
    proj.start("-c", "2")
    assert front.send("add", 1, 2, wait=True)["result"] == 3
    assert front.send("delegate", False, wait=True)["result"] == 3
    assert front.send("delegate", True, wait=True)["error"]["type"] == "Declined"

    first = front.send("single")
    proj.noted("single")
    duplicate = front.send("single", wait=True)
    assert (duplicate["state"], first["id"] in duplicate["error"]["message"]) == ("REVOKED", True)
    proj.open()
    assert front.get(first, wait=True).json["state"] == "SUCCESS"


def test_an_app_with_only_a_redis_broker_gets_the_results_of_python_and_command_tasks(redis_proj):
    settings = {"tasks": {"greet": {"command": ["echo", '"hello"']}}}
    redis_proj.write(backend=None).configure(**settings).start("-c", "1")
    front = Front(redis_proj)
    try:
        front.start(settings=settings)
        assert front.send("add", 1, 2, wait=True)["result"] == 3
        assert front.send("greet", wait=True)["result"] == "hello"
    finally:
        for process in front.started:
            process.kill()


def test_a_tenant_gets_only_its_own_data(proj, front):
    proj.write(
        """
        @app.task(name="invoices")
        def invoices(tenant_id=None):
            return f"the invoices of {tenant_id or 'all'}"
        """
    ).start("-c", "1")
    front.start(tenant=7)
    assert [front.post("invoices", 8).status, front.post("invoices", kwargs={"tenant_id": 8}).status] == [403, 403]
    assert front.send("invoices", wait=True)["result"] == "the invoices of 7"


def test_it_sends_what_the_app_would_send(proj, front):
    proj.write(
        """
        from kombu import Exchange, Queue

        app.conf.task_queues = [Queue("celery"), Queue("vip", Exchange("shop", "topic"), "vip.#", max_priority=9)]

        def route(name, args, kwargs, options, task=None, **_):
            return {"exchange": "shop", "routing_key": "vip.eu", "queue": "vip"} if args == ["gold"] else None

        app.conf.task_routes = [route]

        @app.task(name="page", priority=9, expires=60, time_limit=5, compression="gzip", serializer="msgpack")
        def page(level): ...

        @signals.before_task_publish.connect
        def tag(headers, **_):
            headers["release"] = "v7"
        """
    )
    front.start(settings={"queues": {"mail": {"routes": ["add"]}}})

    def taken(queue):
        properties, body = proj.bare.take(queue)
        headers = properties.headers
        names = ("task", "timelimit", "compression", "release")
        return properties.priority, properties.content_type, body, bool(headers["expires"]), [headers[n] for n in names]

    front.send("page", "gold")
    by_gateway = taken("vip")
    script = "import proj; proj.page.apply_async(['gold'])"
    subprocess.run([PYTHON, "-c", script], cwd=proj.folder, env=proj.environment, check=True, timeout=60)
    assert by_gateway == taken("vip")
    assert by_gateway[0] == 9
    front.send("page", "tin", priority=0)
    assert taken("celery")[0] == 0
    front.send("elsewhere.task", "gold")
    assert proj.bare.take("vip")[0].headers["task"] == "elsewhere.task"
    front.send("add", 1, 2, session=None)
    assert proj.bare.take("mail")[0].headers["chard_client"] == "shop"


def test_the_apps_code_runs_only_for_a_task_that_is_sent(proj, front):
    proj.write(
        """
        class Locked(Task):
            def apply_async(self, args, kwargs, **options):
                note("apply_async", *args)
                if args == ["crash"]:
                    os._exit(3)
                if args != ["locked"]:
                    return super().apply_async(args, kwargs, **options)

        @app.task(name="sync", base=Locked)
        def sync(account): ...
        """
    )
    gateway = front.start(quota="2/d")
    wrong = front.post("sync", 1, 2, key="k")
    assert (wrong.status, "takes 1 positional argument" in wrong.json["detail"]) == (422, True), wrong
    assert front.post("sync", "locked").status == 409
    assert front.post("sync", "crash").status == 503
    gateway.wait_for_log("its process exited with")
    first = eventually(lambda: front.post("sync", "a", key="k").json.get("id"), 60, what="a new process")
    assert front.send("sync", "a", key="k")["id"] == first
    front.send("sync", "b")
    assert front.post("sync", "c").status == 429
    assert proj.notes("apply_async") == [[1, 2], ["locked"], ["crash"], ["a"], ["b"]]
    assert proj.bare.ready("celery") == 2
    children = descendants(gateway.pid)
    os.kill(gateway.pid, signal.SIGKILL)
    eventually(lambda: not any(map(is_alive, children)), what="the end of the app's process")


def test_without_the_app_it_names_the_workers_whose_results_it_cannot_see(proj, front):
    proj.write()
    worker = start_celery(proj)
    gateway = front.start(has_app=False)
    gateway.wait_for_log(f"{worker.name}, which has a global_keyprefix; start the gateway as chard -A APP gateway", 60)
    assert "stays PENDING" in front.send("add", 1, 2)["warning"]
    eventually(lambda: "which has a global_keyprefix" in front.check(), 60, what="the finding of chard check")


@pytest.mark.parametrize("has_app", [True, False])
def test_an_expired_result_is_not_reported_as_pending(proj, front, redis, has_app):
    proj.write(result_expires=8, result_backend_transport_options={})
    proj.start("-c", "3")
    front.start(has_app)
    seen = front.send("add", 1, 2, key="k", wait=True)
    assert seen["state"] == "SUCCESS"

    def watched():
        task = front.send("held")
        if redis.zscore("chard:gateway:{shop}:unfinished", task["id"]):
            return task
        # Without -A, the workers' settings arrive a moment after the start.
        assert front.cancel(task).json["state"] == "REVOKED"

    running = eventually(watched, 60, every=1, what="a watched task")
    unseen = front.send("add", 3, 4)
    eventually(lambda: redis.exists(f"chard:gateway:{{shop}}:succeeded:{unseen['id']}"), what="the recorded end")
    eventually(lambda: not redis.exists(f"celery-task-meta-{unseen['id']}"), what="the results to expire")
    assert [front.get(seen).status, front.get(unseen).status, front.cancel(seen).status] == [404] * 3
    assert front.post("add", 1, 2, key="k").status == 409
    assert front.get(running).json["state"] == "PENDING"
    proj.open()
    assert front.get(running, wait=True).json["state"] == "SUCCESS"


def test_a_cancel_reaches_retries_and_replacements_but_not_other_tasks(proj, front, redis):
    proj.write(
        """
        from celery import chain, group

        @app.task(name="step")
        def step(name):
            note("step", name)

        @app.task(name="again", bind=True)
        def again(self):
            note("again", self.request.retries)
            raise self.retry(countdown=0, queue="later")

        @app.task(name="split", bind=True)
        def split(self):
            step.apply_async(["sent"], queue="later")
            queued = chain(step.si("queued").set(queue="later"), step.si("next"))
            return self.replace(group(held.si(), queued) | step.si("last"))
        """,
        task_track_started=True,
    )
    front.start()
    first = proj.start("-c", "2", "-Q", "celery")
    retried = front.send("again")
    replaced = front.send("split")
    plain = front.send("step", "plain", queue="later")
    [[_, pid]] = proj.noted("held")
    eventually(lambda: proj.bare.ready("later") == 4 and front.get(retried).json["state"] == "RETRY", what="a retry")
    assert [front.cancel(task).json["state"] for task in (retried, replaced, plain)] == ["REVOKED"] * 3
    eventually(lambda: not is_alive(pid), what="the end of the running step")
    first.stop()
    # Workers forget revoked IDs after some hours.
    assert redis.delete(*redis.keys("*chard-revoked")) == 1
    proj.start("-c", "1", "-Q", "later,celery").wait_for_log("revoked task", count=3)
    assert (proj.noted("step"), proj.notes("again")) == ([["sent"]], [[0]])
    assert front.get(replaced).json["state"] == "REVOKED"


def test_encrypted_messages_and_results_pass_through_the_app(proj, front):
    key = proj.folder / "keys"
    subprocess.run([proj.chard, "encryption", "add-key", "--key-file", key], check=True, timeout=60)
    proj.write(f"import chard_worker.encryption\nchard_worker.encryption.setup(app, {str(key)!r})\n")
    front.start()
    secret = uuid.uuid4().hex
    front.send("add", secret, "!", queue="idle")
    properties, body = proj.bare.take("idle")
    assert secret not in json.dumps(properties.headers, default=repr) + repr(body)
    proj.start("-c", "1", "-Q", "celery")
    assert front.send("add", secret, "!", wait=True)["result"] == secret + "!"
