"""Starts the processes of all fleets by forking one Python that has already imported Celery.

That saves a second of CPU time for each of Celery's workers and for each fleet's driver. Chard is executed as usual.
A process lives as long as the connection that asked for it, so none outlives the test.
"""

import contextlib
import gc
import importlib
import json
import os
import selectors
import signal
import socket
import sys
from collections import Counter
from pathlib import Path

from ..proc import descendants, has_ended

CELERY = str(Path(sys.executable).with_name("celery"))
PRELOADED = """
    celery.__main__ celery.bin.celery celery.apps.worker celery.app.amqp celery.app.builtins celery.app.control
    celery.app.events celery.app.log celery.backends.redis celery.concurrency.prefork celery.concurrency.solo
    celery.concurrency.thread celery.fixups.django celery.loaders.app celery.worker.autoscale celery.worker.components
    celery.worker.consumer celery.worker.strategy kombu.transport.pyamqp kombu.transport.redis support.fleet.fleet
""".split()


class Launched:
    """A process with its own group. `how` is "exec", "celery" for Celery's command, or "fleet" for a driver."""

    def __init__(self, address, how, command, log, variables=None, account=None):
        self.connection = socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET)
        self.connection.connect(f"\0{address}")
        request = {"how": how, "command": command, "log": str(log), "variables": variables or {}}
        self.connection.send(json.dumps({**request, "account": account or how}).encode())
        self.pid = int(self.connection.recv(32))

    @property
    def running(self):
        return not has_ended(self.pid)

    def signal(self, number):
        """The launcher reaps the process only after `close`, so its pid cannot belong to another."""
        os.kill(self.pid, number)

    def close(self):
        """Kills the process and its descendants."""
        self.connection.close()


def cpu_seconds(pid):
    """Includes the children that it has waited for."""
    with contextlib.suppress(OSError):
        times = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[11:15]
        return sum(map(int, times)) / os.sysconf("SC_CLK_TCK")
    return 0


def kill(pid):
    """Returns the CPU time of the process and its descendants."""
    family = [pid, *descendants(pid)]
    seconds = sum(map(cpu_seconds, family))
    for target in (-pid, *family):
        with contextlib.suppress(ProcessLookupError):
            os.kill(target, signal.SIGKILL)
    os.waitpid(pid, 0)
    return seconds


def serve(address):
    """Returns a request in each child. The server prints the CPU time by account and exits when its input closes."""
    listener = socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET)
    listener.bind(f"\0{address}")
    listener.listen(256)
    selector = selectors.PollSelector()
    children = {}
    cpu = Counter()
    for source in listener, sys.stdin:
        selector.register(source, selectors.EVENT_READ)
    print("ready", flush=True)
    while True:
        source = selector.select()[0][0].fileobj
        if source is sys.stdin:
            for pid, account in children.values():
                cpu[account] += kill(pid)
            print(json.dumps(cpu), flush=True)
            sys.exit()
        elif source is listener:
            selector.register(listener.accept()[0], selectors.EVENT_READ)
        elif source not in children and (message := source.recv(65536)):
            request = json.loads(message)
            if not (pid := os.fork()):
                for key in selector.get_map().values():
                    if key.fileobj is not sys.stdin:
                        key.fileobj.close()
                return request
            children[source] = pid, request["account"]
            with contextlib.suppress(OSError):
                source.send(str(pid).encode())
        else:
            selector.unregister(source)
            source.close()
            if source in children:
                pid, account = children.pop(source)
                cpu[account] += kill(pid)


def become(request):
    # Not a session: Linux shares CPU time equally between sessions, so the fleets would starve the tests beside them.
    os.setpgid(0, 0)
    os.chdir(Path(request["log"]).parent)
    with open(os.devnull) as nothing, open(request["log"], "a") as log:
        for source, target in (nothing, 0), (log, 1), (log, 2):
            os.dup2(source.fileno(), target)
    os.environ.update(request["variables"])
    sys.argv = request["command"]
    if request["how"] == "fleet":
        sys.modules["support.fleet.fleet"].main(*sys.argv)
    elif request["how"] == "celery":
        # Celery has read this variable at import.
        sys.modules["celery.worker.state"].revoked.expires = float(os.environ["CELERY_WORKER_REVOKE_EXPIRES"])
        sys.modules["celery.__main__"].main()
    else:
        for number in signal.SIGPIPE, signal.SIGXFSZ:
            signal.signal(number, signal.SIG_DFL)
        os.execv(sys.argv[0], sys.argv)


if __name__ == "__main__":
    for module in PRELOADED:
        importlib.import_module(module)
    gc.freeze()
    become(serve(sys.argv[1]))
