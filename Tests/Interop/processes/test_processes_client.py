"""`chard_worker.processes`: the Python client of durable processes, against real workers."""

import json
import pickle
import subprocess
import sys
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from decimal import Decimal
from pathlib import Path

import pytest
from celery import Celery, chord
from celery.signals import after_task_publish
from conftest import CHARD, clean_environment, close
from support.postgres import new_database
from support.python_apps import WAIT, PythonApp
from support.services import ROOT
from support.waiting import eventually

sys.path.insert(0, str(ROOT / "python"))
from chard_worker._settings import translate  # noqa: E402
from chard_worker.processes import (  # noqa: E402
    ProcessCancelled,
    ProcessConflict,
    Processes,
    ProcessFailed,
    ProcessNotFound,
    RequestRejected,
    RequestTimeout,
    ResultTimeout,
    Signal,
    StepState,
    UnsupportedBackend,
)

pytestmark = pytest.mark.chard

#: Ordinary settings, each of which breaks a plain `send_task(…, queue="chard.process").get()`.
SETTINGS = {
    "task_queue_max_priority": 5,
    "task_create_missing_queues": False,
    "task_serializer": "msgpack",
    "accept_content": ["json", "msgpack"],
    "task_routes": {"*": {"queue": "celery"}},
    "task_ignore_result": True,
}
TASKS = """
    from chard_worker.processes import Processes
    processes = Processes(app)

    class Declined(Exception):
        pass

    @app.task(name="charge")
    def charge(card):
        if not is_open(card):
            raise Declined(card)
        return card

    @app.task(name="plus", ignore_result=False)
    def plus(x, y):
        return x + y

    @app.task(name="nested", ignore_result=False)
    def nested(name, input):
        return processes.start(name, input).result(30)
"""
DEFINITIONS = {
    "double": """
input: {n: any}
steps:
  add: {task: add, args: ["{{input.n}}", "{{input.n}}"]}
output: "{{add.result}}"
""",
    "basket": """
input: {note: any?}
steps:
  one: {wait: {signal: item}}
  two: {wait: {signal: item}, after: one}
output: ["{{one.result}}", "{{two.result}}"]
""",
    "review": """
steps:
  check: {approval: manager}
output: "{{check.result}}"
""",
    "pay": """
input: {card: string}
steps:
  charge: {task: charge, args: ["{{input.card}}"]}
output: "{{charge.result}}"
""",
}


@contextmanager
def shop_in(folder: Path, services, **settings) -> Iterator[PythonApp]:
    """An app with its own virtual host and process database. Its worker is not started."""
    with new_database(services.store("postgres1")) as database, services.virtual_host("client") as broker:
        environment = {**clean_environment(), "CHARD_PROCESSES_URL": database}
        shop = PythonApp(folder, broker, services.backend, CHARD, environment)
        try:
            shop.write(TASKS, **settings)
            (folder / "processes").mkdir()
            for process, text in DEFINITIONS.items():
                (folder / "processes" / f"{process}.yaml").write_text(f"process: {process}\nversion: 1.0.0{text}")
            command(shop, "publish", "processes")
            yield shop
        finally:
            close(shop.client)
            shop.close()


def drive(shop: PythonApp) -> None:
    """Starts a worker that drives processes, and runs none of their steps."""
    prefix = shop.client.conf.result_backend_transport_options["global_keyprefix"]
    settings = {
        "broker": {"url": shop.broker},
        "result_backend": {"url": shop.backend, "key_prefix": prefix},
        "queues": {"celery": {"max_priority": SETTINGS["task_queue_max_priority"]}},
    }
    (shop.folder / "driver.yaml").write_text(json.dumps(settings))
    shop.start("--config", "driver.yaml", "-Q", "chard.process", command=[CHARD, "worker"])


def command(shop: PythonApp, *words: str) -> None:
    done = shop.run("process", *words)
    assert done.returncode == 0, done.stderr


@pytest.fixture(scope="module")
def running_shop(tmp_path_factory, services) -> Iterator[PythonApp]:
    with shop_in(tmp_path_factory.mktemp("shop"), services, **SETTINGS) as shop:
        shop.start("-c", "2")
        drive(shop)
        yield shop


@pytest.fixture
def shop(running_shop: PythonApp, request) -> PythonApp:
    request.node.workers = running_shop.workers
    return running_shop


@pytest.fixture
def processes(shop: PythonApp) -> Processes:
    return Processes(shop.client)


