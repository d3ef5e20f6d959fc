"""With `-A`, each of Chard's senders publishes what the task's own `apply_async` does."""

import contextlib
import json
import signal
import socket
import subprocess
from typing import Any

import pytest
from support.monitor import LISTENING, Client
from support.outbox import Outbox
from support.process import WorkerProcess
from support.python_apps import PYTHON, PythonApp
from support.services import Services
from support.waiting import eventually

pytestmark = [pytest.mark.chard, pytest.mark.any_broker]
APP = """
note("import", os.getpid())

def route(name, args, *_, **__):
    return {"queue": "region-" + args[1]} if name == "ship" else None

app.conf.task_routes = [route]
OPTIONS = dict(priority=6, expires=600, time_limit=50, soft_time_limit=40, serializer="pickle", compression="zlib")

@app.task(name="ship", ignore_result=True, shadow_name=lambda *_: "ship-parcel", **OPTIONS)
def ship(sender, region):
    pass

@signals.before_task_publish.connect
def stamp(headers, **_):
    headers["site"] = "berlin"
"""
DEFINITION = {"process": "order", "version": "1.0.0", "steps": {"ship": {"task": "ship", "args": ["step", "eu"]}}}
SAME_HEADERS = ("timelimit", "shadow", "ignore_result", "compression", "site")


def take(proj: PythonApp, sender: str) -> dict[str, Any]:
    """The options of the next message, which must come from that sender. No worker consumes its queue."""
    with proj.client.connection_for_read() as connection:
        queue = proj.client.amqp.queues["region-eu"].bind(connection.default_channel)
        message = eventually(lambda: queue.get(no_ack=True), 60, what=f"the message of {sender}")
    headers = message.headers
    properties = message.properties
    assert sender in headers["argsrepr"]
    return {
        **{name: headers.get(name) for name in SAME_HEADERS},
        "expires": bool(headers["expires"]),
        "ttl": properties.get("expiration"),
        "priority": properties["priority"],
        "content_type": message.content_type,
    }


def spawn(proj: PythonApp, command: str, *words: str) -> WorkerProcess:
    log = proj.folder / f"{command}.log"
    proj.workers.append(WorkerProcess([proj.chard, "-A", "proj", command, *words], log, proj.environment))
    return proj.workers[-1]


def test_every_sender_applies_the_options_of_the_task(proj: PythonApp, services: Services) -> None:
    proj.write(APP, accept_content=["json", "pickle"])
    apply = "import proj; proj.ship.delay('control', 'eu')"
    subprocess.run([PYTHON, "-c", apply], cwd=proj.folder, env=proj.environment, check=True, timeout=60)
    control = take(proj, "control")
    assert (control["priority"], control["ttl"], control["site"]) == (6, "600000", "berlin")

    imports = len(proj.notes("import"))
    assert proj.run("call", "ship", "--args", '["call", "eu"]').returncode == 0
    assert take(proj, "call") == control
    assert len(proj.notes("import")) == imports + 1
    proj.run("call", "ship", "--args", '["given", "eu"]', "--priority", "0", "--serializer", "json")
    assert take(proj, "given") == control | {"priority": 0, "content_type": "application/json"}
    assert "TypeError" in proj.run("call", "ship").stderr

    with contextlib.closing(Outbox(services.store("postgres1"), proj.chard, proj.folder, proj.environment)) as outbox:
        outbox.install()
        entry = {"task": "ship", "schedule": "1h", "args": ["beat", "eu"]}
        proj.configure(monitor={"history": ":memory:"}, beat={"entries": {"hourly": entry}})
        proj.environment |= dict.fromkeys(["CHARD_PROCESSES_URL", "CHARD_RELAY_URL"], outbox.url)
        proj.environment["FLOWER_UNAUTHENTICATED_API"] = "true"
        relay = spawn(proj, "relay")
        monitor = spawn(proj, "monitor", "--port", "0")
        driver = proj.start("-Q", "chard.process", "-c", "1", "-E")

        # A step must store its end, so it has no TTL, and does not ignore its result.
        (proj.folder / "order.yaml").write_text(json.dumps(DEFINITION))
        assert proj.run("process", "publish", "order.yaml").returncode == 0
        proj.send("chard.process.start", "order", {}, queue="chard.process")
        assert take(proj, "step") == control | {"ttl": None, "ignore_result": False}

        after_swift_task = proj.s("ship", "callback", "eu").set(immutable=True)
        proj.send("system.health.ping", queue="chard.process", link=after_swift_task)
        assert take(proj, "callback") == control

        assert proj.run("beat", "trigger", "hourly").returncode == 0
        assert take(proj, "beat") == control

        outbox.column("SELECT chard.enqueue('ship', args => %s)", '["relay", "eu"]')
        assert take(proj, "relay") == control

        page = Client(monitor.wait_for_log(LISTENING, 60)[0][1], timeout=60)
        eventually(lambda: ">ship<" in page.get("/send").text, 60, what="the task in the form")
        page.post("/actions/task-send", {"csrf": page.csrf(), "name": "ship", "args": '["form", "eu"]'}, 303)
        assert take(proj, "form") == control
        assert "TypeError" in page.post("/api/task/async-apply/ship", data={}, status=400).text
        for process in relay, driver:
            process.stop(30)


def test_call_runs_receivers_in_the_main_thread(proj: PythonApp) -> None:
    receiver = "    signal.signal(signal.SIGALRM, signal.SIG_DFL)\n    note('handler', 1)\n"
    proj.write("import signal\n" + APP + receiver, accept_content=["json", "pickle"])
    done = proj.run("call", "ship", "--args", '["call", "eu"]')
    assert done.returncode == 0, done.stderr
    assert len(proj.notes("handler")) == 1
    assert take(proj, "call")["site"] == "berlin"


