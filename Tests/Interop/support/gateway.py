"""Starts `chard gateway` and calls it."""
import contextlib
import hashlib
import http.client
import json
import re
import uuid
from urllib.parse import urlsplit

import yaml
from conftest import CHARD, clean_environment

from support.process import WorkerProcess
from support.waiting import eventually

KEY = "test-key-0123456789abcdef0123456789abcdef"


def digest(key):
    """The value of a client's `token`."""
    return "sha256:" + hashlib.sha256(key.encode()).hexdigest()


class Response:
    def __init__(self, response):
        self.status = response.status
        self.headers = response.headers
        self.body = response.read()

    @property
    def json(self):
        return json.loads(self.body)

    @property
    def text(self):
        return self.body.decode()

    def __repr__(self):
        return f"<{self.status} {self.body[:500]!r}>"


class Gateway:
    def __init__(self, process, config):
        self.process = process
        self.config = config
        self.url = process.wait_for_log(re.compile(r"The gateway is at (\S+)"), 60)[0][1]
        self.port = urlsplit(self.url).port

    def connect(self):
        return http.client.HTTPConnection("127.0.0.1", self.port, timeout=60)

    def request(self, method, path, body=None, key=KEY, headers=None):
        """Sends a request and returns its connection. A body of bytes is sent as it is, and any other as JSON."""
        sent = {"Authorization": f"Bearer {key}"} if key else {}
        if body is not None:
            sent["Content-Type"] = "application/json"
            body = body if isinstance(body, bytes) else json.dumps(body).encode()
        connection = self.connect()
        connection.request(method, path, body, {**sent, **(headers or {})})
        return connection

    def call(self, method, path, body=None, key=KEY, headers=None):
        with contextlib.closing(self.request(method, path, body, key, headers)) as connection:
            return Response(connection.getresponse())

    def events(self, path, key=KEY, headers=None):
        """Yields the server-sent events as (name, data, id)."""
        with contextlib.closing(self.request("GET", path, key=key, headers=headers)) as connection:
            response = connection.getresponse()
            assert response.status == 200, Response(response)
            fields = {}
            for line in response:
                name, _, value = line.decode().rstrip("\n").partition(": ")
                if name:
                    fields[name] = value
                elif "event" in fields:
                    yield fields["event"], json.loads(fields["data"]), fields.get("id")
                    fields = {}

    def metric(self, sample):
        """The value of a sample, which is written with its labels."""
        found = re.search(rf"^{re.escape(sample)} (\S+)$", self.call("GET", "/metrics").text, re.MULTILINE)
        return float(found[1]) if found else 0


@contextlib.contextmanager
def running_gateway(folder, settings, env=None, wait=True):
    """`settings` is the whole queues.yaml. Name the servers there, or in `env`. With `wait`, the gateway is ready."""
    name = f"gateway-{uuid.uuid4().hex[:6]}"
    config = folder / f"{name}.yaml"
    config.write_text(yaml.safe_dump(settings, sort_keys=False))
    port = [] if "port" in settings.get("gateway", {}) else ["--port", "0"]
    process = WorkerProcess([CHARD, "gateway", "--config", str(config), *port], folder / f"{name}.log",
                            {**clean_environment(), **(env or {})})
    try:
        gateway = Gateway(process, config)
        if wait:
            eventually(lambda: gateway.call("GET", "/ready").status == 200, 60, what="the gateway to be ready")
        yield gateway
        if process.running:
            process.stop()
    finally:
        process.kill()
