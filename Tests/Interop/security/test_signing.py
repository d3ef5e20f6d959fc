"""Signed messages between Chard and Celery. Clients run as programs, because signing changes kombu globally."""

import base64
import contextlib
import copy
import json
import pickle
import subprocess
import sys
import textwrap
import uuid
from types import SimpleNamespace

import pytest
from conftest import Workers, clean_environment
from support.broker import Bare
from support.python_apps import PYTHON
from support.services import ROOT
from support.signers import Signer
from support.waiting import eventually

pytestmark = pytest.mark.chard
AUTH = {"content_type": "application/data", "content_encoding": "utf-8"}
RESULT = "celery-task-meta-"


@pytest.fixture(scope="module")
def keys(tmp_path_factory):
    folder = tmp_path_factory.mktemp("keys")
    return SimpleNamespace(
        worker=Signer(folder, "worker"),
        client=Signer(folder, "client"),
        stranger=Signer(folder, "stranger", is_trusted=False),
    )


class Site:
    """A virtual host with one Swift worker of the queue `signed`."""

    def __init__(self, folder, management, services):
        self.folder = folder
        self.management = management
        self.backend = services.backend
        self.name = f"signing-{uuid.uuid4().hex[:10]}"
        management.make_vhost(self.name)
        self.url = services.broker_at(self.name)
        self.workers = Workers(folder, self.url, self.backend)
        self.bare = Bare(self.url)

    def start(self, **top):
        self.worker = self.workers("signed", top=top)

    def client(self, setup, source):
        """Runs a Celery client, and returns the last line that it prints, as JSON."""
        head = (
            f"import json\nfrom celery import Celery, chord, group\nfrom chard_worker import signing\n"
            f"app = Celery(broker={self.url!r}, backend={self.backend!r})\n"
            "app.conf.task_default_queue = 'signed'\ns = app.signature\n"
        )
        done = subprocess.run(
            [sys.executable, "-c", head + setup + textwrap.dedent(source)],
            capture_output=True,
            text=True,
            env={**clean_environment(), "PYTHONPATH": str(ROOT / "python")},
            timeout=120,
            check=False,
        )
        assert done.returncode == 0, f"{done.stderr}\n{self.worker.tail()}"
        return json.loads(done.stdout.splitlines()[-1])

    def dead(self):
        headers = self.bare.take("signed.dead")[0].headers
        return headers["x-chard-reason"], headers["x-chard-error"]

    def close(self):
        self.workers.end()
        self.bare.close()
        self.management.drop_vhost(self.name)


@pytest.fixture(scope="module")
def required(services, keys, tmp_path_factory, management):
    site = Site(tmp_path_factory.mktemp("required"), management, services)
    site.start(signing=keys.worker.settings(events=True), control={"allow": ["inspect", "revoke"]})
    yield site
    site.close()


@pytest.fixture(scope="module")
def strict(services, keys, tmp_path_factory, management):
    site = Site(tmp_path_factory.mktemp("strict"), management, services)
    site.start(
        signing=keys.worker.settings(mode="strict"),
        tasks={
            "examples.sleep": {"concurrency": {"limit": 1}},
            "examples.crash": {"max_deliveries": 2},
            "examples.echo": {"leased": True},
        },
    )
    yield site
    site.close()


def headers_of(task, task_id=None):
    return {"lang": "py", "task": task, "id": task_id or str(uuid.uuid4())}


def audited(redis, text):
    return any(text in fields["deed"] for key in redis.keys("*chard-denials-*") for _, fields in redis.xrange(key))


def test_a_celery_client_with_setup_security(required, keys):
    answers = required.client(
        keys.client.setup_security(),
        f"""
        results = [app.send_task("examples.add", (1, 2), compression="zlib"), app.send_task("examples.retry", (2,)),
                   (s("examples.add", (1, 1)) | s("examples.add", (3,))).delay(),
                   chord([s("examples.add", (1, 1)), s("examples.add", (2, 2))], s("examples.echo")).delay()]
        to = dict(destination=[{required.worker.name!r}], timeout=60)
        print(json.dumps([*(one.get(60) for one in results), app.control.ping(**to),
                          app.control.broadcast("shutdown", reply=True, **to)]))
    """,
    )
    assert answers[:3] == [3, 3, 5] and "[2, 4]" in json.dumps(answers[3])
    assert answers[4:] == [
        [{required.worker.name: {"ok": "pong"}}],
        [{required.worker.name: {"error": "the command 'shutdown' is not in control.allow"}}],
    ]


