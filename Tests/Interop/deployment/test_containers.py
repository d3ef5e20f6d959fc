"""What a worker needs in a pod: PID 1, a settings file that changes, startup checks and draining.

Tests/Deployment/test_kubernetes_scaling.py uses a real cluster.
"""

import json
import os
import re
import signal
import subprocess

import pytest
import yaml
from conftest import CHARD, clean_environment
from support.ports import own_port
from support.probes import fetch
from support.proc import children
from support.process import WorkerProcess
from support.waiting import eventually

pytestmark = pytest.mark.chard
WAIT = 60
AS_PID_1 = ["unshare", "--pid", "--fork", "--kill-child", "--mount-proc"]


def probe(process, path):
    url = process.wait_for_log(re.compile(r"serving health checks at (http://\S+)/health"), WAIT)[-1][1]
    status, text = fetch(url + path, WAIT)
    return status, json.loads(text)["checks"]


def replace(path, settings):
    """Atomically, as the kubelet does."""
    path.with_suffix(".new").write_text(yaml.safe_dump(settings))
    path.with_suffix(".new").replace(path)


def gated(folder):
    """A task that runs until the file `open` exists."""
    return {"command": ["sh", "-c", f"touch {folder}/started; until [ -e {folder}/open ]; do sleep 0.05; done; echo 1"]}


def test_pid_1_reaps_orphans_and_forwards_signals(worker, queue, make_app, tmp_path, broker_url):
    if subprocess.run([*AS_PID_1, "true"], capture_output=True).returncode:
        pytest.skip("cannot create a PID namespace")
    config = tmp_path / "queues.yaml"
    replace(
        config, {"queues": {queue: {}}, "tasks": {"leave": {"command": ["sh", "-c", "true >/dev/null 2>&1 & echo 1"]}}}
    )
    process = worker(config=config, program=[*AS_PID_1, CHARD, "worker"])
    (first,) = children(process.pid)
    events = WorkerProcess([*AS_PID_1, CHARD, "events", "-b", broker_url], tmp_path / "events.log", clean_environment())
    try:
        assert make_app(queue).send_task("leave").get(WAIT) == 1
        eventually(lambda: len(children(first)) == 1, WAIT, what="the orphan to be reaped")
        events.wait_for_log("evdump", WAIT)
        os.kill(children(events.pid)[0], signal.SIGTERM)
        events.wait()
    finally:
        events.kill()
        os.kill(first, signal.SIGTERM)
    assert process.wait() == 0 and "Warm shutdown" in process.log()


def test_an_invalid_file_changes_nothing_and_a_valid_one_waits_for_running_tasks(worker, queue, make_app, tmp_path):
    config = tmp_path / "queues.yaml"
    app = make_app(queue)
    settings = {
        "reload": True,
        "health": {"port": 0},
        "worker": {"grace_period": 0},
        "queues": {queue: {}},
        "tasks": {"long": gated(tmp_path), "word": {"command": ["echo", "1"]}},
    }
    replace(config, settings)
    process = worker(config=config)
    long = app.send_task("long")

    replace(config, {"queues": {queue: {"concurrency": "many"}}})
    assert app.send_task("examples.hog", [1]).get(WAIT) > 0, "a new pool child uses its parent's settings"
    process.wait_for_log(re.compile("has changed but is not valid.*concurrency", re.S), WAIT)
    assert probe(process, "/ready")[0] == 200
    eventually((tmp_path / "started").exists, WAIT)

    settings["tasks"]["word"]["command"] = ["echo", "2"]
    replace(config, settings)
    process.wait_for_log("restarting to apply it", WAIT)
    process.wait_for_log("not consuming until the running tasks (1) have finished", WAIT)
    assert process.log().count("Warm shutdown") == 0
    (tmp_path / "open").touch()
    process.wait_for_log(" ready.", WAIT, count=2)
    assert long.get(WAIT) == 1 and "abandoned" not in process.log()
    assert app.send_task("word").get(WAIT) == 2


