"""Shared state from Python, the built-in tasks, the command line and the monitor. Each reads what the others write."""

import json
import os
import sys
import uuid
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime, timedelta
from types import SimpleNamespace

import pytest
from celery import Celery
from conftest import CHARD, Command, Workers, clean_environment, close
from kombu.utils import json as kombu_json
from support import catalogue, redis_tls
from support.monitor import Monitor
from support.page_fixtures import place  # noqa: F401
from support.process import WorkerProcess
from support.reader import Reader
from support.services import ROOT
from support.waiting import eventually

sys.path.insert(0, str(ROOT / "python"))

from chard_worker.state import (  # noqa: E402
    NEVER,
    AlreadyExists,
    Change,
    NotFound,
    PartitionRouter,
    State,
    StateError,
    Unavailable,
    VersionConflict,
)

pytestmark = pytest.mark.chard
WAIT = 60
LARGE = {"text": "compressible " * 500}


@pytest.fixture(scope="module")
def house(place, services, tmp_path_factory):  # noqa: F811
    """A worker with the built-in tasks and partitions, a monitor, and clients."""
    folder = tmp_path_factory.mktemp("state")
    queues = {"state": catalogue.queue(["chard.*"], concurrency=4)}
    top = {"partitions": {"count": 2, "key_prefix": f"{uuid.uuid4().hex}:", "expires": 60}}
    workers = Workers(folder, place, services.backend)
    worker = workers(queues, program=[CHARD, "worker"], top=top, wait=False)
    monitor = Monitor(CHARD, folder / "monitor", clean_environment(), place, services.backend, services.management,
                      queues=queues, top=top)
    worker.wait_ready()
    app = Celery("state", broker=place, backend=services.backend, set_as_current=False)
    app.conf.task_default_queue = "state"

    def send(task, *args, options=None, **kwargs):
        return app.send_task(f"chard.{task}", args, kwargs, **(options or {}))

    command = Command(place, services.backend, folder)
    state = State(app)
    yield SimpleNamespace(
        app=app, state=state, worker=worker, monitor=monitor, url=monitor.url.rstrip("/"), send=send, chard=command,
        call=lambda *args, **kwargs: send(*args, **kwargs).get(timeout=WAIT),
        json=lambda *words: json.loads(command(*words, "--json")[0]),
    )
    state.close()
    close(app)
    monitor.stop()
    workers.end()


@pytest.fixture
def id():
    return f"é:{uuid.uuid4().hex}"


def exercise(state, id):
    """Every Redis command and script of the Python API."""
    session = state.session(id)
    weights = state.weights(id)
    metric = state.metric("tests", id)
    with state.watch("session") as everything, session.watch() as changes:
        first = session.create(LARGE)
        assert session.update(lambda data: data.update(n=1)).version == first + 1
        assert session.read().value == {**LARGE, "n": 1}
        assert session.expire(60) and timedelta(0) < session.time_to_live() <= timedelta(seconds=60)
        assert session.delete() and not session.delete() and not session.expire(60) and session.read() is None
        assert [changes.poll(WAIT).kind for _ in range(4)] == ["created", "updated", "expiry", "deleted"]
        assert next(change for change in everything if change.id == id) == Change("created", id, first)
    assert weights.store(b"\0\xff") == weights.info() and weights.load().value == b"\0\xff"
    assert weights.delete() and weights.info() is None and weights.load() is None
    metric.increment(5)
    metric.increment(-2)
    assert metric.read().total == 3 and metric.delete() and metric.read().total == 0


def test_the_python_client(house, id):
    exercise(house.state, id)


@pytest.mark.parametrize("servers", [redis_tls.cluster, redis_tls.sentinel])
def test_the_python_client_with_cluster_sentinel_and_tls(servers, tmp_path, id):
    with servers(redis_tls.Files(tmp_path / "certificates"), tmp_path) as url:
        state = State(Celery(set_as_current=False), url=url)
        exercise(state, id)
        state.close()