def test_celery_verifies_what_chard_sends(required, keys, chard):
    bare = required.bare
    events = bare.channel.queue_declare("", exclusive=True).method.queue
    bare.channel.queue_bind(events, "celeryev", "worker.heartbeat")
    chard(
        "call", "some.task", "--args", "[1, 2]", "--queue", "unread", broker=required.url, env=keys.client.variables()
    )
    properties, body = bare.take("unread")
    assert properties.content_type == "application/data"
    assert keys.worker.serializer.deserialize(body)[:2] == [[1, 2], {}]
    words = ("inspect", "ping", "-d", required.worker.name, "--timeout", "60")
    assert "pong" in chard(*words, broker=required.url, env=keys.client.variables())[0]
    assert keys.client.serializer.deserialize(bare.take(events)[1])["hostname"] == required.worker.name
    bare.delete(events)


@pytest.mark.parametrize(
    "case, why", [("unsigned", "not signed"), ("altered", "altered"), ("garbage", "format"), ("stranger", "stranger")]
)
def test_an_untrusted_message_is_dead_lettered_and_changes_no_result(required, keys, redis, case, why):
    headers = headers_of("examples.add")
    call = [[1, 2], {}, {}]
    redis.set(RESULT + headers["id"], '{"status": "STARTED"}', ex=600)
    if case == "unsigned":
        required.bare.send_task("signed", "examples.add", (1, 2), task_id=headers["id"])
    else:
        signed = (keys.stranger if case == "stranger" else keys.client).serializer.serialize(call)
        altered = base64.b64encode(base64.b64decode(signed).replace(b"[1, 2]", b"[1, 3]"))
        required.bare.publish("signed", {"altered": altered, "garbage": b"\0\1"}.get(case, signed), headers, **AUTH)
    reason, error = required.dead()
    assert reason == "signature" and why in error
    eventually(lambda: audited(redis, headers["id"]), what="the audit entry")
    after = headers_of("examples.add")
    required.bare.publish("signed", keys.client.serializer.serialize(call), after, **AUTH)
    eventually(lambda: redis.get(RESULT + after["id"]), what="the next task's result")
    assert redis.get(RESULT + headers["id"]) == '{"status": "STARTED"}'


def test_an_unsigned_command_is_not_obeyed(required, redis):
    required.bare.publish(
        "",
        json.dumps({"method": "revoke", "arguments": {"task_id": "a"}}),
        exchange="celery.pidbox",
        content_type="application/json",
    )
    required.worker.wait_for_log("rejected a command: it is not signed")
    eventually(lambda: audited(redis, "control command"), what="the audit entry")


def chard_setup(signer):
    return f"signing.setup(app, **{signer.settings()!r})\n"


def test_strict_mode_passes_delays_holding_queues_leases_and_workflows(strict, keys):
    answers = strict.client(
        chard_setup(keys.client),
        f"""
        results = [app.send_task("examples.add", (1, 2), countdown=3, headers={{"tenant": [1.5, "é", None]}}),
                   app.send_task("examples.retry", (2,), compression="zlib", expires=600),
                   (s("examples.add", (1, 1)) | s("examples.add", (3,))).delay()]
        others = [*(app.send_task("examples.sleep", (0.1,)) for _ in range(3)), app.send_task("examples.echo", (1,))]
        [one.get(60) for one in others]
        print(json.dumps([*(one.get(60) for one in results),
                          app.control.ping(destination=[{strict.worker.name!r}], timeout=60)]))
    """,
    )
    assert answers == [3, 3, 5, [{strict.worker.name: {"ok": "pong"}}]]
    assert not strict.bare.ready("signed.dead")