def test_a_worker_takes_tasks_only_after_its_startup_task_and_not_while_drained(worker, queue, make_app, tmp_path):
    config = tmp_path / "queues.yaml"
    app = make_app(queue)
    replace(
        config,
        {
            "health": {"port": 0, "startup_task": "smoke"},
            "queues": {queue: {}},
            "tasks": {
                "smoke": {"command": ["sh", "-c", f"test -e {tmp_path}/fixed && echo 1"]},
                "long": gated(tmp_path),
            },
        },
    )
    long = app.send_task("long")
    process = worker(config=config, program=[CHARD, "worker"], wait=False)
    process.wait_for_log("the startup task smoke failed", WAIT)
    status, checks = probe(process, "/ready")
    assert status == 503 and "smoke" in checks["consuming"] and probe(process, "/live")[0] == 200
    assert not (tmp_path / "started").exists()
    (tmp_path / "fixed").touch()
    process.wait_ready()
    eventually((tmp_path / "started").exists, WAIT)

    def control(command, **arguments):
        return app.control.broadcast(command, arguments, destination=[process.name], reply=True, timeout=WAIT)[0][
            process.name
        ]

    assert "error" in control("drain", seconds=-1)
    assert control("drain") == {"ok": "draining", "idle": False}
    eventually(lambda: probe(process, "/ready")[0] == 200, WAIT, what="a busy worker to stay ready")
    (tmp_path / "open").touch()
    eventually(lambda: control("drain")["idle"], WAIT)
    assert long.get(WAIT) == 1
    waiting = app.send_task("system.health.ping")
    assert "drained" in probe(process, "/ready")[1]["consuming"]
    assert control("drain")["idle"] and waiting.state == "PENDING"
    control("undrain")
    assert waiting.get(WAIT) == "pong"
    # A drain ends by itself if the autoscaler has died.
    control("drain", seconds=1)
    process.wait_for_log("no longer draining", WAIT, count=2)
    assert app.send_task("system.health.ping").get(WAIT) == "pong"


def test_an_unknown_startup_task_is_rejected(chard):
    assert "no such task" in chard("worker", status=1, env={"CHARD_HEALTH_STARTUP_TASK": "absent"})[1]


def test_a_python_app_in_a_pod(proj):
    pod = {
        "KUBERNETES_SERVICE_HOST": "127.0.0.1",
        "KUBERNETES_SERVICE_PORT": str(own_port()),
        "POD_NAME": "a",
        "POD_NAMESPACE": "shop",
    }
    proj.write("""
        @app.task(name="smoke", bind=True, ignore_result=True)
        def smoke(self):
            note("smoke")

        @app.task(name="who", bind=True)
        def who(self):
            return self.request.hostname
    """).configure(health={"startup_task": "smoke"})
    process = WorkerProcess(
        [CHARD, "-A", "proj", "worker", "-c", "1"], proj.folder / "pod.log", {**proj.environment, **pod}
    )
    proj.workers.append(process)
    assert process.wait_ready().name == proj.call("who") == "celery@a.shop"
    proj.noted("smoke")
    proj.configure(worker={"grace_period": 7})
    process.wait_for_log(" ready.", WAIT, count=2)
    assert proj.call("who") == "celery@a.shop"


def test_a_drained_worker_hands_over_its_partitions_and_keeps_its_broadcasts(worker, vhost, make_app, tmp_path):
    config = tmp_path / "queues.yaml"
    app = make_app(broker=vhost)
    replace(
        config,
        {"queues": {"all": {"exchange_type": "fanout"}}, "partitions": {"count": 2, "key_prefix": f"{tmp_path.name}:"}},
    )
    process = worker(config=config, broker=vhost, program=[CHARD, "worker"])
    process.wait_for_log("on this worker: 0, 1", WAIT)

    def control(command):
        return app.control.broadcast(command, destination=[process.name], reply=True, timeout=WAIT)[0][process.name]

    eventually(lambda: control("drain")["idle"], WAIT)
    process.wait_for_log("on this worker: none", WAIT)
    waiting = app.send_task("system.health.ping", exchange="all", routing_key="all", declare=[])
    control("undrain")
    process.wait_for_log("on this worker: 0, 1", WAIT, count=2)
    assert waiting.get(WAIT) == "pong"


@pytest.mark.parametrize(
    "command, started", [("beat", "beat: Starting"), ("gateway", "The gateway is at"), ("monitor", "http://")]
)
def test_other_programs_reload_too(command, started, broker_url, backend_url, tmp_path):
    config = tmp_path / "queues.yaml"
    settings = {
        "reload": True,
        "broker": {"url": broker_url},
        "result_backend": {"url": backend_url, "key_prefix": tmp_path.name},
        "monitor": {"port": 0, "history": str(tmp_path / "history.db")},
        "gateway": {"port": 0, "clients": {"shop": {"tasks": ["shop.*"]}}},
    }
    replace(config, settings)
    process = WorkerProcess([CHARD, command, "--config", str(config)], tmp_path / "log", clean_environment())
    try:
        process.wait_for_log(started, WAIT)
        replace(config, {**settings, "queues": {"new": {}}})
        process.wait_for_log(re.compile(f"restarting to apply it.*{started}", re.S), WAIT)
    finally:
        process.stop()
