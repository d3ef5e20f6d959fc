"""A Swift worker with services of its own, and inside an app's ServiceGroup. The program is Tests/Lifecycle."""

import json
import re
import signal
import socket
import urllib.request
from pathlib import Path

import pytest
from celery import chain
from conftest import CHARD, EXAMPLE_WORKER, clean_environment
from support import catalogue
from support.ports import own_port
from support.process import WorkerProcess
from support.waiting import eventually

pytestmark = pytest.mark.chard

PROGRAM = str(Path(EXAMPLE_WORKER).with_name("lifecycle-worker"))
WORD_COUNT = str(Path(EXAMPLE_WORKER).with_name("word-count-service"))


def events(process):
    return re.findall(r"^event: (.*)", process.log(), re.M)


def request(url, body=None):
    with urllib.request.urlopen(url, body and json.dumps(body).encode(), timeout=30) as response:
        return json.load(response)


@pytest.fixture
def app(make_app, queue):
    return make_app(queue)


@pytest.fixture
def start_group(worker, queue, broker_url, backend_url, tmp_path):
    """Starts a program that has no options."""

    def start(program=PROGRAM, queues=None, top=None, **variables):
        config = catalogue.write(tmp_path / "queues.yaml", queues or {queue: catalogue.queue(["*"])}, **top or {})
        environment = {
            **clean_environment(),
            "CHARD_CONFIG": str(config),
            "CELERY_BROKER_URL": broker_url,
            "CELERY_RESULT_BACKEND": backend_url,
            "CHARD_WORKER_HOSTNAME": f"{queue}@interop",
            "FORM": "group",
            **variables,
        }
        process = WorkerProcess([program], tmp_path / "group.log", environment)
        worker.all.append(process)
        return process.wait_ready()

    return start


def test_services_start_before_the_first_task_and_stop_after_the_last(worker, queue, app, tmp_path):
    result = app.send_task("lifecycle.wait", kwargs={"file_path": str(tmp_path / "go")})
    process = worker(queue, program=[PROGRAM])
    process.wait_for_log("event: task started")
    process.signal(signal.SIGTERM)
    process.wait_for_log("Warm shutdown")
    (tmp_path / "go").touch()
    assert process.wait() == 0
    assert result.get(timeout=30) is None
    assert set(events(process)[:3]) == {"set up", "first started", "second started"}
    assert events(process)[3:] == ["task started", "task ended", "second stopped", "first stopped"]
    assert re.search(r"INFO/MainProcess\] lifecycle.wait\[\S+\]: waiting for the file", process.log())


def test_a_failing_service_stops_the_worker_gracefully(worker, queue, app, tmp_path):
    process = worker(queue, program=[PROGRAM], env={"FAIL": str(tmp_path / "fail")})
    result = app.send_task("lifecycle.wait", [str(tmp_path / "go")])
    process.wait_for_log("event: task started")
    (tmp_path / "fail").touch()
    process.wait_for_log("Warm shutdown")
    (tmp_path / "go").touch()
    assert process.wait() == 1
    assert result.get(timeout=30) is None
    assert events(process)[-3:] == ["second stopped", "task ended", "first stopped"]
    assert "error: the service Part failed: Broken()" in process.log()


def test_a_service_that_does_not_stop_is_cancelled(worker, queue):
    process = worker(queue, program=[PROGRAM], env={"DEAF": "1"}, top={"worker": {"grace_period": 0.2}})
    process.stop()
    assert events(process)[-1] == "first stopped"
    assert process.log().count("cancelled the service Part") == 1


def test_a_cold_shutdown_does_not_wait_for_a_service(worker, queue):
    process = worker(queue, program=[PROGRAM], env={"DEAF": "1"}, top={"worker": {"grace_period": 3600}})
    process.signal(signal.SIGQUIT)
    assert process.wait() == 1


@pytest.mark.parametrize("form", ["short", "group"])
def test_a_child_process_runs_the_setup_but_no_service(form, worker, start_group, queue, app):
    process = start_group() if form == "group" else worker(queue, program=[PROGRAM])
    assert app.send_task("lifecycle.in_child").get(timeout=60) != process.pid
    assert events(process).count("set up") >= 2
    assert events(process).count("first started") == 1
    process.signal(signal.SIGUSR2 if form == "group" else signal.SIGTERM)
    assert process.wait() == (7 if form == "group" else 0)


def test_a_logger_of_your_own_gets_every_line_with_metadata(worker, queue, app, tmp_path):
    process = worker(queue, program=[PROGRAM], env={"FORM": "logger"})
    result = app.send_task("lifecycle.wait", [str(tmp_path)])
    result.get(timeout=30)
    for text in ("waiting for the file", "succeeded in"):
        process.wait_for_log(re.compile(f"info app.*task_id={result.id} task_name=lifecycle.wait .*{text}"))
    assert "/MainProcess]" not in process.log()


