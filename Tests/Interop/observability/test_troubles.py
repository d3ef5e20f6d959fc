"""Problems that need an operator. Health and the log report them with a remedy, and other work continues."""
from __future__ import annotations

import json
import re
import signal
import sys
import time
import uuid
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest
from celery import Celery
from conftest import CHARD, EXAMPLE_WORKER, clean_environment
from redis import Redis
from support import catalogue, loglines
from support.broker import Bare
from support.management import Management, quoted
from support.probes import fetch
from support.process import WorkerProcess
from support.services import Services
from support.waiting import eventually

WAIT = 60
pytestmark = pytest.mark.chard
Start = Callable[..., WorkerProcess]
MakeApp = Callable[..., Celery]


def ready(process: WorkerProcess) -> tuple[int, str]:
    """The status and the text of the process's `/ready`."""
    port = process.wait_for_log(re.compile(r"serving health checks at http://.*:(\d+)/health"))[0][1]
    return fetch(f"http://127.0.0.1:{port}/ready")


@pytest.fixture
def user(services, management: Management, broker_url: str) -> Iterator[Callable[[str], str]]:
    """user(rights) -> the broker's URL for a new user with these permissions on all names."""
    made: list[str] = []

    def make(rights: str) -> str:
        made.append(f"user-{uuid.uuid4().hex[:8]}")
        management.call("PUT", f"/users/{made[-1]}", {"password": "secret", "tags": ""})
        management.call("PUT", f"/permissions/{services.vhost}/{made[-1]}",
                        {"configure": rights, "write": f"{rights}|^amq.default$", "read": rights})
        return re.sub("//.*?@", f"//{made[-1]}:secret@", broker_url)

    yield make
    for name in made:
        management.call("DELETE", f"/users/{name}")


def test_without_rights_on_queues_for_delays_tasks_wait_at_the_worker(worker: Start, queue: str, make_app: MakeApp,
                                                                      user: Callable[[str], str]) -> None:
    """There are more of them than the prefetch count, and other tasks arrive meanwhile."""
    process = worker({queue: catalogue.queue(["examples.*"], concurrency=2, prefetch=2)},
                     broker=user(f"^({queue}.*|celery.*|reply.celery.*)$"), top={"health": {"port": 0}})
    app = make_app(queue)
    distant = [app.send_task("examples.add", (number, 1), countdown=3600) for number in range(12)]
    later = [app.send_task("examples.add", (number, 1), countdown=4) for number in range(12)]
    eventually(lambda: "delaying tasks" in process.log(), WAIT, what="a word about it")
    assert app.send_task("examples.add", (1, 1)).get(timeout=WAIT) == 2 and distant[0].state == "PENDING"
    assert process.counted(re.compile("delaying tasks")) == 1
    status, text = ready(process)
    assert status == 503 and "impaired" in text and "grant" in text
    assert [result.get(timeout=WAIT) for result in later] == [number + 1 for number in range(12)]


def test_a_new_password_in_its_file_is_taken(worker: Start, queue: str, make_app: MakeApp, management: Management,
                                             user: Callable[[str], str], tmp_path: Path) -> None:
    """The worker is connected with the old password when it is changed."""
    url = user(".*")
    file = tmp_path / "url"
    name = re.sub(".*//(.*?):.*", r"\1", url)
    file.write_text(url + "\n")
    process = worker(queue, broker=False, env={"CELERY_BROKER_URL_FILE": str(file)})
    eventually(lambda: process.name in [one.get("user_provided_name") for one in management.connections()], WAIT,
               what="the consumer's connection, which the broker may list after the others")
    mine = [one["name"] for one in management.connections() if one.get("user") == name]
    management.call("PUT", f"/users/{name}", {"password": "new", "tags": ""})
    for connection in mine:
        management.call("DELETE", f"/connections/{quoted(connection)}")
    process.wait_for_log("ACCESS_REFUSED")
    file.write_text(url.replace(":secret@", ":new@") + "\n")
    eventually(lambda: process.log().count(" ready.") == 2, WAIT, what="the second start")
    assert make_app(queue).send_task("examples.add", (1, 2)).get(timeout=WAIT) == 3
    assert ":new@" not in process.log()