def test_start_and_describe(processes: Processes) -> None:
    run = processes.start("double", {"n": Decimal("1.25")}, id="Order 7/ü", version="^1", project="acme")
    assert run.id == "Order 7/ü" and run.result(WAIT) == Decimal("2.50")
    state = processes.handle("Order 7/ü").describe()
    assert (state.id, state.name, state.version, state.project) == ("Order 7/ü", "double", "1.0.0", "acme")
    assert (state.status, state.has_ended, state.reason, state.error_type) == ("completed", True, None, None)
    assert (state.input, state.output) == ({"n": Decimal("1.25")}, Decimal("2.50"))
    assert state.steps == {"add": StepState("done", Decimal("2.50"), None)}


def test_an_id_is_used_once(processes: Processes) -> None:
    assert processes.start("double", {"n": 1}, id="once").result(WAIT) == 2
    assert processes.start("double", {"n": 1}, id="once").result(0) == 2
    with pytest.raises(ProcessConflict) as caught:
        processes.start("double", {"n": 2}, id="once")
    assert caught.value.id == "once" and processes.handle("once").result(0) == 2


@pytest.mark.parametrize(
    ("name", "input", "options", "word"),
    [
        ("doubel", {"n": 1}, {}, "doubel"),
        ("double", {"n": 1, "m": 2}, {}, "no input m"),
        ("double", {"n": 1}, {"version": "^2"}, "2"),
        ("double", {"n": 1}, {"version": "newest"}, "newest"),
        ("double", {"n": 1}, {"id": "ü" * 128}, "255"),
        ("basket", {}, {"id": "misspelt", "signal": Signal("itme")}, "itme"),
    ],
)
def test_bad_starts_are_rejected(processes: Processes, name: str, input: dict, options: dict, word: str) -> None:
    with pytest.raises(RequestRejected, match=word) as caught:
        processes.start(name, input, **options)
    with pytest.raises(ProcessNotFound):
        processes.handle(caught.value.id or "none").result()


def test_signals(processes: Processes) -> None:
    run = processes.start("basket", id="basket-1", signal=Signal("item", 0, id="a"))
    processes.start("basket", {"note": "other input"}, id="basket-1", signal=Signal("item", "repeated", id="a"))
    assert run.signal("item", "repeated", id="a").status == "running"
    with pytest.raises(RequestRejected, match="Its signals are: item"):
        run.signal("itme")
    with pytest.raises(ResultTimeout, match="It is running"):
        run.result(0.2)
    assert run.signal("item", False).status == "completed"
    assert run.result(WAIT) == [0, False]
    with pytest.raises(RequestRejected, match="has ended"):
        run.signal("item")
    with pytest.raises(ProcessNotFound):
        processes.handle("basket-2").signal("item")


def test_decisions_and_cancelling(processes: Processes) -> None:
    approved, rejected, cancelled = (processes.start("review") for _ in range(3))
    approved.approve("check", by="ann", comment="fine")
    assert approved.result(WAIT) == {"approved": True, "by": "ann", "comment": "fine"}

    rejected.reject("check", by="bob", comment="too much")
    with pytest.raises(ProcessFailed) as failed:
        rejected.result(WAIT)
    assert (failed.value.reason, failed.value.error_type) == ("step check: rejected by bob: too much", "Rejected")
    assert vars(pickle.loads(pickle.dumps(failed.value))) == vars(failed.value)

    assert cancelled.cancel("out of stock").status == "cancelled"
    with pytest.raises(ProcessCancelled, match="cancelled by client: out of stock"):
        cancelled.result(WAIT)
    for late in (approved.cancel, lambda: cancelled.approve("check", by="ann")):
        with pytest.raises(RequestRejected):
            late()


def test_the_result_follows_an_operators_retry(processes: Processes, shop: PythonApp) -> None:
    run = processes.start("pay", {"card": "visa"})
    with pytest.raises(ProcessFailed, match="Declined: visa") as failed:
        run.result(WAIT)
    assert failed.value.error_type == "proj.Declined"
    shop.open("visa")
    command(shop, "retry", run.id)
    assert run.result(WAIT) == "visa"


def test_nothing_is_left_in_redis_and_the_output_outlives_it(processes: Processes, shop: PythonApp, redis) -> None:
    pattern = shop.client.backend.get_key_for_task("*").decode()
    before = set(redis.keys(pattern))
    channels = set(redis.pubsub_channels(pattern))
    run = processes.start("review")
    with pytest.raises(ResultTimeout):
        run.result(0.05)
    with pytest.raises(RequestRejected):
        run.signal("none")
    run.approve("check", by="ann")
    assert set(redis.pubsub_channels(pattern)) <= channels
    key = pattern.replace("*", run.id)
    eventually(lambda: redis.exists(key), what="the stored result")
    assert set(redis.keys(pattern)) - before == {key}
    redis.delete(key)
    assert run.result(0)["by"] == "ann"