def test_a_group_keeps_the_signals_and_the_exit_and_gets_the_metrics(start_group, app, tmp_path):
    port = own_port()
    process = start_group(top={"health": {"port": port}})
    assert request(f"http://127.0.0.1:{port}/ready")["status"] == "ok"
    assert app.send_task("system.health.ping").get(timeout=30)
    result = app.send_task("lifecycle.wait", [str(tmp_path / "go")])
    process.wait_for_log("event: task started")
    process.signal(signal.SIGUSR2)
    process.wait_for_log("Warm shutdown")
    (tmp_path / "go").touch()
    assert process.wait() == 7
    assert result.get(timeout=30) is None
    assert events(process)[-4:] == ["second stopped", "task ended", "first stopped", "counted 2, timed 1"]
    assert "/MainProcess]" not in process.log()


def test_a_cancelled_group_lets_running_tasks_finish(start_group, app, tmp_path):
    process = start_group(FAIL=str(tmp_path / "fail"))
    result = app.send_task("lifecycle.wait", [str(tmp_path / "go")])
    process.wait_for_log("event: task started")
    (tmp_path / "fail").touch()
    process.wait_for_log("Warm shutdown")
    (tmp_path / "go").touch()
    assert process.wait() == 7
    assert result.get(timeout=30) is None
    assert events(process)[-4:-1] == ["task ended", "first stopped", "the group failed: Broken()"]


def test_a_group_is_asked_to_restart_for_new_settings(start_group, tmp_path):
    process = start_group(top={"reload": True})
    with (tmp_path / "queues.yaml").open("a") as file:
        file.write("# changed\n")
    assert process.wait() == 7
    assert any("settings or a secret changed; restart it" in event for event in events(process))


def test_a_step_takes_part_in_a_python_chain(worker, queue, app):
    worker(queue, program=[PROGRAM], routes=["*"])
    first = app.signature("lifecycle.twice", kwargs={"input": 1, "plus": 1})
    assert chain(first, app.signature("lifecycle.twice", [4]), app=app)().get(timeout=30) == 10


def test_the_example_serves_its_api_and_runs_its_tasks(start_group, vhost):
    port = own_port()
    process = start_group(WORD_COUNT, {"processing": {}}, PORT=str(port), CELERY_BROKER_URL=vhost)
    process.wait_for_log("Server started")
    url = f"http://127.0.0.1:{port}/counts"
    for texts, words in ((["one two", "three"], 3), ([], 0)):
        sent = request(url, {"texts": texts})
        eventually(lambda sent=sent: request(f"{url}/{sent['id']}")["state"] == "SUCCESS", 30, what="the count")
        assert request(f"{url}/{sent['id']}")["words"] == words


def test_idle_connections_do_not_keep_a_health_check_out(worker, queue):
    port = own_port()
    worker(queue, top={"health": {"port": port}})
    idle = [socket.create_connection(("127.0.0.1", port), timeout=30) for _ in range(120)]
    with socket.create_connection(("127.0.0.1", port), timeout=10) as probe:
        probe.sendall(b"GET /live?a=1 HTTP/1.0\r\n\r\n")
        probe.shutdown(socket.SHUT_WR)
        assert probe.makefile("rb").read().startswith(b"HTTP/1.1 200 OK\r\n")
    for connection in idle:
        connection.close()


def test_a_swarm_service_that_has_run_your_image_does_not_start_chards(worker, queue, app, redis):
    service = {"SWARM_SERVICE": queue}
    key = f"chard-own-image.{queue}"
    worker(queue, program=[CHARD, "worker"], env=service).stop()
    own = worker(queue, program=[PROGRAM], env=service)
    eventually(lambda: redis.exists(key), 30, what="the record of the image")
    own.stop()

    result = app.send_task("lifecycle.twice", [1, 1])
    forgotten = worker(queue, program=[CHARD, "worker"], env=service, wait=False)
    assert forgotten.wait() == 1
    assert "-c deploy/own-workers.yml" in forgotten.log()
    own = worker(queue, program=[PROGRAM])
    assert result.get(timeout=30) == 3

    worker(queue, program=[CHARD, "worker"], env={**service, "WORKER_IMAGE": "chard:2", "DEFAULT_IMAGE": "chard:2"})
    eventually(lambda: not redis.exists(key), 30, what="the return to Chard's image")
    worker(queue, program=[CHARD, "worker"], env=service)
