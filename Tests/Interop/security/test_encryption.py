"""Encryption at rest: a marker goes through every kind of storage, and no server ever receives it.

The tests share one deployment and run in order. Python clients are separate programs, because `encryption.setup`
applies to a whole process.
"""

import base64
import contextlib
import json
import os
import subprocess
import sys
import textwrap
import time
import uuid
from pathlib import Path
from types import SimpleNamespace

import pytest
import redis
import yaml
from conftest import CHARD, Command, Workers, clean_environment
from support import catalogue
from support.gateway import KEY, digest, running_gateway
from support.http_server import Endpoint
from support.monitor import Monitor
from support.postgres import new_database
from support.python_apps import PythonApp
from support.services import ROOT
from support.waiting import eventually
from support.wiretap import Wiretap

pytestmark = pytest.mark.chard

MARKER = f"marker{uuid.uuid4().hex}"
#: Sent without encryption, to show that the search would find the marker.
CONTROL = f"control{uuid.uuid4().hex}"
APP = """
    import chard_worker
    from celery.utils.log import get_task_logger
    from chard_worker import encryption

    app.conf.task_routes = {"examples.*": {"queue": "swift"}}
    encryption.setup(app, FOLDER + "/keys")

    @app.task(name="echo")
    def echo(value):
        return value

    @app.task(name="busy", bind=True, max_retries=1)
    def busy(self, value):
        if not self.request.retries:
            chard_worker.checkpoint(value)
            self.update_state(state="PROGRESS", meta={"value": value})
            raise self.retry(exc=ValueError(value), countdown=0)
        get_task_logger("busy").warning(value)
        return chard_worker.once("step-" + self.request.id, chard_worker.last_checkpoint)

    @app.task(name="unsure")
    def unsure():
        return chard_worker.once("unsure", lambda: 1 / 0, doubt_on=ZeroDivisionError)

    @app.task(name="fail")
    def fail(value):
        raise ValueError(value)
"""
PROCESS = {
    "process": "keep",
    "version": "1.0.0",
    "input": {"card": "string", "large": "any?"},
    "steps": {
        "echo": {"task": "echo", "args": ["{{input.card}}"]},
        "paid": {"wait": {"signal": "paid"}, "after": "echo"},
    },
    "output": ["{{echo.result}}", "{{paid.result}}"],
}
WAIT = {"Prefer": "wait=50"}


@pytest.fixture(scope="module")
def site(tmp_path_factory, services):
    folder = tmp_path_factory.mktemp("encryption")
    name = f"encryption_{uuid.uuid4().hex[:8]}"
    admin = services.store("postgres1")
    with contextlib.ExitStack() as stack:
        began = time.time()
        vhost = stack.enter_context(services.virtual_host("encryption"))
        urls = vhost, services.backend, stack.enter_context(new_database(admin))
        taps = [stack.enter_context(contextlib.closing(Wiretap(url))) for url in urls]
        broker, backend, database = (tap.url for tap in taps)
        chard = Command(broker, backend, folder)
        first_key = chard("encryption", "add-key", "--key-file", "keys")[0].strip()
        common = {"encryption": {"key_file": str(folder / "keys")}, "result_backend": {"key_prefix": f"{name}_"}}
        top = {**common, "processes": {"url": database, "artifacts_above": "1KiB"}}

        proj = PythonApp(folder, broker, backend, CHARD, clean_environment())
        stack.callback(proj.close)
        prefix = {"global_keyprefix": f"{name}_"}
        proj.write(
            APP, task_send_sent_event=True, result_extended=True, result_backend_transport_options=prefix,
            accept_content=["json", "pickle", "msgpack"],
        )
        proj.configure(**top, tasks={"echo": {"unique": True}})
        (folder / "keep.yaml").write_text(yaml.safe_dump(PROCESS, sort_keys=False))
        chard("process", "publish", "keep.yaml")
        (folder / "swift").mkdir()
        workers = Workers(folder / "swift", broker, backend)
        stack.callback(workers.end)
        started = [
            proj.start("-E", "-c", "2", wait=False),
            workers("swift", top=common, options=["-E", "--without-mingle"], wait=False),
            workers(
                program=[CHARD, "worker"], config=folder / "queues.yaml", wait=False,
                options=["-Q", "chard.process", "--without-mingle"],
            ),
        ]
        environment = {**clean_environment(), "FLOWER_UNAUTHENTICATED_API": "true"}
        monitor = Monitor(CHARD, folder / "monitor", environment, broker, backend, services.management, top=top)
        stack.callback(monitor.stop)
        stack.callback(proj.open, MARKER)
        for worker in started:
            worker.wait_ready()
        yield SimpleNamespace(
            folder=folder, taps=taps, chard=chard, proj=proj, monitor=monitor, top=top, first_key=first_key,
            broker=broker, backend=backend, swift=started[1], began=began, name=name,
        )


