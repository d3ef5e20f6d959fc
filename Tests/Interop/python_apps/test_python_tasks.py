"""What a Python task expects of its worker, under `chard -A`."""

import contextlib
import datetime
import decimal
import json
import signal
import uuid

import pytest
from billiard.exceptions import TimeLimitExceeded, WorkerLostError
from celery import chord, group
from conftest import CHARD, clean_environment
from support.event_monitor import EventMonitor
from support.proc import is_alive
from support.python_apps import WAIT, PythonApp, ended
from support.waiting import eventually, stays

pytestmark = pytest.mark.chard

WATCHED = """
class Watched(Task):
    def on_success(self, value, task_id, *_):
        note("on_success", self.AsyncResult(task_id).state)
    def on_failure(self, error, task_id, *_):
        note("on_failure", type(error).__name__, self.request.id == task_id)
    def after_return(self, state, *_):
        note("after_return", state)

@signals.task_failure.connect
def failed(exception, **_):
    note("task_failure", type(exception).__name__)

@signals.task_revoked.connect
def revoked(terminated, expired, **_):
    note("task_revoked", terminated, expired)

@app.task(name="errback")
def errback(request, error, traceback):
    note("errback", type(error).__name__)

@app.task(name="watched", base=Watched)
def watched(how):
    note("began", os.getpid())
    try:
        if how == "hang": time.sleep(600)
        if how == "kill": os.kill(os.getpid(), signal.SIGKILL)
        if how == "exit": sys.exit(3)
        if how == "raise": raise KeyError("k")
    finally:
        note("finally")
"""


@pytest.fixture(scope="module")
def shared_app(tmp_path_factory, services):
    app = PythonApp(tmp_path_factory.mktemp("watched"), services.broker, services.backend, CHARD, clean_environment())
    with contextlib.closing(app):
        worker = app.write(WATCHED).start("-c", "1")
        yield app
        assert worker.running, worker.tail()


@pytest.fixture
def watched(shared_app, request):
    """The app with WATCHED and its running worker. A test must wait for every note that it causes."""
    request.node.workers = shared_app.workers
    (shared_app.folder / "notes").unlink(missing_ok=True)
    return shared_app


def test_a_task_has_its_request_and_any_json_value_comes_back(proj):
    proj.write("""
        @app.task(name="look", bind=True)
        def look(self, value):
            r = self.request
            app_id = r.properties["app_id"]
            return value, r.id, r.hostname, r.headers, r.tenant, r.delivery_info, r.correlation_id, app_id
    """)
    worker = proj.start("-c", "1")
    value = ['é\n"𝄞', decimal.Decimal("1.50"), datetime.datetime(2030, 1, 2, 3, 4), uuid.uuid4(), "x" * 3_000_000]
    headers = {"tenant": 'a"\\é', "deep": {"n": [1, 2.5, None, True]}}
    result = proj.send("look", value, headers=headers, priority=3, app_id="shop")
    got, task_id, hostname, custom, tenant, info, correlation, app_id = result.get(timeout=WAIT)
    assert got == value
    assert (task_id, correlation, hostname, tenant, app_id) == (result.id, result.id, worker.name, 'a"\\é', "shop")
    assert {name: custom[name] for name in headers} == headers
    assert info == {"exchange": "", "routing_key": "celery", "priority": 3, "redelivered": False}
    assert worker.log().count(f"Task look[{result.id}] received") == 1
    worker.wait_for_log(f"Task look[{result.id}] succeeded")
    assert worker.log().count(f"Task look[{result.id}] succeeded") == 1


def test_retries_replacements_and_workflows_are_continued_by_python(proj):
    proj.write("""
        @signals.before_task_publish.connect
        def stamp(headers, **_):
            headers["published_by"] = "python"

        @app.task(name="flaky", bind=True, autoretry_for=(OSError,), retry_kwargs={"countdown": 3})
        def flaky(self):
            note("flaky", self.request.retries)
            if self.request.retries == 0: raise OSError()
            if self.request.retries == 1: raise self.retry(countdown=0)
            return self.request.published_by, self.request.delivery_info["routing_key"]

        @app.task(name="replaced", bind=True)
        def replaced(self, x):
            raise self.replace(add.s(x, 100))

        @app.task(name="total")
        def total(parts):
            return sum(parts)
    """)
    proj.start("-c", "2")
    flaky = proj.send("flaky")
    assert (proj.s("add", 1, 2) | proj.s("replaced") | proj.s("add", 1)).delay().get(timeout=WAIT) == 104
    parts = group([proj.s("add", n, n) for n in range(10)], app=proj.client)
    assert chord(parts, app=proj.client)(proj.s("total")).get(timeout=WAIT) == 90
    assert proj.call("celery.starmap", kwargs={"task": proj.s("add"), "it": [[1, 2], [3, 4]]}) == [3, 7]
    assert flaky.get(timeout=WAIT) == ["python", "celery"]
    assert proj.notes("flaky") == [[0], [1], [2]]