def test_strict_mode_rejects_replays_and_changes(strict, keys, chard, tmp_path):
    bare = strict.bare
    lines = tmp_path / "lines"
    spy = bare.channel.queue_declare("", exclusive=True).method.queue
    bare.channel.queue_bind(spy, "celery.pidbox")
    strict.client(
        chard_setup(keys.client),
        f"""
        app.send_task("examples.append", ({str(lines)!r}, "once"), headers={{"CC": [{spy!r}]}}).get(60)
        app.send_task("examples.add", (1, 2), queue="elsewhere")
        app.control.broadcast("ping", timeout=None)  # pika would truncate the float that a timeout puts in a header
        print(json.dumps(app.control.ping(destination=[{strict.worker.name!r}], timeout=60)))
    """,
    )
    (task, body), (command, command_body) = sorted(
        (bare.take(spy), bare.take(spy)), key=lambda m: "task" not in m[0].headers
    )
    bare.delete(spy)

    def publish(**headers):
        changed = copy.deepcopy(task)
        changed.headers = {**changed.headers, "CC": [], **headers}
        bare.publish("signed", body, properties=changed)

    publish()
    assert strict.dead()[0] == "replay"
    publish(**{"x-chard-again": True})
    strict.worker.wait_for_log("was published twice")
    for name, value in ("task", "examples.echo"), ("id", "another"), ("added", 1):
        publish(**{name: value})
        reason, error = strict.dead()
        assert reason == "signature" and f"header '{name}' was changed" in error
    moved, moved_body = bare.take("elsewhere")
    bare.publish("signed", moved_body, properties=moved)
    assert "signed for the queue 'elsewhere'" in strict.dead()[1]
    bare.publish("signed", keys.client.serializer.serialize([[1, 2], {}, {}]), headers_of("examples.add"), **AUTH)
    assert "headers are not signed" in strict.dead()[1]
    bare.publish("", command_body, properties=command, exchange="celery.pidbox")
    strict.worker.wait_for_log("rejected a command: it was received before")
    assert lines.read_text() == "once\n"


def test_a_message_that_its_own_repeat_has_overtaken_is_no_replay(strict, keys, tmp_path, services):
    bare = strict.bare
    lines = tmp_path / "lines"
    # The virtual host is not signed, so another one can hold the message back.
    with services.virtual_host("aside") as url, contextlib.closing(Bare(url)) as aside:
        strict.client(
            chard_setup(keys.client) + f"app.conf.broker_url = {url!r}\n",
            f"print(json.dumps(app.send_task('examples.append', ({str(lines)!r}, 'once')).id))",
        )
        first, body = aside.take("signed")
    repeat = copy.deepcopy(first)
    repeat.headers["x-chard-again"] = True
    bare.publish("signed", body, properties=repeat)
    eventually(lines.exists, what="the task")
    bare.publish("signed", body, properties=first)
    strict.worker.wait_for_log(f"[{first.headers['id']}] was published twice")
    assert lines.read_text() == "once\n" and not bare.ready("signed.dead")


def test_a_redelivery_and_a_requeued_dead_letter_are_no_replays(strict, keys, chard):
    options = {"broker": strict.url, "env": keys.client.variables(mode="strict")}
    chard("call", "examples.crash", "--args", "[-1]", "--queue", "signed", **options)
    assert strict.dead()[0] == "max-deliveries"
    chard("call", "examples.reject", "--kwargs", '{"requeue": false}', "--queue", "signed", **options)
    eventually(lambda: strict.bare.ready("signed.dead"), what="the dead letter")
    letter = eventually(lambda: json.loads(chard("dead", "list", "-Q", "signed", "--each", "--json", **options)[0]))[0]
    shown = eventually(lambda: chard("dead", "show", letter["id"], "-Q", "signed", "--json", status=None, **options)[0])
    assert json.loads(shown)[0]["kwargs"] == {"requeue": False}
    eventually(lambda: "1 message" in chard("dead", "requeue", "-Q", "signed", "-f", **options)[0], what="the requeue")
    properties, _ = strict.bare.take("signed.dead")
    assert (properties.headers["x-chard-reason"], properties.headers["x-chard-requeues"]) == ("rejected", 1)


TASKS = """
from celery.worker.control import inspect_command

@inspect_command()
def greet(state):
    return "hello"

@app.task(name="again", bind=True)
def again(self, x):
    if not self.request.retries:
        raise self.retry(countdown=0)
    return x
"""
in_this_python = pytest.mark.skipif(PYTHON != sys.executable, reason="the worker's Python has no cryptography")


class Touch:
    """Creates a file when it is unpickled."""

    def __init__(self, path):
        self.path = path

    def __reduce__(self):
        return open, (str(self.path), "w")