CLEANUP = """
import atexit, threading, time

def slowly(name):
    time.sleep(0.5)
    note(name, 1)

atexit.register(slowly, "atexit")

@signals.after_task_publish.connect
def report(**_):
    note("published", 1)
    threading.Thread(target=slowly, args=["thread"]).start()
"""


def test_a_command_waits_for_the_cleanup_of_the_app(proj: PythonApp) -> None:
    proj.write(APP + CLEANUP, accept_content=["json", "pickle"])
    done = proj.run("call", "ship", "--args", '["call", "eu"]')
    assert done.returncode == 0, done.stderr
    assert [len(proj.notes(name)) for name in ("published", "thread", "atexit")] == [1, 1, 1]
    assert "TypeError" in proj.run("call", "ship").stderr
    assert len(proj.notes("atexit")) == 2


def test_ctrl_c_lets_a_command_run_the_exit_handlers_of_the_app(proj: PythonApp) -> None:
    proj.write(CLEANUP).start("-c", "1")
    events = spawn(proj, "events", "--dump")
    events.wait_for_log("heartbeat")
    events.process.send_signal(signal.SIGINT)
    events.wait()
    assert len(proj.notes("atexit")) == 1


def test_no_message_is_reported_as_published_without_a_broker(proj: PythonApp) -> None:
    proj.write(APP + CLEANUP)
    proj.configure(broker={"publish_timeout": "1s"})
    with socket.socket() as unused:
        unused.bind(("127.0.0.1", 0))
        url = f"amqp://127.0.0.1:{unused.getsockname()[1]}//"
        proj.environment |= dict.fromkeys(["CELERY_BROKER_URL", "CHARD_BROKER_URL"], url)
        done = proj.run("call", "ship", "--args", '["call", "eu"]')
    assert done.returncode == 1 and "127.0.0.1" in done.stderr, done.stderr
    assert (len(proj.notes("published")), len(proj.notes("atexit"))) == (0, 1)


def test_beat_imports_the_app_once_and_keeps_it_until_it_stops(proj: PythonApp) -> None:
    proj.write(APP + CLEANUP, accept_content=["json", "pickle"])
    proj.configure(beat={"entries": {"often": {"task": "ship", "schedule": "1s", "args": ["beat", "eu"]}}})
    beat = spawn(proj, "beat")
    assert take(proj, "beat")["site"] == "berlin"
    assert not proj.notes("atexit")
    beat.stop(30)
    assert (len(proj.notes("import")), len(proj.notes("atexit"))) == (1, 1)


BACKGROUND = """
import concurrent.futures, multiprocessing, threading

processes, threads = concurrent.futures.ProcessPoolExecutor(1), concurrent.futures.ThreadPoolExecutor(1)
for executor in processes, threads:
    executor.submit(int).result()
multiprocessing.Process(target=time.sleep, args=[600], daemon=True).start()
concurrent.futures.ThreadPoolExecutor(1).submit(time.sleep, 600)

@signals.after_task_publish.connect
def submit(**_):
    threads.submit(slowly, "executor")
"""


def test_the_threads_and_processes_of_an_import_last_as_long_as_the_command(proj: PythonApp) -> None:
    proj.write(APP + CLEANUP + BACKGROUND, accept_content=["json", "pickle"])
    done = proj.run("call", "ship", "--args", '["call", "eu"]')
    assert done.returncode == 0 and "were stopped" not in done.stderr, done.stderr
    assert [len(proj.notes(name)) for name in ("thread", "executor", "atexit")] == [1, 1, 1]


def test_a_command_that_imports_the_app_twice_does_not_bind_its_port_twice(proj: PythonApp) -> None:
    server = """
import socket, threading
listener = socket.socket(socket.AF_UNIX)
listener.bind("\\0" + FOLDER[-90:])
threading.Thread(target=time.sleep, args=[600], daemon=True).start()
app.backend.store_result("order-7", 42, "SUCCESS")
"""
    proj.write(server, backend=f"file://{proj.folder}")
    done = proj.run("result", "order-7")
    assert (done.returncode, done.stdout.strip()) == (0, "42"), done.stderr


def test_the_relay_publishes_each_message_in_time_and_passes_a_row_that_the_app_cannot_build(
    proj: PythonApp, services: Services
) -> None:
    receiver = """
def route_or_fail(name, args, *_, **__):
    if name == "add" and not is_open("router"):
        raise ConnectionError("the routing table is unavailable")
    if args[0] == "slow":
        time.sleep(1.1)
    if args[0] == "next":
        gate("next")
    return {"queue": "region-eu"}

app.conf.task_routes = [route_or_fail]
"""
    proj.write(APP + receiver, accept_content=["json", "pickle"])
    with contextlib.closing(Outbox(services.store("postgres1"), proj.chard, proj.folder, proj.environment)) as outbox:
        outbox.install()
        for task, sender in ("ship", "first"), ("add", "held"), ("ship", "slow"), ("ship", "next"):
            outbox.column("SELECT chard.enqueue(%s, args => %s)", task, json.dumps([sender, "eu"]))
        proj.environment["CHARD_RELAY_URL"] = outbox.url
        relay = spawn(proj, "relay")
        take(proj, "first")
        take(proj, "slow")
        proj.open("next")
        take(proj, "next")
        relay.wait_for_log("rows for task add wait in the outbox: ConnectionError: the routing table", 30)
        proj.open("router")
        assert take(proj, "held")["site"] == "berlin"
        relay.stop(30)
