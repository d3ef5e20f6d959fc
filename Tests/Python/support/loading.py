"""Starts the package's Python process as the Swift process does, with its socket as descriptor 3."""

import json
import os
import socket
import struct
import sys
import textwrap
import traceback

from chard_worker._launcher import commands

from .frames import Peer

APP = """
from celery import Celery, bootsteps, signals
app = Celery("proj", broker="amqp://rabbit.invalid/shop")

@app.task(name="add")
def add(x, y=2):
    return x + y
"""


class Loaded(Peer):
    def __init__(self, folder, arguments, source="", mode="describe"):
        super().__init__()
        (folder / "proj.py").write_text(APP + textwrap.dedent(source))
        self.pid = os.fork()
        if not self.pid:
            self._become(folder, mode, ["-A", "proj", *arguments.split()])
        os.close(self.descriptor)
        self.manifest = json.loads(self.read_frame())

    def order(self, kind, number=0, argument=0, descriptors=()):
        socket.send_fds(self.socket, [struct.pack(">BII", kind, number, argument)], descriptors)

    def notice(self):
        """The kind, the child's number, and its process ID or exit status."""
        return struct.unpack(">BIi", self.read_frame())

    def finish(self):
        self.socket.shutdown(socket.SHUT_WR)
        assert self.socket.recv(1) == b""
        return os.waitstatus_to_exitcode(os.waitpid(self.pid, 0)[1])

    def _become(self, folder, mode, arguments):
        status = 1
        try:
            self.socket.close()
            os.dup2(self.descriptor, 3)
            os.chdir(folder)
            commands.run(mode, arguments)
        except SystemExit as end:
            status = end.code or 0
        except BaseException:
            traceback.print_exc(file=sys.__stderr__)
        finally:
            os._exit(status)