def test_python_writes_by_version_and_loses_no_update(house, id):
    agent = house.state.agent(id)
    with pytest.raises(NotFound):
        agent.update(lambda count: count + 1)
    with pytest.raises(NotFound):
        agent.write(0, if_version=7)
    with ThreadPoolExecutor(4) as threads:
        list(threads.map(lambda _: agent.update(lambda count: count + 1, default=0), range(40)))
    stored = agent.read()
    assert stored.value == 40 and agent.time_to_live() is None
    with pytest.raises(AlreadyExists):
        agent.create(0)
    for stale in (lambda: agent.write(0, if_version=7), lambda: agent.delete(if_version=7)):
        with pytest.raises(VersionConflict) as conflict:
            stale()
        assert conflict.value.current_version == stored.version


def test_python_rejects_bad_input_and_foreign_data(house, redis, id, tmp_path):
    state = house.state
    for bad in ("", "{id}", "a\nb", "x" * 513):
        with pytest.raises(ValueError, match="not a valid ID"):
            state.session(bad)
    for ttl in (0, -1, float("nan"), 1e12):
        with pytest.raises(ValueError, match="time to live"):
            state.session(id).write(1, ttl=ttl)
    with pytest.raises(ValueError, match="exceed the limit"):
        state.session(id).write("x" * (16 << 20))
    for foreign in ("plain text", "5 zstd 00\nnot compressed", "5 plain 00\nnot JSON"):
        redis.set(f"session:{id}:data", foreign)
        with pytest.raises(StateError, match="delete"):
            state.session(id).read()
    with pytest.raises(StateError, match="chard_state_url"):
        State(Celery(backend="rpc://", set_as_current=False)).session(id).read()
    with pytest.raises(Unavailable) as outage:
        State(house.app, url=f"redis+socket://:secret@{tmp_path}/absent.sock").session(id).read()
    assert "secret" not in str(outage.value)


def test_python_stores_only_what_every_reader_accepts(house, id, monkeypatch):
    def nested(depth):
        return json.loads("[" * depth + "]" * depth)

    session = house.state.session(id)
    monkeypatch.setitem(kombu_json._encoders, complex, ("complex", str))
    reserved = [{"a": {"__type__": "x", "__value__": 1}}, ({"__type__": "decimal", "__value__": "1"},)]
    for bad in (*reserved, nested(101), 1j):
        with pytest.raises(ValueError, match="cannot store"):
            session.write(bad)
    for ttl in (True, "1h"):
        with pytest.raises(TypeError, match="time to live"):
            session.write(1, ttl=ttl)
    session.create(nested(100), ttl="never")
    stored = house.call("session.read", session_id=id)
    assert (stored["data"], stored["ttl"]) == (nested(100), None) and session.delete()


def test_a_uuid_is_an_id(house):
    id = uuid.uuid4()
    assert house.call("session.create", 1, session_id=id)["id"] == str(id)
    assert house.state.session(id).read().value == 1
    router = PartitionRouter("*", count=1000)
    assert router("t", (), {"session_id": id}, {}) == router("t", (), {"session_id": str(id)}, {})


def test_a_python_watch_reports_a_gap_and_goes_on(house, redis, id):
    session = house.state.session(id)
    with session.watch() as changes:
        host, port = changes._pubsub.connection._sock.getsockname()[:2]
        redis.client_kill(f"{host}:{port}")
        assert changes.poll(WAIT) == Change("gap")
        version = session.write(1)
        assert changes.poll(WAIT) == Change("created", id, version)


@pytest.mark.parametrize("kind", ["session", "agent"])
def test_tasks_and_python_share_documents(house, redis, id, kind):
    document = getattr(house.state, kind)(id)
    named = {f"{kind}_id": id}
    value = {**LARGE, "at": datetime(2026, 1, 2, tzinfo=UTC), "big": 2**70}
    assert house.call(f"{kind}.read", **named) is None
    version = house.call(f"{kind}.create", value, ttl="never", **named)["version"]
    assert (document.read().value, document.read().version, document.time_to_live()) == (value, version, None)
    document.write(value, ttl=600)
    assert b" zstd " in redis.execute_command("GETRANGE", f"{kind}:{id}:{'data' if kind == 'session' else 'state'}",
                                              0, 30, NEVER_DECODE=True)
    read = house.call(f"{kind}.read", options={"headers": named})
    assert (read["data"], read["version"]) == (value, version + 1) and 0 < read["ttl"] <= 600
    with pytest.raises(AlreadyExists):
        house.call(f"{kind}.create", 1, **named)
    with pytest.raises(VersionConflict, match=f"version {version + 1}"):
        house.call(f"{kind}.write", 1, if_version=version, **named)
    waiting = house.send(f"{kind}.watch", version=version + 1, timeout=WAIT, **named)
    assert house.call(f"{kind}.write", None, if_version=version + 1, **named) == {"id": id, "version": version + 2}
    assert waiting.get(timeout=WAIT)["version"] == version + 2
    assert house.call(f"{kind}.watch", version=version + 2, timeout=0.01, **named)["data"] is None
    assert house.call(f"{kind}.expire", ttl=60, **named) and document.time_to_live() <= timedelta(seconds=60)
    assert house.call(f"{kind}.delete", **named) is True and document.read() is None


