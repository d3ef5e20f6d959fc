"""A Python app that can go wrong in several ways, under a monitor that was started with `-A`."""

import re
import sys
import time
from collections.abc import Callable

from .monitor import LISTENING, Client
from .process import WorkerProcess
from .python_apps import PythonApp
from .reader import parse, text_of
from .waiting import eventually

CELERY = [sys.executable, "-m", "celery", "-A", "proj"]
SOURCE = """
import socket

KEPT = []

@app.task(name="shop.charge")
def charge(fails=False):
    if fails or os.environ.get("BROKEN"):
        raise KeyError("iban")

@app.task(name="seeds.order", autoretry_for=(ConnectionError,), max_retries=None, default_retry_delay=0.2)
def order():
    raise ConnectionError("the supplier refuses connections")

@app.task(name="export.poll", bind=True, max_retries=None)
def poll(self):
    if self.request.retries < 8:
        raise self.retry(countdown=0.2)

@app.task(name="crm.sync")
def sync(hangs=False):
    near, far = socket.socketpair()
    with near, far:
        if not hangs:
            far.send(b"x")
        near.recv(1)

@app.task(name="images.resize")
def resize(megabytes=5):
    KEPT.append(b"x" * (megabytes << 20))

@app.task(name="mail.send")
def send():
    # Stands in for the kernel, which kills a child that has outgrown its limit.
    if sum(map(len, KEPT)) > 100 << 20:
        os.kill(os.getpid(), signal.SIGKILL)

def innocent(size):
    return len([str(number) for number in range(size)])

for number in range(10):
    app.task(name=f"innocent.{number}")(innocent)

@app.task(name="water")
def water():
    note("water")
"""


def start(proj: PythonApp, name: str, *command: str) -> WorkerProcess:
    """A program that ends with the app's workers."""
    proj.workers.append(WorkerProcess(list(command), proj.folder / f"{name}.log", proj.environment))
    return proj.workers[-1]


class Overview(Client):
    def __init__(self, proj: PythonApp, rules: dict | None = None, **alerts: str) -> None:
        # A busy test machine must not become the headline.
        rules = {"worker-cpu": {"enabled": False}, **(rules or {})}
        proj.configure(monitor={"alerts": {"rules": rules, **alerts}, "page_timeout": "10s"})
        command = [proj.chard, "-A", "proj", "monitor", "--port", "0", "--history", "history.db"]
        self.process = start(proj, f"monitor-{len(proj.workers)}", *command)
        super().__init__(self.process.wait_for_log(LISTENING, 60)[0][1])
        self.wait_for_events()

    def text(self, selector: str, path: str = "/") -> str:
        return " ".join(text_of(element) for element in parse(self.get(path).text).select(selector))

    def wait(self, pattern: str, each: Callable[[], object] = lambda: None, selector: str = ".verdict h1") -> float:
        """Calls `each` twice a second until the text matches, and returns the seconds that this took."""
        began = time.monotonic()
        seen = [""]

        def matches() -> bool:
            each()
            seen[0] = self.text(selector)
            return bool(re.search(pattern, seen[0]))

        eventually(matches, 60, 0.5, what=(pattern, seen))
        return time.monotonic() - began

    def link(self) -> str:
        """Where the headline's main button leads."""
        return str(parse(self.get("/").text).select(".verdict .fix a")[-1]["href"])
