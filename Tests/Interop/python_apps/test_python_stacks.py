"""Where a running Python task is: `inspect stack`, the monitor, and the traceback of a hard time limit."""

import json
from functools import partial

import pytest
from conftest import CHARD, ROOT, clean_environment
from support.http_server import Endpoint
from support.monitor import Monitor
from support.process import WorkerProcess
from support.python_apps import PYTHON, WAIT, ended
from support.waiting import eventually

pytestmark = [pytest.mark.chard, pytest.mark.any_broker]

BLOCKING = """
import ctypes, socket, struct

def poll_in_c(library, name):
    '''Waits for a byte in a pipe. Unlike Python, C does not repeat an interrupted call.'''
    os.mkfifo(path := f"{FOLDER}/{name}.pipe")
    wanted = ctypes.create_string_buffer(struct.pack("ihh", os.open(path, os.O_RDWR), 1, 0))
    note(name)
    return library(None).poll(wanted, 1, 60000)

@app.task(name="reads")
def reads():
    secret = "hunter" + "2"
    one, other = socket.socketpair()
    note("reads")
    one.recv(dict(size=1, password="swordfish")["size"])

@app.task(name="polls")
def polls():
    return poll_in_c(ctypes.CDLL, "polls")

@app.task(name="holds_gil")
def holds_gil():
    return poll_in_c(ctypes.PyDLL, "holds_gil")

@app.task(name="backtracks")
def backtracks():
    import re
    re.match("(a+)+$", "a" * 64 + "!")
"""
ASYNC = """
async def rows():
    note("awaits")
    await asyncio.sleep(60)
    yield

async def fetch():
    async for _ in rows():
        pass

@app.task(name="awaits")
async def awaits():
    await asyncio.gather(asyncio.wait_for(fetch(), 90))

@app.task(name="blocks_loop")
async def blocks_loop():
    return poll_in_c(ctypes.CDLL, "blocks_loop")
"""


def release(proj, name):
    (proj.folder / f"{name}.pipe").write_text("x")


def stack_of(proj, worker, result, *functions, says=""):
    """Waits until the app's frames in the task's stack are these functions, and the reply has this text."""

    def look():
        arguments = {"ids": [result.id]}
        replies = proj.client.control.broadcast("stack", arguments, [worker.name], reply=True, timeout=WAIT)
        for entry in replies[0][worker.name]:
            own = tuple(frame["function"] for frame in entry["frames"] if frame["app"])
            if own == functions and says in str([entry["note"], entry["frames"][-1]]):
                assert entry["frames"][0]["function"] == functions[0]
                return entry
        return None

    return eventually(look, what=f"a stack with {functions}")


@pytest.mark.parametrize("pool", ["prefork", "solo", "threads", "gevent"])
def test_a_blocked_task_shows_its_stack_and_is_not_interrupted(proj, pool):
    worker = proj.write(BLOCKING).start("-P", pool, "-c", "1" if pool == "prefork" else "2")
    neighbour = proj.send("held") if pool in ("threads", "gevent") else None
    if neighbour:
        stack_of(proj, worker, neighbour, "held", "gate")

    def is_reported(result, name):
        """Until the task has entered `poll`, either task can hold the GIL for a moment."""
        entry = stack_of(proj, worker, result, name, "poll_in_c", says=".poll(")
        assert entry["name"] == name
        return ("GIL" in (entry["note"] or "")) == (name == "holds_gil")

    for name in ("polls", "holds_gil"):
        result = proj.send(name)
        proj.noted(name)
        eventually(partial(is_reported, result, name), what=f"a stack of {name} that blames the GIL only if it is held")
        release(proj, name)
        assert result.get(timeout=WAIT) == 1


def test_async_tasks_and_hard_time_limits(proj):
    worker = proj.write(BLOCKING + ASYNC).start("-c", "1")
    waiting = proj.send("awaits")
    stack_of(proj, worker, waiting, "awaits", "fetch", "rows")
    blocking = proj.send("blocks_loop")
    stack_of(proj, worker, blocking, "blocks_loop", "poll_in_c", says="event loop")
    proj.noted("blocks_loop")
    release(proj, "blocks_loop")
    assert blocking.get(timeout=WAIT) == 1
    waiting.revoke(terminate=True)

    # On an overloaded machine, the worker kills the task rather than wait for its stack.
    def killed():
        traceback = ended(proj.send("backtracks", time_limit=0.3)).traceback
        return "has not answered" not in traceback and traceback

    traceback = eventually(killed, timeout=60)
    assert traceback.splitlines()[1].endswith("in backtracks") and 're.match("(a+)+$"' in traceback
    assert "TimeLimitExceeded" in traceback.splitlines()[-1]
    worker.wait_for_log('re.match("(a+)+$"')


def test_the_command_and_the_monitor_with_encryption_and_a_celery_worker(redis_proj, tmp_path):
    proj = redis_proj
    keys = str(tmp_path / "keys")
    assert proj.write().run("encryption", "add-key", "--key-file", keys).returncode == 0
    proj.write(f"{BLOCKING}\nfrom chard_worker import encryption\nencryption.setup(app, {keys!r})")
    proj.configure(control={"allow": ["inspect"]}).environment["PYTHONPATH"] = str(ROOT / "python")
    command = [PYTHON, "-m", "celery", "-A", "proj", "worker", "-P", "solo", "-Q", "other", "-n", "celery@other"]
    celery = WorkerProcess([*command, "--without-mingle", "-l", "INFO"], tmp_path / "celery.log", proj.environment)
    proj.workers.append(celery)
    environment = {**clean_environment(), "FLOWER_UNAUTHENTICATED_API": "true", "CHARD_ENCRYPTION_KEY_FILE": keys}
    management = Endpoint()
    monitor = Monitor(CHARD, tmp_path / "monitor", environment, proj.broker, proj.backend, management.url)
    try:
        worker = proj.start("-c", "1", "-E", "-Q", "celery")
        celery.wait_for_log(" ready.")
        result = proj.send("reads")
        proj.noted("reads")
        path = f"/api/v1/stack/{result.id}"
        eventually(lambda: monitor.get(path, status=None).status == 200 and monitor.json(path)["frames"])
        page = monitor.get(f"/tasks/{result.id}").text
        assert "Current stack" in page and "one.recv(" in page and "swordfish" not in page

        raw = proj.client.control.broadcast("stack", destination=[worker.name], reply=True, timeout=WAIT)
        assert result.id in json.dumps(raw) and "proj.py" not in json.dumps(raw)
        both = ["-d", f"{worker.name},celery@other", "-t", str(WAIT)]
        text = proj.run("inspect", "stack", *both).stdout
        assert f"reads[{result.id}], running for" in text and ", in reads\n        one.recv(" in text
        assert "this is a Celery worker" in text and "hunter2" not in text
        assert "pidbox command error" not in celery.log()
        replies = json.loads(proj.run("inspect", "stack", result.id, "--json", *both).stdout)
        assert replies[worker.name][0]["frames"][0]["function"] == "reads"
    finally:
        monitor.stop()
        management.server.shutdown()
        for process in proj.workers:
            process.kill()
