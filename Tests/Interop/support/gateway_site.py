"""A gateway's surroundings: a worker that also drives processes, their database, and a receiver of webhooks."""
import contextlib
import uuid
from urllib.parse import urlsplit

import yaml
from conftest import CHARD, Command, Workers

from support import catalogue
from support.gateway import KEY, digest, running_gateway
from support.http_server import Endpoint
from support.postgres import new_database
from support.waiting import eventually

BOSS = "boss-key-0123456789abcdef0123456789abcdef"
OTHER = "other-key-0123456789abcdef0123456789abcdef"
SECRETS = ["whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw", "whsec_" + "QUJD" * 11]
WAIT = {"Prefer": "wait=50"}
ECHO = {"task": "ai.inference.echo", "kwargs": {"value": "héllo"}}
DEFINITIONS = {
    "quick": {"input": {"n": "int"}, "output": {"n": "{{echo.result}}"},
              "steps": {"echo": {"task": "ai.inference.echo", "args": ["{{input.n}}"], "queue": "work"}}},
    "sale": {"input": {"n": "int"}, "output": {"by": "{{allow.result.by}}", "paid": "{{paid.result}}"},
             "steps": {"allow": {"approval": {"role": "manager"}},
                       "paid": {"wait": {"signal": "paid"}, "after": "allow"}}},
}


class Site:
    def __init__(self, folder, broker, backend, database, receiver):
        self.folder = folder
        self.broker = broker
        self.backend = backend
        self.receiver = receiver
        self.prefix = f"gw{uuid.uuid4().hex[:8]}:"
        self.top = {"result_backend": {"key_prefix": self.prefix}, "processes": {"url": database}}
        self.chard = Command(broker, backend, folder)
        # The same listener by name. It is the only server that any client's webhooks may reach.
        self.named = f"http://localhost:{urlsplit(receiver.url).port}"

    def clients(self):
        hooks = {"allow": [f"{self.receiver.url}/hooks", f"{self.named}/hooks"], "secret": SECRETS,
                 "retry": ["10ms", "10ms"], "timeout": "60s"}
        tasks = ["ai.inference.echo"]
        processes = list(DEFINITIONS)
        return {
            "shop": {"token": digest(KEY), "tasks": tasks, "processes": processes, "project": "shop", "tenant": 7,
                     "sessions": ["shop:*"], "webhooks": {**hooks, "networks": ["127.0.0.1"]}},
            "boss": {"token": digest(BOSS), "processes": ["sale"], "project": "shop", "approve": ["manager"]},
            "other": {"token": digest(OTHER), "tasks": tasks, "processes": processes, "approve": ["*"],
                      "sessions": ["other:*"], "webhooks": hooks},
        }

    def gateway(self, clients=None, top=None, **settings):
        return running_gateway(self.folder, {
            **self.top, **(top or {}), "queues": {"work": catalogue.queue(["ai.*"])},
            "gateway": {"clients": clients or self.clients(), "timeout": "30s", **settings},
        }, {"CELERY_BROKER_URL": self.broker, "CELERY_RESULT_BACKEND": self.backend})

    def hook(self, *answers):
        """A new path of the receiver, and its URL."""
        path = f"/hooks/{uuid.uuid4().hex}"
        return path, self.receiver.on(path, *(answers or [(200, "")]))

    def received(self, path, count=1):
        """The headers and the body of each request, when there are enough."""
        eventually(lambda: len(self.receiver.asked(path)) >= count, 60, what=f"{count} webhooks")
        return [(headers, body) for _, headers, body, _ in self.receiver.asked(path)]


@contextlib.contextmanager
def running_site(folder, services):
    with contextlib.ExitStack() as stack:
        database = stack.enter_context(new_database(services.store("postgres1")))
        broker = stack.enter_context(services.virtual_host("gateway"))
        receiver = stack.enter_context(contextlib.closing(Endpoint()))
        site = Site(folder, broker, services.backend, database, receiver)
        files = [folder / f"{process}.yaml" for process in DEFINITIONS]
        for file, (process, definition) in zip(files, DEFINITIONS.items(), strict=True):
            file.write_text(yaml.safe_dump({"process": process, "version": "1.0.0", **definition}, sort_keys=False))
        site.chard("process", "publish", *files, env={"CHARD_PROCESSES_URL": database})
        workers = Workers(folder, site.broker, site.backend)
        stack.callback(workers.end)
        workers("work", program=[CHARD, "worker"], top=site.top, routes=["ai.*"], options=["--without-mingle"])
        yield site
