"""The package's services as systemd runs them, in a container that it has booted."""
import json
import re
import urllib.request
from collections.abc import Callable, Iterator

import django_under_test
import package_under_test
import pytest
from celery import Celery
from celery.result import AsyncResult
from package_under_test import RELEASES, Machine, engine_with
from support.ports import own_port
from support.services import ROOT
from support.waiting import eventually

pytestmark = [pytest.mark.chard, pytest.mark.limit(2400)]
SETTINGS = "cd /etc; for file in chard/queues.yaml default/chard; do sha256sum $file; stat -c '%U:%G %a' $file; done"
UPGRADE = "DEBIAN_FRONTEND=noninteractive apt-get install -y -o Dpkg::Options::=--force-confold"
#: A task that reports its view from inside the service, and one that runs until it is released.
TASKS = r"""tasks:
  look: {command: [sh, -c, "exec 2>\&1; id -un; cat /proc/self/status; touch /usr/x ~/x /tmp/x; ls /home; true"]}
  wait: {command: [sh, -c, "until [ -e /var/lib/chard/go ]; do sleep 0.1; done; echo done"]}"""


def installed(machine: Machine, file: str, broker: str, backend: str) -> None:
    """With a user's own settings."""
    machine.run(f"{UPGRADE} --no-install-recommends /package/{file}")
    lines = [f"CELERY_BROKER_URL={broker}", f"CELERY_RESULT_BACKEND={backend}", f"CHARD_MONITOR_PORT={own_port()}"]
    machine.run("\n".join(["cat >>/etc/default/chard <<'END'", *lines, "END"]))
    machine.run("sed -i 's|^tasks: {}|" + TASKS.replace("\n", "\\n") + "|' /etc/chard/queues.yaml")


@pytest.fixture(scope="module", params=sorted(RELEASES), ids="debian{}".format)
def machine(services, request: pytest.FixtureRequest) -> Iterator[Machine]:
    broker_url = services.broker
    backend_url = services.backend
    package = package_under_test.package(request.param)
    with engine_with(RELEASES[request.param]) as engine:
        machine = Machine(engine, package.parent, RELEASES[request.param])
        installed(machine, package.name, broker_url, backend_url)
        yield machine
        machine.end()


@pytest.fixture
def send(machine: Machine, queue: str, make_app: Callable[..., Celery]) -> Callable[..., AsyncResult]:
    """Sends to a worker that runs as a service."""
    machine.run(f"systemctl enable --now chard-worker@{queue}")
    app = make_app(queue)
    return lambda name, *words: app.send_task(name, words)


def test_started_means_ready(machine: Machine, queue: str, send: Callable[..., AsyncResult]) -> None:
    assert f"{queue}@" in machine.run(f"journalctl -u chard-worker@{queue} --grep 'ready\\.'")
    assert send("ai.inference.echo", 1).get(timeout=30) == 1
    machine.run("systemctl enable --now chard-beat chard-monitor && systemctl is-active chard-beat chard-monitor")
    machine.run("systemctl disable --now chard-beat chard-monitor")


def test_the_gateway_runs_a_task(machine, queue, send):
    port = own_port()
    lines = [f"gateway: {{port: {port}, clients: {{shop: {{tasks: [ai.inference.echo], queues: [{queue}]}}}}}}"]
    machine.run("\n".join(["cp -p /etc/chard/queues.yaml /tmp; cat >>/etc/chard/queues.yaml <<'END'", *lines, "END"]))
    try:
        machine.run("systemctl start chard-gateway")
        key = machine.run("set -a; . /etc/default/chard; chard gateway keys create shop 2>/dev/null").strip()
        body = json.dumps({"task": "ai.inference.echo", "args": ["hello"], "queue": queue}).encode()
        headers = {"Authorization": f"Bearer {key}", "Content-Type": "application/json", "Prefer": "wait=30"}
        request = urllib.request.Request(f"http://127.0.0.1:{port}/v1/tasks", body, headers)
        with urllib.request.urlopen(request, timeout=60) as answer:
            assert json.load(answer)["result"] == "hello"
    finally:
        machine.run("systemctl stop chard-gateway; cp -p /tmp/queues.yaml /etc/chard")
    assert machine.shown("chard-gateway", "Result") == "success"