def client(site, source):
    """Runs Python code with the app and `M`, the marker. Returns the value of `out`."""
    names = f"M, NAME, out = {MARKER!r}, {site.name!r}, None"
    program = f"from proj import *\n{names}\n{textwrap.dedent(source)}\nprint(json.dumps(out))"
    environment = {**clean_environment(), "PYTHONPATH": str(ROOT / "python")}
    done = subprocess.run(
        [sys.executable, "-c", program], cwd=site.folder, env=environment, capture_output=True, text=True, timeout=200
    )
    assert done.returncode == 0, "\n".join([done.stderr, site.proj.workers[0].tail(), site.swift.tail()])
    return json.loads(done.stdout)


@pytest.fixture(scope="module")
def ids(site):
    """Stores the marker in every way that there is, and returns the IDs of the tasks."""
    return client(site, """
        from celery import chord
        from chard_worker.outbox import recording
        from chard_worker.processes import Processes
        from chard_worker.state import State

        swift = lambda *args: app.signature("examples.echo", args)
        results = {
            "pickle": echo.apply_async([[M, 1]], serializer="pickle", compression="zlib"),
            "msgpack": swift(M).apply_async(serializer="msgpack"),
            "busy": busy.delay(M),
            "chain": (swift(M) | echo.s() | swift()).delay(),
            "chord": chord([swift(M), echo.s(M + "!")], swift()).delay(),
        }
        values = {name: result.get(60) for name, result in results.items()}
        assert values == {"pickle": [M, 1], "msgpack": M, "busy": M, "chain": M, "chord": [M, M + "!"]}, values
        for name, call in ("fail", fail.s(M)), ("swift_fail", app.signature("examples.fail_with", (0, M))):
            results[name] = call.delay()
            assert results[name].get(60, propagate=False).args == (M,)
        results["delayed"] = swift(M).apply_async(countdown=3600)
        results["dead"] = app.send_task("examples.unknown", [M])
        results["dead"].get(60, propagate=False)

        with recording.record() as rows:
            echo.delay(M)
        open("outbox.json", "w").write(json.dumps(rows))

        State(app).session(NAME).create({"card": M, "long": "x" * 5000})
        order = Processes(app).start("keep", {"card": M, "large": [M] * 100}, id="order")
        order.signal("paid", M)
        assert order.result(60) == [M, M]
        out = {name: result.id for name, result in results.items()}
    """)


def test_python_and_swift_read_each_other(site, ids):
    assert MARKER in site.chard("result", ids["chain"])[0]
    rows = (site.folder / "outbox.json").read_text()
    assert len(json.loads(rows)) == 2 and not has(rows.encode(), MARKER)


def test_a_worker_rejects_an_app_that_undoes_the_setup(site, proj):
    proj.write(f"""
        from chard_worker import encryption

        encryption.setup(app, {str(site.folder / "keys")!r})
        app.conf.result_accept_content = ["json"]
    """)
    done = proj.run("worker")
    assert done.returncode == 1 and "call encryption.setup() after all other settings" in done.stderr


def test_a_key_file_may_have_a_byte_order_mark(site, proj):
    (site.folder / "windows").write_text("\ufeff" + (site.folder / "keys").read_text(), newline="\r\n")
    proj.write(f"""
        from chard_worker import encryption

        encryption.setup(app, {str(site.folder / "windows")!r})
    """)
    assert proj.run("encryption", "list").stdout == site.chard("encryption", "list")[0] != ""