@pytest.mark.parametrize(("task", "args", "kwargs", "error", "text"), [
    ("session.read", ["other"], {}, TypeError, "session_id by keyword"),
    ("session.read", [], {}, TypeError, "requires the argument 'session_id'"),
    ("session.read", [], {"session_id": "{x}"}, ValueError, "brace"),
    ("session.write", [1], {"session_id": "s", "version": 1}, TypeError, "unexpected keyword argument 'version'"),
    ("session.write", [1], {"session_id": "s", "ttl": 1e300}, ValueError, "ttl must be from"),
    ("session.write", [1], {"session_id": "s", "if_version": "1"}, TypeError, "must be an integer"),
    ("weights.store", ["text"], {"name": "m"}, TypeError, "must be bytes"),
    ("metric.increment", [], {"service": "a:b", "name": "c"}, ValueError, "colon"),
])
def test_tasks_reject_bad_arguments(house, task, args, kwargs, error, text):
    with pytest.raises(error, match=text):
        house.call(task, *args, **kwargs)


def test_weights_and_metrics_are_shared(house, id, tmp_path):
    data = os.urandom((1 << 20) + 7)
    weights = house.state.weights(id)
    version = weights.store(data).version
    assert house.json("weights", "load", id, tmp_path / "file") == {"name": id, "version": version, "size": len(data)}
    assert (tmp_path / "file").read_bytes() == data
    house.chard("weights", "store", id, tmp_path / "file", "--ttl", "1h")
    assert (weights.load().value, weights.info().version) == (data, version + 1)
    house.call("weights.store", b"\xff\0", name=id)
    assert house.call("weights.load", name=id)["data"] == weights.load().value == b"\xff\0"
    assert house.call("weights.delete", name=id) and house.call("weights.info", name=id) is None

    metric = house.state.metric("tests", id)
    metric.increment(100)
    house.call("metric.increment", service="tests", name=id, by=20)
    assert house.json("metric", "increment", "tests", id, "--by", "-3")["total"] == 117
    assert house.call("metric.read", service="tests", name=id) == vars(metric.read())


def test_commands_are_watched_and_audited(house, services, id, tmp_path):
    environment = {**clean_environment(), "CELERY_RESULT_BACKEND": services.backend}
    watcher = WorkerProcess([CHARD, "session", "watch", id, "--json"], tmp_path / "watch.log", environment)
    try:
        watcher.wait_for_log("Watching for changes", WAIT)
        version = int(house.chard("session", "create", id, '{"n": 1}', "--ttl", "never")[0])
        assert house.json("session", "read", id) == {"id": id, "version": version, "data": {"n": 1}, "ttl": None}
        house.state.session(id).write({"n": 2}, ttl=NEVER)
        assert "read it again" in house.chard("session", "write", id, "3", "--if-version", version, status=1)[1]
        house.chard("session", "expire", id, "1h")
        assert house.json("session", "delete", id) == {"id": id, "deleted": True}
        assert "found no session" in house.chard("session", "read", id, status=1)[1]
        watcher.wait_for_log("deleted", WAIT)
    finally:
        watcher.kill()
    changes = [json.loads(line)["change"] for line in watcher.log().splitlines()[1:]]
    assert changes == ["created", "updated", "expiry", "deleted"]
    actions = ("session-create", "session-write", "session-expire", "session-delete")
    house.monitor.eventually("/audit", lambda page: all(action in page.text for action in actions), WAIT)