def test_the_override_of_the_manual_runs_a_python_app(machine, queue, tmp_path, broker_url, backend_url, make_app):
    django_under_test.copy_to(machine, tmp_path, machine.run(". /etc/os-release; echo $VERSION_ID").strip())
    machine.run(f"{UPGRADE} python3-venv && cd /srv/shop && python3 -m venv venv && venv/bin/pip install -r *.txt")
    shop = django_under_test.Shop(queue, broker_url, backend_url, make_app)
    examples = re.findall(r"^```ini\n(.*?)^```", (ROOT / "docs/operate/systemd.md").read_text("utf-8"), re.M | re.S)
    lines = [next(text for text in examples if "-A proj" in text).replace("proj", "shop"),
             *(f"Environment={key}={value}" for key, value in shop.environment.items())]
    folder = f"/etc/systemd/system/chard-worker@{queue}.service.d"
    machine.run("\n".join([f"mkdir {folder} && cat >{folder}/override.conf <<'END'", *lines, "END"]))
    machine.run(f"systemctl daemon-reload && systemctl start chard-worker@{queue}")
    shop.expect_a_worker_in("/srv/shop/venv")
    machine.run(f"systemctl stop chard-worker@{queue}")
    assert machine.shown(f"chard-worker@{queue}", "Result") == "success"


def test_a_service_holds_its_tasks(machine: Machine, queue: str, send: Callable[..., AsyncResult]) -> None:
    seen = send("look").get(timeout=30)
    assert seen.startswith("chard\n")
    assert re.search(r"NoNewPrivs:\t1", seen) and re.search(r"CapBnd:\t0+\n", seen)
    assert re.findall(r"cannot touch '(.*)'", seen) == ["/usr/x"]
    assert "cannot open directory '/home'" in seen
    machine.run("ls /var/lib/chard/x && ! ls /tmp/x")


def test_a_killed_worker_comes_back(machine: Machine, queue: str, send: Callable[..., AsyncResult]) -> None:
    machine.run(f"systemctl kill --signal KILL chard-worker@{queue}")
    assert send("ai.inference.echo", 2).get(timeout=60) == 2
    assert machine.shown(f"chard-worker@{queue}", "NRestarts") == "1"


def test_stopping_lets_tasks_end(machine: Machine, queue: str, send: Callable[..., AsyncResult]) -> None:
    running = send("wait")
    eventually(lambda: "received" in machine.run(f"journalctl -u chard-worker@{queue}"), what="the task's beginning")
    machine.run(f"systemctl disable --now --no-block chard-worker@{queue}")
    eventually(lambda: "Warm" in machine.run(f"journalctl -u chard-worker@{queue}"), what="the worker's shutdown")
    machine.run("touch /var/lib/chard/go")
    assert running.get(timeout=30) == "done"
    eventually(lambda: machine.shown(f"chard-worker@{queue}", "ActiveState") == "inactive", what="its end")
    machine.run("rm /var/lib/chard/go")


def test_removal_stops_and_deletes(machine: Machine, queue: str, send: Callable[..., AsyncResult]) -> None:
    machine.run("DEBIAN_FRONTEND=noninteractive apt-get purge -y chard")
    machine.run("! pgrep -x chard && ! ls -d /etc/chard /var/lib/chard /usr/lib/chard")


def test_an_upgrade_while_tasks_run(broker_url: str, backend_url: str, queue: str,
                                    make_app: Callable[..., Celery]) -> None:
    """From the first released package."""
    old = package_under_test.first_package()
    new = package_under_test.package()
    unit = f"chard-worker@{queue}"
    app = make_app(queue)
    with engine_with(RELEASES["12"]) as engine:
        machine = Machine(engine, old.parent)
        try:
            installed(machine, old.name, broker_url, backend_url)
            before = machine.run(SETTINGS)
            machine.run(f"systemctl enable --now {unit}")
            process = machine.shown(unit, "MainPID")
            running = [app.send_task("wait") for _ in range(4)]
            eventually(lambda: machine.run(f"journalctl -u {unit}").count("received") == 4, what="their beginning")
            waiting = [app.send_task("ai.inference.echo", [number]) for number in range(500)]
            engine.docker("cp", new, f"{machine.id}:/root/new.deb")
            machine.run(f"{UPGRADE} /root/new.deb")
            # The old program is gone from the disk, and still finishes its running task.
            program = f"readlink /proc/{process}/exe"
            assert "deleted" in machine.run(program, user="chard")
            assert not any(result.ready() for result in running)
            machine.run("touch /var/lib/chard/go")
            assert [result.get(timeout=60) for result in running] == ["done"] * 4
            assert [result.get(timeout=60) for result in waiting] == [*range(500)]
            eventually(lambda: "deleted" not in machine.run(program, user="chard"), what="the new program")
            assert machine.shown(unit, "MainPID") == process
            assert machine.shown(unit, "NRestarts") == "0"
            assert machine.run(SETTINGS) == before
        finally:
            machine.end()