def test_commands_decrypt(site, ids):
    client(site, "held.delay(M)")
    site.proj.noted("held")
    assert MARKER in site.chard("inspect", "active", "-d", site.proj.workers[0].name, "--timeout", "60")[0]
    site.proj.open(MARKER)
    assert MARKER in site.chard("session", "read", site.name)[0]
    assert MARKER in site.chard("dead", "show", ids["dead"], "-Q", "swift")[0]
    assert "order" in site.chard("process", "list", "keep", "--where", f"card={MARKER}")[0]
    site.chard("beat", "set", "nightly", f"{{task: echo, schedule: {{every: 1d}}, args: [{MARKER}]}}")
    assert MARKER in site.chard("beat", "list", "--json")[0]


def test_a_resolved_step_is_encrypted(site):
    assert client(site, "out = type(unsure.delay().get(60, propagate=False)).__name__") == "ZeroDivisionError"
    site.chard("once", "resolve", "unsure", "--done", json.dumps(MARKER))
    assert client(site, "out = unsure.delay().get(60)") == MARKER
    with redis.Redis.from_url(site.backend) as store:
        assert store.hget(f"{site.name}_chard-once-unsure", "answer").startswith(b"chard:1:")


def test_the_monitor_shows_encrypted_tasks(site, ids):
    for name, field in ("msgpack", "result"), ("busy", "args"), ("fail", "exception"), ("swift_fail", "exception"):
        site.monitor.eventually(
            f"/api/task/info/{ids[name]}",
            lambda answer, field=field: answer.status == 200 and MARKER in (answer.json[field] or ""),
            60,
        )
    assert "chard:1:" not in site.monitor.get(f"/tasks/{ids['busy']}").text


def test_the_gateway_encrypts_tasks_failures_and_webhooks(site):
    with contextlib.closing(Endpoint()) as receiver:
        hooks = {"allow": [f"{receiver.url}/hook"], "secret": "whsec_" + "QUJD" * 11, "networks": ["127.0.0.1"]}
        clients = {"shop": {"token": digest(KEY), "tasks": ["examples.*"], "webhooks": hooks}}
        settings = {
            **site.top, "queues": {"swift": catalogue.queue(["examples.*"])},
            "gateway": {"clients": clients, "timeout": "30s"},
        }
        servers = {"CELERY_BROKER_URL": site.broker, "CELERY_RESULT_BACKEND": site.backend}
        with running_gateway(site.folder, settings, servers) as gateway:
            task = {"task": "examples.fail_with", "args": [0, MARKER], "webhook": receiver.on("/hook", (200, ""))}
            assert MARKER in gateway.call("POST", "/v1/tasks", task, headers=WAIT).text
            assert MARKER in str(eventually(lambda: receiver.asked("/hook"), 60, what="the webhook"))


def has(data, text):
    """Whether the text is there as it is, in hex, or in base64 at any offset."""
    word = text.encode()
    forms = [word, word.hex().encode(), *(base64.b64encode(word[skip:])[:-4] for skip in range(3))]
    return any(form in data for form in forms)


def test_no_server_has_received_or_stored_the_marker(site, ids, services):
    # Producers and data from before encryption was turned on.
    plain = site.proj.client.send_task("examples.echo", [CONTROL], queue="swift")
    assert CONTROL in site.chard("result", plain.id, "--wait=60")[0]
    site.proj.client.backend.store_result("old", CONTROL, "SUCCESS")
    assert client(site, 'out = app.AsyncResult("old").get(60)') == CONTROL
    assert CONTROL in site.chard("result", "old")[0]
    site.chard("process", "start", "keep", '{"card": "x"}', "--id", CONTROL)

    for tap in site.taps:
        assert any(has(sent, CONTROL) for sent in tap.sent)
        for sent in tap.sent:
            place = sent.find(MARKER.encode())
            assert not has(sent, MARKER), sent[max(0, place - 300) : place + 100]

    # Redis's files are compressed, and RabbitMQ writes lazily, which is why the traffic is the main proof.
    instances = {services.command[-1], services.broker_command[-1]}
    folders = [*(ROOT / ".run" / name for name in instances), site.folder / "monitor"]
    # Unlike rglob, walk skips a folder that the broker deletes meanwhile for another test.
    files = [Path(parent, name) for folder in folders for parent, _, names in os.walk(folder) for name in names]
    files = [path for path in files if changed_since(path, site.began)]
    contents = {path: read(path) for path in files}
    assert any(CONTROL.encode() in content for content in contents.values())
    assert [path for path, content in contents.items() if MARKER.encode() in content] == []
    logs = site.swift.log() + site.proj.workers[0].log()
    assert [line for line in logs.splitlines() if "succeeded" in line and MARKER in line] == []