@pytest.fixture(scope="module")
def cached(house):
    """A session that the worker has written through its partition."""
    id = f"shown-{uuid.uuid4().hex[:8]}"
    data = {"user": "<b>Ada</b>", "account": {"password": "hunter2-secret"}, "cart": ["tea", "milk"]}
    route = PartitionRouter("chard.*", count=2)("chard.session.write", (), {"session_id": id}, {})

    def is_counted():
        # A busy worker may skip its cache, so the write is repeated.
        house.call("session.write", data, session_id=id, options=route)
        return 'data-label="Cached sessions">1<' in house.monitor.get("/sessions").text

    eventually(is_counted, WAIT, every=0.3, what="a cached session")
    with pytest.raises(ValueError, match="ordinary queue"):
        house.call("session.watch", session_id=id, options=route)
    return id


def test_the_monitor_shows_a_session_without_its_secrets(house, cached):
    page = house.monitor.get("/sessions", id=cached).text
    assert "&lt;b&gt;Ada" in page and "hunter2" not in page and "***" in page
    assert f"ai.tasks.{PartitionRouter('*', count=2).partition(cached)}" in page
    assert f"{house.worker.name}</a></dd>" in page
    assert "No such agent state" in house.monitor.get("/sessions", id=cached, kind="agent").text
    assert "contains a brace" in house.monitor.get("/sessions", id="{x}").text
    house.monitor.get("/sessions", 400, kind="other")


def test_the_monitor_deletes_only_the_version_that_it_showed(house, id):
    version = house.state.agent(id).create({})
    assert "has changed" in house.monitor.act("agent-delete", status=400, id=id, version=version - 1)["error"]
    house.monitor.act("agent-delete", id=id, version=version)
    assert house.state.agent(id).read() is None
    house.monitor.act("agent-delete", status=404, id=id)


def test_a_session_is_looked_up_and_deleted_on_its_page(house, id):
    house.state.session(id).create({"n": 1})
    page = Reader()
    page.open(f"{house.url}/sessions")
    page.fill("#lookup input", id)
    page.click("#lookup button")
    page.wait_text("#document h2", id)
    page.submit("#delete button", "Deleted the session")
    assert house.state.session(id).read() is None


def test_the_router_finds_the_id_wherever_it_is():
    app = Celery(set_as_current=False)
    router = PartitionRouter("chat.*")

    @app.task(name="chat.say", bind=True, shared=False)
    def say(self, text, session_id): ...

    def key(args=(), kwargs=None, **headers):
        return router("chat.say", args, kwargs, {"headers": headers}, task=say)["routing_key"]

    assert key(["hi", "a"]) == key(kwargs={"session_id": "a"}) == key(session_id="a") == "ai.tasks.7"
    assert key(kwargs={"session_id": "b", "agent_id": "a"}) == key(["hi", "b"], session_id="a") == "ai.tasks.7"
    assert key(["hi", "b"]) != "ai.tasks.7" and router("other", (), {}, {}) is None
    with pytest.raises(TypeError, match="needs the argument or header session_id"):
        key(["hi"])


TASKS = """
from chard_worker.state import NotFound, PartitionRouter, State, VersionConflict, current_session

app.conf.task_routes = (PartitionRouter("ordered.*", count=2),)

@app.task(name="ordered.append", acks_late=True, reject_on_worker_lost=True,
          autoretry_for=(Exception,), dont_autoretry_for=(Reject,))
def append(session_id, item, interrupt=None):
    note("began", item)
    session = current_session()
    session.update(lambda items: items + [item], default=[])
    if interrupt and not is_open("again"):
        open(FOLDER + "/again.open", "w").close()
        if interrupt == "kill":
            os.kill(os.getpid(), signal.SIGKILL)
        raise Reject(requeue=True)
    return session.update(lambda items: items.append(-item)).value

@app.task(name="ordered.inspect")
async def inspect(session_id):
    session = current_session()
    stored = await asyncio.to_thread(session.read)
    try:
        session.write([], if_version=7)
    except VersionConflict as conflict:
        assert conflict.current_version == stored.version
        return stored.value, session.time_to_live().total_seconds(), State(app).session("absent").delete()

@app.task(name="ordered.whose", autoretry_for=(KeyError,))
def whose(session_id, inner=None):
    return whose(inner) if inner else current_session().id

@app.task(name="ordered.whose_async")
async def whose_async(session_id):
    return current_session().id

@app.task
def helper():
    return current_session().id

@app.task(name="ordered.inline")
def inline(session_id):
    others = [whose("b"), whose(session_id="b"), whose.run("b"), whose.s("b")(), whose.apply(["b"]).result,
              whose.apply(["c"], headers={"session_id": "b"}).result, whose.starmap([["b"]]).apply().result[0],
              whose.apply(["c", "b"]).result, asyncio.run(whose_async.run("b"))]
    return others, [helper(), helper.apply().result, current_session().id], str(whose.apply([None]).result)

@app.task
def add(session_id):
    current_session().update(lambda data: {**data, "n": data.get("n", 0) + 1})

@app.task(name="ordered.checkout", acks_late=True, bind=True)
def checkout(self, session_id, other):
    add.apply([other], throw=True)
    asyncio.run(asyncio.to_thread(State(app).session(other).update, lambda data: {**data, "n": data["n"] + 1}))
    session = current_session()
    seen = [session.is_applied()]
    try:
        seen.append(session.update(lambda items: items + [1], default=[]).value)
    except NotFound:
        seen.append("gone")
    seen += [session.delete(), session.delete()]
    if not self.request.delivery_info["redelivered"]:
        raise Reject(requeue=True)
    return seen
"""


