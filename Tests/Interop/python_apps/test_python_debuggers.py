"""pdb and debugpy stop inside a task of the solo pool."""

import json
import os
import pty
import shutil
import socket
import sys

import pytest
from support.ports import own_port
from support.python_apps import WAIT
from support.services import ROOT
from support.waiting import eventually

pytestmark = [pytest.mark.chard, pytest.mark.any_broker]

TASK = """
@app.task(name="suspect")
def suspect(value):
    handler = signal.getsignal(signal.SIGINT)
    breakpoint()
    # pdb takes Ctrl-C for itself.
    signal.signal(signal.SIGINT, handler)
    return value
"""


def test_breakpoint_reads_the_workers_terminal(proj):
    keyboard, terminal = pty.openpty()
    # The worker leads a session with this terminal, as it does under a shell.
    login = "from os import *; from sys import argv; setsid(); dup2(open(argv[1], O_RDWR), 0); execv(argv[2], argv[2:])"
    command = [sys.executable, "-c", login, os.ttyname(terminal), proj.chard, "-A", "proj", "worker"]
    try:
        worker = proj.write(TASK, worker_redirect_stdouts=False).start("-P", "solo", command=command)
        result = proj.send("suspect", 6)
        os.write(keyboard, b"p value * 700\ncontinue\n")
        assert result.get(timeout=WAIT) == 6
        worker.wait_for_log("4200")
        os.write(keyboard, b"\x03")
        assert worker.wait() == 1 and "Cold shutdown" not in worker.log()
    finally:
        os.close(keyboard), os.close(terminal)


class Editor:
    """A client of the Debug Adapter Protocol."""

    def __init__(self, port, **attach):
        self.socket = eventually(lambda: self.connect(port), what="the debugger's port")
        self.input = self.socket.makefile("rb")
        self.count = 0
        self.send("initialize", adapterID="test")
        self.expect(command="initialize")
        self.send("attach", **attach)
        self.expect(event="initialized")
        self.send("configurationDone")

    @staticmethod
    def connect(port):
        try:
            return socket.create_connection(("127.0.0.1", port), timeout=2 * WAIT)
        except ConnectionRefusedError:
            return None

    def send(self, command, **arguments):
        self.count += 1
        text = json.dumps({"seq": self.count, "type": "request", "command": command, "arguments": arguments}).encode()
        self.socket.sendall(b"Content-Length: %d\r\n\r\n%s" % (len(text), text))

    def expect(self, **fields):
        while True:
            length = int(self.input.readline().split()[1])
            self.input.readline()
            message = json.loads(self.input.read(length))
            if fields.items() <= message.items():
                return message.get("body")


def test_debugpy_follows_the_wheels_command_into_the_app(proj):
    package = proj.folder / "site/chard_worker"
    shutil.copytree(ROOT / "python/chard_worker", package)
    (package / "bin").mkdir(exist_ok=True)
    (package / "bin/chard").symlink_to(proj.chard)
    script = package.parent / "chard"
    script.write_text("from chard_worker.launcher import main\nmain()")
    port = own_port()
    debugpy = [sys.executable, "-m", "debugpy", "--listen", f"127.0.0.1:{port}", "--wait-for-client"]
    command = [*debugpy, str(script), "-A", "proj", "worker"]
    worker = proj.write(TASK).start("-P", "solo", command=command, wait=False, CHARD_PYTHON=sys.executable)
    launcher = Editor(port, justMyCode=True)
    app = Editor(port, **launcher.expect(event="debugpyAttach"))
    result = proj.send("suspect", 6)
    thread = app.expect(event="stopped")["threadId"]
    app.send("stackTrace", threadId=thread)
    assert app.expect(command="stackTrace")["stackFrames"][0]["name"] == "suspect"
    app.send("continue", threadId=thread)
    assert result.get(timeout=WAIT) == 6
    worker.stop()