def test_on_success_sees_the_stored_result(watched):
    watched.call("watched", "return")
    assert watched.noted("after_return") == [["SUCCESS"]]
    assert watched.notes("on_success") == [["SUCCESS"]]


def test_a_postrun_receiver_sees_the_stored_result(proj):
    proj.write("""
        @signals.task_postrun.connect
        def after(task, task_id, **_):
            note("postrun", task.AsyncResult(task_id).state)
    """).start("-c", "1")
    proj.call("add", 1, 1)
    assert proj.noted("postrun") == [["SUCCESS"]]


@pytest.mark.parametrize(
    "how, error",
    [("raise", KeyError), ("hang", TimeLimitExceeded), ("kill", WorkerLostError), ("exit", WorkerLostError)],
)
def test_each_handler_runs_once_however_a_task_fails(watched, how, error):
    time_limit = 1 if how == "hang" else None
    result = ended(watched.send("watched", how, time_limit=time_limit, link_error=watched.s("errback")))
    assert type(result.result) is error
    watched.noted("after_return")
    watched.noted("task_failure")
    assert watched.call("add", 1, 2) == 3
    name = error.__name__
    assert watched.notes("errback") == watched.notes("task_failure") == [[name]]
    assert watched.notes("on_failure") == [[name, True]]
    assert watched.notes("after_return") == [["FAILURE"]]
    assert len(watched.notes("began")) == 1


def test_a_soft_limit_raises_in_the_task_and_never_in_the_next(proj):
    proj.write("""
        @app.task(name="patient", soft_time_limit=0.2)
        def patient(seconds):
            try:
                time.sleep(seconds)
            except SoftTimeLimitExceeded:
                return "soft"
        @app.task(name="nap")
        def nap():
            time.sleep(0.02)
    """).start("-c", "1")
    # On a busy machine, the limit can pass before the task has entered `try`.
    eventually(lambda: ended(proj.send("patient", 60)).result == "soft", what="a task that catches its soft limit")
    # These end at about the time of their limit.
    pairs = [(proj.send("patient", 0.03, soft_time_limit=0.005), proj.send("nap")) for _ in range(25)]
    assert {ended(nap).state for _, nap in pairs} == {"SUCCESS"}


def test_terminate_runs_finally_blocks_and_revoking_sends_the_signal(watched):
    running = watched.send("watched", "hang")
    [[child]] = watched.noted("began")
    waiting = watched.send("watched", "return")
    watched.client.control.revoke(waiting.id, reply=True, limit=1, timeout=WAIT)
    running.revoke(terminate=True)
    assert ended(running).state == ended(waiting).state == "REVOKED"
    watched.noted("finally")
    eventually(lambda: not is_alive(child))
    assert watched.call("add", 1, 2) == 3
    assert sorted(watched.noted("task_revoked", 2)) == [[False, False], [True, False]]
    assert len(watched.notes("began")) == 1


def test_an_expired_task_fails_its_chord(proj):
    proj.write(WATCHED).start("-c", "1")
    parts = group([proj.s("add", 1, 1), proj.s("add", 2, 2).set(countdown=1, expires=0.5)], app=proj.client)
    assert ended(chord(parts, app=proj.client)(proj.s("add", 1))).state == "FAILURE"
    assert proj.noted("task_revoked") == [[False, True]]


@pytest.mark.parametrize("late", [False, True])
def test_a_killed_worker_loses_its_task_only_without_acks_late(proj, late):
    worker = proj.write(task_acks_late=late).start("-c", "1")
    proj.send("held")
    [[_, child]] = proj.noted("held")
    # Its reply follows the early acknowledgement, which was sent when the task began.
    assert proj.client.control.ping(limit=1, timeout=WAIT)
    worker.signal(signal.SIGKILL)
    eventually(lambda: proj.bare.consumers("celery") == 0 and not is_alive(child))
    eventually(lambda: proj.bare.ready("celery") == int(late))
    stays(lambda: proj.bare.ready("celery") == int(late), 0.3)


