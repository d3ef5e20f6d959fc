"""The app's client. It is a process of its own, because signing and encryption change kombu for a whole process.

Each line of its input is a call as JSON, and each line of its output is the result.
"""

import json
import sys

from chard_worker.state import State

from .table import SENDERS


class Client:
    def __init__(self, app):
        self._app = app
        self._senders = {}
        self._sent = {}

    def connect(self, sender, address):
        self._senders[sender] = SENDERS[sender](self._app, address)

    def send(self, sender, task, kwargs):
        self._sent[kwargs["tag"]] = self._senders[sender], self._senders[sender].send(task, kwargs)

    def look(self, tags):
        outcomes = {}
        for tag in tags:
            sender, handle = self._sent[tag]
            try:
                outcomes[tag] = sender.look(handle)
            except Exception as error:
                # The sender's program may not have reconnected yet. The test asks again.
                outcomes[tag] = {"state": "UNAVAILABLE", "text": repr(error)}
        return outcomes

    def terminate(self, ids):
        self._app.control.revoke(ids, terminate=True)

    def session(self, id):
        found = State(self._app).session(id).read()
        return found.value if found else []


if __name__ == "__main__":
    from proj import app

    client = Client(app)
    for line in sys.stdin:
        method, *arguments = json.loads(line)
        print(json.dumps(getattr(client, method)(*arguments)), flush=True)