def changed_since(path, moment):
    with contextlib.suppress(OSError):
        return path.is_file() and path.stat().st_mtime >= moment
    return False


def read(path):
    with contextlib.suppress(FileNotFoundError):
        return path.read_bytes()
    return b""


def test_a_message_waits_for_its_key(site):
    newer = site.folder / "newer"
    key = site.chard("encryption", "add-key", "--key-file", newer)[0].strip()
    task = site.chard("call", "examples.echo", "--args", '["late"]', "-Q", "swift",
                      env={"CHARD_ENCRYPTION_KEY_FILE": str(newer)})[0].strip()
    site.swift.wait_for_log(f"the key {key}, which is not in encryption.key_file", 60)
    with open(site.folder / "keys", "a") as keys:
        keys.write(newer.read_text())
    assert "late" in site.chard("result", task, "--wait=60")[0]


def test_a_message_that_waits_for_its_key_does_not_block_a_rate_limited_backlog(site, proj):
    older = site.folder / "older-keys"
    newer = site.folder / "newer-keys"
    site.chard("encryption", "add-key", "--key-file", older)
    key = site.chard("encryption", "add-key", "--key-file", newer)[0].strip()
    proj.write("""
        from chard_worker import encryption

        if "KEYS" in os.environ:
            encryption.setup(app, os.environ["KEYS"])

        @app.task(name="limited", rate_limit="50/s")
        def limited(label):
            note("ran", label)
    """)
    worker = proj.start("-c", "1", KEYS=str(older))
    proj.run("call", "limited", "--args", '["late"]', KEYS=str(newer))
    worker.wait_for_log(f"the key {key}")
    for number in range(20):
        proj.send("limited", number)
    assert [fact[0] for fact in proj.noted("ran", 20)] == list(range(20))
    older.write_text(older.read_text() + newer.read_text())
    assert proj.noted("ran", 21)[-1][0] == "late"


def test_a_key_is_retired_after_its_data_is_encrypted_again(site, ids):
    """Last in this file: dead letters and the monitor's history keep the retired key."""
    site.chard("beat", "set", "weekly", f"{{task: echo, schedule: {{every: 7d}}, args: [{MARKER}]}}")
    new_key = site.chard("encryption", "add-key")[0].strip()
    before = {one["key"]: one["use"] for one in json.loads(site.chard("encryption", "list", "--json")[0])}
    assert "is active" in site.chard("encryption", "retire", site.first_key, status=1)[1]
    site.chard("encryption", "activate", new_key)
    problem = site.chard("encryption", "retire", site.first_key, status=1)[1]
    assert "in PostgreSQL" in problem and "in Redis" in problem

    def is_retired():
        # A worker may use the old key for another second.
        site.chard("encryption", "reencrypt")
        return "is retired" in site.chard("encryption", "retire", site.first_key, status=None)[0]

    eventually(is_retired, 120, what="a key that nothing needs")
    assert site.first_key in (site.folder / f"keys.retired-{site.first_key}").read_text()
    uses = {one["key"]: one["use"] for one in json.loads(site.chard("encryption", "list", "--json")[0])}
    del before[site.first_key]
    assert uses == {**before, new_key: "active"}
    assert MARKER in site.chard("result", ids["chain"])[0]
    assert MARKER in site.chard("process", "show", "order", "--json")[0]
    assert MARKER in site.chard("beat", "list", "--json")[0]
    assert MARKER in site.chard("session", "read", site.name)[0]