def test_redis_that_takes_no_results(worker: Start, queue: str, make_app: MakeApp, redis: Redis) -> None:
    process = worker(queue, top={"health": {"port": 0}})
    app = make_app(queue)
    before = redis.config_get("maxmemory*")
    redis.config_set("maxmemory-policy", "noeviction")
    redis.config_set("maxmemory", "1")
    try:
        results = [app.send_task("examples.add", (number, 1)) for number in range(50)]
        assert [result.get(timeout=WAIT) for result in results] == [number + 1 for number in range(50)]
        status, report = ready(process)
        # More workers would help, so new ones must become ready.
        assert status == 200 and "raise maxmemory" in report

        # It is larger than the server's reserve.
        large = app.send_task("examples.echo", ("x" * 8_000_000,))
        process.wait_for_log("storing results")
        assert process.counted(re.compile("storing results")) == 1 and not large.ready()
    finally:
        redis.config_set("maxmemory", before["maxmemory"])
        redis.config_set("maxmemory-policy", before["maxmemory-policy"])
    assert len(large.get(timeout=WAIT)) == 8_000_000
    process.wait_for_log("recovered after")
    eventually(lambda: "maxmemory" not in ready(process)[1], WAIT, what="the end of both problems")
    assert ready(process)[0] == 200


def test_a_redis_user_with_rights_on_celery_s_keys_alone(worker: Start, queue: str, bare: Bare, redis: Redis,
                                                         backend_url: str, make_app: MakeApp) -> None:
    """Redelivered tasks are counted at the broker instead."""
    name = f"user-{uuid.uuid4().hex[:8]}"
    redis.execute_command("ACL", "SETUSER", name, "on", ">secret", "~celery-*", "~_kombu*", "+@all", "&*")
    try:
        backend = backend_url.replace("redis://", f"redis://{name}:secret@")
        first = worker(queue, backend=backend)
        ids = [bare.send_task(queue, "examples.sleep", (1,)) for _ in range(4)]
        for task_id in ids:
            first.wait_for_log(loglines.received(task_id))
        first.kill()
        worker(queue, backend=backend)
        app = make_app(queue)
        assert [app.AsyncResult(task_id).get(timeout=WAIT) for task_id in ids] == [1] * 4
    finally:
        redis.execute_command("ACL", "DELUSER", name)


LOGS = {
    "nobody reads it": ["bash", "-c", 'exec "$0" "$@" 2> >(sed -u 8q)', EXAMPLE_WORKER],
    "its size is limited": ["prlimit", "--fsize=3000", EXAMPLE_WORKER],
}


@pytest.mark.parametrize("program", LOGS.values(), ids=LOGS)
def test_a_log_that_cannot_be_written_ends_nothing(worker: Start, queue: str, make_app: MakeApp,
                                                   program: list[str]) -> None:
    process = worker(queue, program=program)
    app = make_app(queue)
    results = [app.send_task("examples.add", (number, 1)) for number in range(50)]
    assert [result.get(timeout=WAIT) for result in results] == [number + 1 for number in range(50)]
    process.stop()


def test_a_beat_that_can_send_nothing_says_so(queue: str, user: Callable[[str], str], backend_url: str,
                                              tmp_path: Path) -> None:
    """The login succeeds, but the queue is missing and the user may not declare it."""
    config = catalogue.write(tmp_path / "beat.yaml", {queue: {}}, health={"port": 0}, beat={
        "key_prefix": queue, "entries": {"tick": {"task": "examples.add", "schedule": "1s", "queue": queue}}})
    command = [CHARD, "beat", "--config", str(config), "-b", user("^$"), "--result-backend", backend_url]
    process = WorkerProcess(command, tmp_path / "beat.log", clean_environment())
    try:
        eventually(lambda: ready(process)[0] == 503, WAIT, what="a word from its health")
        assert "tick could not be sent" in json.loads(ready(process)[1])["checks"]["schedule"]
    finally:
        process.kill()


