"""The few things of RabbitMQ's management API that the tests need."""
import json
import urllib.error
import urllib.parse
import urllib.request
from base64 import b64encode

from .waiting import eventually


class Management:
    def __init__(self, url):
        parts = urllib.parse.urlsplit(url)
        self.base = f"{parts.scheme}://{parts.hostname}:{parts.port}/api"
        self.auth = b64encode(f"{parts.username or 'guest'}:{parts.password or 'guest'}".encode()).decode()
        self.user = parts.username or "guest"

    def call(self, method, path, body=None, missing=None):
        """`missing` is answered for 404."""
        request = urllib.request.Request(self.base + path, method=method)
        request.add_header("authorization", f"Basic {self.auth}")
        data = None
        if body is not None:
            request.add_header("content-type", "application/json")
            data = json.dumps(body).encode()
        try:
            with urllib.request.urlopen(request, data, timeout=20) as answer:
                text = answer.read()
        except urllib.error.HTTPError as error:
            if error.code == 404:
                return missing
            raise
        return json.loads(text) if text else None

    def queue(self, vhost, name):
        return self.call("GET", f"/queues/{quoted(vhost)}/{quoted(name)}")

    def counted_queue(self, vhost, name):
        """The queue with its counts, which RabbitMQ leaves out until it has first collected them."""
        def counted():
            found = self.queue(vhost, name) or {}
            return found if {"consumers", "messages_ready", "messages_unacknowledged"} <= found.keys() else None
        return eventually(counted, 60, what=f"the counts of queue {name}")

    def bindings(self, vhost, name):
        return self.call("GET", f"/queues/{quoted(vhost)}/{quoted(name)}/bindings", missing=[])

    def connections(self):
        return self.call("GET", "/connections")

    def make_vhost(self, name):
        """RabbitMQ gives all permissions to the user who creates it."""
        self.call("PUT", f"/vhosts/{quoted(name)}", {})

    def mark_as_used(self, vhost, is_used=True):
        """The first worker on a virtual host looks for the 52 delay queues of earlier versions, and leaves this mark."""
        path = f"/exchanges/{quoted(vhost)}/chard.delay.level"
        if is_used:
            self.call("PUT", path, {"type": "direct", "durable": True})
        else:
            self.call("DELETE", path)

    def drop_vhost(self, name):
        """RabbitMQ deletes its queues one by one, and delays need about 60 quorum queues. It fails only without progress."""
        left = float("inf")
        while True:
            try:
                return self.call("DELETE", f"/vhosts/{quoted(name)}")
            except TimeoutError:
                before, left = left, len(self.call("GET", f"/queues/{quoted(name)}?disable_stats=true", missing=[]))
                if left >= before:
                    raise


def quoted(name):
    return urllib.parse.quote(name, safe="")