def check_inline_tasks_and_redelivery(proj, state):
    own = uuid.uuid4().hex
    other = uuid.uuid4().hex

    def call(name, **kwargs):
        return proj.send(name, kwargs={"session_id": own, **kwargs}).get(timeout=WAIT)

    others, inherited, error = call("ordered.inline")
    assert (others, inherited) == (["b"] * 9, [own] * 3) and "ordered.whose has no session_id" in error
    assert call("ordered.whose", inner="b") == "b"
    # Swift's strings cannot hold these.
    data = {"caf\u00e9": 1, "cafe\u0301": 2, "cut": "\ud83d"}
    state.session(other).write(data)
    assert call("ordered.checkout", other=other) == [True, "gone", True, False]
    assert state.session(other).read().value == {**data, "n": 2}


def test_a_python_task_under_chard_writes_in_order_once_and_fenced(proj, redis, backend_url, id):
    # Only queues.yaml knows this database and this time to live.
    state_url = backend_url.rpartition("/")[0] + "/9"
    partitions = {"count": 2, "routes": ["ordered.*"], "heartbeat": 0.3, "expires": 2, "max_deliveries": 100}
    proj.configure(partitions=partitions, state={"url": state_url, "session_ttl": 600}).write(TASKS).start("-c", "2")
    proj.client.conf.task_routes = (PartitionRouter("ordered.*", count=2),)

    def append(item, **more):
        return proj.send("ordered.append", kwargs={"session_id": id, "item": item, **more})

    results = [append(1), append(2, interrupt="kill")]
    assert [result.get(timeout=WAIT) for result in results] == [[1, -1], [1, -1, 2, -2]]
    assert proj.notes("began").count([2]) >= 2

    # A later owner has written.
    redis = type(redis).from_url(state_url)
    [log] = redis.keys(f"*session:{{*session:{id}:data}}:writes")
    redis.lset(log, 0, 2**53)
    fenced = append(3)
    eventually(lambda: proj.notes("began").count([3]) >= 2, WAIT, what="a requeue")
    assert State(proj.client, url=state_url).session(id).read().value == [1, -1, 2, -2]
    redis.lset(log, 0, 0)
    assert fenced.get(timeout=WAIT) == [1, -1, 2, -2, 3, -3]

    done = proj.run("call", "ordered.inspect", "--session", id, "--args", json.dumps([id]), "--wait=60")
    value, ttl, existed = json.loads(done.stdout)
    assert value == fenced.result and 0 < ttl <= 600 and existed is False
    check_inline_tasks_and_redelivery(proj, State(proj.client, url=state_url))


def test_a_task_under_celery_writes_once(proj, id):
    proj.write(TASKS, chard_session_ttl=600)
    command = [sys.executable, "-m", "celery", "-A", "proj", "worker", "-P", "solo"]
    worker = proj.start(command=command, wait=False, PYTHONPATH=str(ROOT / "python"))
    assert proj.call("ordered.append", id, 1, "reject") == [1, -1]
    assert proj.notes("began") == [[1], [1]]
    assert proj.call("ordered.append", id, 2) == [1, -1, 2, -2]
    assert State(proj.client).session(id).time_to_live() <= timedelta(seconds=600)
    check_inline_tasks_and_redelivery(proj, State(proj.client))
    worker.kill()