def test_a_message_above_the_broker_s_limit_fails_alone(worker: Start, queue: str, make_app: MakeApp, vhost: str,
                                                        services: Services, alone: None) -> None:
    """The limit is 16 MiB since RabbitMQ 4. The broker does not say which message in flight exceeded it."""
    app = make_app(queue, broker=vhost)
    limit = services.output("eval", "application:get_env(rabbit, max_message_size, 134217728).").strip()

    def set_limit(size: str) -> None:
        # The first is read by versions up to 3.13, the second by later ones.
        services("eval", f"application:set_env(rabbit, max_message_size, {size}), "
                         f"persistent_term:put(max_message_size, {size}).")

    try:
        set_limit("1048576")
        output = "import json; print(json.dumps({'result': 'x' * (2 << 20)}))"
        command = {"command": [sys.executable, "-c", output], "max_output": "10MB"}
        worker({queue: catalogue.queue(concurrency=8)}, top={"tasks": {"case.large": command}}, broker=vhost)
        large = [app.signature("case.large") | app.signature("examples.echo") for _ in range(3)]
        large = [one.apply_async() for one in large]
        small = [app.send_task("examples.fanout", (20,)) for _ in range(60)]
        for result in large:
            with pytest.raises(Exception, match="larger than"):
                result.parent.get(timeout=WAIT)
        assert [result.get(timeout=WAIT) is not None for result in small] == [True] * len(small)
    finally:
        set_limit(limit)


def test_a_queue_that_the_broker_refuses_to_make(worker: Start, queue: str, make_app: MakeApp, management: Management,
                                                 vhost: str) -> None:
    """The worker exits with the broker's own error text."""
    limit = f"/vhost-limits/{vhost.rpartition('/')[2]}/max-queues"
    management.call("PUT", limit, {"value": 0})
    process = worker(queue, broker=vhost, wait=False)
    assert process.wait(WAIT) != 0
    assert re.search(rf"error: declaring queue {queue}.*queue limit", process.log())
    management.call("DELETE", limit)
    worker(queue, broker=vhost)
    assert make_app(queue, broker=vhost).send_task("examples.add", (1, 2)).get(timeout=WAIT) == 3


@pytest.mark.parametrize(("program", "lost", "ends"), [
    ("beat", "", None), ("monitor", "events", None), ("monitor", "remote control", None),
    ("monitor", "events", 0), ("monitor", "events", 0.002), ("monitor", "events", 0.003), ("beat", "", 0.001)])
def test_others_take_a_new_password_as_well(program: str, lost: str, ends: float | None, queue: str, bare: Bare,
                                            backend_url: str, tmp_path: Path, management: Management,
                                            user: Callable[[str], str]) -> None:
    """Whichever connection reconnects. `ends` is the seconds until a TERM, which hits the old program's last steps."""
    url = user(".*")
    file = tmp_path / "url"
    name = re.sub(".*//(.*?):.*", r"\1", url)
    file.write_text(url)
    beat = {"key_prefix": f"{queue}:", "entries": {"echo": {"task": "examples.echo", "queue": queue, "schedule": 1}}}
    monitor = {"port": 0, "history": ":memory:"}
    config = catalogue.write(tmp_path / "queues.yaml", {queue: {}}, beat=beat, monitor=monitor)
    environment = {**clean_environment(), "CELERY_BROKER_URL_FILE": str(file)}
    process = WorkerProcess([CHARD, program, "--config", str(config), "--result-backend", backend_url],
                            tmp_path / "log", environment)
    try:
        mine = eventually(lambda: [one["name"] for one in management.connections()
                                   if one.get("user") == name and lost in one.get("user_provided_name", "")], WAIT)
        management.call("PUT", f"/users/{name}", {"password": "new", "tags": ""})
        for connection in mine:
            management.call("DELETE", f"/connections/{quoted(connection)}")
        before = {one["name"] for one in management.connections()}
        file.write_text(url.replace(":secret@", ":new@"))
        process.wait_for_log("restarting with the new value", WAIT, every=0.002)
        if ends is not None:                                        # an early TERM just kills it
            time.sleep(ends)
            process.signal(signal.SIGTERM)
            assert process.wait(20) in (0, -signal.SIGTERM)
            return
        eventually(lambda: [one for one in management.connections()
                            if one.get("user") == name and one["name"] not in before], WAIT)
        if program == "beat":
            sent = bare.ready(queue) or 0
            eventually(lambda: (bare.ready(queue) or 0) > sent, WAIT, what="another run")
        process.stop()
    finally:
        process.kill()