def test_ignore_reject_and_progress(proj):
    proj.write(
        """
        @app.task(name="ignored", bind=True)
        def ignored(self):
            self.update_state(state="HALF", meta={"done": 1})
            raise Ignore()

        @app.task(name="rejected", bind=True)
        def rejected(self):
            note("rejected")
            raise Reject("no", requeue=not self.request.delivery_info["redelivered"])
        """,
        task_acks_late=True,
    ).start("-c", "1")
    ignored = proj.send("ignored")
    rejected = proj.send("rejected")
    properties, _ = proj.bare.take("celery.dead")
    assert (properties.headers["id"], properties.headers["x-chard-reason"]) == (rejected.id, "rejected")
    assert len(proj.notes("rejected")) == 2
    assert (ignored.state, ignored.info) == ("HALF", {"done": 1})


def test_a_failed_task_is_rejected_if_the_app_says_so(proj):
    proj.write(WATCHED, task_acks_late=True, task_acks_on_failure_or_timeout=False).start("-c", "1")
    failed = ended(proj.send("watched", "raise"))
    assert failed.state == "FAILURE" and proj.bare.take("celery.dead")[0].headers["id"] == failed.id


def test_the_apps_exchanges_and_dead_letter_exchange_are_used(proj):
    proj.write("""
        from kombu import Exchange, Queue, binding
        events = Exchange("events", "topic")
        app.conf.task_queues = [
            Queue("orders", [binding(events, "order.#"), binding(events, "refund.*")], queue_arguments={
                "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "graveyard"})]
        app.conf.task_default_queue = "orders"

        @app.task(name="no", acks_late=True)
        def no():
            raise Reject("no", requeue=False)
    """).start("-c", "1")
    proj.bare.declare("graveyard")
    for key in "order.new.eu", "refund.full":
        headers = {"task": "no", "id": key}
        proj.bare.publish(key, "[[], {}, null]", headers, exchange="events", content_type="application/json")
        assert proj.bare.take("graveyard")[0].headers["id"] == key
    assert proj.bare.ready("orders.dead") == 0


def test_pickle_is_read_by_python_only_if_the_app_accepts_it(proj):
    pickle = {"task_serializer": "pickle", "result_serializer": "pickle", "accept_content": ["pickle"]}
    worker = proj.write(WATCHED, **pickle).start("-c", "1")
    assert proj.call("add", 1j, 2) == 2 + 1j
    assert (proj.s("add", b"a", b"b") | proj.s("add", b"c")).delay().get(timeout=WAIT) == b"abc"
    assert type(ended(proj.send("watched", "kill")).result) is WorkerLostError
    assert type(ended(proj.send("nobody.knows")).result).__name__ == "NotRegistered"
    # Remote control is pickled too.
    assert proj.client.control.ping(limit=1, timeout=WAIT) == [{worker.name: {"ok": "pong"}}]
    # Swift's tasks never get a pickle.
    assert type(ended(proj.send("celery.ping")).result).__name__ == "ContentDisallowed"


def test_pickle_is_refused_by_default(proj):
    proj.write().start("-c", "1")
    assert type(ended(proj.send("add", 1, 2, serializer="pickle")).result).__name__ == "ContentDisallowed"
    assert proj.bare.take("celery.dead")[0].headers["x-chard-reason"] == "content-disallowed"


def test_custom_serializers_types_compression_and_protocol_1(proj):
    proj.write("""
        from kombu import serialization
        from kombu.utils.json import register_type
        serialization.register("backwards", None, lambda text: json.loads(text[::-1]), "text/x-backwards")
        register_type(complex, "complex", lambda z: [z.real, z.imag], lambda pair: complex(*pair))
        app.conf.accept_content = ["json", "backwards"]

        @app.task(name="size")
        def size(z):
            return abs(z)
    """).start("-c", "1")

    def send(body, content_type, task="size"):
        task_id = str(uuid.uuid4())
        proj.bare.publish(
            "celery", body, {"task": task, "id": task_id}, content_type=content_type, content_encoding="utf-8"
        )
        return ended(proj.client.AsyncResult(task_id)).result

    assert send(json.dumps([[-4], {}, None])[::-1], "text/x-backwards") == 4
    assert send(json.dumps([[], {"z": {"__type__": "complex", "__value__": [3, 4]}}, {}]), "application/json") == 5
    assert proj.call("add", "a" * 1000, "b", compression="bzip2") == "a" * 1000 + "b"
    for broken, content_type in (
        ("nonsense", "text/x-backwards"),
        ("[1, 2", "application/json"),
        ("7", "application/json"),
    ):
        assert isinstance(send(broken, content_type), Exception)
        assert proj.bare.take("celery.dead")[0].headers["x-chard-reason"] == "undecodable"
    task_id = str(uuid.uuid4())
    proj.bare.publish(
        "celery", json.dumps({"task": "add", "id": task_id, "args": [1, 2]}), content_type="application/json"
    )
    assert proj.client.AsyncResult(task_id).get(timeout=WAIT) == 3