@in_this_python
def test_an_app_with_setup_security_verifies_before_it_unpickles(proj, keys):
    worker = proj.write(keys.worker.setup_security("pickle") + TASKS).start("-c", "1")
    marker = proj.folder / "unpickled"
    payload = pickle.dumps(([Touch(marker)], {}, {}))
    fields = base64.b64decode(keys.client.serializer.serialize([])).split(b"\0\1")[:2]
    forged = base64.b64encode(b"\0\1".join([*fields, b"application/x-python-serialize", b"binary", payload]))
    proj.bare.publish("celery", payload, headers_of("again"), content_type="application/x-python-serialize")
    proj.bare.publish("celery", forged, headers_of("again"), **AUTH)
    proj.bare.publish("", forged, exchange="celery.pidbox", **AUTH)
    assert [proj.bare.take("celery.dead")[0].headers["x-chard-reason"] for _ in range(2)] == ["signature"] * 2
    client = f"""if True:
        from proj import add, again, app
        print((again.s(2) | add.s(3)).delay().get(60))
        print(app.control.broadcast("greet", reply=True, destination=[{worker.name!r}], timeout=60))
    """
    done = subprocess.run(
        [sys.executable, "-c", client],
        cwd=proj.folder,
        env=proj.environment,
        capture_output=True,
        text=True,
        timeout=120,
        check=False,
    )
    assert done.stdout.splitlines() == ["5", str([{worker.name: "hello"}])], done.stderr
    assert not marker.exists()


@in_this_python
def test_the_variables_make_any_app_sign(proj, keys, chard):
    variables = keys.worker.variables(mode="strict")
    proj.write(TASKS).start("-c", "1", **variables)
    task_id = chard("call", "again", "--args", "[7]", broker=proj.broker, env=variables)[0].strip()
    assert proj.client.AsyncResult(task_id).get(60) == 7


@in_this_python
def test_an_app_takes_no_tasks_while_its_certificate_has_expired(proj, chard):
    own = Signer(proj.folder, "worker", seconds=20)
    client = Signer(proj.folder, "client")
    worker = proj.write(TASKS).start("-c", "1", **own.variables())
    worker.wait_for_log("taking no tasks", 60)
    task_id = chard("call", "again", "--args", "[7]", broker=proj.broker, env=client.variables())[0].strip()
    eventually(lambda: proj.bare.ready("celery") == 1, 60, what="the task to wait in its queue")
    Signer(proj.folder, "worker")
    assert proj.client.AsyncResult(task_id).get(60) == 7


@in_this_python
def test_an_app_that_would_not_sign_is_not_started(proj, keys):
    done = proj.write().configure(signing=keys.worker.settings()).run("worker")
    assert done.returncode != 0 and "chard_worker.signing.setup(app)" in done.stderr


@in_this_python
def test_an_app_can_read_signed_messages_before_it_signs(proj, keys, chard):
    """The first step of the rollout in docs/security/signing.md."""
    proj.write(TASKS).configure(signing={"mode": "optional", "trusted": keys.worker.settings()["trusted"]})
    proj.start("-c", "1")
    task_id = chard("call", "again", "--args", "[7]", broker=proj.broker, env=keys.client.variables())[0].strip()
    assert proj.client.AsyncResult(task_id).get(60) == 7


@in_this_python
def test_commands_of_a_signing_app_satisfy_strict_mode(proj, keys):
    files = {name: keys.worker.settings()[name] for name in ("key", "certificate", "trusted")}
    proj.write(f"from chard_worker import signing\nsigning.setup(app, **{files!r})\n" + TASKS)
    proj.start("-c", "1", CHARD_SIGNING_MODE="strict")
    assert proj.client.AsyncResult(proj.run("call", "again", "--args", "[7]").stdout.strip()).get(60) == 7


@in_this_python
def test_a_celery_worker_obeys_chard(proj, keys, chard):
    worker = proj.write(keys.worker.setup_security()).start(
        "-P", "solo", command=[PYTHON, "-m", "celery", "-A", "proj", "worker"]
    )
    options = {"broker": proj.broker, "env": keys.client.variables(mode="strict")}
    assert proj.client.AsyncResult(chard("call", "add", "--args", "[1, 2]", **options)[0].strip()).get(60) == 3
    assert "pong" in chard("inspect", "ping", "-d", worker.name, "--timeout", "60", **options)[0]


@in_this_python
def test_optional_mode_runs_both_kinds_and_answers_in_kind(proj, keys, chard):
    worker = proj.write(TASKS).start("-c", "1", **keys.worker.variables(mode="optional"))
    assert proj.call("again", 7) == 7
    for command, answer in ("ping", {"ok": "pong"}), ("greet", "hello"):
        assert proj.client.control.broadcast(command, reply=True, destination=[worker.name], timeout=60) == [
            {worker.name: answer}
        ]