def test_threads_share_a_client(processes: Processes) -> None:
    with ThreadPoolExecutor(16) as pool:
        results = pool.map(lambda n: processes.start("double", {"n": n}).result(WAIT), range(32))
    assert list(results) == list(range(0, 64, 2))


def test_inside_a_task(shop: PythonApp) -> None:
    assert shop.call("nested", "double", {"n": 4}) == 8
    with pytest.raises(ProcessFailed, match="Declined: expired"):
        shop.call("nested", "pay", {"card": "expired"})


def test_signatures_in_a_canvas(processes: Processes, shop: PythonApp) -> None:
    double = processes.signature("double")
    assert (shop.s("plus", 1, 2) | double | shop.s("plus", 1)).delay().get(WAIT) == 7
    fixed = processes.signature("double", {"n": 10}, id="in-chain")
    assert (shop.s("plus", 1, 2) | fixed).delay().get(WAIT) == 20 == processes.handle("in-chain").result(0)
    header = [processes.signature("double", {"n": 1}), shop.s("plus", 1, 2)]
    assert chord(header, processes.signature("double")).delay().get(WAIT) == [2, 3, 2, 3]


def test_a_signature_in_a_schedule() -> None:
    app = Celery(set_as_current=False)
    app.conf.update(task_queue_max_priority=5, task_create_missing_queues=False)
    app.add_periodic_task(60, Processes(app).signature("double", {"n": 1}), name="nightly")
    found = translate(app)
    # Signals are global, so another test in this process may have connected to beat_init.
    assert not [note for note in found.beat_notes if "beat_init" not in note]
    assert found.settings["beat"]["entries"]["nightly"] == {
        "task": "chard.process.run",
        "schedule": {"every": 60},
        "args": [{"n": 1}],
        "kwargs": {"process": "double"},
        "options": {"queue": "chard.process", "serializer": "json"},
    }


def test_an_app_with_another_result_backend(shop: PythonApp, make_app) -> None:
    options = shop.client.conf.result_backend_transport_options
    app = make_app(broker=shop.broker, backend="cache+memory://", result_backend_transport_options=options)
    with pytest.raises(UnsupportedBackend, match="result_backend="):
        Processes(app).start("double", {"n": 1}, id="unsent")
    assert Processes(app, result_backend=shop.backend).start("double", {"n": 2}, id="unsent").result(WAIT) == 4


@pytest.mark.parametrize(
    "settings",
    [
        {"backend": "rpc://"},
        {"task_serializer": "pickle", "result_serializer": "pickle", "accept_content": ["json", "pickle"]},
    ],
    ids=["rpc", "pickle"],
)
def test_a_request_that_timed_out_is_not_carried_out_later(tmp_path, services, request, settings) -> None:
    with shop_in(tmp_path, services, **settings) as shop:
        request.node.workers = shop.workers
        shop.bare.declare("chard.process")
        with pytest.raises(RequestTimeout, match="no worker drives processes") as caught:
            Processes(shop.client, timeout=0.2).start("double", {"n": 1})
        shop.start("-c", "1", "-Q", "celery,chard.process")
        processes = Processes(shop.client)
        assert processes.start("double", {"n": Decimal(2)}).result(WAIT) == Decimal(4)
        with pytest.raises(ProcessNotFound):
            processes.handle(caught.value.id).describe()


def test_waiting_survives_a_restart_of_the_worker(shop: PythonApp) -> None:
    run = Processes(shop.client).start("review")
    impatient = Processes(shop.client, timeout=0.5).handle(run.id)
    sent = []

    def count(sender: str, **_: object) -> None:
        sent.append(sender)

    after_task_publish.connect(count)
    with ThreadPoolExecutor(1) as pool:
        try:
            waiting = pool.submit(impatient.result, WAIT)
            eventually(lambda: len(sent) >= 2, what="a reply to the first request")
            shop.workers[-1].stop()
            before = len(sent)
            eventually(lambda: len(sent) >= before + 2, what="a request after one that timed out")
        finally:
            after_task_publish.disconnect(count)
            drive(shop)
        run.approve("check", by="ann")
        assert waiting.result()["by"] == "ann"


def test_the_package_does_not_import_the_client() -> None:
    code = "import sys, chard_worker; assert not {'celery', 'chard_worker.processes'} & set(sys.modules)"
    subprocess.run([sys.executable, "-B", "-c", code], cwd=ROOT / "python", check=True)