@pytest.mark.parametrize("backend", ["rpc://", "file"])
def test_other_backends_get_every_state(proj, backend):
    if backend == "file":
        (proj.folder / "results").mkdir()
        backend = f"file://{proj.folder}/results"
    proj.write(WATCHED, backend=backend).start("-c", "1", CELERY_RESULT_BACKEND=backend)
    assert proj.call("add", 1, 2) == 3
    assert type(ended(proj.send("watched", "hang", time_limit=0.3)).result) is TimeLimitExceeded
    assert type(ended(proj.send("nobody.knows")).result).__name__ == "NotRegistered"
    assert ended(proj.send("add", 1, 2, countdown=1, expires=0.5)).state == "REVOKED"
    if backend != "rpc://":
        later = proj.send("add", 1, 2, countdown=3600)
        later.revoke()
        assert ended(later).state == "REVOKED"


def test_a_result_that_cannot_be_serialized_is_a_failure(proj):
    proj.write("""
        @app.task(name="odd")
        def odd():
            return object()
    """).start("-c", "1")
    assert type(ended(proj.send("odd")).result).__name__ == "EncodeError"


def test_events_and_log_lines_reach_monitors(proj):
    proj.write(
        WATCHED
        + """
from celery.utils.log import get_task_logger

@app.task(name="talk")
def talk():
    get_task_logger(__name__).warning("step %d", 1)
    print("printed")
    return {"a": (1, 2)}

@app.task(name="quiet", send_events=False)
def quiet(): pass
"""
    ).start("-c", "1", "-E")
    monitor = EventMonitor(proj.client)
    try:
        quiet = proj.send("quiet")
        talk = proj.send("talk")
        fails = proj.send("watched", "raise")
        events = monitor.wait(talk.id, "task-succeeded")
        assert [event["type"] for event in events if event["type"] != "log-line"] == [
            "task-received",
            "task-started",
            "task-succeeded",
        ]
        assert events[-1]["result"] == "{'a': (1, 2)}"
        assert [(e["level"], e["message"]) for e in events if e["type"] == "log-line"] == [
            ("WARNING", "step 1"),
            ("WARNING", "printed"),
        ]
        failure = monitor.wait(fails.id, "task-failed")[-1]
        assert failure["exception"] == "KeyError('k')" and "proj.py" in failure["traceback"]
        assert monitor.of(quiet.id) == []
    finally:
        monitor.close()


def test_signals_bootsteps_requests_and_commands_of_the_main_process(proj):
    worker = proj.write("""
        from celery import bootsteps
        from celery.worker.control import inspect_command
        from celery.worker.request import Request

        for name in ("celeryd_init celeryd_after_setup worker_init worker_process_init worker_ready heartbeat_sent "
                     "task_received task_unknown worker_shutting_down worker_process_shutdown worker_shutdown").split():
            getattr(signals, name).connect(lambda which=name, **_: note("signal", which), weak=False)

        class Liveness(bootsteps.StartStopStep):
            requires = {"celery.worker.components:Timer"}
            def start(self, worker):
                self.entry = worker.timer.call_repeatedly(0.1, note, ("tick",))
            def stop(self, worker):
                note("step stopped")
        app.steps["worker"].add(Liveness)

        @inspect_command()
        def double(state, n):
            return {"doubled": 2 * n, "on": state.hostname}

        class Mine(Request):
            def on_timeout(self, soft, timeout):
                super().on_timeout(soft, timeout)
                note("timeout", soft, timeout)

        @app.task(name="stubborn", Request=Mine, soft_time_limit=0.2, time_limit=1)
        def stubborn():
            while True:
                try: time.sleep(60)
                except SoftTimeLimitExceeded: pass
    """).start("-c", "1")
    ended(proj.send("stubborn"))
    ended(proj.send("nobody.knows"))
    assert proj.noted("timeout", 2) == [[True, 0.2], [False, 1]]
    replies = proj.client.control.broadcast("double", {"n": 4}, reply=True, limit=1, timeout=WAIT)
    assert replies == [{worker.name: {"doubled": 8, "on": worker.name}}]
    proj.noted("tick")
    eventually(lambda: proj.notes("signal").count(["worker_process_init"]) == 2, what="the killed child's successor")
    worker.stop()
    seen = list(dict.fromkeys(name for [name] in proj.notes("signal")))
    assert seen[:4] == ["celeryd_init", "worker_init", "celeryd_after_setup", "worker_process_init"]
    assert seen[4:6] == ["heartbeat_sent", "worker_ready"]
    assert {"task_received", "task_unknown", "worker_shutting_down"} < set(seen)
    assert seen[-1] == "worker_shutdown" and "worker_process_shutdown" in seen
    assert proj.notes("step stopped")
